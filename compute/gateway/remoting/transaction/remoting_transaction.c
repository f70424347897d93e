/* Call 37: ends a transaction, or answers a check (remoting_transaction.h).
 *
 * Clients send it one-way and never repeat it. So the op stays held, and goes on trying for END_MS
 * even after the gateway has given up its answer. If that fails too, the transaction stays open and
 * is checked. */
#include "compute/gateway/remoting/transaction/remoting_transaction.h"

#include "compute/router/ask_all.h"
#include "net/proto/transaction.h"

#define END_MS      30000u
#define MS          UINT64_C(1000000)
#define NUMBER_MASK ((UINT64_C(1) << REMOTING_ATTEMPT_SHIFT) - 1)
#define OFFSET_MASK ((UINT64_C(1) << REMOTING_OFFSET_BITS) - 1)

enum decision { DECISION_UNKNOWN = 0, DECISION_COMMIT = 8, DECISION_ROLLBACK = 12 };

struct ending {
    struct remoting_op *op;
    struct remoting_place place;
    struct transaction_end end;
    bool is_decided;
    uint32_t attempt; /* of the check that it answers; 0: none */
    enum status status;
    struct ask_all ask;
    uint8_t bytes[64];
};

static const char *explain(const struct ending *ending)
{
    if (ending->status == STATUS_NOT_FOUND)
        return "no transaction has this offset and message id: use those of the send or the check";
    if (ending->status == STATUS_CONFLICT && ending->end.is_commit)
        return "the transaction was already rolled back, so its message is never delivered";
    if (ending->status == STATUS_CONFLICT)
        return "the transaction was already committed, so its message is delivered";
    if (ending->status == STATUS_EXPIRED)
        return "the transaction ended so long ago that its outcome is not known any more";
    return "the shard has not confirmed the end; if the transaction is still open, it is checked";
}

/* The client reads no answer, so only the log can show that its decision had no effect. */
static void log_refusal(const struct ending *ending, const char *reason)
{
    struct remoting *remoting = ending->op->remoting;
    struct bytes id = remoting_op_field(ending->op, "msgId");
    char text[TRANSACTION_MESSAGE_ID_BYTES + 1] = { 0 };

    if (!remoting_checks_may_log(remoting->checks))
        return;
    for (size_t i = 0; i < u64_min(id.size_bytes, sizeof(text) - 1); i++)
        text[i] =
            (char)(id.base[i] > ' ' && id.base[i] <= '~' && id.base[i] != '"' ? id.base[i] : '?');
    LOG_EVENT(remoting->env, LOG_WARN, "transaction.end_refused",
        "instance=%llu message_id=%s decision=%s reason=\"%s\"",
        (unsigned long long)ending->op->base.grant.instance.value, text,
        ending->end.is_commit ? "commit" : "rollback", reason);
}

static void finish(struct ending *ending)
{
    struct remoting_op *op = ending->op;

    if (ending->status != STATUS_OK)
        log_refusal(ending, explain(ending));
    if (!request_resume(&op->base))
        return;
    if (ending->status == STATUS_OK)
        remoting_op_answer_body(op, BYTES_NONE);
    else
        (void)remoting_op_refuse(op, REMOTING_SYSTEM_ERROR, "%s", explain(ending));
}

/* A check that is not counted is only repeated once more. */
static void on_counted(struct ask_all *ask)
{
    finish(CONTAINER_OF(ask, struct ending, ask));
}

static void count_check(struct ending *ending)
{
    struct writer out = writer_make(ending->bytes, sizeof(ending->bytes));

    transaction_check_encode(
        &out, &(struct transaction_check){ .id = ending->end.id, .attempt = ending->attempt });
    ASSERT(!out.failed);
    ending->ask.request.verb = ASK_TRANSACTION_CHECKED;
    ending->ask.request.bytes = writer_slice(&out);
    ending->ask.done = on_counted;
    ask_all_submit(ending->op->base.broker->asker, &ending->ask);
}

static void on_ended(struct ask_all *ask)
{
    struct ending *ending = CONTAINER_OF(ask, struct ending, ask);

    ending->status = ask_all_status(ask);
    if (ending->status == STATUS_OK && ending->attempt != 0)
        count_check(ending);
    else
        finish(ending);
}

