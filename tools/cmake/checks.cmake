# Tells ctest about the checks that are scripts. tide.cmake explains the labels.

if(TIDE_PRESET_TESTS STREQUAL "dev")
    set(lint "${CMAKE_SOURCE_DIR}/tools/lint")
    foreach(rule layers tidy format prose settings workflows monitoring)
        tide_check(lint-${rule} LABELS lint merge COMMAND "${lint}/${rule}")
    endforeach()
    tide_check(lint-symbols LABELS lint merge COMMAND "${lint}/symbols" "${CMAKE_BINARY_DIR}")
    tide_check(lint-generated-pages LABELS lint merge COMMAND tools/gendocs --check)
    tide_check(lint-selftest LABELS lint COMMAND "${lint}/selftest")
    # Which files the path-sensitive analysis still needs depends on its cache, so the merge check leaves that analysis out.
    tide_check(analyze LABELS lint merge COMMAND "${lint}/analyze" --deep 0 "${CMAKE_BINARY_DIR}")
    tide_check(analyze-recent LABELS lint COMMAND "${lint}/analyze" --deep 60 "${CMAKE_BINARY_DIR}")
    tide_check(analyze-deep LABELS lint slow COMMAND "${lint}/analyze" "${CMAKE_BINARY_DIR}")
    set_tests_properties(analyze analyze-recent analyze-deep PROPERTIES RESOURCE_LOCK analyze)
    set_tests_properties(analyze PROPERTIES TIMEOUT 3600) # With an empty cache, it reads every file while other tests run.

    tide_check(instructions LABELS cost merge COMMAND cluster-tests/perf/instructions --build "${CMAKE_BINARY_DIR}")
    tide_check(model-checked LABELS model merge COMMAND cluster-tests/model/checked)
    tide_check(model-spin LABELS model slow COMMAND cluster-tests/model/run_spin.sh)
    tide_check(coverage LABELS coverage COMMAND tools/coverage)
    set_tests_properties(analyze instructions lint-symbols PROPERTIES COST 4) # They start first, so that no core waits for them.
    set_tests_properties(model-spin coverage PROPERTIES RUN_SERIAL ON)
endif()
