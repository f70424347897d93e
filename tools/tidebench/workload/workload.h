/* Runs the producers and consumers of a plan in one process, and verifies every delivery.
 *
 * A run connects its clients, sends for --warmup and --seconds or until --messages, waits for the
 * remaining deliveries, and disconnects. With --rate the sends follow a fixed schedule, and latency
 * counts from the scheduled time, so a stall affects every message that was due during it.
 *
 * The output has one JSON object on each line, with counts since the start. Its `event` is `begin`
 * or `end` for the measured time, `progress` once a second, and `result` in the last line. A script
 * samples the server when it reads a line. */
#pragma once

#include "tools/tidebench/bench_load.h"

/* Returns the exit status: 1 if a call failed or a delivery was missing or unexpected, and 2 if the
 * plan or a flag is invalid. */
int workload_run(
    struct env *env, const struct bench_config *config, const struct env_address *address);
