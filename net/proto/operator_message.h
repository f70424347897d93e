/* Sends, recalls and tails with a cluster certificate instead of a client's keys. They need format
 * 14. Numbers are little endian.
 *
 *   OPERATOR_SEND   to any compute node (compute/admin/send_service.h):
 *                   order blob, flags u8, queue u32, then 1 to SEND_MESSAGES_MAX MESSAGE records.
 *                   The order is an ask_request with the verb ASK_SEND, whose subject is the topic.
 *                   answer: code u32, text blob, count u32, queue u32, first offset u64
 *   ASK_RECALL      topic u64, the timer's number u64, due_ms u64, sent_ids_key() u64.
 *                   OK also if it was recalled before. EXPIRED: its time has come.
 *   ASK_TOPIC_NEWS  topic u64, then a log position u64 for each shard, by shard number.
 *                   answer: has_news u8, position u64. `has_news` is 1 if the topic has a message
 *                   at or after the given position. All blocks before the answer's position are
 *                   complete. NOT_FOUND: there is no news, and the log has hardly grown. */
#pragma once

#include "net/proto/ask.h"
#include "net/proto/record.h"

#define OPERATOR_SEND 0x035a

#define OPERATOR_SEND_HAS_QUEUE  1u /* `queue` chooses the queue, unless the message's type does */
#define OPERATOR_SEND_CLASSIC    2u /* as from a classic producer: the topic's type may differ */
#define OPERATOR_SEND_LEAVE_OPEN 4u /* a transaction is not committed */
#define OPERATOR_SEND_TRY        8u /* it is only checked; a node before 0.25.0 answers INVALID */

#define OPERATOR_SEND_NO_OFFSET  UINT64_MAX /* the message is in no queue yet */
#define OPERATOR_TEXT_BYTES_MAX  448u
#define OPERATOR_SENT_BYTES_MAX  (OPERATOR_TEXT_BYTES_MAX + 32)
#define OPERATOR_NEWS_BLOCKS_MAX 64u /* a log that has grown by more is not answered NOT_FOUND */

/* Slices are borrowed. */
struct operator_send {
    struct ask_request order;
    uint8_t flags;
    uint32_t queue; /* modulo the topic's number of queues */
    struct bytes records;
};

/* The node stores the first messages that can go to one queue together. */
struct operator_sent {
    uint32_t code; /* a result code of RocketMQ 5 */
    char text[OPERATOR_TEXT_BYTES_MAX + 1];
    uint32_t count; /* the number of messages to which the code applies */
    uint32_t queue;
    uint64_t offset;
};

size_t operator_send_bytes(const struct operator_send *send); /* upper bound */
void operator_send_encode(struct writer *out, const struct operator_send *send);
MUST_USE enum status operator_send_decode(struct bytes in, struct operator_send *out);
/* Reads one message of `records`, and keeps only the fields that a sender may set. Returns END
 * after the last one. */
MUST_USE enum status operator_send_next(
    struct reader *records, struct arena *arena, struct record_message *out);

void operator_sent_encode(struct writer *out, const struct operator_sent *sent);
MUST_USE enum status operator_sent_decode(struct bytes in, struct operator_sent *out);
