/* What clients, compute nodes and tidectl say of a transaction: its id, and the requests and
 * answers of the verbs in ask.def. Little endian.
 *
 *   id     topic u64, queue u16, number u64, tag u64. Clients get it with its crc32c, in hex
 *   end    id, is_commit u8, by u8
 *   list   topic u64, id
 *   open   id, stored_ms u64, check_at_ms u64, check_count u32, message id blob. If the highest bit
 *          of check_count is set, stage u8 and expires_ms u64 follow
 *   greeting  topic u64, count_max u32, client u64, group u64, is_patient u8, id
 *   check  id, attempt u32, message blob
 *   senders  wait_ms u64, wants_dues u8, then by rising client: client u64, takes_checks u8
 *   due    topic u64, client u64
 *   members    by rising group, and then by rising client: group u64, client u64
 *   group due  topic u64, group u64, client u64
 *
 * An id says all that any node needs to find the transaction, however late. It is no secret: it
 * counts only with a request for its own topic, by a user who may write that. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define TRANSACTION_ID_TEXT_BYTES 61u
/* Of a message's id so much is kept in memory. Those of the official clients have up to 56. Before
 * format 21, checkpoints and answers have only the short beginning. */
#define TRANSACTION_MESSAGE_ID_BYTES   64u
#define TRANSACTION_SHORT_ID_BYTES     40u
#define TRANSACTION_OPEN_BYTES_MAX     (26u + 20u + 1u + TRANSACTION_MESSAGE_ID_BYTES + 9u)
#define TRANSACTION_REQUEST_BYTES_MAX  34u  /* an end or a list */
#define TRANSACTION_LINES_MAX          256u /* open ones in one answer */
#define TRANSACTION_CHECKS_MAX         32u  /* in one answer or request */
#define TRANSACTION_SENDERS_HEAD_BYTES 9u
#define TRANSACTION_SENDER_BYTES       9u
#define TRANSACTION_SENDERS_MAX        28000u /* in one request */
#define TRANSACTION_DUES_MAX           256u   /* in one answer */
#define TRANSACTION_MEMBER_BYTES       16u
#define TRANSACTION_MEMBERS_MAX        16000u /* in one request */
/* A shard with an open transaction does not sleep sooner after its last use. */
#define TRANSACTION_AWAKE_MS       10000u
#define TRANSACTION_GREETING_BYTES 55u
#define TRANSACTION_SLOW_INTERVALS 20u /* between two checks of a parked transaction */
/* The answer to a poll for checks: none is due, and all that concern the asker are parked. */
#define TRANSACTION_ONLY_PARKED STATUS_EXPIRED

struct transaction_id {
    struct topic_id topic;
    uint32_t queue;
    uint64_t number; /* the first offset of its half message */
    uint64_t tag;    /* transaction_tag(): a restored log gives numbers a second time */
};

/* From format 21 on, a transaction is parked after its last check, and expires later. */
enum transaction_stage { TRANSACTION_OPEN, TRANSACTION_PARKED, TRANSACTION_EXPIRED };

struct transaction_open {
    struct transaction_id id;
    uint64_t stored_ms, check_at_ms;
    uint32_t check_count;    /* that reached a producer */
    struct bytes message_id; /* borrowed; its first TRANSACTION_MESSAGE_ID_BYTES */
    uint8_t stage;           /* enum transaction_stage */
    uint64_t expires_ms;     /* of a parked one; 0: the instance has no retention */
};

/* Who ended one. Numbers are stored. */
enum transaction_by {
    TRANSACTION_BY_PRODUCER = 1,
    TRANSACTION_BY_OPERATOR,
    TRANSACTION_BY_CHECKS, /* below format 21: the last check brought no decision */
    TRANSACTION_BY_LOSS,   /* its half message was in a block that was given up */
    TRANSACTION_BY_EXPIRY, /* it was parked for a whole retention, or too many were parked */
};

struct transaction_end {
    struct transaction_id id;
    bool is_commit;
    uint8_t by; /* PRODUCER or OPERATOR */
};

/* Lines come by topic, queue and number. */
struct transaction_list {
    struct topic_id topic; /* 0: all */
    struct transaction_id
        from; /* the first that may come; only those of its tag, unless that is 0 */
};

