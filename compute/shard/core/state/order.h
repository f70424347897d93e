/* Core. What an ordered group knows of one queue beyond consumption.h. Each message group that has
 * something waiting or out has a lane:
 *
 *   (none) --LINE--> FREE --BATCH--> BUSY --its last delivery is done--> FREE, or (none)
 *
 * Messages below the group's `next` were looked at: each is done, out, or waits in its lane. A lane
 * keeps no list of what waits: these are all messages of its key from `from` to `last`. So state
 * and checkpoints grow with the lanes, and not with the messages behind one that is stuck.
 *
 * A lane has one batch out. It gives nothing else until that is done, and nothing of it again
 * until all of it is visible. Changed by the fold only, but for the hints, which are no part of the
 * log: where the owner has seen the next waiting messages. Without them it reads the queue again.
 *
 * A reset ends all deliveries, but their consumers may still work on them. So a lane keeps the last
 * invisible delivery of its batch as a stale one, and stays busy until that has ended.
 *
 * A group's order can change. ADOPT puts the deliveries of a concurrent group into their lanes, so
 * a lane may have more out than a batch. RELEASE takes all deliveries out of their lanes, which are
 * free then. It ends the order when no lane is left.
 *
 * In a checkpoint, behind the group's deliveries:
 *   count (key:u64 waiting [from last-from] out_count [attempt_id:u64 given offset...])...
 * by rising keys; offsets as steps. */
#pragma once

#include "base/checksum.h"
#include "compute/shard/core/state/consumption.h"
#include "net/proto/record.h"

#define ORDER_LANE_BYTES  48u /* encoded, at most, without its offsets */
#define ORDER_ENTRY_BYTES 10u
#define ORDER_HEAD_COUNT  RECORD_ENTRIES_MAX
/* Hints: a lane may always have those of one batch, and more while all together have few. */
#define ORDER_LANE_HINTS_MAX 1024u
#define ORDER_HINTS_MAX      65536u

struct order_hint {
    uint64_t offset, position;
    uint32_t message;  /* index in that block */
    uint32_t read_kib; /* order.read_bytes when it was seen */
};

struct order_lane {
    uint64_t key;
    uint64_t waiting_count; /* after a trim or a loss it may be too high; never too low */
    uint64_t from, last;    /* while something waits */
    struct unacked **out;   /* by offset; the entries are the consumption's */
    uint32_t out_count;
    uint32_t given_count;     /* so many of `out` were in the last answer */
    uint64_t attempt_id;      /* of its receive; 0: none, or the client has shown that it got it */
    struct heap_node by_time; /* BUSY; key: when all that is out is visible */
    struct unacked *stale;    /* owned; NULL: none. A lane that has one has nothing out */

    /* private */
    struct order *order;
    /* A group that becomes ordered can have a million retries in one lane. These two fields let
     * the lane's first deliveries change without a pass over the others. */
    uint32_t out_skipped;           /* the allocation of `out` begins so many places before it */
    uint64_t tail_ms;               /* all but the first ORDER_HEAD_COUNT are visible by then */
    struct heap_node by_from;       /* while something waits */
    struct order_lane *prev, *next; /* FREE */

    /* Not of the log. Its first message waits for its filter (aside.h), so it is neither in `free`
     * nor in `busy`. NULL: it is not set aside. */
    struct aside_item *aside;

    /* Not of the log. All that waits below `hinted_to` has a hint; the rest lies in blocks from
     * `hinted_position` on. */
    struct order_hint *hints;
    uint32_t hint_first, hint_count, hint_capacity;
    uint64_t hinted_to, hinted_position;
    uint64_t missed_sweep;               /* the last one of which it could not take a hint */
    uint64_t seek_offset, seek_position; /* how far the search for one that is out has come */
};

/* A lane's fields in a checkpoint, apart from its deliveries. */
struct order_stored {
    uint64_t key;
    uint64_t waiting_count, from, span; /* `span` is last - from */
    uint64_t attempt_id;
    uint8_t given_count;
};

struct order {
    struct consumption *group;    /* borrowed: it holds this */
    uint64_t waiting_count;       /* of all lanes */
    struct sorted_table lanes;    /* by key; the items are owned */
    struct sorted_table attempts; /* lanes by attempt_id, which several may share */
    struct order_lane *free;      /* they take turns: the first has waited longest */
    uint32_t free_count;
    uint32_t out_count;      /* of all lanes */
    uint32_t out_lane_count; /* lanes that have something out */
    struct heap busy;
    struct sorted_table stale; /* lanes by the offset of their stale delivery */
    struct heap stale_by_time; /* the stale deliveries whose end was not announced to polls */

    /* private */
    struct mem *mem;
    struct heap by_from;

