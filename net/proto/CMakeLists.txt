# The vocabulary that peers share: what is on the wire and on disk at once.
tide_library(tide_proto SOURCES block.c block_payload.c storage.c member.c meta.c meta_row.c record.c record_message.c
        api_key.c ask.c group.c loss.c
        bill.c bucket.c capacity.c catalog.c ceiling.c copies.c delay_levels.c disk.c enrol.c events.c fields.c operator_message.c operators.c own_users.c point.c pool.c probe.c quota.c shard_report.c space.c voters.c
        access_*.c filter*.c growth.c layout.c lite.c mirror_state.c networks.c
        topic_clients.c topic_rates.c transaction.c upload.c witness.c
    USES tide_base)

# The scanner and the parser of SQL92 filters. Generated files are not held to our warnings.
set(out "${CMAKE_CURRENT_BINARY_DIR}/generated")
file(MAKE_DIRECTORY "${out}")
add_custom_command(OUTPUT "${out}/filter_grammar.c" BYPRODUCTS "${out}/filter_grammar.h"
    COMMAND ${LEMON} -q -l "-d${out}" "${CMAKE_CURRENT_SOURCE_DIR}/filter_grammar.y"
    DEPENDS filter_grammar.y VERBATIM)
add_custom_command(OUTPUT "${out}/filter_scan.c"
    COMMAND ${RE2C} -W -Werror -i --no-generation-date -o "${out}/filter_scan.c" "${CMAKE_CURRENT_SOURCE_DIR}/filter_scan.re"
    DEPENDS filter_scan.re "${out}/filter_grammar.c" VERBATIM)
set_source_files_properties("${out}/filter_grammar.c" "${out}/filter_scan.c"
    PROPERTIES COMPILE_OPTIONS -w COMPILE_DEFINITIONS NDEBUG)
target_sources(tide_proto PRIVATE "${out}/filter_grammar.c" "${out}/filter_scan.c")
tide_test(filter_tests SOURCES tests/test_filter*.c tests/test_lite.c USES tide_proto)
tide_bench(bench_filter SOURCES bench/bench_filter.c USES tide_proto)
tide_fuzz(fuzz_filter SOURCES fuzz/fuzz_filter.c CORPUS fuzz/corpus_filter USES tide_proto)

target_sources(tide_proto PRIVATE search.c)
tide_test(search_tests SOURCES tests/test_search.c USES tide_proto)
tide_fuzz(fuzz_search SOURCES fuzz/fuzz_search.c CORPUS fuzz/corpus_search USES tide_proto)

tide_test(record_tests SOURCES tests/test_record.c tests/test_record_message.c tests/test_record_timer.c USES tide_proto)
tide_test(transaction_tests SOURCES tests/test_transaction.c USES tide_proto)
tide_test(bucket_proto_tests SOURCES tests/test_bucket.c tests/test_point.c USES tide_proto)
tide_fuzz(fuzz_record SOURCES fuzz/fuzz_record.c CORPUS fuzz/corpus_record USES tide_proto)
tide_test(proto_tests SOURCES tests/test_access_rule.c tests/test_bill.c tests/test_block.c tests/test_copies.c tests/test_delay_levels.c tests/test_disk.c disk.c tests/test_events.c tests/test_enrol.c tests/test_fields.c tests/test_probe.c tests/test_shard_report.c tests/test_space.c tests/test_storage.c tests/test_topic_rates.c USES tide_proto)
tide_test(meta_proto_tests SOURCES tests/test_meta.c tests/test_format.c tests/test_capacity.c tests/test_operators.c tests/test_pool.c tests/test_quota.c tests/test_voters.c tests/test_witness.c USES tide_proto)
tide_test(ask_tests SOURCES tests/test_ask.c tests/test_group.c tests/test_layout.c tests/test_member.c USES tide_proto)
tide_fuzz(fuzz_block SOURCES fuzz/fuzz_block.c CORPUS fuzz/corpus_block USES tide_proto)
tide_fuzz(fuzz_storage SOURCES fuzz/fuzz_storage.c CORPUS fuzz/corpus_storage USES tide_proto)
tide_fuzz(fuzz_meta SOURCES fuzz/fuzz_meta.c CORPUS fuzz/corpus_meta USES tide_proto)
