# The rules of elasticity: tidectl runs them, too.
tide_library(tide_elastic SOURCES elastic/elastic.c USES tide_proto)

# The rules of the bill: tidectl runs them, too.
tide_library(tide_billing
    SOURCES billing/ledger.c billing/price_file.c billing/rate.c billing/recount.c billing/tallies.c USES tide_proto)
tide_test(billing_tests
    SOURCES billing/tests/test_biller.c billing/tests/test_closing.c billing/tests/test_ledger.c billing/tests/test_price_file.c billing/tests/test_rate.c
        billing/tests/test_recount.c billing/tests/test_tallies.c tests/test_fsm_bill.c tests/fsm_room.c tests/meta_room.c
    USES tide_meta tide_env_sim)
tide_fuzz(fuzz_bill SOURCES fuzz/fuzz_bill.c CORPUS fuzz/corpus_bill USES tide_billing)

# The metadata role. tide_meta: all but main, without libuv; libraft by its static archive alone.
tide_library(tide_meta
    SOURCES
        elastic/sleep.c fsm_cluster_uptime.c
        cluster_time.c command.c fsm.c fsm_group.c fsm_instance.c fsm_shard_accept.c fsm_node.c fsm_segment.c fsm_shard.c fsm_topic.c
        fsm_user.c lease.c meta_config.c name_rule.c placement.c propose.c raft_apply.c raft_check.c
        raft_codec.c raft_found.c raft_head.c raft_install.c raft_log.c raft_log_job.c raft_node.c raft_peers.c raft_receive.c
        raft_record.c raft_snapshot.c raft_start.c raft_submit.c raft_voters.c reconcile.c service.c store.c store_copy.c
        space.c space_rule.c store_schema.c voter.c voter_copy.c voter_instance_metrics.c voter_introduce.c voter_join.c voter_leader.c voter_leading.c
        placement_load.c placement_plan.c voter_open.c watch.c fsm_cluster_region.c fsm_instance_delete.c
        elastic/autoscaler.c elastic/loads.c elastic/pools.c fsm_cluster_scale.c
        elastic/scaler.c elastic/shares.c elastic/usage.c
        billing/biller.c billing/biller_deletions.c billing/biller_samples.c billing/closing.c fsm_bill.c store_ledger.c
    USES tide_billing tide_elastic tide_stubs tide_net tide_proto tide_base -l:libraft.a)

# The console. Its page and the chart library become part of the program.
find_file(TIDE_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js REQUIRED)
set(page "${CMAKE_SOURCE_DIR}/tools/console")
set_source_files_properties(console/console_files.c PROPERTIES
    COMPILE_DEFINITIONS "PAGE_DIR=\"${page}\";CHART_JS=\"${TIDE_CHART_JS}\""
    OBJECT_DEPENDS "${TIDE_CHART_JS};${page}/index.html;${page}/console.css;${page}/console.js;${page}/charts.js;${page}/icon.svg;${page}/openapi.json")
tide_library(tide_console
    SOURCES console/console.c console/console_access.c console/console_bill.c console/console_call.c console/console_files.c
        console/console_route.c console/console_rows.c console/console_usage.c
    USES tide_meta tide_http_admin tide_json)
tide_test(console_tests SOURCES console/tests/test_console_access.c console/tests/test_console_route.c USES tide_console)

tide_program(tidemq-meta SOURCES main.c USES tide_console tide_meta tide_http_admin tide_env_uv)

tide_test(meta_sim_tests
    SOURCES tests/fsm_room.c tests/meta_cuts.c tests/meta_room.c tests/test_cluster_time.c tests/test_meta_cuts.c tests/test_meta_faults.c
        elastic/tests/test_sleep.c tests/test_propose.c tests/test_reconcile.c tests/test_service.c tests/test_voter.c tests/test_watch.c
        ../net/tests/net_room.c ../base/tests/env_room.c
    USES tide_meta tide_env_uv tide_env_sim LABEL sim)
tide_test(voters_sim_tests
    SOURCES tests/meta_room.c tests/test_voters.c tests/test_voters_bad.c tests/voters_room.c
    USES tide_meta tide_env_sim LABEL sim)
tide_test(meta_tests
    SOURCES
        tests/fsm_room.c tests/meta_room.c tests/test_command.c tests/test_fsm.c tests/test_fsm_format.c tests/test_fsm_group.c tests/test_fsm_limits.c tests/test_fsm_shard_accept.c tests/test_fsm_shard.c tests/test_fsm_user.c tests/test_lease.c
        tests/test_fsm_sleep.c tests/test_name_rule.c tests/test_placement.c tests/test_raft_check.c tests/test_raft_check_peers.c
        tests/test_raft_codec.c tests/test_raft_log.c tests/test_raft_node.c
        tests/test_raft_record.c tests/test_raft_voters.c tests/test_space_rule.c tests/test_store.c tests/test_store_copy.c
        tests/test_fsm_capacity.c elastic/tests/test_elastic.c elastic/tests/test_scaler.c elastic/tests/test_shares.c elastic/tests/test_usage.c
        elastic/tests/test_loads.c elastic/tests/test_pools.c elastic/tests/test_autoscaler.c tests/test_fsm_node_pool.c tests/test_placement_load.c
        tests/test_fsm_cluster_region.c tests/test_fsm_instance_delete.c
        tests/test_fsm_node.c tests/test_placement_plan.c
    USES tide_meta tide_env_sim)
tide_fuzz(fuzz_raft SOURCES fuzz/fuzz_raft.c CORPUS fuzz/corpus_raft USES tide_meta)
