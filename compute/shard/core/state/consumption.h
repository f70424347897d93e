/* Core. How far one group has come in one queue: `next` is the first offset that was never
 * delivered, `unacked` are the deliveries before it that nobody acknowledged yet. Offsets below
 * `next` that are not unacked are done; so the committed offset is that of the first unacked one,
 * or `next`. Other offsets below `next` may wait: in the lanes of an ordered group (order.h), or
 * for the filter of another member (core_filter.h). Changed by the fold only.
 *
 * A LARGE record makes a position large, for as long as it exists. It may then have millions of
 * deliveries, most of them waiting retries, and checkpoints store it in slices (slice.h). */
#pragma once

#include "base/heap.h"
#include "base/reader.h"
#include "base/writer.h"
#include "compute/shard/core/sorted_table.h"
#include "compute/shard/core/state/offset_set.h"
#include "net/proto/ids.h"

#define CONSUMPTION_UNACKED_MAX  32768u     /* hard; the owner's own limit lies below */
#define CONSUMPTION_LARGE_MAX    (1u << 23) /* the same for a large position */
#define CONSUMPTION_ENTRY_BYTES  51u        /* of one delivery, encoded, at most */
#define CONSUMPTION_ANNOUNCE_MAX 8192u      /* in one call, so that the event loop gets its turn */

struct aside;
struct aside_item;
struct lite_subscription;
struct order;
struct order_lane;
struct record_skip;
struct record_wait;

struct unacked {
    struct heap_node by_time; /* key: visible_at_ms */
    bool is_ready : 1;        /* in `ready` instead of `by_time` */
    bool is_suspended : 1;    /* of a lite topic: its next delivery has the same attempt */
    bool is_undisturbed : 1;  /* not of the log: this owner knows that its trial is truly alone */
    bool is_watched : 1;      /* in consumption.watched */
    uint8_t custody;          /* enum custody, of the newest delivery */
    uint8_t trial_count;      /* how often it was tried alone */
    uint32_t attempt;         /* of the newest delivery */
    uint64_t offset;
    /* Renewed while this client lives, until then; 0: not. */
    uint64_t client;
    uint64_t renew_until_ms;
    uint64_t receive; /* not renewed before its gateway says that this answer arrived; 0: it did */
    struct order_lane *lane;  /* borrowed; NULL: its group is not ordered, or has just become so */
    struct aside_item *aside; /* not of the log; NULL: it is not set aside */
};

/* The numbers are stored. */
enum consumption_slice_kind { CONSUMPTION_NO_SLICE, CONSUMPTION_DELIVERIES, CONSUMPTION_LANES };

/* Where a slice begins. */
struct consumption_slice {
    enum consumption_slice_kind kind;
    uint64_t from; /* an offset, or the key of a lane */
};

/* What is known of deliveries: each form came with a format, and is written where it is needed. */
enum consumption_form { CONSUMPTION_PLAIN, CONSUMPTION_CLIENTS, CONSUMPTION_RECEIVES };

enum consumption_kind { CONSUMPTION_DUE, CONSUMPTION_FRESH, CONSUMPTION_KINDS };

struct consumption {
    struct group_id group;
    struct shard_queue *queue; /* borrowed: it holds this */
    uint64_t next;
    uint64_t reset_mark; /* 1 + the position of the block with its last RESET; 0: it had none */
    uint8_t marks;       /* of its last MARKS record */
    bool is_copied;      /* a mirror has set it, and the group has not consumed here since */
    bool is_large;
    /* Offsets below it were finished, counted as lost, or stored before the group began. After a
     * reset they may be delivered again, but they can no longer be lost. */
    uint64_t settled;
    uint64_t filtered_from; /* 1 + the last commit, if a filter has moved the position since */
    uint32_t unacked_count;
    uint32_t renewed_count; /* of them, those with a client */
    uint32_t unsure_count;  /* of those, the ones that may not have arrived */
    bool has_custody;       /* not of the log; false: no delivery has a custody or had a trial */
    struct order *order;    /* owned; NULL: it is not ordered, or has looked at nothing yet */
    /* Never delivered, and wanted by another filter than the one that passed them. It is empty
     * while there is an `order`. */
    struct offset_set waiting;
    struct lite_subscription *subscriptions; /* owned; of a lite topic */
    uint32_t subscription_count;
    uint64_t lite_start; /* 1 + the offset where it goes on after the batch that is out; 0: none */
    struct shard_queue *lite_resent; /* borrowed: its resent copies; set while it has subscribers */

    struct sorted_table deliveries; /* by offset; the items are owned */
    /* While a checkpoint is loaded: this slice and all later ones have not come yet. */
    struct consumption_slice missing;

