/* Core. The memory of one receive, from submit to done. The steps of core_plan.h work on it. */
#pragma once

#include "compute/shard/core/ops/loads/core_find.h"

struct receive_taken {
    struct raw_block *block; /* a reference */
    uint32_t message;        /* index in the block */
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
    uint64_t visible_at_ms;
};

/* A receive's decision on a message. LOOK_LEAVE: another live filter matches it. */
enum look { LOOK_TAKE, LOOK_SKIP, LOOK_LEAVE, LOOK_STOP };

/* How far the filters have come with one message. */
struct judgement {
    uint64_t position; /* of its block */
    uint32_t message;  /* index in the block */
    uint32_t step;
    uint64_t version; /* of the group's live filters */
    bool has_memo;    /* the work's memo is of this step */
    enum look look;
};

/* Private to core_judge.c, but for the budgets. */
struct receive_judge {
    int64_t budget, quick_budget; /* what is left in this call */
    struct raw_block *block;      /* a reference, with the message of `open`; NULL: none is open */
    struct judgement open, done;  /* `done`: the last one that took several calls */
    bool has_done;
    bool has_verdict;   /* the receive has dealt with at least one message */
    uint64_t paused_ms; /* when a call first used up its budget; 0: none has */
};

struct receive_work {
    struct shard_receive *op; /* borrowed */
    bool is_cancelled;
    bool is_started;
    bool is_cold;        /* begins with `walk_queue`, which an earlier receive passed over */
    bool is_fresh_first; /* retries have used up the group's last receive */
    enum status failure; /* of a queue that was passed over */
    /* How far a walk came that stopped for a load: the blocks behind it may be gone by the next
     * call. */
    bool has_walk;
    uint32_t walk_queue;
    struct message_walk walk;
    struct batch_fill fill;
    uint64_t visible_at_ms; /* of what it takes, the earliest */
    uint64_t renew_until_ms;
    bool has_more;        /* due deliveries that were not looked at */
    bool waits_for_fresh; /* the block at its load_position has fresh messages */
    bool is_throttled;    /* the allowance stopped it */
    bool is_paused;       /* the budget for filters stopped it */
    bool has_left;        /* it has met messages that wait for a filter */
    bool has_released;    /* it has freed lanes of a group that is no longer ordered */
    bool is_trial;        /* it serves a reserved client (core_trial.h) */
    bool has_suspect;     /* it has met a message that needs a trial, before it took any */
    uint32_t bury_left;   /* dead letters that may still be written in this call */
    uint64_t bytes;       /* taken so far */
    uint32_t scan_left;   /* messages that may still be looked at in this call */
    uint64_t retained_ms; /* older messages have expired */
    uint64_t expired_ms;  /* before format 21 the same: they are passed over one by one */
    uint64_t filter_id;
    /* The group's live filters, and the receive's among them. Borrowed for one call, or NULL. */
    struct filter_set *filters;
    struct live_filter *own;
    struct receive_judge judge;
    struct record_rules rules;
    struct record_units looked; /* of the message that was looked at last */
    struct record_units units;  /* of what was taken and is in no record yet */
    uint32_t taken_count;
    struct receive_taken taken[RECEIVE_MESSAGES_MAX];
    /* What its attempt id was given before, as far as it is found; a reference each. */
    struct message_cursor *pins;
    uint32_t pin_count;

    /* the answer */
    struct arena arena;
    struct record_message messages[RECEIVE_MESSAGES_MAX];

    struct filter_memo memo; /* of judge.open */
};
