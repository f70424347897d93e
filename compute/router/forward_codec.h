/* Operations of a shard as they travel between compute nodes: from the node that a client spoke to,
 * to the one that owns the shard. One table serves both. Little endian; every length is checked
 * when decoded; slices are borrowed from the payload, arrays are in the arena.
 *
 *   SEND      shard, topic u64, queue u32, count u8, then `count` MESSAGE records (record.h)
 *             answer: queue u32, store time u64, then of each message its offset u64
 *   RECEIVE   shard, group, topic u64, queue count, first, step, message_max u32, bytes_max,
 *             invisible_ms, group_created_ms, client, renew_ms_max u64, retry, filter; from format
 *             4 on, unless it is 0, the receive's number u64
 *             answer: epoch u64, count u8, then of each attempt u32, invisible_until_ms u64 and a
 *             MESSAGE record
 *   ACK       shard, group, topic u64, queue u32, offset u64, attempt u32, is_invisible u8
 *             (2: of a lite topic, suspended), invisible_ms u64; answer to a change of the
 *             invisible time: invisible_until_ms u64
 *   DEAD      shard, group, topic u64, queue u32, offset u64, attempt u32, retry
 *   QUERY     shard, topic u64, queue u32, kind u8, time_ms, group u64; answer: offset u64
 *   SET       shard, group, topic u64, queue u32, offset u64
 *   PULL      shard, topic u64, queue u32, offset u64, message_max u32, is_waiting u8, filter
 *             answer, also with NOT_FOUND and INVALID: next offset u64, count u8, MESSAGE records
 *   INTEREST  shard, group, topic u64, filter; answered when there may be something
 *   RECALL    shard, topic, timer, due_ms, key u64
 *   CLIENTS   kind u8 (1: one is gone, 2: with receives), period_ms u64, count u16, u64 of each;
 *             of kind 2 then: first, next u64, lost count u16, u64 of each; with 0x80 in the kind,
 *             from format 7 on, then: count u16, and of each instance its id u64 and count u16
 *   filter    see net/proto/filter.h
 *   ASK       shard, verb u16, its number u32, the request; answer, with any status: all of it
 *   retry     kind u8, fixed_ms u64, attempt_max, dead_queue u32, length u16, the topic's name
 *
 * From format 10 on ACK, DEAD and the answer to RECEIVE end with `given` u64, unless it is 0.
 * Format 14 added the following. Each is left out where it would say nothing.
 *   SEND      a count above SEND_MESSAGES_MAX is 255 and a u32, and its answer has one offset; a
 *             classic send may end with its source: group, topic u64, queue u32, offset u64,
 *             attempt u32
 *   QUERY     the answer to SHARD_OFFSET_START ends with start u8
 *   SET       a commit ends with the byte 1, or with 2 if it needs a position
 *   PULL      ends with mode u8, flags u8 (1: has_commit, 2: begins_group, 4:
 *             reads_young_whole, 8: stores_start), bytes_max u32, group, commit_offset u64;
 *             its answer then ends with min_offset, max_offset u64
 * From format 16 on, a commit and such a PULL may end with a reader: key, restored_ms u64,
 * origin u8. From format 17 on, a PULL may ask for more than 32 messages, and its answer then has a
 * count like that of SEND.
 * The call's status is the operation's. NOT_OWNER: nothing happened, the shard is not there.
 * THROTTLED comes with a refusal (net/proto/quota.h). */
#pragma once

#include "base/arena.h"
#include "base/writer.h"
#include "compute/shard/shard.h"

/* Up to FORWARD_CLIENTS without gaps: the service handles all of them. */
enum forward_method {
    FORWARD_SEND = 0x0301,
    FORWARD_RECEIVE = 0x0302,
    FORWARD_ACK = 0x0303,
    FORWARD_INTEREST = 0x0304,
    FORWARD_DEAD = 0x0305,
    FORWARD_QUERY = 0x0306,
    FORWARD_SET = 0x0307,
    FORWARD_PULL = 0x0308,
    FORWARD_CLIENTS = 0x0309,
    FORWARD_ASK = 0x0328,
    FORWARD_RECALL = 0x0314,
    FORWARD_PROBE = 0x0338, /* compute/reach.h */
};

#define FORWARD_CLIENTS_MAX 65535u
#define FORWARD_HEAD_BYTES  (512 + NAME_BYTES_MAX) /* all of a payload but filter and messages */

/* An operation of any kind. */
union forward_any_op {
    struct shard_op head;
    struct shard_send send;
    struct shard_receive receive;
    struct shard_ack ack;
    struct shard_invisible invisible;
    struct shard_dead dead;
    struct shard_query query;
    struct shard_offset_set offset_set;
    struct shard_pull pull;
    struct shard_ask ask;
    struct shard_recall recall;
};

/* So many of the clients, next in their list, are this instance's. */
struct forward_clients_of {
    struct instance_id instance;
    uint32_t count;
};

struct forward_clients {
    bool is_gone;       /* the one that is named said goodbye */
    bool has_receives;  /* from format 4 on */
    bool has_instances; /* from format 7 on; without, the clients may be anybody's */
    uint32_t instance_count;
    const struct forward_clients_of *instances;
    struct shard_clients told;
};

/* Memory to encode in: its own, for a payload that is small. */
struct forward_buffer {
    struct writer out;
    uint8_t small[FORWARD_HEAD_BYTES];
};
void forward_buffer_init(struct forward_buffer *buffer, struct mem *mem, size_t size_bytes);
void forward_buffer_deinit(struct forward_buffer *buffer, struct mem *mem);

/* Each `_bytes` is an upper bound. Decoders say INVALID or OVERLOAD. */
enum forward_method forward_codec_method(const struct shard_op *op);
size_t forward_codec_request_bytes(const struct shard_op *op);
void forward_codec_request_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *op);
/* Into `op`, which is zeroed. UNSUPPORTED: the method is that of no operation. */
MUST_USE enum status forward_codec_request_decode(uint16_t method, struct bytes payload,
    struct arena *arena, struct shard_id *shard, union forward_any_op *op);
/* What comes back with op->status; with some that is nothing. */
size_t forward_codec_answer_bytes(const struct shard_op *op);
void forward_codec_answer_encode(struct writer *out, const struct shard_op *op);
MUST_USE enum status forward_codec_answer_decode(
    struct bytes payload, struct arena *arena, struct shard_op *op);

size_t forward_codec_interest_bytes(const struct shard_interest *interest);
void forward_codec_interest_encode(
    struct writer *out, struct shard_id shard, const struct shard_interest *interest);
MUST_USE enum status forward_codec_interest_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_interest *interest);

size_t forward_codec_clients_bytes(const struct forward_clients *clients);
void forward_codec_clients_encode(struct writer *out, const struct forward_clients *clients);
MUST_USE enum status forward_codec_clients_decode(
    struct bytes in, struct arena *arena, struct forward_clients *clients);
