/* Core. Which queues a group consumes by the classic protocol, and the commits of such consumers.
 *
 * A group has one position in a queue for both protocols. Classic consumers report it late, so a
 * receive from the same queue would give their messages to a second consumer. Therefore receives
 * pass over a queue that is in use: the group has pulled or committed there within CORE_USE_MS, or
 * has a parked pull or a lock there.
 *
 * The times are in the owner's memory. The log only says when a use begins and ends, by the mark
 * RECORD_MARK_USED on the position. A new owner counts the time of those uses from its own start.
 *
 * A reset sets the mark RECORD_MARK_RESET, because running consumers do not know of it yet and
 * would commit their old offsets. It stands until the group reads from the new position, with
 * nothing left in a consumer's cache from before. A paused group does not read. A consumer that is
 * stuck makes no pull, so its gateway finds the reset with ASK_CACHE_CHECK. */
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

/* Begins a use for each queue of the topic in which the group holds a lock. */
void core_use_note_locks(struct shard_core *core, struct group_id group, struct topic_id topic);
/* Ends the uses whose time is over, and wakes the group's parked polls. It writes records. */
void core_use_on_time(struct shard_core *core);
/* When that is due next; UINT64_MAX: never. */
uint64_t core_use_wake_at_ms(const struct shard_core *core);
void core_use_set_back(struct shard_core *core, uint64_t back_ms);

/* Decides a shard_offset_set with `is_commit`. OK: wait.position is the block with the queue's last
 * commit, which may be durable already, or SHARD_NO_POSITION if there is none. OVERLOAD. */
MUST_USE enum status core_use_commit(struct shard_core *core, struct shard_offset_set *op);
/* Gives the group of a SHARED pull its first position in the queue. OVERLOAD. */
MUST_USE enum status core_use_begin_group(
    struct shard_core *core, const struct shard_pull *op, uint64_t offset);
/* Does what comes before each step of a SHARED pull. `is_first`: it is the pull's first step.
 * INVALID: the consumer has not followed a pending reset, which is to *position. OVERLOAD. */
MUST_USE enum status core_use_pull(
    struct shard_core *core, const struct shard_pull *op, bool is_first, uint64_t *position);
/* Moves the group's position past messages that its pulls have not given, if the consumer has
 * committed all earlier ones. A lite pull consumer commits only what it has got, so it would keep a
 * lag after each message that its filter rejects. */
void core_use_pass_filtered(struct shard_core *core, const struct core_use *use);
/* A SHARED pull parks, or is no longer parked. */
void core_use_park(struct shard_core *core, const struct shard_pull *op, bool is_parked);
/* Somebody other than its classic consumers has just written this position of a group. */
void core_use_on_moved(struct shard_core *core, const struct record_offset *moved, bool is_reset);
/* An operator purges the messages of the position's queue below `end`. */
void core_use_on_purge(struct shard_core *core, const struct consumption *group, uint64_t end);