    /* private */
    struct sorted_table watched; /* of a large position: see consumption_next_watched() */
    struct heap by_time;
    struct heap_node due; /* in shard_state.due: key is when the first of by_time becomes visible */

    /* Not of the log, nothing that is decided depends on it but its order: deliveries that are
     * visible again and were announced to parked polls. */
    struct heap ready;
    struct aside *aside;  /* owned; NULL: nothing waits for a filter */
    bool is_draining;     /* the group has become ordered, and `waiting` has to empty first */
    bool is_being_sliced; /* the open checkpoint has its object, and lacks some slices */
    bool owes_fresh;      /* its retries have used up a receive, so the next prefers new messages */
    uint64_t blocked_ms;  /* since when a limit keeps it from new messages; 0: none does */
    /* Where the last fresh receive stopped: messages from `read_offset` on are in blocks from
     * `read_position` on. */
    uint64_t read_offset, read_position;
    /* The same for the last retry that a receive waited for. A long walk may take several. */
    uint64_t retry_offset, retry_position;
    /* A message that a receive passed over because its block was in no memory: the next receive
     * loads it first, unless another queue is about to need the same blocks. */
    bool is_cold;
    uint64_t cold_offset, cold_position;
    /* When it last gave something of each kind, in the owner's count of such: the queue behind the
     * last one is first. */
    uint64_t gave_turn[CONSUMPTION_KINDS];
    uint64_t buried_count; /* dead letters that metrics do not have yet */
    uint64_t moved_mark;   /* 1 + the position at which this owner has last reset it; 0: never */
    /* None of the group's messages is gone, and no undelivered one is older; 0: not known. */
    uint64_t checked_ms;
    uint64_t begun_ms;            /* when a reader got this position; 0: it has read since */
    uint64_t dated_end, dated_ms; /* the message at `dated_end` - 1 was stored then */
};

void consumption_init(struct consumption *consumption, struct mem *mem, struct group_id group);
void consumption_deinit(struct consumption *consumption);
/* The fold of a LARGE. */
void consumption_make_large(struct consumption *consumption);

/* Returns how many deliveries the fold accepts, and how many lanes. */
static inline uint32_t consumption_max(const struct consumption *consumption)
{
    return consumption->is_large ? CONSUMPTION_LARGE_MAX : CONSUMPTION_UNACKED_MAX;
}

static inline bool consumption_is_partial(const struct consumption *consumption)
{
    return consumption->missing.kind != CONSUMPTION_NO_SLICE;
}

/* These return false if a later slice brings that delivery, or the rest of that lane. */
static inline bool consumption_knows_offset(const struct consumption *consumption, uint64_t offset)
{
    return consumption->missing.kind != CONSUMPTION_DELIVERIES ||
           offset < consumption->missing.from;
}

static inline bool consumption_knows_lane(const struct consumption *consumption, uint64_t key)
{
    return !consumption_is_partial(consumption) ||
           (consumption->missing.kind == CONSUMPTION_LANES && key < consumption->missing.from);
}

static inline struct unacked *consumption_find(
    const struct consumption *consumption, uint64_t offset)
{
    return (struct unacked *)sorted_table_find(&consumption->deliveries, offset);
}

/* The first to become visible, NULL: none. */
struct unacked *consumption_first_due(const struct consumption *consumption);
/* Up to `max` deliveries that are visible again by now_ms, earliest first; returns how many. */
uint32_t consumption_due(
    struct consumption *consumption, uint64_t now_ms, struct unacked **out, uint32_t max);
/* What is visible by now_ms counts as announced from here on; how many were not before. A large
 * position stops at CONSUMPTION_ANNOUNCE_MAX. */
uint32_t consumption_announce(struct consumption *consumption, uint64_t now_ms);
/* When the first that is not announced becomes visible; UINT64_MAX: none. */
uint64_t consumption_wake_at_ms(const struct consumption *consumption);
/* Returns the new delivery. NULL: there are too many, or the offset is not behind all others. */
MUST_USE struct unacked *consumption_add(
    struct consumption *consumption, uint64_t offset, uint32_t attempt, uint64_t visible_at_ms);
/* An offset that is not there, below others or not: visible, with attempt 1. It needs space. */
struct unacked *consumption_insert(struct consumption *consumption, uint64_t offset);
void consumption_move(struct consumption *consumption, struct unacked *entry, uint32_t attempt,
    uint64_t visible_at_ms);
void consumption_set_client(struct consumption *consumption, struct unacked *entry, uint64_t client,
    uint64_t renew_until_ms, uint64_t receive);
