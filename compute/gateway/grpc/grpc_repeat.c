/* The workaround for SDK_REUSES_MESSAGE_IDS. If an application sends one message object twice, the
 * second send looks like a retry, and the shard would drop it as a duplicate.
 *
 * The second send is deliberate if the first was answered with OK, at least a second before the
 * client's timeout, and the connection is still open. Shards tell messages apart by id and client,
 * so each deliberate send counts as another client. A send whose slot was reused counts as a
 * retry. */
#include "base/checksum.h"
#include "compute/broker/consume/renewal.h"
#include "compute/gateway/grpc/grpc_private.h"

#define REPEAT_SLOTS     8192
#define REPEAT_MARGIN_NS UINT64_C(1000000000)

/* The last send of one message id. */
struct grpc_repeat {
    uint64_t key, connection;
    uint32_t number;    /* of earlier deliberate sends */
    bool has_succeeded; /* and the client has learned that in time */
};

static struct grpc_repeat *find_slot(struct grpc_op *op, struct bytes message_id, uint64_t *key)
{
    struct grpc_gateway *gateway = op->gateway;

    *key = checksum_xxh3_seeded(
        message_id, renewal_client(op->base.grant.instance, bytes_from_text(op->base.client_id)));
    if (gateway->repeats == NULL)
        gateway->repeats = (struct grpc_repeat *)mem_alloc(
            gateway->env->mem, REPEAT_SLOTS * sizeof(*gateway->repeats));
    return &gateway->repeats[*key % REPEAT_SLOTS];
}

uint32_t grpc_repeat_begin(struct grpc_op *op, struct bytes message_id)
{
    const struct view_instance *instance = request_instance(&op->base);
    uint64_t key;

    /* A proxy's connection stays open even when its client has timed out and retries. */
    if (instance == NULL || instance->route == META_ROUTE_ACCESS_POINT)
        return 0;
    struct grpc_repeat *slot = find_slot(op, message_id, &key);
    if (slot->key != key)
        *slot = (struct grpc_repeat){ .key = key };
    else if (slot->has_succeeded && slot->connection == op->base.connection)
        slot->number++;
    slot->has_succeeded = false;
    return slot->number;
}

void grpc_repeat_succeeded(struct grpc_op *op, struct bytes message_id)
{
    uint64_t key, deadline_ns = op->call->deadline_ns;
    struct grpc_repeat *slot = find_slot(op, message_id, &key);

    if (slot->key != key)
        return;
    slot->connection = op->base.connection;
    slot->has_succeeded =
        deadline_ns == 0 || env_now_ns(op->gateway->env) + REPEAT_MARGIN_NS <= deadline_ns;
}
