/* Core. An hour that has ended, while the leader gathers its cuts from the shards' owners. */
#pragma once

#include "meta/billing/core/ledger.h"
#include "meta/billing/core/tallies.h"

struct closing_shard {
    struct bill_ask ask;
    struct bill_cut cut; /* shard 0: it has not come */
};

struct closing {
    uint64_t instance, seq;
    uint64_t until_ms;   /* the caller's: shards that are silent then come late */
    uint64_t generation; /* the caller's */
    bool is_final;       /* see closing_make_final() */
    uint32_t shard_count, cut_count;
    struct closing_shard *shards;
    struct tallies seconds;
    struct closing *prev, *next; /* the caller's */
};

struct closing *closing_create(struct mem *mem, uint64_t instance, uint64_t seq);
void closing_destroy(struct closing *closing);
void closing_add_shard(struct closing *closing, struct bill_ask ask);
/* The hour is open and its instance is about to be deleted: the shards that were added are asked
 * for all that they have, and the commands close nothing. */
void closing_make_final(struct closing *closing);
/* NULL: it is not waited for here. */
struct closing_shard *closing_waits_for(struct closing *closing, uint64_t shard);
/* A cut, with the SECONDs that come next. After a failure nothing has changed here. */
MUST_USE enum status closing_take(struct closing *closing, struct closing_shard *shard,
    const struct bill_cut *cut, struct reader *in);
/* What a bill_close carries, for the cuts from *done_count on, which grows. True: the last one. */
bool closing_command(struct closing *closing, uint32_t *done_count, struct bill_buffer *out);
