# tide_base: no I/O of its own. tide_env_uv: linked by programs only. tide_env_sim: by tests and tools of proof.
tide_library(tide_base
    SOURCES *.c config/*.c
    USES PkgConfig::libzstd PkgConfig::sqlite3 PkgConfig::libxxhash)
tide_library(tide_env_uv
    SOURCES env_uv/*.c
    USES tide_base PkgConfig::libuv ${CMAKE_DL_LIBS})
# Only libcurl's headers are used here: env_uv_http.c loads the library for its first request.
target_include_directories(tide_env_uv SYSTEM PRIVATE ${libcurl_INCLUDE_DIRS})

tide_test(base_tests
    SOURCES
        tests/test_arena.c tests/test_assert.c tests/test_checksum.c tests/test_compress.c
        config/tests/test_config.c tests/test_crc32c.c config/tests/test_flags.c tests/test_heap.c tests/test_log.c tests/test_mem.c
        tests/test_metrics.c tests/test_prng.c tests/test_reader.c
        tests/test_sql.c tests/test_status.c tests/test_text.c tests/test_timers.c
        tests/test_fair_share.c tests/test_runner.c tests/test_window.c
    USES tide_base)
tide_bench(bench_checksum SOURCES bench/bench_checksum.c USES tide_env_uv)
tide_fuzz(fuzz_text SOURCES fuzz/fuzz_text.c CORPUS fuzz/corpus_text USES tide_base)
tide_library(tide_env_sim
    SOURCES env_sim/*.c
    USES tide_base PkgConfig::sqlite3)
# Both backends keep one contract; the rest of the suite is what only the production backend has.
tide_test(env_contract_tests
    SOURCES
        tests/env_fixture.c tests/test_env_contract.c tests/test_env_contract_stream.c tests/test_env_uv.c tests/test_env_uv_crowd.c
        tests/test_env_uv_child.c tests/test_env_uv_heap.c tests/test_env_uv_process.c tests/test_read_order.c
    USES tide_env_uv tide_env_sim)
# It puts functions of its own in the place of libc's.
tide_test(env_ports_tests SOURCES tests/env_fixture.c tests/test_env_uv_ports.c USES tide_env_uv tide_env_sim)
# A plain main: what TSan judges (TIDE_SANITIZE=thread).
add_executable(env_uv_threads tests/env_uv_threads.c)
target_link_libraries(env_uv_threads PRIVATE tide_flags tide_env_uv)
add_test(NAME env_uv_threads COMMAND ${sanitized} $<TARGET_FILE:env_uv_threads>)
set_tests_properties(env_uv_threads PROPERTIES LABELS "unit;${runs_of_unit}" TIMEOUT 120)
tide_test(env_sim_tests
    SOURCES
        tests/test_env_sim.c tests/test_env_sim_disk.c tests/test_env_sim_sql.c
        tests/test_env_sim_stream.c
    USES tide_env_sim)
