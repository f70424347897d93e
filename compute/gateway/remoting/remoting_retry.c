/* A classic consumer gives back a message that it could not consume. The gateway stores a copy in
 * the group's retry topic, behind a delay, or in its dead letters. The copy stays in the shard of
 * the original, where the group finds it if it changes to gRPC.
 *
 * Clients send 36, which names the message. If that fails, Java sends the message itself to the
 * retry topic. remoting_errors.c makes sure that no client takes a failure for a success. */
#include "base/text.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "compute/gateway/remoting/remoting_origin.h"
#include "compute/gateway/remoting/remoting_send.h"

#define RETRIES_DEFAULT   16
#define FIRST_RETRY_LEVEL 3 /* 10 s; each further retry waits one level longer */
#define ORIGIN_ID_KEY     "ORIGIN_MESSAGE_ID"

struct send_back {
    struct remoting_send send;
    struct group_id group;
    struct record_receipt source;
    char origin_id[REMOTING_ID_BYTES];
};

/* ---- storing the copy ------------------------------------------------------------------------ */

static void on_cancel(struct remoting_op *op)
{
    produce_cancel(&((struct remoting_send *)op->context)->produce);
}

/* Returns false if the op has ended. */
static bool finish(struct produce_op *produce)
{
    struct request *request = &CONTAINER_OF(produce, struct remoting_send, produce)->op->base;

    if (!request_resume(request))
        return false;
    if (produce->status == STATUS_OK)
        return true;
    if (produce->status == STATUS_FULL && produce->is_instance_full)
        request->ceiling = CEILING_NONE; /* the storage limit has its own finding */
    if (produce->status == STATUS_FULL && produce->is_instance_full)
        request_refuse_with(request, CODE_TOO_MANY_REQUESTS,
            "storage limit: retries and dead letters have used up the reserve above the instance's "
            "limit; `tidectl instance update --max-storage` changes the limit");
    else
        request_fail(request, produce->status, ANSWER_SEND);
    return false;
}

/* Consumers read the level for which a retry has waited, and a dead letter has the level 0 or -1.
 * The timers become those in `timers`, which are encoded properties. */
static void set_delay(struct remoting_send *send, int64_t level, struct bytes timers)
{
    static const char *const keys[] = { "TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DELIVER_MS" };
    char text[REMOTING_NUMBER_BYTES + 1];
    struct record_property changes[1 + ARRAY_COUNT(keys)] = {
        { BYTES_LITERAL("DELAY"), remoting_message_number(level, text) },
    };

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++)
        changes[1 + i] = (struct record_property){ bytes_from_text(keys[i]),
            remoting_property_find(timers, keys[i]) };
    remoting_message_amend(
        send->messages, &send->op->base.arena, changes, level == 0 ? 1 : ARRAY_COUNT(changes));
}

/* Stores the send's message in the shard that has this queue of `topic`. */
static void store(struct remoting_send *send, struct topic_id target_id,
    const struct view_topic *topic, uint32_t queue)
{
    struct remoting_op *op = send->op;
    struct record_message *copy = &send->messages[0];
    const struct view_instance *instance = remoting_op_instance(op);
    const struct view_topic *target = cluster_view_topic_by_id(op->base.broker->view, target_id);

    if (instance == NULL)
        return;
    if (target == NULL) {
        remoting_op_refuse(op, REMOTING_GROUP_NOT_EXIST, "the group was deleted");
        return;
    }
    uint32_t shard = view_topic_shard(topic != NULL ? topic : target, instance, queue);
    if (topic_is_dead(target_id))
        copy->delivery_time_ms = 0;
    copy->message_type = copy->has_message_group ? META_TOPIC_FIFO : META_TOPIC_NORMAL;
    copy->has_origin_topic = copy->origin_topic.size_bytes > 0;
    copy->has_priority = false;
    copy->lite_topic = BYTES_NONE;
    copy->classic.producer_group = 0;
    send->number = target->number;
    send->produce.messages = copy;
    send->produce.message_count = 1;
    send->produce.is_classic = true;
    send->produce.instance = instance->id;
    send->produce.topic = target_id;
    send->produce.queue = layout_queue(view_topic_layout(target, instance), shard, 0);
    if (copy->delivery_time_ms != 0)
        remoting_message_mark_delayed(
            copy, &op->base.arena, bytes_from_text(target->name), send->produce.queue);
    remoting_send_fit_format(send);
    send->produce.deadline_ns = op->base.until_ns;
    op->cancel = on_cancel;
    request_hold(&op->base);
    produce_submit(op->base.broker, &send->produce);
}

