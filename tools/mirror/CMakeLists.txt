# The mirror, which copies topics from Apache RocketMQ or from another TideMQ instance.
tide_sources_below(sources)
tide_library(tide_mirror SOURCES ${sources} USES tide_admin tide_remoting)
tide_test(mirror_tests SOURCES */tests/*.c USES tide_mirror)
tide_test(mirror_run_tests SOURCES tests/*.c USES tide_mirror tide_env_sim)
foreach(name admin_meta_view admin_meta_command admin_meta_refresh mirror_link_call mirror_link_cancel)
    target_link_options(mirror_run_tests PRIVATE -Wl,--wrap=${name})
endforeach()
tide_test(mirror_users_tests
    SOURCES tests/users/*.c ../../meta/state/tests/fsm_fixture.c ../../meta/tests/meta_fixture.c
    USES tide_mirror tide_meta tide_env_sim)
target_link_options(mirror_users_tests PRIVATE -Wl,--wrap=admin_meta_view -Wl,--wrap=admin_meta_command)
target_link_options(mirror_run_tests PRIVATE -Wl,--wrap=admin_mirrors_read -Wl,--wrap=admin_mirrors_write)
tide_test(mirror_timers_tests SOURCES tests/timers/*.c USES tide_mirror tide_env_sim)
target_link_options(mirror_timers_tests PRIVATE -Wl,--wrap=mirror_link_call)
tide_fuzz(fuzz_tidemq SOURCES tidemq/fuzz/fuzz_tidemq.c CORPUS tidemq/fuzz/corpus_tidemq USES tide_mirror)
tide_fuzz(fuzz_apache SOURCES apache/fuzz/fuzz_apache.c CORPUS apache/fuzz/corpus_apache USES tide_mirror)
