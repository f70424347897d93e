/* See remoting_origin.h. */
#include "compute/gateway/remoting/remoting_origin.h"

#include "base/text.h"
#include "compute/broker/consume/queue.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "compute/gateway/remoting/remoting_send.h"

/* Each postponement stores the message again, so the delay grows with the message's age. */
#define DELAY_MS_MIN      10000u
#define DELAY_MS_MAX      3600000u
#define DELAY_AGE_DIVISOR 8u

/* ---- pulls ----------------------------------------------------------------------------------- */

/* The copies are stored one at a time, so that none is behind the offset where a failure leaves the
 * consumer. Each still has the place of its original. */
struct postponing {
    struct remoting_op *op;
    struct queue_op *queue;
    request_next done;
    struct record_message copies[RECEIVE_MESSAGES_MAX];
    uint32_t count, stored_count;
    struct record_receipt source;
    struct produce_op *produce;
};

static void store_next(struct postponing *postponing);

static void on_cancel(struct remoting_op *op)
{
    produce_cancel(((struct postponing *)op->context)->produce);
}

static void on_stored(struct produce_op *produce)
{
    struct postponing *postponing = (struct postponing *)produce->context;
    struct request *request = &postponing->op->base;

    if (!request_resume(request))
        return;
    postponing->stored_count += produce->status == STATUS_OK;
    if (postponing->stored_count == 0) {
        request_fail(request, produce->status, ANSWER_RECEIVE);
    } else if (produce->status == STATUS_OK && postponing->stored_count < postponing->count) {
        store_next(postponing);
    } else {
        postponing->queue->status = STATUS_NOT_FOUND;
        postponing->queue->pull.next_offset =
            postponing->copies[postponing->stored_count - 1].offset + 1;
        postponing->done(request);
    }
}

/* The source lets the shard recognise a retry that a repeated pull postpones again. */
static void store_next(struct postponing *postponing)
{
    struct remoting_op *op = postponing->op;
    const struct record_message *copy = &postponing->copies[postponing->stored_count];
    struct produce_op *produce = (struct produce_op *)request_alloc(&op->base, sizeof(*produce));

    if (produce == NULL)
        return;
    postponing->source = (struct record_receipt){ postponing->queue->group, copy->topic,
        copy->queue, copy->offset, copy->classic.reconsume_count };
    postponing->produce = produce;
    *produce = (struct produce_op){ .messages = copy,
        .message_count = 1,
        .is_classic = true,
        .source = &postponing->source,
        .done = on_stored,
        .context = postponing,
        .instance = op->base.grant.instance,
        .topic = copy->topic,
        .queue = copy->queue,
        .deadline_ns = op->base.until_ns };
    op->cancel = on_cancel;
    request_hold(&op->base);
    produce_submit(op->base.broker, produce);
}

/* The shard's answer is valid only in this turn, so the copy is in the op's memory. */
static bool copy_retry(
    struct remoting_op *op, struct record_message retry, struct record_message *out)
{
    uint64_t now_ms = cluster_view_time_ms(op->base.broker->view);
    const struct view_group *group = cluster_view_group(
        op->base.broker->view, op->base.grant.instance, remoting_op_field(op, "consumerGroup"));
    /* A retry is not older than its group, whatever the producer's clock has said. */
    uint64_t since_ms = u64_max(retry.born_time_ms, group == NULL ? 0 : group->created_ms);
    uint64_t age_ms = now_ms - u64_min(now_ms, since_ms);

    retry.delivery_time_ms =
        now_ms + u64_min(u64_max(age_ms / DELAY_AGE_DIVISOR, DELAY_MS_MIN), DELAY_MS_MAX);
    retry.origin_topic = remoting_deliver_origin(op->remoting, &retry);
    retry.has_origin_topic = retry.origin_topic.size_bytes > 0;
    /* A resent dead letter still has the type of its first topic. */
    retry.message_type = retry.has_message_group ? META_TOPIC_FIFO : META_TOPIC_NORMAL;
    retry.has_priority = false;
    retry.lite_topic = BYTES_NONE;
    retry.classic.reconsume_count += BUG(op->remoting->env, denied_retry_uses_attempt);
    remoting_send_stamp(op, &retry);

