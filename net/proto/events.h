/* The cluster's events and its audit: records in the metadata state, kept in rings that have a
 * limit each, so that what is frequent pushes out nothing that is rare. Little endian; a reader
 * leaves what it does not know at the end of a record.
 *
 *   record       key u64, time u64, index u64, type u16, status u16, is_unchanged u8, caller 16,
 *                from u64, to u64, subject blob, instance blob, detail blob,
 *                [user blob]
 *   EVENTS_READ  ring u8, after u64, since u64, index u64, [instance blob]
 *                answer: has_more u8, then records as blobs. AGAIN: this voter is behind `index` */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define EVENTS_FORMAT 9u
#define EVENTS_READ   0x0150 /* to any voter, from an operator: it answers without a leader, too */

#define EVENTS_DETAIL_BYTES_MAX 2048u
#define EVENTS_RECORD_BYTES_MAX 3072u
#define EVENTS_PAGE_BYTES_MAX   (64u << 10)

/* Numbers are stored: never changed or reused. */
enum events_ring {
    EVENTS_AUDIT = 0,
    EVENTS_LASTING, /* what stays so: members, versions, formats, losses */
    EVENTS_PASSING, /* who is there, who leads */
    EVENTS_SCALING,
    EVENTS_USERS, /* the audit of admin users, from format 10 on: they push out no operator's */
};
#define EVENTS_RING_COUNT 5u

/* X(number, NAME, name, ring). What a record has besides its subject:
 *
 *   node.*            to: its role. joined, back, restarted: detail is its version
 *   node.version      detail: "0.8.1 to 0.9.0"
 *   leader.changed    to: the term
 *   operator.joined   from: the id of its token; detail: its identity, 16 bytes
 *   token.created     for one compute node and a minute at most. detail: who made it, 16 bytes
 *   transaction.given_up   of a topic. to: how many; detail: the message id of one; from: 1 if they
 *                          were parked, and 0 if they were rolled back
 *   transaction.expired    of a topic. to: how many; detail: the message id of one
 *   group.filters_differ   of a group. to: how many filters; detail: the topic
 *   group.messages_lost    of a group. to: how many; from: twice the enum loss_cause, and 1 more if
 *                          that number is an upper bound; detail: the topic
 *   cluster.format, compute.scaled, instance.scaled: from, to
 *   storage.scaled    from, to: nodes; detail: why. Its ring is the one in which earlier versions
 *                     keep an unknown event, so it needs no format
 *   instance.grown    from, to: shards
 *   topic.grown       from, to: queues. topic.opened: the queues that producers are offered */