/* Also ends the client's hold, unless the custody is CUSTODY_OVERDUE or CUSTODY_ALONE. */
void consumption_set_custody(
    struct consumption *consumption, struct unacked *entry, uint8_t custody);
/* Its client has it. */
void consumption_arrived(struct consumption *consumption, struct unacked *entry);
/* Up to `max` deliveries, by offset; returns how many. */
uint32_t consumption_oldest(
    const struct consumption *consumption, struct unacked **out, uint32_t max);
/* Returns the delivery with the lowest offset from the position *at on, and moves *at behind it.
 * *at starts at 0, and is valid until a delivery is added or removed. NULL: there is no more. */
static inline struct unacked *consumption_next(const struct consumption *consumption, uint32_t *at)
{
    return (struct unacked *)sorted_table_next_item(&consumption->deliveries, at);
}
/* The same, but it may leave out the deliveries that can be neither renewed nor tried alone. These
 * are the waiting retries. *at stays valid while deliveries are renewed or get a custody. */
static inline struct unacked *consumption_next_watched(
    const struct consumption *consumption, uint32_t *at)
{
    return (struct unacked *)sorted_table_next_item(
        consumption->is_large ? &consumption->watched : &consumption->deliveries, at);
}
/* Time was set back by so much: what is left of each invisible time stays. */
void consumption_set_back(struct consumption *consumption, uint64_t back_ms);
/* It goes on at `offset`: what was delivered is no longer its. */
void consumption_reset(struct consumption *consumption, uint64_t offset);
void consumption_remove(struct consumption *consumption, uint64_t offset); /* fine if not there */
/* Messages below `offset` are gone. */
void consumption_trim(struct consumption *consumption, uint64_t offset);
/* The same, but the deliveries below `offset` stay. */
void consumption_skip(struct consumption *consumption, uint64_t offset);
/* Returns the number of deliveries below `offset`. */
uint32_t consumption_count_below(const struct consumption *consumption, uint64_t offset);
uint64_t consumption_committed(const struct consumption *consumption);
/* The lowest offset of a delivery that was not announced, or `next`. Behind
 * CONSUMPTION_UNACKED_MAX announced ones it gives up, and returns a lower offset. */
uint64_t consumption_first_hidden(const struct consumption *consumption);
/* Messages below `next` that were never delivered: they wait for others of their message group, or
 * for their filter. */
uint64_t consumption_waiting(const struct consumption *consumption);
/* The lowest offset of those; UINT64_MAX: there is none. */
uint64_t consumption_first_waiting(const struct consumption *consumption);
/* How many deliveries were announced or set aside. *since_ms: when the first of them became
 * visible, or UINT64_MAX. */
uint32_t consumption_visible(const struct consumption *consumption, uint64_t *since_ms);
/* The fold of a WAIT. Behind a gap, offsets that do not fit are ignored. CORRUPT. */
MUST_USE enum status consumption_fold_wait(
    struct consumption *consumption, const struct record_wait *wait, bool has_gap);
/* The fold of a SKIP. Precondition: its end is within the queue. */
void consumption_fold_skip(struct consumption *consumption, const struct record_skip *skip);
/* Returns how many offsets from `settled` to before `end` were never delivered and are not done.
 * Sets *is_bound if lanes allow only an upper bound, and leaves it unchanged otherwise. */
uint64_t consumption_count_unread(
    const struct consumption *consumption, uint64_t end, bool *is_bound);

/* Creates it if there is none. */
struct aside *consumption_aside(struct consumption *consumption);
/* A visible delivery without a lane waits for its filter: consumption_due() no longer lists it. */
void consumption_set_aside(struct consumption *consumption, struct unacked *entry);
/* Undoes that, if it is set aside. */
void consumption_put_back(struct consumption *consumption, struct unacked *entry);
/* Up to `max` deliveries without a lane from `from` on, by offset; returns how many. */
uint32_t consumption_laneless(
    const struct consumption *consumption, uint64_t from, struct unacked **out, uint32_t max);

/* Estimates the position's memory, with its deliveries and lanes. */
uint64_t consumption_memory(const struct consumption *consumption);

/* The oldest one that has all that is known. A large position is encoded without deliveries. */
enum consumption_form consumption_form(const struct consumption *consumption);
void consumption_encode(
    struct writer *out, const struct consumption *consumption, enum consumption_form form);
/* `consumption` was initialised and is empty. */
MUST_USE enum status consumption_decode(
    struct reader *in, struct consumption *consumption, enum consumption_form form);
size_t consumption_bytes(
    const struct consumption *consumption); /* upper bound of the encoded size */
