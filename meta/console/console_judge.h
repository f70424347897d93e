/* Judges the cluster's health for the console, from this voter's rows and the nodes' gauges.
 *
 * Findings have the ids and severities of `tidectl cluster health`. The console reports what is
 * critical, and nodes that are lost or have disk trouble. It asks no shards or replicas, so every
 * shard that does not serve is `shard.closed`. That command has the causes and the remedies. */
#pragma once

#include "meta/state/store/store.h"
#include "net/json.h"
#include "net/proto/probe.h"

#define CONSOLE_FINDINGS_MAX 50u

/* One node's report on itself. */
struct console_report {
    struct uuid node;
    bool has_answered; /* otherwise all below is zero */
    bool is_full, is_failed, is_hung, has_expired_certificate;
    bool has_closed_shard, has_stalled_shard, has_lost_blocks;
    bool is_opening; /* a shard has only just closed, as it does for a moment in each move */
    bool is_stale, is_unverified, differs, is_time_apart, has_short_segments;
    uint32_t voter_count;
};

struct console_facts {
    struct store *store; /* borrowed, as the reports */
    struct arena *arena;
    bool has_leader;
    const struct console_report *reports; /* of the nodes that were asked */
    uint32_t report_count;
};

void console_report_read(const struct probe *probe, struct console_report *out);
/* {"status","findings","omitted"}, the caller's to release. `user` is the instance of the caller,
 * who learns nothing about nodes or other instances; 0: an operator. */
MUST_USE enum status console_judge(
    const struct console_facts *facts, struct instance_id user, struct json_value **out);
