/* Judges the cluster's health for the console, from this voter's rows and the nodes' gauges.
 *
 * The rules are those of `tidectl cluster health` (meta/health/core/health.h). The console reports
 * what is critical, nodes that are lost or have disk trouble, and what mirrors lack. It asks no
 * shards or replicas, so every shard that does not serve is `shard.closed`. That command has the
 * causes and the remedies. */
#pragma once

#include "meta/health/core/health.h"
#include "meta/state/store/store.h"
#include "net/json.h"

#define CONSOLE_FINDINGS_MAX 50u

struct console_facts {
    struct store *store; /* borrowed, as the reports */
    struct arena *arena;
    bool has_leader;
    const struct health_node *reports; /* of the nodes that were asked; a row has only its uuid */
    uint32_t report_count;
    uint64_t wall_ms; /* stands in for the cluster time, which only the leader knows */
};

/* {"status","findings","omitted"}, the caller's to release. `user` is the instance of the caller,
 * who learns nothing about nodes or other instances; 0: an operator. */
MUST_USE enum status console_judge(
    const struct console_facts *facts, struct instance_id user, struct json_value **out);
