/* The requests of `tidectl mirror` to the shards of its target. They are verbs of ask.def, and need
 * format 15. Numbers are little endian, and structs travel as they are in memory.
 *
 * A *lane* is one queue of the source on its way into one queue here. The shard of that queue keeps
 * a *cursor* for the lane: the next source offset to copy. The cursor and the messages that advance
 * it are in one block, and an append names the cursor that it expects. A repeated append therefore
 * stores nothing twice, and the mirror needs no state of its own.
 *
 * A queue of a topic has one lane. The dead letters or retries of a group may have more lanes than
 * the instance has shards, so several of those lanes can share a queue.
 *
 *   ASK_MIRROR_CURSORS    the ids u64 of some topics, or nothing for all topics.
 *                         Answer: a struct mirror_cursor for each of their lanes in the shard
 *   ASK_MIRROR_APPEND     a struct mirror_append, then any number of MESSAGE records.
 *                         Answer: the lane's struct mirror_cursor, also with CONFLICT and IN_USE.
 *                         CONFLICT: the cursor is not the expected one, or a topic's queue has
 *                         messages but no lane. IN_USE: another runner has the lane's lease
 *   ASK_MIRROR_REPORT     a struct mirror_runner, then struct mirror_report for lanes anywhere.
 *                         It renews the leases. Answer: the cursors of lanes leased by others
 *   ASK_MIRROR_POSITIONS  struct mirror_position for lanes of any shards.
 *                         Answer: those of this shard, with `outcome` and `offset` filled in
 *
 * The shard gives each appended message its place and its store time. It takes the records as
 * consecutive source offsets, and reads only one field of their place: the `topic` of a retry or a
 * dead letter is the id *here* of the topic that the message was first sent to, or 0.
 *
 * Other refusals of an append. NOT_FOUND: the node knows no such topic, queue or group.
 * DENIED: the topic is no mirror. INVALID: the queue is not in that shard, or the bytes are wrong.
 * TOO_LARGE: a message, or all of them together, do not fit into a block. FULL: there is no space.
 *
 * The audit gets no record of a request with `is_sequel`, unless it accepts a loss. */
#pragma once

#include "net/proto/ask.h"
#include "net/proto/record.h"

#define MIRROR_NO_OFFSET         UINT64_MAX
#define MIRROR_LEASE_MS          5000u      /* a runner reports at least once a second */
#define MIRROR_BATCH_BYTES       (1u << 20) /* of an append's records; one message may exceed it */
#define MIRROR_RUNNER_NAME_BYTES 56

/* One process of `tidectl mirror run`. Leases only tell an operator that two of them copy the same
 * topic; correctness never depends on a lease, so owners keep them in memory. A report with the
 * runner's id and an empty name gives its leases back. */
struct mirror_runner {
    uint64_t id;                         /* random; 0: none */
    char name[MIRROR_RUNNER_NAME_BYTES]; /* "host, pid 12", padded with NULs */
};

struct mirror_lane {
    struct topic_id topic; /* a topic's id, topic_dead() or topic_retry() */
    uint64_t key;          /* names the source's queue: a hash of its broker and its number */
    uint32_t queue;        /* here */
    uint32_t shard;        /* the number of the shard that has this queue */
};

struct mirror_cursor {
    struct mirror_lane lane;

    /* These are in the log. */
    uint64_t next; /* the next source offset to copy */
    /* Source offset s in [run_first, run_end) is offset run_target + s - run_first here. A lane
     * that begins in an empty queue has equal offsets: run_target is run_first. An accepted loss
     * begins a new run. The run stops growing for ever when anybody else writes to the queue. */
    uint64_t run_first, run_end, run_target;
    uint64_t copied_count;  /* messages */
    uint64_t skipped_count; /* source offsets whose loss an operator has accepted */
    uint64_t last_time_ms;  /* when the source stored the last copied message; 0: none yet */
    uint64_t last_digest;   /* of that message: it proves that a source is still the same one */

    /* These are the queue's bounds here. */
    uint64_t min_offset, max_offset;

    /* These come from the last report. After a change of the owner they are 0 until the next. */
    uint64_t source_end;
    uint64_t silent_ms; /* since that report, or since this owner began */
    uint64_t lag_ms;    /* the reported lag plus silent_ms */
    struct mirror_runner runner;
};

struct mirror_append {
    struct mirror_lane lane;
    struct mirror_runner runner;
    uint64_t expected; /* the cursor's `next`; MIRROR_NO_OFFSET: the lane is new */
    /* The source offset of the first record, or the cursor's new `next` if there are no records. A
     * new lane begins here. In any other lane, more than `expected` accepts the loss in between. */
    uint64_t first;
    uint64_t last_time_ms, last_digest; /* of the last record, for the cursor */
};

struct mirror_report {
    struct mirror_lane lane;
    uint64_t source_end; /* behind the source's newest message, as last seen */
    uint64_t lag_ms;     /* all that the source had so long ago has been copied */
};

enum mirror_outcome {
    MIRROR_POSITION_COPIED = 1, /* the group stands at the same message as at the source */
    MIRROR_POSITION_BEHIND,  /* it stands earlier, because the source's offset is outside the run */
    MIRROR_POSITION_MOVED,   /* the group consumes here, or was reset here: nothing was changed */
    MIRROR_POSITION_NO_LANE, /* nothing was changed */
};

/* A copied position may also go back, because the group can be reset at the source. */
struct mirror_position {
    struct mirror_lane lane;
    struct group_id group;
    uint64_t source_offset; /* the first message that the group has not consumed at the source */
    uint32_t is_question;   /* 1: change nothing. COPIED then means that it stands there already */
    uint32_t outcome;       /* out: enum mirror_outcome */
    uint64_t offset;        /* out: the group's position here, or MIRROR_NO_OFFSET */
};

static_assert(sizeof(struct mirror_cursor) == 192, "a part of the format");
static_assert(sizeof(struct mirror_append) == 120, "a part of the format");
static_assert(sizeof(struct mirror_report) == 40, "a part of the format");
static_assert(sizeof(struct mirror_position) == 56, "a part of the format");

/* As `expected`, from format 19 on: the lane is new, and may begin behind other writers' messages.
 * A queue that the source adds around a switch may be in use here before the mirror finds it. */
#define MIRROR_JOINS (UINT64_MAX - 1)
