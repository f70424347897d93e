/* The clients that use topics through one compute node: a topic's producers, and the classic
 * consumers that pull a group's queues. Nodes keep this in memory only. The call needs format 17.
 *
 *   TOPIC_CLIENTS   instance u64, role u8, and the topic's or the group's id u64. Answer:
 *                   is_cut u8, then for each client: flags u8, topic u64, queue u32, idle_ms u64,
 *                   and as blobs client_id, address, language, version */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define TOPIC_CLIENTS 0x0348

#define TOPIC_CLIENTS_REQUEST_BYTES 17u
#define TOPIC_CLIENTS_BYTES_MAX     (4u << 20) /* of one answer; further clients are left out */
#define TOPIC_CLIENTS_NEVER         UINT64_MAX

enum topic_clients_role { TOPIC_CLIENTS_PRODUCERS, TOPIC_CLIENTS_CONSUMERS };

struct topic_clients_request {
    struct instance_id instance;
    enum topic_clients_role role;
    uint64_t id; /* of the producers' topic, or of the consumers' group */
};

/* The slices are borrowed. A text that the client has not sent is empty. */
struct topic_client {
    bool is_classic, is_broadcast;
    struct topic_id topic;
    uint32_t queue;   /* of a consumer */
    uint64_t idle_ms; /* since its last send or pull began, or TOPIC_CLIENTS_NEVER */
    struct bytes client_id, address, language, version;
};

void topic_clients_request_encode(struct writer *out, const struct topic_clients_request *request);
MUST_USE enum status topic_clients_request_decode(
    struct bytes in, struct topic_clients_request *out);

/* Begins an answer. Precondition: `out` is empty. */
void topic_clients_begin(struct writer *out);
/* Appends a client. If it does not fit, the answer is marked as cut instead. */
void topic_clients_add(struct writer *out, const struct topic_client *client);
/* Marks the answer as one that may lack clients. */
void topic_clients_cut(struct writer *out);

/* Checks a whole answer. `clients` is for topic_clients_next(). */
MUST_USE enum status topic_clients_open(struct bytes answer, bool *is_cut, struct reader *clients);
/* Returns END behind the last client. */
MUST_USE enum status topic_clients_next(struct reader *in, struct topic_client *out);
