/* What a shard is asked and what it answers: a struct for each operation, which the caller owns.
 * shard.h submits them, the core decides them. Also the limits that it decides by. */
#pragma once

#include "compute/shard/core/sent_ids.h"
#include "net/proto/filter.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/quota.h"
#include "net/proto/record.h"

struct shard;
struct receive_work;
struct pull_work;
struct interest_set;
struct ask_work;

/* What a shard does not do while its instance's state takes too much of the node's memory. What is
 * there can always be consumed, by the groups that read it already. */
enum shard_restriction {
    SHARD_UNRESTRICTED,
    SHARD_FEW_UNACKED, /* consumers hold one full answer for each group and queue */
    SHARD_FEW_RETRIES, /* waiting retries count too, so a failing group cannot stop the sends */
    SHARD_NO_GROWTH,   /* one delivery; no send; no group begins in a queue */
};

struct shard_limits {
    uint64_t pending_bytes_max; /* raw bytes not yet answered, per shard; above: OVERLOAD; 32 MiB */
    uint64_t cache_bytes_max;   /* decompressed recent blocks, per shard; 32 MiB */
    uint32_t unacked_max;       /* held, per group and queue: core_gate.h; 20,000 */
    uint64_t segment_bytes_max; /* roll; 256 MiB */
    uint32_t trouble_ms_max;    /* roll away from a replica that does not follow; 30 s */
    uint64_t checkpoint_bytes;  /* begin one at max(this, 4 x its size) of log; 8 MiB */
    uint32_t checkpoint_part_bytes; /* 256 KiB */
    uint64_t index_entries;         /* of all queues; above it: core_page.h; 131,072 */
    uint32_t run_terms;             /* a run ends with so many: log_index.h; 16,384 */
    uint32_t summary_runs;          /* in one summary: summary.h; 256 */
    uint32_t compress_inline_bytes; /* below: on the loop instead of in a worker; 16 KiB */
    uint32_t block_cut_bytes;       /* a send that would pass it begins a new block; 64 KiB */
    uint64_t timer_near_ms;    /* timers that are due within it are known block by block; 70 min */
    uint64_t restored_ms;      /* the instance's: new timers are numbered from it; 0: never */
    uint32_t age_segments_max; /* a quiet shard with more says its age more rarely; any number */
    uint64_t transaction_first_ms;    /* from a half message to its first check; 6 s */
    uint64_t transaction_check_ms;    /* between checks; 30 s */
    uint32_t transaction_check_count; /* then it is parked; 15 */
    uint32_t transaction_open_max;    /* per queue; 100,000 */
    uint32_t transaction_parked_max;  /* per shard; 100,000 */
    uint32_t lite_topics_max;         /* 25,000 */
    uint32_t lite_subscriptions_max;  /* 100,000 */
};

#define SHARD_NO_POSITION UINT64_MAX

/* What an operation waits for; private. */
struct shard_waiter {
    struct shard_waiter *prev, *next;
    uint64_t position;      /* of the block with its last record */
    uint64_t load_position; /* of the block that it has to read; none: it only needs another turn */
    uint64_t load_page;     /* 1 + position of an index page that may spare it that; 0: none */
    uint8_t kind, state;
    uint8_t page_load_count; /* since a block was last loaded for it */
    bool is_one_block;       /* those behind load_position are of no use to it */
    bool is_resting;         /* its filter has used much of this turn: it goes on in a later one */
    bool is_patient;         /* no client waits for its answer to go on */
    enum status status;
};

/* 0 is no kind: an operation that names none is noticed. */
enum shard_op_kind {
    SHARD_OP_SEND = 1,
    SHARD_OP_RECEIVE,
    SHARD_OP_ACK,
    SHARD_OP_INVISIBLE,
    SHARD_OP_DEAD,
    SHARD_OP_QUERY,
    SHARD_OP_OFFSET_SET,
    SHARD_OP_PULL,
    SHARD_OP_ASK,
    SHARD_OP_RECALL,
};

