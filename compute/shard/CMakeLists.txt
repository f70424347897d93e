# One owned shard: decides in cores, appends through the storage link, folds what it appends.
set(core_folders state ops ops/loads timers order receive lite custody send transaction retention classic admin mirror)
list(TRANSFORM core_folders REPLACE ".+" "core/\\0/*.c" OUTPUT_VARIABLE core_sources)
list(TRANSFORM core_folders REPLACE ".+" "core/\\0/tests/*.c" OUTPUT_VARIABLE core_tests)
list(APPEND core_sources core/state/runs/*.c core/state/timers/*.c core/state/usage/*.c)

tide_library(tide_shard
    SOURCES *.c core/*.c ${core_sources} log/*.c log/core/*.c
    USES tide_proto)

tide_test(shard_tests COST 2
    SOURCES core/tests/*.c ${core_tests} log/core/tests/*.c log/tests/test_block_pack.c
    USES tide_shard)
# The shard's machinery, with peers in memory in place of the clients.
tide_test(shard_sim_tests
    SOURCES tests/*.c log/tests/*.c
    EXCEPT log/tests/test_block_pack.c
    USES tide_shard tide_env_sim LABEL sim)

tide_bench(bench_shard SOURCES bench/bench_shard.c USES tide_shard tide_env_uv)
tide_bench(bench_sparse SOURCES bench/bench_sparse.c USES tide_shard)
tide_fuzz(fuzz_log SOURCES fuzz/fuzz_log.c CORPUS fuzz/corpus_log USES tide_shard)
tide_fuzz(fuzz_fold SOURCES fuzz/fuzz_fold.c CORPUS fuzz/corpus_fold USES tide_shard)
tide_fuzz(fuzz_inspect SOURCES fuzz/fuzz_inspect.c CORPUS fuzz/corpus_inspect USES tide_shard)
tide_fuzz(fuzz_member SOURCES fuzz/fuzz_member.c CORPUS fuzz/corpus_member USES tide_shard)
tide_fuzz(fuzz_mirror SOURCES fuzz/fuzz_mirror.c CORPUS fuzz/corpus_mirror USES tide_shard)
tide_fuzz(fuzz_tags SOURCES fuzz/fuzz_tags.c CORPUS fuzz/corpus_tags USES tide_shard)
tide_fuzz(fuzz_summary SOURCES fuzz/fuzz_summary.c CORPUS fuzz/corpus_summary USES tide_shard)
tide_fuzz(fuzz_standby SOURCES fuzz/fuzz_standby.c CORPUS fuzz/corpus_standby USES tide_shard)
