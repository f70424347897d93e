# tide_storage: the journal and what stands on it; no libuv, so that simulation runs the same objects.
set(storage_core
    journal.c journal_fill.c journal_find.c journal_format.c journal_recover.c journal_room.c journal_rows.c journal_scan.c journal_write.c
    segment.c segment_rules.c segment_runs.c segment_table.c depot.c depot_append.c depot_doubt.c depot_fence.c
    depot_move.c depot_names.c depot_read.c depot_repair.c depot_rows.c depot_shards.c volume_file.c volume.c volume_rows.c volumes.c
    volumes_return.c)
tide_library(tide_storage
    SOURCES ${storage_core} meta_link.c repair.c storage_config.c storage_metrics.c storage_node.c storage_service.c stored.c stored_link.c
    USES tide_bill_link tide_stubs tide_proto tide_net)

tide_program(tidemq-storage SOURCES main.c USES tide_storage tide_http_admin tide_env_uv)

set(storage_cuts tests/cut_check.c tests/cut_model.c tests/cut_op.c tests/cut_run.c)
tide_test(storage_cut_tests
    SOURCES ${storage_cuts} tests/test_power_cut.c
    USES tide_storage tide_env_sim LABEL sim TIMEOUT 900)
tide_program(storage_cuts SOURCES ${storage_cuts} tests/cut_main.c USES tide_storage tide_env_sim)
tide_test(storage_tests
    SOURCES tests/depot_room.c tests/node_room.c tests/test_depot.c tests/test_depot_doubt.c tests/test_depot_full.c tests/test_depot_goes_on.c tests/test_depot_index.c tests/test_depot_move.c tests/test_depot_repair.c tests/test_depot_reserve.c
        tests/test_journal_format.c tests/test_journal_later.c tests/test_meta_link.c tests/test_segment_rules.c tests/test_storage_node.c tests/test_storage_service.c
        tests/test_depot_shards.c tests/test_stored.c tests/test_volumes.c
        ../net/tests/net_room.c ../base/tests/env_room.c
    USES tide_storage tide_env_uv tide_env_sim)
# With the connections to other nodes replaced.
tide_test(storage_repair_tests
    SOURCES tests/depot_room.c tests/test_repair.c
    USES tide_storage tide_env_sim)
tide_fuzz(fuzz_journal SOURCES fuzz/fuzz_journal.c CORPUS fuzz/corpus_journal USES tide_storage)
tide_fuzz(fuzz_rules SOURCES fuzz/fuzz_rules.c CORPUS fuzz/corpus_rules USES tide_storage)
tide_fuzz(fuzz_identity SOURCES fuzz/fuzz_identity.c CORPUS fuzz/corpus_identity USES tide_stubs)
tide_bench(bench_journal SOURCES bench/bench_journal.c USES tide_storage tide_env_uv)
