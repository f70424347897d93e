/* Operations of a shard as they travel between compute nodes: from the node that a client spoke to,
 * to the one that owns the shard. Little endian; every length is checked when decoded; slices are
 * borrowed from the payload, arrays are in the arena.
 *
 *   SEND      shard topic u64, queue u32, count u8, then `count` MESSAGE records (record.h)
 *             answer: queue u32, store time, then of each message its offset u64
 *   RECEIVE   shard group topic u64, queue count, first, step, message_max u32, bytes_max,
 *             invisible_ms, group_created_ms, client, renew_ms_max u64, retry, tags
 *             answer: count u8, then of each attempt u32, invisible_until_ms u64, MESSAGE record
 *   ACK       shard group topic u64, queue u32, offset u64, attempt u32, is_invisible u8,
 *             invisible_ms u64; answer: invisible_until_ms u64
 *   INTEREST  shard group topic u64, tags; answered when there may be something
 *   tags      count u16, then of each length u16 and bytes
 *
 * The call's status is the operation's. NOT_OWNER: nothing happened, the shard is not there. */
#pragma once

#include "base/arena.h"
#include "base/reader.h"
#include "base/writer.h"
#include "compute/shard/shard.h"

enum forward_method {
    FORWARD_SEND = 0x0301,
    FORWARD_RECEIVE = 0x0302,
    FORWARD_ACK = 0x0303,
    FORWARD_INTEREST = 0x0304,
    FORWARD_DEAD = 0x0305, /* these: forward_read_codec.h */
    FORWARD_QUERY = 0x0306,
    FORWARD_SET = 0x0307,
    FORWARD_PULL = 0x0308,
    FORWARD_CLIENTS = 0x0309,
};

#define FORWARD_TAGS_MAX         1024
#define FORWARD_SMALL_BYTES      512 /* an ACK, any answer but a RECEIVE's, and heads */
#define FORWARD_RECORD_BYTES_MAX 16  /* what RECEIVE's answer adds to a record */

/* What an operation has behind its head. */
#define FORWARD_FIELDS_BYTES(type) (sizeof(struct type) - sizeof(struct shard_op))

/* An ACK, or a change of the invisible time: their fields are the same but for one. */
struct forward_receipt {
    struct shard_id shard;
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
    bool is_invisible;
    uint64_t invisible_ms;
};

size_t forward_codec_tags_bytes(const struct bytes *tags, uint32_t count);
void forward_codec_tags(struct writer *out, const struct bytes *tags, uint32_t count);
MUST_USE enum status forward_codec_tags_decode(
    struct reader *in, struct arena *arena, const struct bytes **tags, uint32_t *count);
/* The next MESSAGE record. */
MUST_USE enum status forward_codec_message_decode(
    struct reader *in, struct arena *arena, struct record_message *message);

/* `head` is that of an operation of the kind that the name says: see router_kind.c. */
size_t forward_codec_send_bytes(const struct shard_op *head); /* upper bound */
void forward_codec_send_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_codec_send_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
void forward_codec_send_result_encode(struct writer *out, const struct shard_op *head);
MUST_USE enum status forward_codec_send_result_decode(
    struct bytes in, struct arena *arena, struct shard_op *head);

size_t forward_codec_receive_bytes(const struct shard_op *head);
void forward_codec_receive_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_codec_receive_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
size_t forward_codec_receive_result_bytes(const struct shard_op *head);
void forward_codec_receive_result_encode(struct writer *out, const struct shard_op *head);
MUST_USE enum status forward_codec_receive_result_decode(
    struct bytes in, struct arena *arena, struct shard_op *head);

void forward_codec_receipt_encode(struct writer *out, const struct forward_receipt *receipt);
MUST_USE enum status forward_codec_receipt_decode(struct bytes in, struct forward_receipt *receipt);
bool forward_codec_receipt_is_invisible(struct bytes in); /* false also if it is no receipt */
void forward_codec_ack_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_codec_ack_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
void forward_codec_invisible_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_codec_invisible_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
void forward_codec_invisible_result_encode(struct writer *out, const struct shard_op *head);
MUST_USE enum status forward_codec_invisible_result_decode(
    struct bytes in, struct arena *arena, struct shard_op *head);

size_t forward_codec_interest_bytes(const struct shard_interest *interest);
void forward_codec_interest_encode(
    struct writer *out, struct shard_id shard, const struct shard_interest *interest);
MUST_USE enum status forward_codec_interest_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_interest *interest);
