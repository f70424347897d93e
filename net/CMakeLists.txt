# Bytes to messages and back. Floors: base <- net. tide_net links without libuv and microhttpd, so
# that simulation and tests of the peers need neither.
tide_library(tide_net
    SOURCES address.c conn.c crc32.c rpc/frame.c hmac.c listener.c md5_many.c proxy_header.c rpc/rpc_client.c rpc/rpc_server.c sha_many.c sniff.c tls*.c
    USES tide_base PkgConfig::openssl PkgConfig::zlib)

# Compressed bodies of messages: only the compute node and tidectl read them.
tide_library(tide_body_codec SOURCES body_codec.c USES tide_base PkgConfig::zlib PkgConfig::liblz4 PkgConfig::libzstd)
tide_fuzz(fuzz_body_codec SOURCES fuzz/fuzz_body_codec.c CORPUS fuzz/corpus_body_codec USES tide_body_codec)

# Admin pages: libmicrohttpd is linked by programs alone.
tide_library(tide_http_admin SOURCES program/http_admin*.c program/http_gzip.c USES tide_base PkgConfig::libmicrohttpd PkgConfig::zlib)

# The keys and certificates of who has joined.
tide_library(tide_node_files SOURCES program/node_files.c USES tide_clients tide_env_uv)

# What the three main.c share.
tide_library(tide_program SOURCES program/program*.c USES tide_node_files tide_http_admin tide_env_uv)
tide_test(program_tests SOURCES program/tests/test_program*.c USES tide_program)
tide_test(join_tests SOURCES tests/test_address.c rpc/tests/test_enrol_client.c program/tests/test_node_files.c
    USES tide_node_files tide_env_sim)
tide_fuzz(fuzz_enrol SOURCES fuzz/fuzz_enrol.c CORPUS fuzz/corpus_enrol USES tide_clients)

# What peers agree on byte for byte: target tide_proto.
if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/proto/CMakeLists.txt")
    add_subdirectory(proto)
endif()

# Typed calls that several peers and tools make, and the identity of a data directory.
tide_library(tide_clients SOURCES rpc/enrol_client.c program/node_identity.c rpc/meta_client.c
        rpc/meta_client_watch.c rpc/rpc_peers.c rpc/probe_service.c
    USES tide_revoked tide_net tide_proto)
# Every role screens its ports with it.
tide_library(tide_revoked SOURCES rpc/revoked.c USES tide_net tide_proto)
# It calls meta_client, which tests replace.
tide_library(tide_witness_link SOURCES rpc/witness_link.c USES tide_proto tide_net)
tide_test(witness_link_tests SOURCES rpc/tests/test_witness_link.c USES tide_witness_link tide_env_sim)
tide_library(tide_bill_link SOURCES rpc/bill_link.c USES tide_proto)
tide_test(bill_link_tests SOURCES rpc/tests/test_bill_link.c USES tide_bill_link tide_env_sim)
tide_test(meta_client_tests
    SOURCES program/tests/test_node_identity.c rpc/tests/test_meta_client.c
    USES tide_clients tide_env_sim)

# The frames and messages of RocketMQ's classic protocol, for the gateway and the mirror.
tide_library(tide_remoting SOURCES remoting/*.c remoting/core/*.c USES tide_proto)
tide_test(remoting_tests SOURCES remoting/core/tests/*.c USES tide_remoting)

# gRPC: HTTP/2 sessions with nghttp2's HPACK, and messages in an arena. tide_pb: C made from the schemas.
add_subdirectory(pb)
set_source_files_properties(grpc/grpc_schemas.c PROPERTIES
    COMPILE_DEFINITIONS "SCHEMAS=\"${TIDE_SCHEMAS}\"" OBJECT_DEPENDS "${TIDE_SCHEMAS}")
tide_library(tide_grpc
    SOURCES grpc/*.c
    USES tide_net tide_pb PkgConfig::libnghttp2 PkgConfig::libprotobuf_c PkgConfig::zlib)

tide_test(net_tests
    SOURCES tests/net_fixture.c tests/rpc_fixture.c tests/test_conn.c rpc/tests/test_frame.c tests/test_hmac.c
        tests/test_crc32.c tests/test_md5_many.c
        program/tests/test_http_admin.c tests/test_listener.c tests/test_proxy_header.c rpc/tests/test_rpc_client.c
        rpc/tests/test_rpc_server.c tests/test_sniff.c tests/test_tls.c
        tests/test_tls_files.c ../base/tests/env_fixture.c
    USES tide_net tide_http_admin tide_body_codec tide_env_uv tide_env_sim)
tide_test(grpc_tests
    SOURCES tests/grpc_fixture.c tests/h2_fixture.c tests/net_fixture.c grpc/tests/test_grpc.c grpc/tests/test_grpc_admit.c
        grpc/tests/test_grpc_client.c grpc/tests/test_grpc_server.c grpc/tests/test_h2*.c
        grpc/tests/test_pb.c ../base/tests/env_fixture.c
    USES tide_grpc tide_env_uv tide_env_sim)

tide_fuzz(fuzz_frame SOURCES fuzz/fuzz_frame.c CORPUS fuzz/corpus_frame USES tide_net)
tide_fuzz(fuzz_rpc SOURCES fuzz/fuzz_rpc.c CORPUS fuzz/corpus_rpc USES tide_net tide_env_sim)
tide_fuzz(fuzz_tls SOURCES fuzz/fuzz_tls.c CORPUS fuzz/corpus_tls USES tide_net tide_env_sim)
tide_bench(bench_grpc SOURCES bench/bench_grpc.c tests/h2_fixture.c USES tide_grpc tide_env_uv)
add_executable(h2_serve tests/h2_serve.c tests/h2_fixture.c)
target_link_libraries(h2_serve PRIVATE tide_flags tide_grpc tide_env_uv)
tide_fuzz(fuzz_h2 SOURCES fuzz/fuzz_h2.c tests/h2_fixture.c CORPUS fuzz/corpus_h2 USES tide_grpc)
tide_fuzz(fuzz_grpc SOURCES fuzz/fuzz_grpc.c CORPUS fuzz/corpus_grpc USES tide_grpc)
tide_fuzz(fuzz_pb SOURCES fuzz/fuzz_pb.c CORPUS fuzz/corpus_pb USES tide_grpc)
tide_bench(bench_rpc SOURCES bench/bench_rpc.c USES tide_net tide_env_uv)
tide_test(rpc_peers_tests
    SOURCES rpc/tests/test_rpc_peers.c rpc/tests/test_revoked.c rpc/tests/test_probe_service.c tests/rpc_fixture.c tests/net_fixture.c ../base/tests/env_fixture.c
    USES tide_clients tide_env_uv tide_env_sim)