struct transaction_check {
    struct transaction_id id;
    uint32_t attempt;     /* 1 + the checks that were counted before it */
    struct bytes message; /* borrowed: the body of a MESSAGE record; empty when it is counted */
};

/* Asks for the parked transactions that a newly connected producer may be asked about. */
struct transaction_greeting {
    struct topic_id topic; /* 0: all */
    uint32_t count_max;
    uint64_t client, group;     /* as in a request for checks */
    bool is_patient;            /* it stops at one whose sender may be gone soon */
    struct transaction_id from; /* the first that may come; its tag does not count */
};

/* A producer that is connected to a gateway. */
struct transaction_sender {
    uint64_t client;   /* the hash of its client id */
    bool takes_checks; /* it has a stream there, and reads it */
};

struct transaction_senders {
    uint64_t wait_ms;  /* a sender that takes no checks counts as gone after this time */
    bool wants_dues;   /* false: the shard answers without waiting for storage */
    struct bytes list; /* borrowed; for transaction_senders_find() */
};

/* A check in this topic is due for this client. */
struct transaction_due {
    struct topic_id topic;
    uint64_t client;
};

/* A classic producer that is connected to a gateway. */
struct transaction_member {
    uint64_t group;  /* the hash of its producer group; never 0 */
    uint64_t client; /* the id of its connection; 0: it is the sender of no message */
};

/* A check in this topic is due for this member. Client 0: for any producer of the group. */
struct transaction_group_due {
    struct topic_id topic;
    struct transaction_member member;
};

/* Was a message with this `client` field sent by that client? The field is the client's hash plus
 * a small count, which tells deliberate repetitions of a message from resends. */
static inline bool transaction_is_sender(uint64_t client, uint64_t of_message)
{
    return of_message - client <= UINT32_MAX;
}

uint64_t transaction_tag(struct bytes message_id); /* never 0 */
void transaction_id_format(const struct transaction_id *id, char out[TRANSACTION_ID_TEXT_BYTES]);
MUST_USE enum status transaction_id_parse(struct bytes text, struct transaction_id *out);

void transaction_end_encode(struct writer *out, const struct transaction_end *end);
MUST_USE enum status transaction_end_decode(struct bytes request, struct transaction_end *out);
void transaction_list_encode(struct writer *out, const struct transaction_list *list);
MUST_USE enum status transaction_list_decode(struct bytes request, struct transaction_list *out);
void transaction_greeting_encode(struct writer *out, const struct transaction_greeting *greeting);
MUST_USE enum status transaction_greeting_decode(
    struct bytes request, struct transaction_greeting *out);
size_t transaction_check_bytes(const struct transaction_check *check); /* upper bound */
void transaction_check_encode(struct writer *out, const struct transaction_check *check);
MUST_USE enum status transaction_check_decode(struct reader *in, struct transaction_check *out);
/* `list` is sorted by client. */
void transaction_senders_encode(struct writer *out, uint64_t wait_ms, bool wants_dues,
    const struct transaction_sender *list, uint32_t count);
MUST_USE enum status transaction_senders_decode(
    struct bytes request, struct transaction_senders *out);
/* Finds the sender of a message by the message's `client` field. */
MUST_USE bool transaction_senders_find(
    const struct transaction_senders *senders, uint64_t of_message, struct transaction_sender *out);
void transaction_due_encode(struct writer *out, const struct transaction_due *due);
MUST_USE enum status transaction_due_decode(struct reader *in, struct transaction_due *out);
void transaction_member_encode(struct writer *out, const struct transaction_member *member);
/* Looks in an encoded list of members for the producer group of a message. Returns false if no
 * member is in that group. `out->client` is 0 unless the message's sender is one of them. */
MUST_USE bool transaction_members_find(
    struct bytes members, uint64_t group, uint64_t of_message, struct transaction_member *out);
void transaction_group_due_encode(struct writer *out, const struct transaction_group_due *due);
MUST_USE enum status transaction_group_due_decode(
    struct reader *in, struct transaction_group_due *out);
void transaction_open_encode(struct writer *out, const struct transaction_open *open);
MUST_USE enum status transaction_open_decode(struct reader *in, struct transaction_open *out);
