/* What the files of the biller share. */
#pragma once

#include "meta/billing/biller.h"
#include "meta/billing/core/closing.h"
#include "meta/state/store_ledger.h"

struct biller_node {
    struct uuid uuid;
    uint64_t life, number; /* of its last report */
    uint64_t period;       /* of its last lists */
    uint64_t asked_at;     /* the `generation` of its last asks */
};

struct biller_shard {
    uint64_t instance, id;
    uint64_t metered; /* sleep_metered() */
};

struct biller {
    struct env *env;
    struct propose *propose;
    struct reconcile *reconcile;
    uint64_t hour_ms, period_ms;
    bool is_disk_low;
    struct biller_deletion *deletions;
    struct env_timer timer;
    struct arena arena;
    uint32_t command_count;        /* in flight */
    struct ledger_account account; /* space to read into */
    struct ledger_hour hour;

    uint64_t term;              /* in which all below began; 0: we do not lead */
    bool has_node, has_compute; /* that has reported */
    bool is_due;
    struct biller_shard *shards; /* that had an owner; read once in a look */
    bool has_shards;             /* it was read */
    uint32_t shard_count;
    uint64_t looked_ms;
    uint64_t period;    /* when it began, in cluster time */
    uint64_t lists_ms;  /* when its lists are booked for the first time; UINT64_MAX: they were */
    uint64_t oldest_ms; /* start of the oldest open hour in this look; 0: one has to close first */
    uint64_t unsettled_ms;                      /* as in struct bill_order */
    uint64_t account_count;                     /* of instances that exist */
    struct tallies outbound, clients, segments; /* of the period */
    struct tallies stored;                      /* the segments by instance */
    struct closing *closings;
    uint32_t closing_count;
    uint64_t generation; /* counts closings that began */
    struct biller_node *nodes;
    uint32_t node_count;
};

static inline struct store_ledger *ledger_of(const struct biller *biller)
{
    return store_ledger(biller->propose->store);
}

/* biller.c */
/* `groups` become the command's. */
void biller_submit(struct biller *biller, enum meta_command_type type, struct bill_buffer groups);
/* Into biller->hour. */
MUST_USE enum status biller_hour_read(struct biller *biller, uint64_t instance, uint64_t seq);

/* biller_samples.c */
/* Books what is due, now that it is this period. */
MUST_USE enum status biller_samples_step(struct biller *biller, uint64_t period);
/* Books the period so far, for an instance that will not see its end. */
void biller_samples_one(struct biller *biller, uint64_t instance);
/* The RESENT groups that come next. */
MUST_USE enum status biller_samples_resent(struct biller *biller, struct reader *in);
void biller_samples_forget(struct biller *biller);

/* biller_deletions.c */
/* How long this closing may wait for shards; UINT64_MAX: no deletion waits for it. */
uint64_t biller_deletions_until_ms(const struct biller *biller, const struct closing *closing);
/* These two propose what was held: of an instance; for too long, or in vain. */
void biller_deletions_release(struct biller *biller, uint64_t instance);
void biller_deletions_expire(struct biller *biller, uint64_t now_ms);