struct admission_send;
struct shard_op;

/* What a receive or a pull may give out. The shard asks before each message that it would take;
 * one that gets none for this reason ends THROTTLED. */
struct shard_allowance {
    bool (*take)(struct shard_op *op, uint8_t type, size_t body_bytes); /* NULL: everything */
    /* for `take` */
    void *context;
    void (*done)(struct shard_op *op); /* the submitter's, which the entrance has replaced */
    uint64_t taken_bytes;
    struct instance_id instance;
    struct group_id group;
    uint32_t group_tps;
    bool is_paused; /* the group was paused when the op entered; then `take` refuses everything */
};

/* The first member of every operation below: a pointer to it is cast to the struct of its kind. */
struct shard_op {
    void (*done)(struct shard_op *op); /* in */
    void *context;                     /* in */
    void (*soon)(struct shard_op *op); /* in, or NULL: `done` comes next; see base/prefetch.h */
    enum shard_op_kind kind;      /* in: for those who pass it on; the shard does not read it */
    enum status status;           /* out */
    struct quota_refusal refusal; /* out, with THROTTLED */
    /* Out of a receive, and in with its receipts: 1 + the position of the block that has the
     * delivery (core_group.h). 0 below format 10. */
    uint64_t given;

    /* of the owner's entrance */
    struct shard_allowance allowance;
    struct admission_send *waiting;

    /* private */
    struct shard *shard;
    struct shard_waiter wait;
};

static inline bool shard_op_may_take(struct shard_op *op, uint8_t type, size_t body_bytes)
{
    return op->allowance.take == NULL || op->allowance.take(op, type, body_bytes);
}

/* ---- send: 1..SEND_MESSAGES_MAX messages to one queue ---------------------------------------- */

/* All or nothing, also over a crash, up to BLOCK_RAW_BYTES_MAX of records: they are in one block.
 * Of a larger send whose outcome is uncertain, the first messages may be there.
 *
 * A classic batch (messages[0].classic.serial != 0) may have SEND_BATCH_MESSAGES_MAX messages. It
 * has no timers and no half messages, gets consecutive offsets, and is in one block or TOO_LARGE.
 *
 * A send to topic_retry() or topic_dead() stores the copy of a message that a classic consumer has
 * sent back. It is not throttled, billed or counted as sent. */

struct shard_send {
    /* Status: OK, OVERLOAD, FULL, NOT_OWNER, TOO_LARGE, IN_USE (too many open transactions),
     * DENIED (too many lite topics), UNCERTAIN class */
    struct shard_op head;
    struct topic_id topic;                 /* in */
    uint32_t queue;                        /* in: must live in this shard; out: the first one's */
    const struct record_message *messages; /* in, borrowed until done */
    uint32_t message_count;                /* in */
    /* in, borrowed until done: the original of a retry or a dead letter; NULL: not known */
    const struct record_receipt *source;
    /* out: of each message. One that was stored already within a minute, by id and body, keeps its
     * place, also in another queue of this shard. One that waits for its time has none yet: this is
     * the number of its timer, with SHARD_TIMER_BIT. Not set for a larger batch. */
    uint64_t offsets[SEND_MESSAGES_MAX];
    uint64_t first_offset;  /* out: of the first message */
    uint64_t store_time_ms; /* out */
};

#define SHARD_TIMER_BIT SENT_IDS_TIMER_BIT

/* A message that waits for its time is taken back. */
struct shard_recall {
    /* Status: OK (also when recalled before), EXPIRED (its time has come), OVERLOAD, ... */
    struct shard_op head;
    struct topic_id topic; /* in, from the handle */
    uint64_t timer;        /* as in shard_send.offsets */
    uint64_t due_ms;
    uint64_t key; /* its sent_ids_key() */
};

/* How a group's deliveries go on when they failed. */
struct shard_retry {
    uint8_t kind; /* enum meta_retry */
    uint64_t fixed_ms;
    uint32_t attempt_max;    /* deliveries of a message, then it is a dead letter; 0: without end */
    uint32_t dead_queue;     /* of topic_dead(group): the one that lives in this shard */
    struct bytes topic_name; /* told with dead letters; borrowed until done */
};

