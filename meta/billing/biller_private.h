/* The biller's state, and the functions that its files share. */
#pragma once

#include "meta/billing/biller.h"
#include "meta/billing/core/closing.h"
#include "meta/state/store/store.h"

#define BILLER_TICK_MS 250u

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
    struct space *space;
    uint64_t hour_ms, period_ms;
    struct biller_deletion *deletions;
    struct env_timer timer;
    uint32_t command_count;        /* in flight */
    struct ledger_account account; /* to read into */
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
    struct tallies deleted;                     /* by shard and enum deleted_part */
    struct tallies forgivable;                  /* their bytes on disk by instance */
    struct closing *closings;
    uint32_t closing_count;
    uint64_t generation; /* counts closings that began */
    struct biller_node *nodes;
    uint32_t node_count;
};

/* biller.c */
/* Returns true if this voter does the leader's duties. Resets the state on a new term. */
bool biller_leads(struct biller *biller);
/* Proposes a command, which takes ownership of `groups`. */
void biller_submit(struct biller *biller, enum meta_command_type type, struct bill_buffer groups);
/* Reads an hour of the ledger into biller->hour. */
MUST_USE enum status biller_hour_read(struct biller *biller, uint64_t instance, uint64_t seq);

/* biller_samples.c */
bool biller_is_storage_period(const struct biller *biller);
void biller_samples_forget(struct biller *biller);
/* Records the samples that are due. `period` is the start of the current period. */
MUST_USE enum status biller_samples_step(struct biller *biller, uint64_t period);
/* Records the unfinished period of an instance that is about to be deleted. */
void biller_samples_one(struct biller *biller, uint64_t instance);
MUST_USE enum status biller_samples_resent(struct biller *biller, struct reader *in);

/* biller_deletions.c */
/* Returns until when the closing may wait for shards; UINT64_MAX if no deletion waits for it. */
uint64_t biller_deletions_until_ms(const struct biller *biller, const struct closing *closing);
void biller_deletions_release(struct biller *biller, uint64_t instance);
/* Proposes the deletions that have waited too long, or that will be refused anyway. */
void biller_deletions_expire(struct biller *biller, uint64_t now_ms);

/* biller_hours.c */
MUST_USE enum status biller_hours_step(struct biller *biller);
void biller_closing_end(struct biller *biller, struct closing *closing);
uint64_t biller_grace_end_ms(struct biller *biller);
