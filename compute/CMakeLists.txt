# The compute role. tide_compute: all but main, without libuv. The program joins it with the env.
if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/shard/CMakeLists.txt")
    add_subdirectory(shard)
endif()
tide_library(tide_compute
    SOURCES *.c admin/*.c broker/*.c broker/clients/*.c broker/consume/*.c broker/core/*.c
        broker/produce/*.c broker/transaction/*.c gateway/*.c gateway/grpc/*.c gateway/grpc/admin/*.c gateway/remoting/*.c
        gateway/remoting/admin/*.c gateway/remoting/buffer/*.c gateway/remoting/core/*.c gateway/remoting/message/*.c
        gateway/remoting/safety/*.c gateway/remoting/transaction/*.c monitoring/*.c quota/*.c quota/core/*.c router/*.c view/*.c
    EXCEPT main.c
    USES tide_body_codec tide_bill_link tide_witness_link tide_revoked tide_json tide_grpc tide_remoting tide_proto tide_net)

# Tests of this folder stand on a metadata service and shards of their own (fake_*.c).
tide_test(compute_tests COST 1
    SOURCES tests/*.c admin/tests/*.c broker/tests/*.c broker/*/tests/*.c gateway/tests/*.c gateway/grpc/tests/*.c gateway/grpc/admin/tests/*.c
        gateway/remoting/tests/*.c monitoring/tests/*.c quota/tests/*.c quota/core/tests/*.c router/tests/*.c view/tests/*.c
        shard/core/ops/retry.c shard/core/sent_ids.c shard/log/log_sets.c ../net/rpc/probe_service.c ../net/rpc/rpc_peers.c ../net/tests/net_fixture.c ../base/tests/env_fixture.c
    USES tide_compute tide_env_uv tide_env_sim)

tide_fuzz(fuzz_access
    SOURCES fuzz/fuzz_access.c tests/fake_meta.c
    CORPUS fuzz/corpus_access USES tide_compute tide_env_sim)
tide_fuzz(fuzz_forward SOURCES fuzz/fuzz_forward.c
    CORPUS fuzz/corpus_forward USES tide_compute)
tide_fuzz(fuzz_check
    SOURCES gateway/fuzz/fuzz_check.c CORPUS gateway/fuzz/corpus_check USES tide_compute tide_shard tide_clients)
tide_fuzz(fuzz_port SOURCES gateway/fuzz/fuzz_port.c CORPUS gateway/fuzz/corpus_port USES tide_compute)
tide_fuzz(fuzz_heartbeat
    SOURCES gateway/fuzz/fuzz_heartbeat.c CORPUS gateway/fuzz/corpus_heartbeat USES tide_compute)
tide_fuzz(fuzz_remoting
    SOURCES gateway/fuzz/fuzz_remoting.c CORPUS gateway/fuzz/corpus_remoting USES tide_compute)
tide_fuzz(fuzz_receipt SOURCES fuzz/fuzz_receipt.c CORPUS fuzz/corpus_receipt USES tide_compute)

# The program: the parts that the tests replace, the env, and a face for operators.
if(TARGET tide_shard)
    tide_program(tidemq-compute SOURCES main.c
        USES tide_compute tide_shard tide_clients tide_program)
endif()