/* ---- receive: what is there now, of all queues of the topic in this shard -------------------- */

/* Bits of shard_receive.order; the others come with the first. */
#define SHARD_ORDERED           1u /* one batch of a message group is out at a time */
#define SHARD_ORDER_ONE_LANE    2u /* the answer has messages of one message group */
#define SHARD_ORDER_REPEAT_ONLY 4u /* nothing but what its attempt id was given before */
#define SHARD_ORDER_BITS        7u

struct shard_receive {
    /* Status: OK (>= 1 message), NOT_FOUND (nothing now), OVERLOAD, NOT_OWNER, UNCERTAIN class.
     * With a client also CONFLICT (it is needed for trials) and IN_USE (it is reserved). */
    struct shard_op head;
    struct group_id group;            /* in */
    struct topic_id topic;            /* in */
    uint32_t queue_count;             /* in: of the topic */
    uint32_t queue_first, queue_step; /* in: this shard has queue_first, + queue_step, ... */
    uint32_t message_max;             /* in: 1..RECEIVE_MESSAGES_MAX */
    uint64_t bytes_max;               /* in: stop above it; at least one message; 0: 4 MiB */
    uint64_t invisible_ms;            /* in */
    struct filter filter;             /* in, borrowed until done */
    struct shard_retry retry;         /* in */
    /* in, borrowed until done: see net/proto/access_origin.h. A queue is read up to its first
     * denied message. The status is DENIED if no message was taken for that reason. */
    struct bytes denials;
    /* in: a push delivery's client, which is renewed for while it lives, renew_ms_max in all;
     * 0: none. A POP consumer has a client, and no time for renewals. */
    uint64_t client;
    uint64_t
        receive; /* in: its number at the gateway, see compute/broker/consume/arrivals.h; 0: none */
    uint64_t renew_ms_max;
    uint8_t order;       /* in: 0, or bits as above */
    bool has_level_end;  /* out, with NOT_FOUND by priority; an owner of 0.12 does not tell it: */
    uint16_t level_end;  /* 1 + the highest level at which messages wait here; 0: none do */
    uint64_t attempt_id; /* in, if ordered: a receive with the same gets the same; 0: none */
    uint64_t group_created_ms;             /* in: start of a group without an offset */
    const struct record_message *messages; /* out: valid until done returns */
    uint32_t message_count;                /* out */
    uint64_t epoch;                        /* out: of the owner that answers */

    /* private */
    struct receive_work *work;
};

/* ---- interest: a parked poll wants to know that there may be something --------------- */

/* `ready` fires once (then the interest is gone, add it again) in the very turn in which a matching
 * message entered the open block, early enough for a receive submitted in it to join that block; or
 * when a delivery's invisible time ran out; or, soon after it was added, because something is there
 * already (so nothing is lost between an empty receive and the add). Never from inside add. One
 * message wakes one interest of a group. A hint, never a promise. shard_close() forgets interests
 * silently. */
struct shard_interest {
    struct group_id group;                          /* in */
    struct topic_id topic;                          /* in */
    struct filter filter;                           /* in, borrowed while added */
    void (*ready)(struct shard_interest *interest); /* in */
    void *context;

    /* private */
    struct shard *shard;
    struct shard_interest *prev, *next;
    struct interest_set *set; /* NULL: not added */
    uint64_t filter_id;
    bool is_firing;
};

/* ---- ack, change of the invisible time ------------------------------------------------------- */

struct shard_ack {
    /* Status: OK (also when acked before), EXPIRED (its time ran out or it was delivered again),
     * NOT_FOUND (not delivered yet: at or behind the group's next), ... */
    struct shard_op head;
    struct group_id group; /* in, from the receipt */
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
};

