# The mirror, which copies topics from Apache RocketMQ or from another TideMQ instance.
tide_sources_below(sources)
tide_library(tide_mirror SOURCES ${sources} USES tide_admin tide_remoting tide_ctl)
tide_test(mirror_tests SOURCES */tests/*.c USES tide_mirror)
tide_test(mirror_run_tests SOURCES tests/*.c USES tide_mirror tide_env_sim)
foreach(name admin_wait admin_wake tool_say tool_fail admin_meta_view admin_meta_command admin_meta_refresh
        mirror_link_call mirror_link_cancel)
    target_link_options(mirror_run_tests PRIVATE -Wl,--wrap=${name})
endforeach()
tide_fuzz(fuzz_tidemq SOURCES tidemq/fuzz/fuzz_tidemq.c CORPUS tidemq/fuzz/corpus_tidemq USES tide_mirror)
tide_fuzz(fuzz_apache SOURCES apache/fuzz/fuzz_apache.c CORPUS apache/fuzz/corpus_apache USES tide_mirror)
