/* See grpc_ordered.h. A client that did not get an answer
 * asks again with the same attempt id, and has to get the same batch: any other would make it
 * forget the id, and the first batch would stand still for its invisible time. The batch may be in
 * any shard, so such a receive asks all of them for it before it takes anything.
 *
 * That is too dear for every receive. A client has one receive at a time for each queue of its
 * assignment: an id is new if this node has seen other ids for that queue on this connection, and
 * not this one. */
#include "compute/gateway/grpc/grpc_ordered.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/broker/renewal.h"
#include "compute/shard/core/state/order.h"

#define ASKER_SLOTS 8192u
#define ASKER_IDS   4u

/* One queue of one client's assignment, on one connection. What a slot forgot is not new. */
struct grpc_asker {
    uint64_t key;
    uint64_t attempt_ids[ASKER_IDS]; /* the newest first */
};

static uint64_t asker_key(
    const struct grpc_op *op, const PB(MessageQueue) * queue, const struct receive_op *poll)
{
    const uint64_t numbers[] = { renewal_client(op->grant.instance, bytes_from_text(op->client_id)),
        grpc_call_connection(op->call), poll->topic.value, (uint64_t)queue->id };

    return checksum_xxh3_seeded(bytes_from_text(queue->broker == NULL ? "" : queue->broker->name),
        checksum_xxh3(bytes_make(numbers, sizeof(numbers))));
}

static bool asker_is_new(struct grpc_gateway *gateway, uint64_t key, uint64_t attempt_id)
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

bool grpc_ordered_may(struct grpc_op *op, const struct view_group *group)
{
    if (!group->fifo || *cluster_view_format(op->node->view) >= FORMAT_TYPES)
        return true;
    grpc_op_refuse_with(op, CODE_UNSUPPORTED,
        "group \"%s\" is ordered: it is served after `tidectl cluster upgrade finalize`",
        group->name);
    return false;
}

bool grpc_ordered_check_send(
    struct grpc_op *op, const struct record_message *messages, uint32_t count)
{
    if (*cluster_view_format(op->node->view) < FORMAT_TYPES) {
        grpc_op_refuse_with(op, CODE_UNSUPPORTED,
            "FIFO messages are taken after `tidectl cluster upgrade finalize`");
        return false;
    }
    for (uint32_t i = 1; i < count; i++) {
        if (order_key(&messages[i]) != order_key(&messages[0])) {
            grpc_op_refuse_with(op, CODE_ILLEGAL_MESSAGE_GROUP,
                "the messages of one send must have one message group: send each group by itself");
            return false;
        }
    }
    return true;
}

/* Go's lite push consumer of 5.1.4 asks for no renewal, and its retries outlast the invisible time
 * that it names. Of Go's consumers only push consumers send an attempt id. */
bool grpc_ordered_is_push(const struct grpc_op *op)
{
    const PB(ReceiveMessageRequest) *request = (const PB(ReceiveMessageRequest) *)op->request;

    return request->auto_renew || (op->language == CLIENT_GO && request->has_attempt_id_case != 0 &&
                                      request->attempt_id[0] != 0);
}

/* Push consumers work through an answer one by one: a second message group in it would wait for the
 * retries of the first. Behind an access point a connection is a proxy's, and says nothing. */
void grpc_ordered_prepare(struct grpc_op *op, struct receive_op *poll)
{
    const PB(ReceiveMessageRequest) *request = (const PB(ReceiveMessageRequest) *)op->request;
    const struct view_instance *instance = grpc_op_instance(op);

    poll->order = SHARD_ORDERED | (grpc_ordered_is_push(op) ? SHARD_ORDER_ONE_LANE : 0);
    if (request->has_attempt_id_case == 0 || request->attempt_id[0] == 0)
        return;
    poll->attempt_id = u64_max(checksum_xxh3(bytes_from_text(request->attempt_id)), 1);
    poll->is_seeking =
        instance == NULL || instance->route == META_ROUTE_ACCESS_POINT ||
        !asker_is_new(op->gateway, asker_key(op, request->message_queue, poll), poll->attempt_id);
}

/* The push consumers of Go, C# and Rust go on to the next message of an answer while a failed one
 * waits for its retry. That of C++ retries without end, and makes no dead letter, unless an
 * answer has one. A consumer that started before its group became ordered works on all messages of
 * an answer at once. */
uint32_t grpc_ordered_batch(const struct grpc_op *op, const struct receive_op *poll)
{
    bool is_push = (poll->order & SHARD_ORDER_ONE_LANE) != 0;

    if (is_push && (op->language == CLIENT_GO || op->language == CLIENT_CPP ||
                       op->language == CLIENT_DOTNET || op->language == CLIENT_RUST))
        return 1;
    const struct session *session = is_push ? grpc_op_find_session(op) : NULL;
    if (session != NULL && session->is_told_concurrent && poll->filter.lite_client == 0)
        return 1;
    return RECEIVE_MESSAGES_MAX;
}
