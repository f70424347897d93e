# The judge of histories: simulated ones and those of real processes.
tide_library(tide_checkers
    SOURCES check.c check_delay.c check_delivery.c check_durable.c check_fifo.c check_filter.c check_offsets.c check_order.c check_records.c history.c
        check_transaction.c
    USES tide_json tide_base)
tide_program(tide-check SOURCES main.c USES tide_checkers)
tide_test(checker_tests SOURCES tests/test_check.c tests/test_check_delay.c tests/test_check_durable.c tests/test_check_fifo.c tests/test_check_filter.c tests/test_check_offsets.c
    tests/test_check_transaction.c USES tide_checkers)
target_sources(tide_checkers PRIVATE check_search.c)
target_sources(checker_tests PRIVATE tests/test_check_search.c)
target_sources(tide_checkers PRIVATE check_priority.c)
target_sources(checker_tests PRIVATE tests/test_check_priority.c)
# An empty file is no sound history: it says so and fails, whatever else it prints.
add_test(NAME tide_check_empty COMMAND sh -c "! $<TARGET_FILE:tide-check> /dev/null")
set_tests_properties(tide_check_empty PROPERTIES LABELS "unit;${runs_of_unit}" TIMEOUT 30)