struct shard_invisible {
    struct shard_op head;  /* status: OK, EXPIRED, NOT_FOUND, ... */
    struct group_id group; /* in, from the receipt */
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
    bool is_suspend;             /* in, of a lite topic: the next delivery is no further attempt */
    bool is_return;              /* in, from FORMAT_CUSTODY on: no consumer has got it */
    uint64_t invisible_ms;       /* in: from now; 0: visible at once */
    uint64_t invisible_until_ms; /* out */
};

/* A client gives a message up: it becomes one of its group's dead letters. */
struct shard_dead {
    /* Status: OK, EXPIRED (also if it was acknowledged or moved before), NOT_FOUND, FULL, OVERLOAD,
     * CORRUPT, ... */
    struct shard_op head;
    struct group_id group; /* in, from the receipt */
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
    struct shard_retry retry; /* in */
};

/* ---- offsets and pulls: reading a queue without a group's deliveries ------------------- */

enum shard_offset_kind {
    SHARD_OFFSET_MIN,  /* of the oldest message that is left */
    SHARD_OFFSET_MAX,  /* behind the newest one */
    SHARD_OFFSET_TIME, /* of the first message stored at or after time_ms, else as MAX */
    /* Below it everything is done by the group. One that stands nowhere begins, if there is a
     * time_ms: at the first message stored at or after it. */
    SHARD_OFFSET_GROUP,
    SHARD_OFFSET_START,      /* where the group, which may be 0, would start: enum shard_start */
    SHARD_OFFSET_TIME_UPPER, /* of the last message stored at or before time_ms, else as MIN */
    SHARD_OFFSET_FIRST_TIME, /* no offset, but the store time of the oldest message; 0: none */
};

/* What the offset of a SHARD_OFFSET_START query is. */
enum shard_start {
    SHARD_START_GROUP,  /* the group's position */
    SHARD_START_YOUNG,  /* the lowest: the group has no position, and the queue is empty or young */
    SHARD_START_OLDEST, /* the queue's lowest: the group has no position */
};

/* Answered when a record of this owner is durable: an owner that was replaced answers nothing. */
struct shard_query {
    /* Status: OK, NOT_FOUND (the group has none), OVERLOAD, ... */
    struct shard_op head;
    struct topic_id topic; /* in */
    uint32_t queue;        /* in */
    uint8_t kind;          /* in: enum shard_offset_kind */
    uint8_t start;         /* out, of START: enum shard_start */
    uint64_t time_ms;      /* in: of TIME, TIME_UPPER, GROUP; 0: none */
    struct group_id group; /* in: of GROUP, START */
    uint64_t offset;       /* out */

    /* private */
    uint64_t walk_offset, walk_position;
};

/* Where an offset comes from, as far as the gateway knows. */
enum shard_origin {
    SHARD_ORIGIN_UNKNOWN,
    SHARD_ORIGIN_CURRENT, /* from this topic */
    SHARD_ORIGIN_STALE,   /* from before the topic was recreated or restored */
};

/* Who pulls or commits, if the offset may be stale (core_reader.h). */
struct shard_reader {
    uint64_t key;         /* 0: the offset needs no check */
    uint64_t restored_ms; /* earlier messages have kept their offsets; 0: the topic is new */
    uint8_t origin;       /* enum shard_origin */
};

/* A group goes on at an offset, also back: what it has is not its any more. */
struct shard_offset_set {
    /* Status: OK, INVALID (behind the newest message), OVERLOAD, ... */
    struct shard_op head;
    struct group_id group; /* in */
    struct topic_id topic;
    uint32_t queue;
    /* in: a classic consumer reports its progress. The offset is clamped to the queue, and the
     * commit is dropped, with OK, while a reset is pending. */
    bool is_commit;
    bool needs_position; /* in, of a commit: it is dropped if the group has no position here */
    uint64_t offset;     /* in; below the oldest message: there */
    struct shard_reader reader; /* in, of a commit */
};

