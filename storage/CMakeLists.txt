# The S3 client, and a simulated bucket for tests.
tide_library(tide_s3 SOURCES s3/*.c USES tide_proto tide_net tide_json PkgConfig::expat)
# What the bucket holds. A restore reads it too.
tide_library(tide_cold_layout SOURCES cold/core/*.c USES tide_proto)
tide_library(tide_sim_bucket SOURCES s3/tests/sim_bucket.c USES tide_s3 tide_env_sim)
tide_test(s3_tests SOURCES s3/tests/test_*.c USES tide_sim_bucket)
tide_program(s3_call SOURCES s3/tests/s3_call_main.c USES tide_s3 tide_env_uv)
tide_fuzz(fuzz_s3 SOURCES s3/fuzz/fuzz_s3.c CORPUS s3/fuzz/corpus_s3 USES tide_s3)

# tide_storage: the journal and what stands on it; no libuv, so that simulation runs the same objects.
tide_library(tide_storage
    SOURCES *.c core/*.c journal/*.c segments/*.c cold/*.c
    EXCEPT main.c
    USES tide_bill_link tide_witness_link tide_clients tide_cold_layout tide_s3 tide_proto tide_net)

tide_program(tidemq-storage SOURCES main.c USES tide_storage tide_program)

set(storage_cuts tests/cut_check.c tests/cut_copy.c tests/cut_model.c tests/cut_op.c tests/cut_run.c)
tide_test(storage_cut_tests COST 3
    SOURCES ${storage_cuts} tests/test_power_cut.c
    USES tide_storage tide_env_sim LABEL sim TIMEOUT 900)
tide_program(storage_cuts SOURCES ${storage_cuts} tests/cut_main.c USES tide_storage tide_env_sim)
tide_test(storage_tests COST 3
    SOURCES tests/*_fixture.c tests/test_*.c core/tests/*.c journal/tests/*.c segments/tests/*.c cold/core/tests/*.c
        ../net/tests/net_fixture.c ../base/tests/env_fixture.c
    EXCEPT tests/test_power_cut.c tests/test_repair.c tests/test_scrub.c
    USES tide_storage tide_sim_bucket tide_env_uv tide_env_sim)
# With the connections to other nodes replaced.
tide_test(storage_repair_tests
    SOURCES tests/repair_peers.c tests/segment_store_fixture.c tests/test_repair.c tests/test_scrub.c
    USES tide_storage tide_env_sim)
tide_fuzz(fuzz_journal SOURCES fuzz/fuzz_journal.c CORPUS fuzz/corpus_journal USES tide_storage)
tide_fuzz(fuzz_rules SOURCES fuzz/fuzz_rules.c CORPUS fuzz/corpus_rules USES tide_storage)
tide_fuzz(fuzz_identity SOURCES fuzz/fuzz_identity.c CORPUS fuzz/corpus_identity USES tide_storage)
tide_bench(bench_journal SOURCES bench/bench_journal.c USES tide_storage tide_env_uv)
