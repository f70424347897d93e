/* Core: the rules of elasticity (docs/operating/quotas.md). From a specification to its limits, and
 * from the need of each second to the threshold. No I/O and no clock: the state machine, the leader
 * and tidectl run the same code. */
#pragma once

#include "net/proto/capacity.h"
#include "net/proto/quota.h"

#define ELASTIC_RESERVED_MAX 1000000u /* of a dedicated instance; a shared one: shared_maximum */
#define ELASTIC_WHY_BYTES    160

struct elastic_times {
    uint64_t scale_out_ms;          /* policy standard: so long, */
    uint64_t scale_out_per_1000_ms; /* and this for each 1,000 TPS reserved */
    uint64_t window_ms;             /* policy standard: before a step down */
    uint64_t instant_window_ms;     /* policy instant: the same */
    uint64_t speed;                 /* all of them pass so many times faster; for tests */
};
#define ELASTIC_TIMES_PUBLISHED ((struct elastic_times){ 180000, 1000, 600000, 10000, 1 })

/* Takes the fields of `wanted` that an operator may ask for, where they are not 0, into `capacity`,
 * which is all 0 for a new instance. The threshold becomes the larger of what it was and the new
 * lossless one. False: nothing changed, and `why` (ELASTIC_WHY_BYTES) has a sentence. */
MUST_USE bool elastic_specify(const struct capacity_rules *rules, const struct capacity *wanted,
    struct capacity *capacity, char *why);
/* Do both ask for the same? */
bool elastic_is_same(const struct capacity *a, const struct capacity *b);
/* Shards for a new instance: as many as its maximum needs at `node_tps` each, a power of two from 4
 * to 16. */
uint32_t elastic_shard_count(const struct capacity *capacity, uint32_t node_tps);

/* The threshold under which the instance's own quota would have throttled nothing of a second. */
uint32_t elastic_need(const struct capacity *capacity, const struct quota_second *second);
/* A second that ended at `now_ms` had this need. True: `capacity` changed; `change` is for its
 * history if it has a reason. */
MUST_USE bool elastic_step(const struct elastic_times *times, struct capacity *capacity,
    uint32_t need, uint64_t now_ms, struct capacity_change *change);

/* What the nodes that serve would carry of an instance. */
struct elastic_nodes {
    uint32_t tps;
    uint8_t stopped_by; /* why no more come: CAPACITY_STOP_*; 0: they are on their way */
};
/* The same where a threshold rises only once nodes for it serve. A scale-out that is due and has
 * none waits, for as long as it is needed. */
MUST_USE bool elastic_step_within(const struct elastic_times *times, struct capacity *capacity,
    uint32_t need, struct elastic_nodes nodes, uint64_t now_ms, struct capacity_change *change);
