# Tests of whole clusters. pytest runs those with real processes (README.md).
add_subdirectory(checkers)
add_subdirectory(sim)
add_subdirectory(flood)

# What perf/instructions counts of a whole compute node.
tide_bench(bench_node SOURCES perf/instructions_node.c USES tide_sim)
tide_bench(bench_send SOURCES perf/instructions_send.c USES tide_sim)
tide_bench(bench_classic SOURCES perf/instructions_classic.c USES tide_sim)

# perf/turns preloads it into a compute node.
add_library(turns_clock MODULE perf/turns_clock.c)
target_link_libraries(turns_clock PRIVATE tide_flags)
