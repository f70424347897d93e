/* Core. What a shard's log says up to some record: queues, and per queue the groups that consume
 * it. Its only writer is the fold, which applies records one by one, in log order. The fold reads
 * no clock, no limit, no configuration: what was decided is in the record. Recovery, hand-over, a
 * bill and "the state at position P" are the fold over a log. A deposed owner throws it away.
 *
 * Objects have keys (topic, queue, group), group 0 for the queue itself, and one order. A
 * checkpoint writes them in that order in parts, between normal records. While it is loaded,
 * `loaded` is the key up to which objects are known (all below it, nothing from it on): a record
 * about an object from there on is skipped, because the part that brings the object already has its
 * effect. */
#pragma once

#include "compute/shard/core/sent_ids.h"
#include "compute/shard/core/state/consumption.h"
#include "compute/shard/core/state/filter_set.h"
#include "compute/shard/core/state/half_set.h"
#include "compute/shard/core/state/lite_state.h"
#include "compute/shard/core/state/log_index.h"
#include "compute/shard/core/state/member_set.h"
#include "compute/shard/core/state/queue_index.h"
#include "compute/shard/core/state/queue_table.h"
#include "compute/shard/core/state/removal.h"
#include "compute/shard/core/state/runs/run_directory.h"
#include "compute/shard/core/state/usage/account.h"
#include "compute/shard/core/state/usage/footprint.h"
#include "compute/shard/core/state/usage/meter.h"
#include "net/proto/record.h"

struct state_key {
    uint64_t topic;
    uint32_t queue;
    uint64_t group;
};

#define QUEUE_OFFSET_MAX (UINT64_MAX - 1) /* never reached: offsets do not wrap */

struct lane_set;
struct reader_set;
struct tag_queue;
struct timer_page;

struct shard_queue {
    struct topic_id topic;
    uint32_t queue;
    uint64_t next_offset;
    uint64_t min_offset;    /* messages below it are gone; what is left may begin later */
    uint64_t created_ms;    /* store time of its first message; 0: none yet */
    uint64_t last_time_ms;  /* of its last message */
    uint64_t last_position; /* of its last message's block */
    struct queue_index index;
    struct half_set *halves;     /* owned; of a queue of half messages, else NULL */
    struct consumption **groups; /* owned, by group id */
    uint32_t group_count;
    struct timer_page *timers;  /* owned: what an internal queue of timers has instead; else NULL */
    char *lite_name;            /* owned; NULL: it is no lite topic */
    struct lane_set *lanes;     /* owned; NULL: no mirror has written to it */
    struct reader_set *readers; /* owned; NULL: none */
    struct offset_set *handled; /* owned: the dead letters that are handled; NULL: none */
    struct tag_queue *tags;     /* owned: see tag_list.h; NULL: none. Not of the log */
    uint64_t oldest_ms;         /* see core_purge_oldest_ms(). Not of the log */
    struct shard_queue *next_new; /* in the state's `new_queues` */

    /* private */
    uint32_t group_capacity;
};

/* Messages that waited, ended because their blocks are gone, and were not reported yet. */
struct shard_state_lost {
    uint64_t count;
    struct topic_id topic; /* the users'; 0: several */
};

static inline void shard_state_lost_add(
    struct shard_state_lost *lost, struct topic_id topic, uint64_t count)
{
    lost->topic.value = lost->count == 0 || lost->topic.value == topic.value ? topic.value : 0;
    lost->count += count;
}

/* See timer_fold.h. */
struct shard_state_timers {
    struct shard_state_lost lost; /* not of the log */
    uint32_t page_count;
    struct heap due;  /* pages, by their earliest spot */
    uint64_t look_ms; /* no page is to be carried before it; 0: not known. Not of the log */
};

/* See tag_list.h. Not of the log. */
struct shard_state_tags {
    bool is_on;              /* tags are collected */
    uint32_t queue_count;    /* of the queues that have `tags` */
    uint64_t first_position; /* of the open run */
};

struct shard_state {
    uint64_t time_ms;             /* highest time in any record */
    uint64_t kept_ms, kept_at_ms; /* the last AGE record's; 0: none */
    uint64_t raw_bytes;           /* of all records */
    uint64_t trim;                /* log position: blocks below it are gone */
    uint64_t message_count;
    uint64_t delivery_count;
    uint64_t reset_mark; /* no group has a higher one */
    uint32_t queue_count;
    struct shard_queue **queues; /* owned, by (topic, queue) */
    struct queue_table table;    /* the same */
    struct sent_ids ids;
    struct meter meter;
    struct footprints footprints;
    struct shard_state_timers timers;
    struct lite_state lite;
    struct log_index index;
    struct run_directory runs;
    struct shard_state_tags tags;
    struct filter_sets filters;
    struct member_set members;
    struct removal_marks removals;
    struct accounts accounts;
    struct heap due; /* consumptions by the time at which the next delivery is to be announced */

    /* Not of the log: when a TRIM was last folded, and whether a queue has got its first message or
     * a checkpoint was loaded since core_loss_place(). If `new_queues` is NULL, any may be new. */
    uint64_t trim_ms;
    bool has_new_queue;
    struct shard_queue *new_queues;

    /* Not of the log: how far shard_state_measure() has come. */
    uint32_t measured_count;
    uint64_t measured_bytes;

    /* Records were lost, and given up, before what is folded now: the rest need not fit. What it
     * says of them is taken over, and what they may have said of deliveries is taken as not said:
     * a message comes twice rather than never. */
    bool has_gap;