/* ---- 36: the client names the message -------------------------------------------------------- */

static void on_sent_back(struct produce_op *produce)
{
    if (finish(produce))
        remoting_op_answer_body(
            CONTAINER_OF(produce, struct remoting_send, produce)->op, BYTES_NONE);
}

/* Copies a message into the op's memory, with space for one more property. */
static struct record_message *copy_message(struct remoting_op *op,
    const struct record_message *message, struct record_property **properties)
{
    size_t size_bytes = record_message_bytes(message);
    size_t list_bytes = message->property_count * sizeof(**properties);

    if (!remoting_op_reserve(op, size_bytes))
        return NULL;
    struct record_message *copy = (struct record_message *)request_alloc(
        &op->base, sizeof(*copy) + list_bytes + sizeof(**properties) + size_bytes);
    if (copy == NULL)
        return NULL;
    *properties = (struct record_property *)(copy + 1);
    struct writer encoded = writer_make(*properties + message->property_count + 1, size_bytes);
    record_message_encode(&encoded, message);
    enum status status = record_message_decode(
        bytes_after(writer_slice(&encoded), RECORD_HEADER_BYTES), &op->base.arena, copy);
    if (status != STATUS_OK) {
        request_fail(&op->base, status, ANSWER_SEND);
        return NULL;
    }
    if (list_bytes > 0)
        memcpy(*properties, copy->properties, list_bytes);
    copy->properties = *properties;
    return copy;
}

/* Tools follow a retry back to the first message by this property. */
static void add_origin_id(struct send_back *back, struct record_property *properties)
{
    struct remoting_op *op = back->send.op;
    struct record_message *copy = back->send.messages;

    for (uint32_t i = 0; i < copy->property_count; i++) {
        if (bytes_equal_text(properties[i].key, ORIGIN_ID_KEY))
            return;
    }
    if (copy->property_count >= RECORD_PROPERTIES_MAX)
        return;
    remoting_message_id(remoting_store_host(op->origin),
        remoting_frame_number(&op->frame, "offset", 0), back->origin_id);
    properties[copy->property_count++] =
        (struct record_property){ BYTES_LITERAL(ORIGIN_ID_KEY), bytes_from_text(back->origin_id) };
}

static void on_found(
    struct remoting_op *op, const struct view_topic *topic, const struct record_message *message)
{
    struct send_back *back = (struct send_back *)op->context;
    int64_t level = remoting_frame_number(&op->frame, "delayLevel", 0);
    int64_t retries_max = remoting_frame_number(&op->frame, "maxReconsumeTimes", -1);
    uint32_t retry_count = message->classic.reconsume_count;
    struct record_property *properties;
    struct record_message *copy = copy_message(op, message, &properties);

    if (copy == NULL)
        return;
    back->send.messages = copy;
    add_origin_id(back, properties);
    /* A group that consumes another group's dead letters retries them as those. The name stays that
     * of the first topic, because access rules follow it. */
    struct bytes first = remoting_deliver_origin(op->remoting, message);
    if (!topic_is_retry(topic->id)) {
        copy->classic.origin = topic->id;
        if (!topic_is_dead(topic->id) || first.size_bytes == 0)
            first = bytes_from_text(topic->name);
    }
    copy->origin_topic = arena_copy(&op->base.arena, first);
    remoting_send_stamp(op, copy);
    copy->classic.reconsume_count = (uint32_t)u64_min(retry_count + UINT64_C(1), INT32_MAX);
    bool is_dead = level < 0 || retry_count >= (retries_max < 0 ? RETRIES_DEFAULT : retries_max);
    const struct delay_levels *levels = remoting_op_delay_levels(op);
    if (level == 0)
        level = FIRST_RETRY_LEVEL + (int64_t)retry_count;
    copy->delivery_time_ms =
        cluster_view_time_ms(op->base.broker->view) + delay_levels_ms(levels, level);
    level = (int64_t)u64_min((uint64_t)level, delay_levels_count(levels));
    set_delay(&back->send, is_dead ? 0 : level, BYTES_NONE);
    back->source = (struct record_receipt){ back->group, topic->id, message->queue, message->offset,
        copy->classic.reconsume_count };
    back->send.produce.source = &back->source;
    back->send.produce.done = on_sent_back;
    store(&back->send, is_dead ? topic_dead(back->group) : topic_retry(back->group), topic,
        message->queue);
}

