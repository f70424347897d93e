/* Commits or rolls back a transaction (transaction.h). The id names the queue, so any node finds
 * the shard, however late the request comes. The operation is idempotent, so it is retried after a
 * lost answer. */
#include "compute/broker/transaction/transaction.h"
#include "compute/router/ask_all.h"

struct end_op {
    struct bytes topic_name, id_text;
    enum transaction_resolution resolution;
    request_next done;
    struct transaction_end end;
    uint8_t bytes[TRANSACTION_REQUEST_BYTES_MAX];
    struct ask_all ask;
};

/* The text is the same for a corrupt id and for one of another topic or instance, so that it
 * reveals nothing about other tenants. */
static void refuse_unknown(struct request *request, const struct end_op *op)
{
    request_refuse_with(request, CODE_INVALID_TRANSACTION_ID,
        "topic \"%.*s\" has no transaction with this id: use the id from the send's answer, or "
        "from the check%s",
        (int)op->topic_name.size_bytes, (const char *)op->topic_name.base,
        op->id_text.size_bytes == 0 ? " (transaction id cannot be empty)" : "");
}

static void on_answer(struct ask_all *ask)
{
    struct request *request = (struct request *)ask->context;
    const struct end_op *op = CONTAINER_OF(ask, struct end_op, ask);
    enum status status = ask_all_status(ask);

    transaction_checks_heard(request->broker, &op->end.id);
    if (!request_resume(request))
        return;
    if (status == STATUS_OK)
        op->done(request);
    else if (status == STATUS_NOT_FOUND)
        refuse_unknown(request, op);
    else if (status == STATUS_CONFLICT && op->end.is_commit)
        request_refuse_with(request, CODE_INVALID_TRANSACTION_ID,
            "the transaction was rolled back, by a producer, by an operator, because it expired "
            "undecided or because storage lost it: its message is never delivered; send it in a "
            "new "
            "transaction");
    else if (status == STATUS_CONFLICT)
        request_refuse_with(request, CODE_INVALID_TRANSACTION_ID,
            "the transaction was committed: its message is delivered, and cannot be taken back");
    else if (status == STATUS_EXPIRED)
        request_refuse_with(request, CODE_INVALID_TRANSACTION_ID,
            "the transaction ended so long ago that its outcome is not known any more: nothing "
            "has changed");
    else
        request_fail(request, status, ANSWER_RECEIPT);
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    const struct view_instance *instance = request_instance(request);
    struct end_op *op = (struct end_op *)request->state;
    struct writer out = writer_make(op->bytes, sizeof(op->bytes));
    struct transaction_id *id = &op->end.id;

    if (!request_may(request, ACCESS_PUB, ACCESS_TOPIC, op->topic_name))
        return;
    /* A topic that accepts no more sends still lets its open transactions end. */
    if (access_authorize(&request->grant, ACCESS_SESSION, topic, NULL) != STATUS_OK ||
        transaction_id_parse(op->id_text, id) != STATUS_OK || id->topic.value != topic->id.value ||
        id->queue >= QUEUES_MAX || instance == NULL) {
        refuse_unknown(request, op);
        return;
    }
    if (id->queue >= topic->queue_count && request_confirm_strictly(request))
        return;
    if (op->resolution == RESOLUTION_UNKNOWN && !BUG(request->broker->env, unknown_is_rollback)) {
        op->done(request); /* the transaction stays open, and is checked again */
        return;
    }
    op->end.by = TRANSACTION_BY_PRODUCER;
    op->end.is_commit = op->resolution == RESOLUTION_COMMIT;
    transaction_end_encode(&out, &op->end);
    ASSERT(!out.failed);
    broker_mark_used(request->broker);
    op->ask.request = (struct ask_request){ .instance = instance->id,
        .shard = view_topic_shard(topic, instance, id->queue),
        .verb = ASK_TRANSACTION_END,
        .bytes = writer_slice(&out) };
    op->ask.until_ns = request->until_ns;
    op->ask.done = on_answer;
    op->ask.context = request;
    request_hold(request);
    ask_all_submit(request->broker->asker, &op->ask);
}

void transaction_resolve(struct request *request, struct bytes topic_name, struct bytes id,
    enum transaction_resolution resolution, request_next done)
{
    if (!request_has_format(request, FORMAT_TYPES, "transactions"))
        return;
    struct end_op *op = (struct end_op *)request_alloc(request, sizeof(*op));
    if (op == NULL)
        return;
    op->topic_name = topic_name;
    op->id_text = id;
    op->resolution = resolution;
    op->done = done;
    request->state = op;
    request_find_topic(request, topic_name, on_topic);
}

void transaction_resolve_cancel(struct request *request)
{
    if (request->state != NULL)
        ask_all_cancel(&((struct end_op *)request->state)->ask);
}
