# The compute role. tide_compute: all but main, without libuv. The program joins it with the door.
if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/shard/CMakeLists.txt")
    add_subdirectory(shard)
endif()
tide_library(tide_compute
    SOURCES
        access.c admission.c admission_report.c rest.c throttle.c begin.c cache_share.c cluster_view.c cluster_view_confirm.c compute_config.c compute_node.c consume.c dead_topic.c
        entrance.c forget.c sleeping.c
        membership.c metering.c traffic.c networks.c ownership.c produce.c receipt.c receives.c relay.c relay_codec.c relay_interest.c
        relay_read_codec.c relay_service.c renewal.c retry_policy.c router.c router_kind.c session.c shard_reports.c
        gateway/grpc_ack.c gateway/grpc_answer.c gateway/grpc_check.c
        gateway/grpc_check_message.c gateway/grpc_frame.c gateway/grpc_gateway.c gateway/grpc_given.c
        gateway/grpc_offset.c gateway/grpc_op.c gateway/grpc_place.c gateway/grpc_pull.c gateway/grpc_receive.c
        gateway/grpc_route.c gateway/grpc_send.c gateway/grpc_session.c gateway/grpc_settings.c
        gateway/grpc_tenant.c gateway/grpc_throttled.c gateway/port.c gateway/port_refuse.c standbys.c
    USES tide_bill_link tide_grpc tide_proto tide_net)

# Tests of this folder stand on a metadata service and shards of their own (fake_*.c).
tide_test(compute_tests
    SOURCES
        gateway/tests/test_grpc_ack.c gateway/tests/test_grpc_answer.c
        gateway/tests/test_grpc_check.c gateway/tests/test_grpc_check_message.c
        gateway/tests/test_grpc_gateway.c gateway/tests/test_grpc_given.c gateway/tests/test_grpc_offset.c
        gateway/tests/test_grpc_op.c gateway/tests/test_grpc_pull.c
        gateway/tests/test_grpc_receive.c gateway/tests/test_grpc_route.c
        gateway/tests/test_grpc_send.c gateway/tests/test_grpc_session.c
        gateway/tests/test_grpc_settings.c gateway/tests/test_port.c
        gateway/tests/test_port_refuse.c gateway/tests/test_grpc_tenant.c
        tests/test_access.c tests/test_admission.c tests/test_rest.c tests/test_throttle.c tests/test_begin.c tests/test_cache_share.c tests/test_cluster_view.c tests/test_compute_config.c
        tests/test_compute_node.c
        tests/test_consume.c tests/test_dead_topic.c tests/test_entrance.c
        tests/test_forget.c tests/test_membership.c tests/test_metering.c tests/test_networks.c tests/test_ownership.c
        tests/test_produce.c tests/test_receipt.c tests/test_receives.c tests/test_relay.c tests/test_relay_reads.c
        tests/test_renewal.c tests/test_retry_policy.c tests/test_router_kind.c tests/test_session.c tests/test_shard_reports.c
        tests/compute_room.c tests/fake_meta.c tests/fake_reads.c tests/fake_shard.c
        shard/message_record.c shard/retry.c
        ../net/stub_peers.c tests/fake_sleep.c tests/test_sleeping.c tests/fake_standby.c tests/test_standbys.c tests/test_traffic.c
        ../net/tests/net_room.c ../base/tests/env_room.c
    USES tide_compute tide_env_uv tide_env_sim)

tide_fuzz(fuzz_access
    SOURCES fuzz/fuzz_access.c tests/fake_meta.c
    CORPUS fuzz/corpus_access USES tide_compute tide_env_sim)
tide_fuzz(fuzz_relay SOURCES fuzz/fuzz_relay.c shard/message_record.c
    CORPUS fuzz/corpus_relay USES tide_compute)
tide_fuzz(fuzz_check
    SOURCES gateway/fuzz/fuzz_check.c CORPUS gateway/fuzz/corpus_check USES tide_compute)
tide_fuzz(fuzz_port SOURCES gateway/fuzz/fuzz_port.c CORPUS gateway/fuzz/corpus_port USES tide_compute)
tide_fuzz(fuzz_receipt SOURCES fuzz/fuzz_receipt.c CORPUS fuzz/corpus_receipt USES tide_compute)

# The program: the parts that the tests replace, the door, and a face for operators.
if(TARGET tide_shard)
    tide_program(tidemq-compute SOURCES main.c
        USES tide_compute tide_shard tide_stubs tide_http_admin tide_env_uv)
endif()
