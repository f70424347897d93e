# Load for the public gRPC port, ours and a peer's.
tide_program(tidebench SOURCES main.c bench_classic.c bench_corpus.c bench_histogram.c bench_load.c bench_grpc.c
    bench_nats.c bench_producer.c bench_receive.c USES tide_grpc tide_env_uv)
tide_test(tidebench_tests SOURCES bench_histogram.c tests/test_bench_histogram.c USES tide_base)