#define EVENTS_LIST(X)                                                                             \
    X(1, NODE_JOINED, "node.joined", LASTING)                                                      \
    X(2, NODE_LOST, "node.lost", PASSING)                                                          \
    X(3, NODE_BACK, "node.back", PASSING)                                                          \
    X(4, NODE_RESTARTED, "node.restarted", PASSING)                                                \
    X(5, NODE_REMOVED, "node.removed", LASTING)                                                    \
    X(6, NODE_VERSION, "node.version", LASTING)                                                    \
    X(7, NODE_DRAINS, "node.drains", PASSING)                                                      \
    X(8, NODE_TAKES_AGAIN, "node.takes_again", PASSING)                                            \
    X(9, NODE_CORDONED, "node.cordoned", LASTING)                                                  \
    X(10, NODE_UNCORDONED, "node.uncordoned", LASTING)                                             \
    X(11, NODE_DRAIN_ASKED, "node.drain_asked", LASTING)                                           \
    X(12, NODE_STOPPED, "node.stopped", SCALING)                                                   \
    X(13, NODE_SURPLUS, "node.surplus", SCALING)                                                   \
    X(14, LEADER_CHANGED, "leader.changed", PASSING)                                               \
    X(15, CLUSTER_FORMAT, "cluster.format", LASTING)                                               \
    X(16, LOSS_ACCEPTED, "loss.accepted", LASTING)                                                 \
    X(17, COMPUTE_SCALED, "compute.scaled", SCALING)                                               \
    X(18, INSTANCE_SCALED, "instance.scaled", SCALING)                                             \
    X(19, INSTANCE_FULL, "instance.full", PASSING)                                                 \
    X(20, INSTANCE_NOT_FULL, "instance.not_full", PASSING)                                         \
    X(21, OPERATOR_JOINED, "operator.joined", LASTING)                                             \
    X(22, TOKEN_CREATED, "token.created", SCALING)                                                 \
    X(23, TRANSACTION_GIVEN_UP, "transaction.given_up", PASSING)                                   \
    X(26, GROUP_FILTERS_DIFFER, "group.filters_differ", PASSING)                                   \
    X(27, INSTANCE_GROWN, "instance.grown", LASTING)                                               \
    X(28, TOPIC_GROWN, "topic.grown", SCALING)                                                     \
    X(29, TOPIC_OPENED, "topic.opened", SCALING)                                                   \
    X(30, BUCKET_ATTACHED, "bucket.attached", LASTING)                                             \
    X(31, BUCKET_DETACHING, "bucket.detaching", LASTING)                                           \
    X(32, BUCKET_DETACHED, "bucket.detached", LASTING)                                             \
    X(33, GROUP_MESSAGES_LOST, "group.messages_lost", PASSING)                                     \
    X(34, TRANSACTION_EXPIRED, "transaction.expired", PASSING)                                     \
    X(35, STORAGE_SCALED, "storage.scaled", PASSING)

enum events_type {
#define EVENTS_ENUM(number, NAME, name, ring) EVENTS_##NAME = number,
    EVENTS_LIST(EVENTS_ENUM)
#undef EVENTS_ENUM
};

/* What an operator has done by a call that is no command. Beyond the numbers of commands, and
 * below those of orders (ask.h). */
enum events_action {
    EVENTS_META_PROMOTE = 1001,
    EVENTS_META_REMOVE,
    EVENTS_META_TRANSFER,
    EVENTS_META_SNAPSHOT,
    EVENTS_META_RECOVER,
};

/* Slices are borrowed. With a caller or a user it is a record of the audit. */
struct events_record {
    uint64_t key;     /* counts up over all rings */
    uint64_t time_ms; /* cluster time */
    uint64_t index;   /* of the metadata log */
    uint16_t type;    /* enum events_type; audit: enum meta_command_type or events_action */
    uint16_t status;  /* audit: the outcome */
    bool is_unchanged;
    struct uuid caller;
    uint64_t from, to;     /* audit: `to` is the command's position; a token's role and uses */
    struct bytes subject;  /* its name */
    struct bytes instance; /* that the subject is of; may be empty */
    struct bytes detail;   /* a text; of a command: its row, encoded, without its secrets */
    struct bytes user;     /* audit: the access key of the user who asked; empty: none did */
};

struct events_request {
    uint8_t ring;
    uint64_t after;        /* a key */
    uint64_t since_ms;     /* nothing older */
    uint64_t index;        /* of a barrier; 0: whatever the voter has */
    struct bytes instance; /* only its records; empty: all. An earlier version ignores it */
};

void events_record_encode(struct writer *out, const struct events_record *record);
MUST_USE enum status events_record_decode(struct bytes in, struct events_record *out);
void events_request_encode(struct writer *out, const struct events_request *request);
MUST_USE enum status events_request_decode(struct bytes in, struct events_request *out);
/* The next record of an answer, behind its first byte. END: there is none. */
MUST_USE enum status events_page_next(struct reader *page, struct events_record *out);

const char *events_name(uint16_t type); /* "node.lost"; "unknown" for one of a later version */
const char *events_command_name(uint16_t type); /* of a record of the audit */
enum events_ring events_ring_of(const struct events_record *record);
uint32_t events_ring_limit(enum events_ring ring); /* of records; part of the format */
