/* See delay.h. The result codes are those that Apache RocketMQ returns. */
#include "compute/broker/produce/delay.h"

#include "compute/broker/validate.h"
#include "compute/shard/core/sent_ids.h"

#define CLOCK_SKEW_MS 1000u /* the clock of a shard's owner may be this far ahead of ours */

struct recall_op {
    struct request *request;
    struct bytes text;
    void (*done)(struct request *request, const char *message_id);
    request_next on_hopeless; /* may be NULL */
    struct recall handle;
    struct router_request route;
    struct shard_recall attempt;
    bool is_uncertain; /* an attempt got no answer, so it may have taken effect */
};

void delay_make_handle(const struct produce_op *send, uint32_t index, char out[RECALL_TEXT_BYTES])
{
    struct cluster_view *view = send->broker->view;
    const struct view_instance *instance = cluster_view_instance(view, send->instance);
    const struct view_shard *shard = cluster_view_shard(view, send->route.target.id);

    ASSERT(send->status == STATUS_OK);
    ASSERT(index < send->message_count);
    out[0] = 0;
    if (instance == NULL || shard == NULL)
        return;
    struct record_message message = send->messages[index];
    message.topic = send->topic;
    struct recall recall = { .instance = send->instance,
        .topic = send->topic,
        .shard = shard->row.number,
        .timer = send->offsets[index],
        .due_ms = message.delivery_time_ms,
        .key = sent_ids_key(&message) };
    ASSERT(message.message_id.size_bytes < sizeof(recall.message_id));
    memcpy(recall.message_id, message.message_id.base, message.message_id.size_bytes);
    recall_encode(&recall, instance->receipt_keys, out);
}

/* A message that is not due yet can only be missing because its instance was restored without
 * it. */
static bool is_missing_from_backup(const struct recall_op *recall)
{
    const struct view_instance *instance = request_instance(recall->request);
    uint64_t now_ms = cluster_view_time_ms(recall->request->broker->view);

    return instance != NULL && instance->restored_ms != 0 &&
           recall->handle.due_ms > now_ms + CLOCK_SKEW_MS;
}

static void finish(struct router_request *route, enum status status)
{
    struct recall_op *recall = CONTAINER_OF(route, struct recall_op, route);
    struct request *request = recall->request;

    request->broker->metrics->recall_count += status == STATUS_OK;
    if (!request_resume(request))
        return;
    if (status == STATUS_EXPIRED && !recall->is_uncertain && recall->on_hopeless != NULL)
        recall->on_hopeless(request);
    if (status == STATUS_EXPIRED && !recall->is_uncertain)
        request->ceiling = CEILING_NONE;
    if (status == STATUS_OK)
        recall->done(request, recall->handle.message_id);
    else if (recall->is_uncertain || status != STATUS_EXPIRED)
        request_fail(request, recall->is_uncertain ? STATUS_TIMEOUT : status, ANSWER_RECEIPT);
    else if (is_missing_from_backup(recall))
        request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
            "the message is not waiting in this instance, which was restored: a message that was "
            "sent after the backup is missing, and will not be delivered");
    else
        request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
            "too late to recall the message: its delivery time has come");
}

static void on_outcome(struct shard_op *head)
{
    struct recall_op *recall = (struct recall_op *)head->context;

    recall->is_uncertain |= status_class(head->status) == STATUS_CLASS_UNCERTAIN;
    if (!router_request_retry(&recall->route, head->status))
        finish(&recall->route, head->status);
}

static void attempt(struct router_request *route)
{
    struct recall_op *recall = CONTAINER_OF(route, struct recall_op, route);

    recall->attempt = (struct shard_recall){
        .head = { .kind = SHARD_OP_RECALL, .done = on_outcome, .context = recall },
        .topic = recall->handle.topic,
        .timer = recall->handle.timer,
        .due_ms = recall->handle.due_ms,
        .key = recall->handle.key
    };
    router_request_submit(route, &recall->attempt.head, route->until_ns);
}

static const struct router_steps steps = {
    .attempt = attempt, .give_up = finish, .repeats_uncertain = true
};

/* Decodes the handle. Returns its shard, or NULL if the handle is not valid for this topic. */
static const struct view_shard *find_shard(struct recall_op *recall, const struct view_topic *topic)
{
    const struct view_instance *instance = request_instance(recall->request);

    if (instance == NULL ||
        recall_decode(recall->text, instance->id, instance->receipt_keys, &recall->handle) !=
            STATUS_OK ||
        recall->handle.topic.value != topic->id.value)
        return NULL;
    return cluster_view_shard_by_number(
        recall->request->broker->view, instance->id, recall->handle.shard);
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    struct recall_op *recall = (struct recall_op *)request->state;
    const struct view_shard *shard = find_shard(recall, topic);

    if (!request_may(request, ACCESS_PUB, ACCESS_TOPIC, bytes_from_text(topic->name)))
        return;
    if (shard == NULL && recall->handle.topic.value == topic->id.value &&
        request_confirm_strictly(request))
        return;
    if (shard == NULL && recall->on_hopeless != NULL)
        recall->on_hopeless(request);
    /* A classic producer can delay a message in a topic of any type, so a valid handle suffices. */
    if (access_authorize(&request->grant, ACCESS_PUBLISH, topic, NULL) != STATUS_OK) {
        request_refuse_with(
            request, CODE_FORBIDDEN, "topic \"%s\" may not be written", topic->name);
    } else if (topic->type != META_TOPIC_DELAY && topic->type != META_TOPIC_MIXED &&
               shard == NULL) {
        request_refuse_with(request, CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
            "only DELAY messages can be recalled, topic \"%s\" takes %s", topic->name,
            validate_type_name(topic->type));
    } else if (shard == NULL) {
        request->ceiling = CEILING_NONE;
        request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
            "the recall handle is not valid for topic \"%s\" in this instance: use the handle and "
            "the topic of the send; a restore without the backup's secrets makes older handles "
            "invalid",
            topic->name);
    } else {
        broker_mark_used(request->broker);
        recall->route.steps = &steps;
        recall->route.shard = shard->row.id;
        recall->route.until_ns = request->until_ns;
        request_hold(request);
        router_request_start(request->broker->router, &recall->route, NULL);
    }
}

void delay_recall(struct request *request, struct bytes topic_name, struct bytes handle,
    void (*done)(struct request *request, const char *message_id))
{
    delay_recall_with(request, topic_name, handle, NULL, done);
}

void delay_recall_with(struct request *request, struct bytes topic_name, struct bytes handle,
    request_next on_hopeless, void (*done)(struct request *request, const char *message_id))
{
    struct refusal refusal;

    if (!validate_send_topic(topic_name, &refusal)) {
        request_refuse(request, &refusal);
        return;
    }
    struct recall_op *recall = (struct recall_op *)request_alloc(request, sizeof(*recall));
    if (recall == NULL)
        return;
    recall->request = request;
    recall->text = handle;
    recall->done = done;
    recall->on_hopeless = on_hopeless;
    request->state = recall;
    request_find_topic(request, topic_name, on_topic);
}

void delay_cancel(struct request *request)
{
    struct recall_op *recall = (struct recall_op *)request->state;

    if (recall != NULL && router_request_cancel(&recall->route))
        request_unhold(request);
}
