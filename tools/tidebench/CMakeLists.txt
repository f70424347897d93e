# Load for the public gRPC port, ours and a peer's.
tide_program(tidebench SOURCES main.c bench_classic.c bench_corpus.c bench_histogram.c bench_load.c bench_grpc.c
    bench_nats.c bench_producer.c bench_receive.c bench_remoting.c workload/workload.c workload/workload_classic.c
    workload/workload_grpc.c workload/workload_ledger.c workload/workload_plan.c USES tide_grpc tide_body_codec tide_env_uv)
tide_test(tidebench_tests SOURCES bench_corpus.c bench_histogram.c workload/workload_ledger.c workload/workload_plan.c tests/*.c
    USES tide_grpc)