enum shard_pull_mode {
    SHARD_PULL_PLAIN,     /* for no group */
    SHARD_PULL_SHARED,    /* by a member of a classic clustering group */
    SHARD_PULL_BROADCAST, /* it counts for the group's cap and metrics, but has no position */
    /* The server reads one message to send it back. That is neither throttled nor metered, and also
     * finds a message that has expired but is still there. */
    SHARD_PULL_LOOKUP,
};

/* Messages from an offset on, of one queue. Only a SHARED pull changes its group's position. */
struct shard_pull {
    /* Status: OK (>= 1 message), NOT_FOUND (nothing, up to next_offset), INVALID (outside the
     * queue, or not at a pending reset; next_offset is where to go on), OVERLOAD, ... */
    struct shard_op head;
    struct topic_id topic;  /* in */
    uint32_t queue;         /* in */
    uint64_t offset;        /* in */
    uint32_t message_max;   /* in: 1..PULL_MESSAGES_MAX */
    struct filter filter;   /* in, borrowed until done */
    bool is_waiting;        /* in: for a message at `offset`, or for shard_pull_cancel() */
    uint8_t mode;           /* in: enum shard_pull_mode */
    bool has_commit;        /* in, SHARED: commit_offset is committed once, before the pull */
    bool begins_group;      /* in, SHARED: a group without a position here gets `offset` as that */
    bool reads_young_whole; /* in, with begins_group: in a young queue, the position is 0 instead */
    bool stores_start;      /* in, SHARED: as begins_group, for a consumer that polls by itself */
    uint32_t bytes_max;     /* in: of the answer, which has one message at least; 0: 4 MiB */
    struct group_id group;  /* in, SHARED and BROADCAST */
    uint64_t commit_offset;
    struct shard_reader reader; /* in */
    uint64_t next_offset;       /* out: pull from there next; unless it is another failure */
    /* out, like next_offset: the queue's bounds. Another node tells them only if `mode` or
     * `bytes_max` is set. */
    uint64_t min_offset, max_offset;
    const struct record_message *messages; /* out: valid until done returns */
    uint32_t message_count;

    /* private */
    struct pull_work *work;
    bool is_cancelled;
};

static inline bool shard_pull_has_group(const struct shard_pull *op)
{
    return op->mode == SHARD_PULL_SHARED || op->mode == SHARD_PULL_BROADCAST;
}

/* ---- questions and orders: core_ask.h -------------------------------------------------------- */

struct shard_ask {
    /* Status: the verb's own, VERSION (below ASK_FORMAT), TOO_LARGE (the answer), OVERLOAD, ... */
    struct shard_op head;
    uint16_t verb;         /* in: enum ask_verb */
    uint32_t shard_number; /* in: in its instance */
    struct bytes request;  /* in, borrowed until done */
    struct bytes answer;   /* out, also with a refusal: valid until done returns */

    /* private */
    struct ask_work *work;
};

/* ---- transactions: core_transaction.h -------------------------------------------------------- */

struct shard_transactions {
    uint64_t half_count, commit_count, rollback_count, check_count; /* since the last look */
    uint64_t open_count, parked_count;
    uint64_t hopeless_count; /* not 0: some have had their last check, or have expired */
    uint64_t oldest_ms;      /* the age of the oldest open one */
};

/* ---- renewal -------------------------------------------------------------------------- */

/* What a gateway tells each sixth of `period_ms`, a push delivery's invisible time: which clients
 * it hears of, and which of its receives (by shard_receive.receive) have arrived there: those from
 * `first` on and before `next`, without the lost ones. */
struct shard_clients {
    const uint64_t *ids; /* shard_receive.client, without its place */
    uint32_t count;
    uint32_t place_count;
    const uint64_t *places; /* of the addresses that clients can reach now; the owner knows them */
    uint32_t lost_count;
    uint64_t period_ms;
    uint64_t first, next;
    const uint64_t *lost;
};

static inline struct shard_op *shard_op_of(struct shard_waiter *waiter)
{
    return CONTAINER_OF(waiter, struct shard_op, wait);
}