static void submit(
    struct ending *ending, const struct view_topic *topic, const struct view_instance *instance)
{
    struct request *request = &ending->op->base;
    struct writer out = writer_make(ending->bytes, sizeof(ending->bytes));

    ending->end.id.topic = topic->id;
    ending->ask.request = (struct ask_request){ .instance = topic->instance,
        .shard = view_topic_shard(topic, instance, ending->place.queue) };
    ending->ask.until_ns = broker_mark_used(request->broker) + END_MS * MS;
    request_hold(request);
    if (!ending->is_decided) {
        count_check(ending);
        return;
    }
    transaction_end_encode(&out, &ending->end);
    ASSERT(!out.failed);
    ending->ask.request.verb = ASK_TRANSACTION_END;
    ending->ask.request.bytes = writer_slice(&out);
    ending->ask.done = on_ended;
    ask_all_submit(request->broker->asker, &ending->ask);
}

static const struct view_topic *find_topic(const struct ending *ending)
{
    const struct request *request = &ending->op->base;

    return cluster_view_topic_by_number(
        request->broker->view, request->grant.instance, ending->place.number);
}

/* A topic that accepts no more sends still lets its open transactions end. */
static void on_view(struct remoting_op *op)
{
    struct ending *ending = (struct ending *)op->context;
    const struct view_topic *topic = find_topic(ending);
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    if (topic == NULL) {
        ending->status = STATUS_NOT_FOUND;
        (void)remoting_op_refuse(op, REMOTING_SYSTEM_ERROR, "%s", explain(ending));
        return;
    }
    struct bytes name = bytes_from_text(topic->name);
    if (ending->is_decided && !request_is_allowed(&op->base, ACCESS_PUB, ACCESS_TOPIC, name))
        log_refusal(ending, "the user lacks the right pub on the topic");
    if (!request_may(&op->base, ACCESS_PUB, ACCESS_TOPIC, name))
        return;
    if (ending->is_decided || ending->attempt != 0)
        submit(ending, topic, instance);
    else
        remoting_op_answer_body(op, BYTES_NONE);
}

/* The shard compares the tag, so an invented offset cannot end another message's transaction. */
static bool read_fields(struct remoting_op *op, struct ending *ending)
{
    int64_t physical, table_offset, decision;
    char id[REMOTING_ID_BYTES];

    if (!remoting_op_number(op, "commitLogOffset", 0, INT64_MAX, &physical) ||
        !remoting_op_number(op, "tranStateTableOffset", 0, INT64_MAX, &table_offset) ||
        !remoting_op_number(op, "commitOrRollback", 0, DECISION_ROLLBACK, &decision))
        return false;
    if (decision != DECISION_UNKNOWN && decision != DECISION_COMMIT &&
        decision != DECISION_ROLLBACK)
        return remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "commitOrRollback must be 8 (commit), 12 (rollback) or 0 (unknown)");
    if (!remoting_place_decode(physical, &ending->place) ||
        ending->place.kind != REMOTING_PLACE_HALF || ending->place.queue >= QUEUES_MAX ||
        ending->place.offset != ((uint64_t)table_offset & OFFSET_MASK))
        return remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "commitLogOffset and tranStateTableOffset do not name a half message: use those of "
            "the send or the check");
    ending->op = op;
    ending->is_decided = decision != DECISION_UNKNOWN;
    ending->attempt = (uint32_t)((uint64_t)table_offset >> REMOTING_ATTEMPT_SHIFT);
    ending->end = (struct transaction_end){
        .id = { .queue = ending->place.queue,
            .number = (uint64_t)table_offset & NUMBER_MASK,
            .tag =
                transaction_tag(remoting_message_stored_id(remoting_op_field(op, "msgId"), id)) },
        .is_commit = decision == DECISION_COMMIT,
        .by = TRANSACTION_BY_PRODUCER,
    };
    return true;
}

void remoting_transaction_end(struct remoting_op *op)
{
    struct ending *ending = (struct ending *)request_alloc(&op->base, sizeof(*ending));

    if (ending == NULL || !read_fields(op, ending))
        return;
    if (ending->attempt != 0 && op->peer != NULL)
        remoting_checks_note_answer(op->peer);
    op->context = ending;
    const struct view_topic *topic = find_topic(ending);
    if (topic == NULL || ending->place.queue >= topic->queue_count)
        remoting_op_confirm(op, on_view);
    else
        on_view(op);
}
