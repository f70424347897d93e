/* Core. What a group does with messages: it receives them, and each delivery ends with an
 * acknowledgement, with its invisible time, or as a dead letter.
 *
 * A receive takes what is visible to a group now, in all queues of a topic that this shard has.
 * Deliveries whose time ran out first, then fresh messages; each taken message is in a DELIVERY
 * record before anybody can see it, so the next receive does not take it again. A message that is
 * in no memory is loaded first: AGAIN with its position, and the same call again. If something else
 * can be taken meanwhile it is; the next receive of the group then begins with what was passed
 * over, so that traffic does not keep old messages away. A queue that cannot be read does not stop
 * the others. A message that only another member's filter matches waits for it (core_waiting.h).
 * Where many retries are due, receives begin with them and with fresh messages in turns.
 *
 * What was delivered as often as it may, or is given up, becomes one of the group's dead letters: a
 * message of the queue `dead_queue` of topic_dead(group), in the same shard, by one record, so it
 * is in one place at any time and never lost. Its bytes, id, tag, keys and properties stay, where
 * it came from is told with it, attempts count from the start. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

#define CORE_DEAD_LATER_MS 10000u /* while there is no space for messages */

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

/* One receive's own memory, from submit to done. */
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

void core_receive_init(struct receive_work *work, struct shard_receive *op, struct mem *mem);
void core_receive_deinit(struct receive_work *work);
/* OK: taken, op->wait.position is set; answer when it is durable. NOT_FOUND, OVERLOAD, THROTTLED:
 * the answer, as are CONFLICT and IN_USE (core_trial.h). AGAIN: nothing taken yet; load
 * wait.load_position, if there is one, and call again, with wait.is_resting in a later turn.
 * With OK that is what was passed over, worth loading for the next receive. CORRUPT, UNAVAILABLE:
 * what is there cannot be read, and nothing else is there. */
MUST_USE enum status core_receive(struct shard_core *core, struct receive_work *work);
/* One step of it, for those who go through the queues in another order. */
void core_receive_take(struct shard_core *core, struct receive_work *work,
    struct shard_queue *queue, enum consumption_kind kind);
/* The block at `position` cannot be loaded. Call those that wait for it again. */
void core_receive_unreadable(struct shard_core *core, uint64_t position, enum status status);
/* Fills op->messages from what was taken; blocks are closed by now. */
MUST_USE enum status core_receive_answer(struct receive_work *work);
/* What it took had left the cache, and was loaded from storage. */
bool core_receive_is_behind(const struct receive_work *work);
/* Nobody waits for what was taken: visible again in SHARD_CANCEL_MS. */
void core_receive_give_back(struct shard_core *core, struct receive_work *work);

/* OK: a record was written (also if it was acknowledged before: what answers it is this owner's
 * append, not its memory); wait.position is set. EXPIRED, NOT_FOUND, OVERLOAD: nothing happened. */
MUST_USE enum status core_ack(struct shard_core *core, struct shard_ack *op);
/* As core_ack(); EXPIRED also if it was acknowledged. */
MUST_USE enum status core_ack_invisible(struct shard_core *core, struct shard_invisible *op);
/* A client gave a message up. AGAIN: op->head.wait.load_position has to be loaded first. Else as
 * the one before, and FULL, CORRUPT, UNAVAILABLE. */
MUST_USE enum status core_dead(struct shard_core *core, struct shard_dead *op);
