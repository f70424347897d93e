/* Core. Which queues a group consumes by the classic protocol.
 *
 * A group has one position in a queue for both protocols. Classic consumers report it late, so a
 * receive from the same queue would give their messages to a second consumer. Therefore receives
 * pass over a queue that is in use: the group has pulled or committed there within CORE_USE_MS, or
 * has a parked pull or a lock there.
 *
 * The times are in the owner's memory. The log only says when a use begins and ends, by the mark
 * RECORD_MARK_USED on the position. A new owner counts the time of those uses from its start. */
#pragma once

#include "base/hash.h"
#include "compute/shard/core/ops/shard_core.h"

#define CORE_USE_MS        30000u
#define CORE_USE_COUNT_MAX 262144u /* in a shard */

struct core_use {
    struct state_key key;
    uint64_t until_ms; /* 0: it was taken over, and its time has not begun yet */
    uint32_t parked_count;
    /* Where the last pull stopped: the messages from `read_offset` on are in the blocks from
     * `read_position` on. Both are 0 after a reset. */
    uint64_t read_offset, read_position;
    uint64_t empty_from;  /* the pulls gave no message from this offset to `read_offset` */
    uint64_t counted_end; /* see core_loss_pull() */
    bool is_turned_back;  /* a pull has been told of the pending reset */
    bool is_inherited;    /* the use began at a mirror's position, and has had no pull yet */
    /* Where the last reset has moved the group; 0 after a pull below that. A lite pull consumer
     * repeats its old commit until it gets a new message, so lower commits are dropped. */
    uint64_t floor_offset;
    uint64_t commit_end; /* 1 + the position of the block with the last commit; 0: none */
    uint64_t purged_end; /* an operator has purged the messages below it during this use */

    /* private */
    struct core_use *prev, *next; /* by until_ms */
    UT_hash_handle hh;
};

/* Takes over the uses that the log names. */
void core_use_start(struct shard_core *core);
void core_use_deinit(struct shard_core *core);

/* Returns NULL if the queue is not in use. */
struct core_use *core_use_find(
    const struct shard_core *core, struct group_id group, struct topic_id topic, uint32_t queue);

/* Whether receives have to pass over the queue of this position. */
static inline bool core_use_holds(
    UNUSED const struct shard_core *core, const struct consumption *group)
{
    return (group->marks & RECORD_MARK_USED) != 0 && !BUG(core, receive_ignores_classic_use);
}

/* Returns the group's position in the queue of a use, or NULL. */
struct consumption *core_use_position(const struct shard_core *core, struct state_key key);
/* Writes a record only if the group has a position, and its marks change. */
void core_use_mark(
    struct shard_core *core, const struct consumption *group, uint32_t set, uint32_t clear);
/* Begins or renews a use. Returns NULL if the shard has too many. */
struct core_use *core_use_touch(
    struct shard_core *core, struct group_id group, struct topic_id topic, uint32_t queue);
/* Begins a use for each queue of the topic in which the group holds a lock. */
void core_use_note_locks(struct shard_core *core, struct group_id group, struct topic_id topic);
/* Ends the uses whose time is over, and wakes the group's parked polls. It writes records. */
void core_use_on_time(struct shard_core *core);
/* When that is due next; UINT64_MAX: never. */
uint64_t core_use_wake_at_ms(const struct shard_core *core);
void core_use_set_back(struct shard_core *core, uint64_t back_ms);

/* A SHARED pull parks, or is no longer parked. */
void core_use_park(struct shard_core *core, const struct shard_pull *op, bool is_parked);
/* Somebody other than its classic consumers has just written this position of a group. */
void core_use_on_moved(struct shard_core *core, const struct record_offset *moved, bool is_reset);
/* An operator purges the messages of the position's queue below `end`. */
void core_use_on_purge(struct shard_core *core, const struct consumption *group, uint64_t end);
