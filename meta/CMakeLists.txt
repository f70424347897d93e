# The rules of elasticity: tidectl runs them, too.
tide_library(tide_elastic SOURCES elastic/core/elastic.c USES tide_proto)

# The health rules: the console and tidectl run them.
tide_library(tide_forecast SOURCES capacity/core/*.c USES tide_proto)
tide_library(tide_health SOURCES health/core/*.c USES tide_forecast tide_proto)

# The rules of the bill: tidectl runs them, too.
tide_library(tide_billing
    SOURCES billing/core/*.c billing/price_file.c USES tide_proto)
tide_test(billing_tests
    SOURCES billing/tests/*.c billing/core/tests/*.c state/tests/test_fsm_bill.c state/tests/fsm_fixture.c tests/meta_fixture.c
    USES tide_meta tide_env_sim)
tide_fuzz(fuzz_bill SOURCES fuzz/fuzz_bill.c CORPUS fuzz/corpus_bill USES tide_billing)

# Sealed secrets: tidectl seals and opens, too.
tide_library(tide_seal SOURCES security/seal.c security/seal_row.c USES tide_net tide_proto)
tide_test(seal_tests SOURCES security/tests/test_seal.c USES tide_seal)
tide_fuzz(fuzz_seal SOURCES fuzz/fuzz_seal.c CORPUS fuzz/corpus_seal USES tide_seal)

# What names and settings may be: tidectl checks files by them, too.
tide_library(tide_row_rules SOURCES state/rules/*.c USES tide_proto)

# The metadata role. tide_meta: all but main, without libuv; libraft by its static archive alone.
tide_library(tide_meta
    SOURCES *.c node/*.c points/*.c security/*.c voters/*.c replicas/*.c replicas/core/*.c raft/*.c state/*.c state/cold/*.c state/growth/*.c state/logins/*.c state/mirror/*.c state/salvage/*.c state/store/*.c elastic/*.c elastic/core/*.c billing/biller*.c
    EXCEPT main.c security/seal.c security/seal_row.c elastic/core/elastic.c
    USES tide_forecast tide_row_rules tide_seal tide_billing tide_elastic tide_clients tide_net tide_proto tide_base -l:libraft.a)

# The console. Its page and the chart library become part of the program.
file(GLOB_RECURSE page_files CONFIGURE_DEPENDS RELATIVE "${CMAKE_SOURCE_DIR}/tools/console" "${CMAKE_SOURCE_DIR}/tools/console/*")
list(FILTER page_files EXCLUDE REGEX "(^|/)[.]|~$")
set(page_table "#define CONSOLE_FILES(X) X(0, \"/chart.min.js\", \"${TIDE_CHART_JS}\")")
set(page_sources "${TIDE_CHART_JS}")
foreach(name IN LISTS page_files)
    list(LENGTH page_sources number)
    list(APPEND page_sources "${CMAKE_SOURCE_DIR}/tools/console/${name}")
    string(APPEND page_table " X(${number}, \"/${name}\", \"${CMAKE_SOURCE_DIR}/tools/console/${name}\")")
endforeach()
file(GENERATE OUTPUT "${CMAKE_CURRENT_BINARY_DIR}/console_files.inc" CONTENT "${page_table}\n")
set_source_files_properties(console/console_files.c PROPERTIES
    INCLUDE_DIRECTORIES "${CMAKE_CURRENT_BINARY_DIR}" OBJECT_DEPENDS "${page_sources}")
tide_library(tide_api_json SOURCES console/api_json.c USES tide_billing tide_json) # tidectl prints it, too
tide_library(tide_console
    SOURCES console/*.c console/oidc/*.c
    EXCEPT console/api_json.c
    USES tide_meta tide_health tide_http_admin tide_api_json PkgConfig::cjose)
tide_test(console_tests
    SOURCES console/tests/*.c health/core/tests/*.c capacity/core/tests/*.c tests/meta_fixture.c USES tide_console tide_env_sim)
tide_fuzz(fuzz_console SOURCES fuzz/fuzz_console.c CORPUS fuzz/corpus_console USES tide_console)
tide_fuzz(fuzz_oidc SOURCES fuzz/fuzz_oidc.c CORPUS fuzz/corpus_oidc USES tide_console)

tide_program(tidemq-meta SOURCES main.c USES tide_console tide_meta tide_program)

tide_test(meta_sim_tests COST 2
    SOURCES state/tests/fsm_fixture.c tests/meta_cuts.c tests/meta_fixture.c tests/test_cluster_time.c tests/test_meta_cuts.c tests/test_meta_faults.c
        replicas/tests/test_replicator.c
        elastic/tests/test_sleep.c tests/test_propose.c tests/test_reconcile.c tests/test_service.c tests/test_metadata_node.c tests/test_watch.c tests/test_summary.c tests/test_upgrade.c tests/test_events_service.c
        voters/tests/test_recover.c voters/tests/test_witnesses.c
        ../net/tests/net_fixture.c ../base/tests/env_fixture.c
    USES tide_meta tide_env_uv tide_env_sim LABEL sim)
tide_test(authority_tests
    SOURCES security/tests/test_authority.c tests/meta_fixture.c USES tide_meta tide_env_sim LABEL sim)
# It puts a disk in memory in place of env_uv_store_*().
tide_test(renewal_tests
    SOURCES security/tests/test_certificate_renewal.c tests/meta_fixture.c USES tide_program tide_meta tide_env_sim LABEL sim)
tide_test(voters_sim_tests COST 2
    SOURCES tests/meta_fixture.c tests/test_leader.c voters/tests/test_succession.c voters/tests/test_survivor.c voters/tests/test_voters.c voters/tests/test_voters_bad.c voters/tests/test_voters_change.c tests/voters_fixture.c tests/voters_watch.c security/tests/test_seal_keeper.c
    USES tide_meta tide_env_sim LABEL sim)
tide_test(meta_tests
    SOURCES replicas/core/tests/*.c raft/tests/*.c state/tests/*.c state/cold/tests/*.c state/logins/tests/*.c state/store/tests/*.c elastic/tests/*.c elastic/core/tests/*.c tests/meta_fixture.c tests/test_fitness.c tests/test_lease.c tests/test_space_rule.c voters/tests/test_voters_rule.c
    EXCEPT state/tests/test_fsm_bill.c elastic/tests/test_sleep.c
    USES tide_meta tide_env_sim)
tide_fuzz(fuzz_raft SOURCES fuzz/fuzz_raft.c CORPUS fuzz/corpus_raft USES tide_meta)