static void on_group_of_named(struct request *request, const struct view_group *group)
{
    struct remoting_op *op = remoting_op_of(request);
    int64_t physical;

    ((struct send_back *)op->context)->group = group->id;
    if (remoting_op_number(op, "offset", 0, INT64_MAX, &physical))
        remoting_deliver_find(op, physical, ACCESS_SUB, false, on_found);
}

void remoting_retry_send_back(struct remoting_op *op)
{
    struct bytes name = remoting_op_field(op, "group");
    struct refusal refusal;

    if (!validate_group(name, &refusal)) {
        request_refuse(&op->base, &refusal);
        return;
    }
    if (!request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, name))
        return;
    struct send_back *back = (struct send_back *)request_alloc(&op->base, sizeof(*back));
    if (back == NULL)
        return;
    back->send.op = op;
    op->context = back;
    request_find_group(&op->base, name, on_group_of_named);
}

/* ---- a send to the retry topic --------------------------------------------------------------- */

static void on_sent_directly(struct produce_op *produce)
{
    if (finish(produce))
        remoting_send_answer(CONTAINER_OF(produce, struct remoting_send, produce));
}

/* A concurrent consumer counts the retry that it asks for. An orderly consumer sends a message here
 * only when it has given up, and Java 4 does not count that time. The delay level tells the two
 * apart, because both derive it from the retries that have happened. */
static bool has_given_up(const struct remoting_send *send)
{
    int64_t count = send->messages[0].classic.reconsume_count, level;
    int64_t max = remoting_send_number(send, REMOTING_SEND_RECONSUME_MAX, -1);

    if (max < 0)
        max = RETRIES_DEFAULT;
    return count > max ||
           (count == max &&
               remoting_parse_i64(
                   remoting_property_find(send->fields[REMOTING_SEND_PROPERTIES], "DELAY"),
                   &level) &&
               level == FIRST_RETRY_LEVEL + count);
}

static void on_group_of_sent(struct request *request, const struct view_group *group)
{
    struct remoting_send *send = (struct remoting_send *)remoting_op_of(request)->context;
    struct record_message *message = &send->messages[0];
    struct cluster_view *view = request->broker->view;
    struct topic_id target = has_given_up(send) ? topic_dead(group->id) : topic_retry(group->id);
    const struct view_topic *origin = NULL;

    if (message->origin_topic.size_bytes > NAME_BYTES_MAX)
        message->origin_topic = BYTES_NONE;
    if (!remoting_origin_check_send(send->op, group, message))
        return;
    if (message->origin_topic.size_bytes > 0)
        origin = cluster_view_topic(view, request->grant.instance, message->origin_topic);
    if (origin != NULL)
        message->classic.origin = origin->id;
    if (message->message_type == META_TOPIC_TRANSACTION)
        message->delivery_time_ms = 0;
    message->delivery_time_ms = u64_min(message->delivery_time_ms,
        cluster_view_time_ms(view) + delay_levels_longest_ms(remoting_op_delay_levels(send->op)));
    if (topic_is_dead(target))
        set_delay(send, -1, send->fields[REMOTING_SEND_PROPERTIES]);
    send->produce.done = on_sent_directly;
    store(send, target, origin,
        message->classic.serial % (origin != NULL ? u32_max(origin->queue_count, 1) : QUEUES_MAX));
}

void remoting_retry_send(struct remoting_send *send, struct bytes group_name)
{
    if (send->produce.message_count > 1)
        remoting_op_refuse(
            send->op, REMOTING_MESSAGE_ILLEGAL, "a retry topic does not take batches");
    else
        request_find_group(&send->op->base, group_name, on_group_of_sent);
}
