/* How far a consumer group is, who is in it, and where it is to go on: the verbs of ask.def that
 * are about groups, and a call to each compute node. Little endian; numbers are u64 unless said.
 *
 *   ASK_GROUP_LAG    group. Answer: a struct group_queue for each queue of the shard in which the
 *                    group has a position or that has messages, and for its dead letters
 *   ASK_GROUP_RESET  group, to u8, time_ms, shard_count u32, then of each topic its id, queue_count
 *                    u32 and shard_base u32. A base of UINT32_MAX means that a layout follows
 *                    (layout.h). Answer: a struct group_move for each of their queues
 *                    in the shard. Lite topics and resent copies are one row, GROUP_LITE_QUEUE,
 *                    whose max_offset is their lag afterwards.
 *                    ASK_GROUP_PLAN answers the same, and changes nothing
 *   GROUP_MEMBERS    instance, group. Answer: is_cut u8, then each member of that node:
 *                    kind u8, is_connected u8, silent_ms, then as blobs client_id, address,
 *                    language, version, hostname, subscriptions
 *   subscriptions    of each: is_sql u8, topic blob, expression blob
 *   GROUP_BROADCAST  a struct group_broadcast, its queues as pairs of number and offset, and the
 *                    custody_client() of each member that knows them already. The node tells the
 *                    other broadcasting members that are connected to it and can follow.
 *                    Answer: the same number of each member that it has told */
#pragma once

#include "base/arena.h"
#include "net/proto/ask.h"
#include "net/proto/layout.h"

#define GROUP_MEMBERS   0x032a
#define GROUP_BROADCAST 0x032d

/* ---- lag ------------------------------------------------------------------------------------- */

/* + a shard's number: the row with the sum of a topic's lite topics there. It has no offsets, and
 * its ages may be too low. */
#define GROUP_LITE_QUEUE QUEUES_MAX

/* Below `committed` all is done, and from `next` on nothing was delivered. A group without a
 * position is counted from the queue's first message. */
struct group_queue {
    struct topic_id topic;
    uint64_t queue;
    uint64_t has_position;                            /* 0 or 1 */
    uint64_t min_offset, committed, next, max_offset; /* in this order */
    uint64_t
        inflight; /* delivered, not acknowledged, and invisible: also while it waits for a retry */
    uint64_t ready; /* never delivered, whatever a filter will say of it, or visible again */
    /* Ages, 0 where there is no such message: since the oldest one that is not done was stored, the
     * same of those in flight, and since the first one became ready. */
    uint64_t lag_ms, inflight_ms, ready_ms;
    uint64_t first_time_ms, last_time_ms; /* store times of the queue's messages; 0: it is empty */
};

static inline uint64_t group_queue_lag(const struct group_queue *queue)
{
    return queue->inflight + queue->ready;
}

/* Counts add up, and the greater age counts. Offsets stay as they are. */
void group_queue_add(struct group_queue *sum, const struct group_queue *queue);

struct group_lag {
    struct group_queue
        *queues; /* by topic and queue, of the topics where the group has a position */
    uint32_t count;
    uint64_t dead_count; /* its dead letters that are kept */
};

/* Of the answers that are OK. A queue that is not listed never had a message. CORRUPT; TOO_LARGE
 * for the arena. */
MUST_USE enum status group_lag_collect(struct group_id group, const struct ask_answer *answers,
    uint32_t answer_count, struct arena *arena, struct group_lag *out);
/* The same, but it keeps the topics where the group has no position, and counts no dead letters. */
MUST_USE enum status group_queues_collect(const struct ask_answer *answers, uint32_t answer_count,
    struct arena *arena, struct group_lag *out);

/* ---- reset ----------------------------------------------------------------------------------- */

#define GROUP_RESET_QUEUES_MAX 32768u /* in one shard, without lite topics: a row for each */

enum group_to {
    GROUP_TO_EARLIEST = 1,
    GROUP_TO_LATEST,
    GROUP_TO_TIME, /* the first message that was stored at or after it */
};

struct group_topic {
    struct topic_id id;
    uint32_t queue_count, shard_base;
};

#define GROUP_TOPIC_BYTES_MAX (sizeof(struct group_topic) + LAYOUT_BYTES_MAX)

/* Writes and reads one topic of a reset. `shard_count` is the reset's. */
void group_topic_encode(
    struct writer *out, uint32_t shard_count, struct topic_id id, struct layout layout);
MUST_USE enum status group_topic_decode(
    struct reader *in, uint32_t shard_count, struct topic_id *out_id, struct layout *out);

struct group_reset {
    struct group_id group;
    uint8_t to; /* enum group_to */
    uint64_t time_ms;
    uint32_t shard_count;
    struct bytes topics; /* of group_topic_encode(), by id; borrowed */
};

#define GROUP_RESET_HEAD_BYTES 21u

void group_reset_encode(struct writer *out, const struct group_reset *reset);
MUST_USE enum status group_reset_decode(struct bytes in, struct group_reset *out);
/* "earliest", "latest" or the time; `out` has TEXT_TIME_BYTES. */
void group_reset_target(const struct group_reset *reset, char *out);
/* "topic=orders to=earliest", for the audit; `topic` NULL: all. */
void group_reset_text(
    const struct group_reset *reset, const char *topic, char *out, size_t out_bytes);

struct group_move {
    struct topic_id topic;
    uint64_t queue;
    uint64_t had_position; /* 0 or 1 */
    uint64_t from, lag;    /* its committed offset and lag before, as in group_queue */
    uint64_t to, max_offset;
};

/* Of the answers that are OK, by topic and queue. CORRUPT; TOO_LARGE for the arena. */
MUST_USE enum status group_moves_collect(const struct ask_answer *answers, uint32_t answer_count,
    struct arena *arena, struct group_move **out, uint32_t *out_count);

#define GROUP_TOLD_BYTES_MAX (512u << 10) /* of the members that one reset tells */

/* The new offsets of one topic, for consumers that keep their own. */
struct group_broadcast {
    struct instance_id instance;
    struct group_id group;
    struct topic_id topic;
    uint64_t queue_count;
};

/* ---- members --------------------------------------------------------------------------------- */

#define GROUP_MEMBERS_BYTES_MAX (4u << 20) /* of one node's answer; further members are left out */

enum group_member_kind {
    GROUP_MEMBER_UNKNOWN,
    GROUP_MEMBER_PUSH,
    GROUP_MEMBER_SIMPLE,
    GROUP_MEMBER_PULL, /* from FORMAT_CUSTODY on */
};

/* Slices are borrowed. What a client has not told is empty. */
struct group_member {
    uint8_t kind;       /* enum group_member_kind */
    bool is_connected;  /* it has a stream or a poll open */
    uint64_t silent_ms; /* since its last call */
    struct bytes client_id, address, language, version, hostname;
    struct bytes subscriptions; /* for group_subscription_next() */
};

struct group_subscription {
    bool is_sql;
    struct bytes topic, expression;
};

void group_subscription_encode(struct writer *out, const struct group_subscription *subscription);
MUST_USE enum status group_subscription_next(struct reader *in, struct group_subscription *out);
void group_member_encode(struct writer *out, const struct group_member *member);

struct group_members {
    struct group_member *members; /* by client id */
    uint32_t count;
    bool is_cut; /* a node had more than its answer takes */
};

/* Adds one node's answer, which is copied. A client that several nodes know is one member. `all` is
 * zeroed at first. INVALID; TOO_LARGE for the arena. */
MUST_USE enum status group_members_add(
    struct group_members *all, struct bytes answer, struct arena *arena);