    size_t size_bytes = record_message_bytes(&retry);
    void *memory =
        remoting_op_reserve(op, size_bytes) ? request_alloc(&op->base, size_bytes) : NULL;
    if (memory == NULL)
        return false;
    struct writer encoded = writer_make(memory, size_bytes);
    record_message_encode(&encoded, &retry);
    enum status status = record_message_decode(
        bytes_after(writer_slice(&encoded), RECORD_HEADER_BYTES), &op->base.arena, out);
    if (status != STATUS_OK)
        request_fail(&op->base, status, ANSWER_RECEIVE);
    return status == STATUS_OK;
}

/* Postpones the denied retries at the beginning of the pull. */
static void postpone(struct remoting_op *op, struct queue_op *queue, request_next done)
{
    const struct shard_pull *pull = &queue->pull;
    struct postponing *postponing =
        (struct postponing *)request_alloc(&op->base, sizeof(*postponing));

    if (postponing == NULL)
        return;
    postponing->op = op;
    postponing->queue = queue;
    postponing->done = done;
    op->context = postponing;
    uint64_t count = u64_min(pull->message_count, ARRAY_COUNT(postponing->copies));
    for (uint32_t i = 0; i < count && origin_is_denied(&op->base, &pull->messages[i]); i++) {
        if (!copy_retry(op, pull->messages[i], &postponing->copies[postponing->count++]))
            return;
    }
    ASSERT(postponing->count > 0);
    store_next(postponing);
}

bool remoting_origin_check_pull(struct remoting_op *op, request_next on_postponed)
{
    struct queue_op *queue = (struct queue_op *)op->base.state;
    struct shard_pull *pull = &queue->pull;

    if (origin_cut_pull(&op->base, pull))
        return true;
    if (queue->mode == SHARD_PULL_SHARED && pull->topic.value == topic_retry(queue->group).value)
        postpone(op, queue, on_postponed);
    else
        origin_refuse(&op->base, &pull->messages[0]);
    return false;
}

/* ---- sends ----------------------------------------------------------------------------------- */

/* Java removes the namespace from a message's topic before its listener runs, and names that topic
 * when it gives the message up. Returns that topic of the group's namespace, or NULL. */
static const struct view_topic *find_in_namespace(
    const struct request *request, const struct view_group *group, struct bytes name)
{
    const char *mark = strchr(group->name, '%');
    char whole[NAME_BYTES_MAX + 1];

    if (mark == NULL || !text_format(whole, sizeof(whole), "%.*s%%%.*s", (int)(mark - group->name),
                            group->name, REMOTING_TEXT(name)))
        return NULL;
    return cluster_view_topic(
        request->broker->view, request->grant.instance, bytes_from_text(whole));
}

bool remoting_origin_check_send(
    struct remoting_op *op, const struct view_group *group, struct record_message *message)
{
    struct request *request = &op->base;
    const struct view_topic *topic = find_in_namespace(request, group, message->origin_topic);
    uint8_t memory[META_USER_RULES_BYTES_MAX];

    if (topic != NULL)
        message->origin_topic = arena_copy(&request->arena, bytes_from_text(topic->name));
    struct bytes denials = origin_denials(request, memory), name = message->origin_topic;
    if (denials.size_bytes == 0)
        return true;
    if (name.size_bytes > 0 && access_origin_is_denied(denials, name)) {
        origin_refuse(request, message);
        return false;
    }
    /* The group's gRPC consumers get a retry without an origin as a message of any topic. */
    topic = name.size_bytes == 0
                ? NULL
                : cluster_view_topic(request->broker->view, request->grant.instance, name);
    return (topic != NULL && !topic_is_retry(topic->id)) ||
           request_refuse_with(request, CODE_FORBIDDEN,
               "the user has a deny rule for a topic, so the property RETRY_TOPIC of its retries "
               "must name a topic that exists");
}