    /* the newest complete checkpoint */
    uint64_t checkpoint_raw_bytes; /* raw_bytes when it began; 0: none yet */
    uint64_t checkpoint_position;  /* of its END; 0: none yet */
    uint64_t checkpoint_bytes;     /* of its parts */
    uint64_t checkpoint_ids_bytes; /* of the message ids in its BEGIN */

    /* the one that began last */
    uint64_t begun_id; /* 0: none */
    uint64_t begun_raw_bytes, begun_part_bytes, begun_ids_bytes;
    uint32_t begun_part_count;

    /* the checkpoint that is being loaded */
    bool is_loading;     /* some objects are not known yet */
    uint64_t loading_id; /* 0: its BEGIN has not come yet */
    struct state_key loaded;
    struct state_key sliced; /* of the last object, to which the next slices belong */

    /* private */
    struct mem *mem;
    uint32_t queue_capacity;
    uint64_t memory_bytes, memory_raw_bytes; /* counted last, and `raw_bytes` then */
};

/* from_checkpoint: nothing is known until a BEGIN and its parts come. */
void shard_state_init(struct shard_state *state, struct mem *mem, bool from_checkpoint);
void shard_state_deinit(struct shard_state *state);

/* Folds `record_count` records that lie in block `position`. VERSION: unknown type or version;
 * CORRUPT: they cannot follow what was folded before. After a failure the state is unusable. */
MUST_USE enum status shard_state_fold(
    struct shard_state *state, struct bytes raw, uint32_t record_count, uint64_t position);
/* The same for a MESSAGE record of `size_bytes` that its author has at hand, with its
 * sent_ids_key(): it is neither read nor hashed again. */
MUST_USE enum status shard_state_fold_sent(struct shard_state *state,
    const struct record_message *message, uint64_t key, size_t size_bytes, uint64_t position);
/* And for an ACK, by which the log has grown `size_bytes`. */
MUST_USE enum status shard_state_fold_ack(
    struct shard_state *state, const struct record *ack, size_t size_bytes, uint64_t position);

static inline struct shard_queue *shard_state_queue(
    const struct shard_state *state, struct topic_id topic, uint32_t queue)
{
    return queue_table_find(&state->table, topic, queue);
}

struct consumption *shard_state_group(const struct shard_queue *queue, struct group_id group);
struct consumption *shard_state_consumption(
    const struct shard_state *state, struct group_id group, struct topic_id topic, uint32_t queue);
/* The index of the first queue that is not before (topic, queue): to walk a topic's queues. */
uint32_t shard_state_queue_index(
    const struct shard_state *state, struct topic_id topic, uint32_t queue);
/* Returns the queue with that index if it belongs to the topic, and otherwise NULL. */
static inline struct shard_queue *shard_state_queue_at(
    const struct shard_state *state, struct topic_id topic, uint32_t i)
{
    return i < state->queue_count && state->queues[i]->topic.value == topic.value ? state->queues[i]
                                                                                  : NULL;
}
/* Loops over the indexes of a topic's queues. */
#define SHARD_EACH_QUEUE(i, state, of)                                                             \
    for (uint32_t i = shard_state_queue_index(state, of, 0);                                       \
        (i) < (state)->queue_count && (state)->queues[i]->topic.value == (of).value; (i)++)
/* For a walk through all queues and their indexes that is at `i`: see base/prefetch.h. */
void shard_state_prefetch_behind(const struct shard_state *state, uint32_t i);
/* For the fold. What is to be made is, if it is not there. */
struct shard_queue *shard_state_queue_make(
    struct shard_state *state, struct topic_id topic, uint32_t queue);
void shard_state_queue_drop(struct shard_state *state, struct shard_queue *queue);
/* Removes the offsets below `end` from the queue's handled dead letters. */
void shard_state_handled_trim(struct shard_state *state, struct shard_queue *queue, uint64_t end);
struct consumption *shard_state_consumption_make(
    struct shard_state *state, struct shard_queue *queue, struct group_id group);
/* All queues of the topic; where that is 0, the group in every queue. */
void shard_state_forget(struct shard_state *state, struct topic_id topic, struct group_id group);
/* Removes the group's positions and its account in one topic. */
void shard_state_unsubscribe(
    struct shard_state *state, struct topic_id topic, struct group_id group);
/* After a change of its deliveries: keeps `due` right. */
void shard_state_schedule(struct shard_state *state, struct consumption *consumption);

/* A group of which deliveries became visible by now_ms that were not announced before, and how
 * many: they are now. NULL: none. For the owner; not of the log. */
struct consumption *shard_state_announce(
    struct shard_state *state, uint64_t now_ms, uint32_t *count);

/* Asks the processor to load the group's positions in the topic's first queues. A large state does
 * not fit into its cache, and a receive would wait for several misses in each queue. */
void shard_state_prefetch(
    const struct shard_state *state, struct topic_id topic, struct group_id group);
/* About what its queues, indexes, groups and deliveries take. */
uint64_t shard_state_memory(struct shard_state *state);
/* Does the same for about `look_count` more queues and positions, which must be at least 1. Returns
 * true when `memory_bytes` is current. A queue that comes or goes meanwhile may be miscounted. */
bool shard_state_measure(struct shard_state *state, uint64_t look_count);

/* Returns the lowest offset that the queue's index has after a trim to `position`. The messages at
 * the beginning of the first entry may be gone too. */
uint64_t shard_state_trimmed_offset(const struct shard_queue *queue, uint64_t position);
/* In blocks below this log position. */
bool shard_state_has_messages(const struct shard_state *state, uint64_t position);

static inline struct state_key shard_state_key(
    struct topic_id topic, uint32_t queue, struct group_id group)
{
    return (struct state_key){ topic.value, queue, group.value };
}

int shard_state_key_compare(struct state_key a, struct state_key b);
