/* What a send of a half message has more than another, and EndTransaction. The id names queue and
 * number, so any node finds the shard, however late; the shard decides. Ending twice is ending
 * once, so an attempt whose answer was lost is repeated. `source` and `message_id` are not needed,
 * and some clients leave them out. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/transaction.h"
#include "compute/router/ask_all.h"

struct end_state {
    struct transaction_end end;
    uint8_t request[TRANSACTION_REQUEST_BYTES_MAX];
    struct ask_all ask;
};

/* ---- the half message ------------------------------------------------------------------------ */

static bool has_format(struct grpc_op *op)
{
    if (*cluster_view_format(op->node->view) >= FORMAT_TYPES)
        return true;
    grpc_op_refuse_with(op, CODE_UNSUPPORTED,
        "transactions need format %u of the cluster: its operator has to run `tidectl cluster "
        "upgrade finalize`",
        FORMAT_TYPES);
    return false;
}

bool transaction_send_begin(struct grpc_op *op, const struct view_topic *topic,
    const PB(SendMessageRequest) * request, struct record_message *message)
{
    if (!has_format(op))
        return false;
    if (request->n_messages > 1) {
        grpc_op_refuse_with(op, CODE_BAD_REQUEST,
            "a transaction has one message, and this request has %zu: send each by itself",
            request->n_messages);
        return false;
    }
    message->delivery_time_ms = grpc_check_duration_ms(
        request->messages[0]->system_properties->orphaned_transaction_recovery_duration);
    grpc_session_publishes(op, bytes_from_text(topic->name)); /* Java's settings may not say it */
    return true;
}

void transaction_send_refuse_many(struct grpc_op *op, struct topic_id topic_id)
{
    const struct view_topic *topic = cluster_view_topic_by_id(op->node->view, topic_id);

    grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS,
        "a queue of topic \"%s\" has as many open transactions as `transaction-limit` allows; "
        "nothing was stored: commit or roll back some; `tidectl message transactions` lists them",
        topic == NULL ? "?" : topic->name);
}

/* ---- EndTransaction -------------------------------------------------------------------------- */

/* The same words for an id that is damaged, another topic's and another instance's. */
static void end_refuse_unknown(struct grpc_op *op)
{
    const PB(EndTransactionRequest) *request = (const PB(EndTransactionRequest) *)op->request;

    grpc_op_refuse_with(op, CODE_INVALID_TRANSACTION_ID,
        "topic \"%s\" has no transaction with this id: give the id that came with the answer to "
        "the send, or with the check%s",
        request->topic->name,
        request->transaction_id[0] == 0 ? " (transaction id cannot be empty)" : "");
}

static void end_on_done(struct ask_all *ask)
{
    struct grpc_op *op = (struct grpc_op *)ask->context;
    const struct transaction_end *end = &CONTAINER_OF(ask, struct end_state, ask)->end;
    bool is_commit = end->is_commit;
    enum status status = ask_all_status(ask);

    transaction_checks_heard(op->gateway, &end->id);
    if (!grpc_op_resume(op))
        return;
    if (status == STATUS_OK)
        grpc_op_answer_ok(op);
    else if (status == STATUS_NOT_FOUND)
        end_refuse_unknown(op);
    else if (status == STATUS_CONFLICT && is_commit)
        grpc_op_refuse_with(op, CODE_INVALID_TRANSACTION_ID,
            "the transaction was rolled back, by a producer, by an operator, after its last "
            "check or because storage lost it: its message is never delivered; send it in a new "
            "transaction");
    else if (status == STATUS_CONFLICT)
        grpc_op_refuse_with(op, CODE_INVALID_TRANSACTION_ID,
            "the transaction was committed: its message is delivered, and cannot be taken back");
    else if (status == STATUS_EXPIRED)
        grpc_op_refuse_with(op, CODE_INVALID_TRANSACTION_ID,
            "the transaction ended so long ago that its outcome is not known any more: nothing "
            "has changed");
    else
        grpc_op_fail(op, status, ANSWER_RECEIPT);
}

static void end_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    const PB(EndTransactionRequest) *request = (const PB(EndTransactionRequest) *)op->request;
    const struct view_instance *instance = grpc_op_instance(op);
    struct end_state *state = (struct end_state *)op->state;
    struct writer out = writer_make(state->request, sizeof(state->request));
    struct transaction_id *id = &state->end.id;

    /* A topic that takes no more sends still lets its open transactions end. */
    if (access_authorize(&op->grant, ACCESS_SESSION, topic, NULL) != STATUS_OK ||
        transaction_id_parse(bytes_from_text(request->transaction_id), id) != STATUS_OK ||
        id->topic.value != topic->id.value || id->queue >= QUEUES_MAX || instance == NULL) {
        end_refuse_unknown(op);
        return;
    }
    state->end.by = TRANSACTION_BY_PRODUCER;
    state->end.is_commit = request->resolution == PB_ENUM(TRANSACTION_RESOLUTION__COMMIT);
    if (request->resolution ==
            PB_ENUM(TRANSACTION_RESOLUTION__TRANSACTION_RESOLUTION_UNSPECIFIED) &&
        !BUG(op->node->env, unknown_is_rollback)) {
        grpc_op_answer_ok(op); /* its producer does not know yet */
        return;
    }
    transaction_end_encode(&out, &state->end);
    op->node->used_ns = env_turn_ns(op->node->env);
    state->ask = (struct ask_all){ .request = { .instance = instance->id,
                                       .shard = cluster_view_shard_number(
                                           topic, instance->shard_count, id->queue),
                                       .verb = ASK_TRANSACTION_END,
                                       .bytes = writer_slice(&out) },
        .until_ns = op->until_ns,
        .done = end_on_done,
        .context = op };
    grpc_op_hold(op);
    ask_all_submit(op->node, &state->ask);
}

static void end_run(struct grpc_op *op)
{
    const PB(EndTransactionRequest) *request = (const PB(EndTransactionRequest) *)op->request;
    struct refusal refusal;

    if (!grpc_check_send_topic(request->topic, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if ((unsigned)request->resolution > PB_ENUM(TRANSACTION_RESOLUTION__ROLLBACK)) {
        grpc_op_refuse_with(op, CODE_BAD_REQUEST,
            "resolution %d is not known: give COMMIT or ROLLBACK", (int)request->resolution);
        return;
    }
    if (!has_format(op))
        return;
    op->state = grpc_op_alloc(op, sizeof(struct end_state));
    if (op->state != NULL)
        grpc_op_topic(op, bytes_from_text(request->topic->name), end_on_topic);
}

static void end_on_cancel(struct grpc_op *op)
{
    if (op->state != NULL)
        ask_all_cancel(&((struct end_state *)op->state)->ask);
}

const struct grpc_op_rpc transaction_end_rpc = { .request = PB_DESCRIPTOR(end_transaction_request),
    .run = end_run,
    .cancel = end_on_cancel,
    .is_preferred = true };