    /* Not of the log. */
    uint64_t laneless_from; /* all deliveries below it have a lane */
    uint64_t hint_count;
    uint64_t read_bytes, read_block; /* about how much log `next` has passed, and where last */
    /* The queue is read again for hints: it was, without a hole, from `sweep_from` to `sweep_at`.
     */
    uint64_t sweep, sweep_from, sweep_at, sweep_position;
};

/* Messages without a message group share a lane: they keep the order of their queue. */
static inline uint64_t order_key(const struct record_message *message)
{
    struct bytes name =
        message->lite_topic.size_bytes > 0 ? message->lite_topic : message->message_group;

    return name.size_bytes == 0 ? 0 : checksum_xxh3(name);
}

/* Returns the group's order, which it creates if there is none. */
struct order *order_make(struct consumption *group);
void order_destroy(struct order *order); /* before its group's deliveries go */
struct order_lane *order_find(const struct order *order, uint64_t key);
/* Goes through the lanes by key, as sorted_table_next() does. */
static inline struct order_lane *order_next(const struct order *order, uint32_t *at)
{
    return (struct order_lane *)sorted_table_next_item(&order->lanes, at);
}
/* Up to `max` busy lanes of which all is visible by now_ms, earliest first; returns how many. */
uint32_t order_due(struct order *order, uint64_t now_ms, struct order_lane **out, uint32_t max);
/* The lowest offset that waits; UINT64_MAX: none. */
uint64_t order_first_waiting(const struct order *order);
/* A free lane lets the others go first. */
void order_yield(struct order_lane *lane);
/* A lane that is free, or whose deliveries are all visible, waits for its filter. */
void order_set_aside(struct order_lane *lane);
/* Undoes that, if it is set aside. */
void order_put_back(struct order_lane *lane);
/* Deliveries that are in no lane, because the group is or was concurrent. */
static inline uint32_t order_laneless_count(const struct consumption *group)
{
    return group->unacked_count - (group->order == NULL ? 0 : group->order->out_count);
}
uint64_t order_memory(const struct order *order);

/* Gives the lane of `key` a copy of that delivery as its stale one. Returns false if the lane is
 * busy, the offset is taken, or the group has too many lanes or deliveries. */
bool order_stale_add(struct order *order, uint64_t key, const struct unacked *entry);
/* Returns NULL if there is no such stale delivery. `order` may be NULL. */
struct unacked *order_stale_find(const struct order *order, uint64_t offset, uint32_t attempt);
void order_stale_move(struct unacked *stale, uint64_t visible_at_ms);
/* Frees it. Its lane may be gone afterwards. */
void order_stale_end(struct unacked *stale);
static inline uint32_t order_stale_count(const struct consumption *group)
{
    return group->order == NULL ? 0 : group->order->stale.count;
}
static inline struct unacked *order_stale_at(const struct consumption *group, uint32_t index)
{
    return ((struct order_lane *)sorted_table_at(&group->order->stale, index))->stale;
}
/* Returns how many stale deliveries have run out of time since the last call. */
uint32_t order_announce(struct order *order, uint64_t now_ms);

/* False: it has as many as it may. */
bool order_hint_add(struct order_lane *lane, const struct order_hint *hint);
static inline const struct order_hint *order_hint_at(const struct order_lane *lane, uint32_t index)
{
    return &lane->hints[lane->hint_first + index];
}
static inline bool order_is_hinted(const struct order_lane *lane)
{
    return lane->waiting_count == 0 || lane->hinted_to > lane->last;
}

/* The fold of a LINE, a BATCH, an AGAIN, an ADOPT or a RELEASE. Behind a gap what does not fit is
 * passed over, so that it is delivered once more. CORRUPT. */
MUST_USE enum status order_fold(
    struct consumption *group, const struct record *record, bool has_gap);
/* What consumption.c tells. */
void order_on_move(const struct unacked *entry, uint64_t before_ms);
void order_on_drop(const struct unacked *entry);
void order_clear(struct order *order); /* ends all lanes; their deliveries stay, without a lane */
void order_trim(struct order *order, uint64_t offset);
void order_set_back(struct order *order, uint64_t back_ms);

size_t order_bytes(const struct order *order); /* upper bound of the encoded size */
void order_encode(struct writer *out, const struct order *order);
/* Puts a delivery into the lane of `key`. CORRUPT: it has a lane, or does not fit into that one. */
MUST_USE enum status order_attach(struct consumption *group, uint64_t key, struct unacked *entry);
/* Gives a lane that has its deliveries the rest of its state. INVALID. */
MUST_USE enum status order_restore(struct consumption *group, const struct order_stored *stored);
/* `group` has its deliveries, and no lanes yet. */
MUST_USE enum status order_decode(struct reader *in, struct consumption *group);
