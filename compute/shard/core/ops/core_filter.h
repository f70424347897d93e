/* Core. Which filters of a group are live for a topic. A message is skipped only if none of them
 * matches it (core_judge.h), and waits otherwise (core_waiting.h).
 *
 * A filter is live while a poll with it is parked here, and for FILTER_LIVE_MS after its last
 * poll. The owner hears of polls by receives, by interests, and from gateways whose polls were
 * answered by other shards. The times are in its memory, and the log has what the next owner needs:
 *
 *   - A group's only filter is written once, open-ended. The next owner counts it as just polled.
 *   - Filters that differ have an end each, which is written again every few seconds.
 *
 * A poll with one filter too many replaces the one that was polled longest ago. The filter that
 * takes all messages then stands in for the replaced one, so that none of its messages is skipped.
 *
 * Below FORMAT_MESSAGING no filter is live, and each receive goes by its own. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "net/proto/filter_live.h"

#define CORE_FILTER_SWEEP_MS 1000u

/* A poll has come. Returns the group's filters, which may be NULL. They lack this one only if the
 * shard cannot write now, or has no memory for a new group. */
struct filter_set *core_filter_polled(struct shard_core *core, struct topic_id topic,
    struct group_id group, const struct filter *filter, uint64_t id);

/* The inputs that a sweep gets from its node. */
struct core_filter_hooks {
    /* Called once when the members of a group begin to poll with different filters. */
    void (*on_differ)(struct topic_id topic, struct group_id group, uint32_t count, void *context);
    /* False also if the node does not know the group. */
    bool (*is_concurrent)(struct group_id group, void *context);
    void *context;
};

/* Call it every CORE_FILTER_SWEEP_MS. It keeps the filters of parked polls live, ends those that
 * have expired, and wakes the polls that can go on then. */
void core_filter_sweep(struct shard_core *core, const struct core_filter_hooks *hooks);

/* Before each step of a checkpoint: writes the next filters again. True: more are left, and the
 * checkpoint has to wait for them. */
bool core_filter_restate(struct shard_core *core, bool is_begin);
