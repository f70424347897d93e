/* Scale to zero: what compute nodes and the metadata leader say to each other. Little endian.
 *
 *   META_IDLE   shard u64, epoch u64, metered u64, for each shard that may sleep
 *     answer    after_ms u64, with_unlimited u8
 *   META_WAKE   shard u64: any of the instance's. The answer is empty and promises nothing: who
 *               waits asks again until the rows say that it is awake
 *
 * An instance falls asleep in two steps. instance_sleep takes `desired` from its shards. Then each
 * owner seals and gives its shard back with shard_sleep, which puts into the row what the leader
 * has to know of the log meanwhile. Where an owner does not, the leader wakes the instance.
 *
 * From format 13 on the row also gets `gauges`, a snapshot from which compute nodes go on showing
 * the shard's metrics. It is made of groups as in bill.h:
 *
 *   GAUGES, GAUGES_TOPIC..., GAUGES_LOSS..., GAUGES_GROUP... */
#pragma once

#include "net/proto/bill.h"
#include "net/proto/meta_rpc.h"

#define SLEEP_FORMAT     8u
#define SLEEP_IDLE_BYTES 24u
#define SLEEP_IDLES_MAX  32768u /* in one call */
/* An instance is woken so long before a timer needs it, and stays awake from twice that on. */
#define SLEEP_DUE_LEAD_MS UINT64_C(5000)

struct sleep_idle {
    struct shard_id shard;
    uint64_t epoch;
    uint64_t metered; /* as in meta_shard_sleep */
};

/* All ages and waits of a snapshot are relative to its time. */
struct sleep_gauges {
    uint64_t time_ms; /* cluster time */
    uint64_t timer_count, half_count, oldest_half_ms;
    uint64_t parked_count; /* from format 21 on; these transactions are not in `half_count` */
};

/* A topic that has waiting messages. */
struct sleep_topic {
    uint64_t topic;
    uint64_t timer_count, half_count;
};

/* One group in all of a topic's queues in the shard. The figures are those of group_queue.
 * From format 17 on, a queue of dead letters has one with group 0: `ready` counts the unhandled. */
struct sleep_group {
    uint64_t topic, group;
    uint64_t ready, lag_ms, ready_ms, inflight;
    uint64_t first_visible_ms, last_visible_ms; /* those in flight become visible after so long */
    uint64_t unread_ms;                         /* from format 21 on: as in struct loss_row */
};

/* The leader's settings. */
struct sleep_rules {
    uint64_t after_ms; /* 0: never */
    bool with_unlimited;
};
#define SLEEP_RULES_BYTES 9u

static inline bool sleep_is_allowed(
    const struct sleep_rules *rules, const struct capacity *capacity)
{
    return rules->after_ms != 0 &&
           (rules->with_unlimited || capacity_mode(capacity) != CAPACITY_UNLIMITED);
}

/* Between two reports, and two looks of the leader. */
static inline uint64_t sleep_period_ms(const struct sleep_rules *rules)
{
    return rules->after_ms == 0 ? 1000 : u64_min(u64_max(rules->after_ms / 4, 100), 1000);
}

/* Where retention is after so long asleep. As in a shard that is awake, it catches up with what it
 * is behind at twice the pace of the cluster's uptime. */
static inline uint64_t sleep_kept_ms(
    const struct meta_shard_sleep *sleep, uint64_t slept_ms, uint64_t now_ms)
{
    return u64_min(now_ms, sleep->kept_ms + 2 * slept_ms);
}

/* The log position from which on it has no usage; UINT64_MAX: only its owner knows. */
static inline uint64_t sleep_metered(const struct meta_shard *shard)
{
    return shard->sleep.is_sealed ? shard->sleep.metered : UINT64_MAX;
}

static inline void sleep_idle_encode(struct writer *out, const struct sleep_idle *idle)
{
    writer_u64_le(out, idle->shard.value);
    writer_u64_le(out, idle->epoch);
    writer_u64_le(out, idle->metered);
}

static inline MUST_USE enum status sleep_idle_decode(struct reader *in, struct sleep_idle *out)
{
    TRY(reader_u64_le(in, &out->shard.value));
    TRY(reader_u64_le(in, &out->epoch));
    return reader_u64_le(in, &out->metered);
}

static inline void sleep_rules_encode(struct writer *out, const struct sleep_rules *rules)
{
    writer_u64_le(out, rules->after_ms);
    writer_u8(out, rules->with_unlimited);
}

static inline MUST_USE enum status sleep_rules_decode(struct reader *in, struct sleep_rules *out)
{
    uint64_t after_ms;
    uint8_t with_unlimited;

    TRY(reader_u64_le(in, &after_ms));
    TRY(reader_u8(in, &with_unlimited));
    *out = (struct sleep_rules){ after_ms, with_unlimited != 0 };
    return STATUS_OK;
}
