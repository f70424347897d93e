/* The attempt ids of ordered consumers. A client that got no answer asks again with the same id,
 * and must get the same batch. After any other batch it would forget the id, and the first batch
 * would block its message group for the invisible time. That batch can be in any shard, so the poll
 * seeks it in all shards before it takes new messages.
 *
 * Seeking is too expensive for every poll. A client has one poll at a time for each queue of its
 * assignment. So an id is new if this node has seen other ids for that queue on this connection,
 * but not this one. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/checksum.h"
#include "compute/broker/consume/consume.h"
#include "compute/broker/consume/renewal.h"
#include "compute/gateway/grpc/grpc_private.h"

#define ASKER_SLOTS 8192u
#define ASKER_IDS   4u

/* One queue of one client's assignment, on one connection. If its slot was reused, no id is new. */
struct grpc_asker {
    uint64_t key;
    uint64_t attempt_ids[ASKER_IDS]; /* the newest first */
};

static uint64_t asker_key(
    const struct request *base, const PB(MessageQueue) * queue, const struct consume_op *poll)
{
    const uint64_t numbers[] = { renewal_client(poll->instance, bytes_from_text(base->client_id)),
        base->connection, poll->topic.value, (uint64_t)queue->id };

    return checksum_xxh3_seeded(
        GRPC_NAME(queue->broker), checksum_xxh3(bytes_make(numbers, sizeof(numbers))));
}

static bool is_new(struct grpc_gateway *gateway, uint64_t key, uint64_t attempt_id)
{
    if (gateway->askers == NULL)
        gateway->askers = (struct grpc_asker *)mem_alloc(
            gateway->env->mem, ASKER_SLOTS * sizeof(*gateway->askers));
    struct grpc_asker *asker = &gateway->askers[key % ASKER_SLOTS];
    if (asker->key != key) {
        *asker = (struct grpc_asker){ key, { attempt_id } };
        return false;
    }
    for (uint32_t i = 0; i < ASKER_IDS; i++) {
        if (asker->attempt_ids[i] == attempt_id)
            return false;
    }
    memmove(asker->attempt_ids + 1, asker->attempt_ids, (ASKER_IDS - 1) * sizeof(attempt_id));
    asker->attempt_ids[0] = attempt_id;
    return true;
}

void grpc_attempt_prepare(struct grpc_op *op, struct consume_op *poll)
{
    const PB(ReceiveMessageRequest) *request = (const PB(ReceiveMessageRequest) *)op->request;
    const struct view_instance *instance = request_instance(&op->base);

    poll->attempt_id = u64_max(checksum_xxh3(bytes_from_text(request->attempt_id)), 1);
    /* Behind an access point the connection is a proxy's, so it proves nothing. */
    poll->is_seeking =
        instance == NULL || instance->route == META_ROUTE_ACCESS_POINT ||
        !is_new(op->gateway, asker_key(&op->base, request->message_queue, poll), poll->attempt_id);
}
