/* The rules for sends that are not of type NORMAL (produce.h). All messages of one send go to one
 * queue, so they must agree on whatever chooses that queue. */
#include "base/config/config.h"
#include "compute/broker/consume/subscription.h"
#include "compute/broker/produce/produce.h"
#include "compute/broker/transaction/transaction.h"
#include "compute/broker/validate.h"
#include "compute/shard/core/state/order.h"

/* A topic has one priority level for each queue. The last queue takes all higher priorities. */
static uint32_t priority_queue(const struct view_topic *topic, const struct record_message *message)
{
    return (uint32_t)u64_min(message->priority, topic->queue_count - 1);
}

uint32_t produce_fixed_queue(UNUSED const struct broker *broker,
    const struct record_message *message, const struct view_topic *topic, uint32_t span)
{
    if (message->message_type == META_TOPIC_LITE)
        return layout_lite_home(message->lite_topic, span);
    if (message->message_type == META_TOPIC_PRIORITY)
        return priority_queue(topic, message);
    ASSERT(message->message_type == META_TOPIC_FIFO);

    /* A message group keeps its queue when the topic gets more queues. */
    bool has_grown = topic->ordered_queue_count != 0 && !BUG(broker->env, group_moves_on_growth);
    return (uint32_t)(order_key(message) %
                      (has_grown ? topic->ordered_queue_count : topic->queue_count));
}

static bool check_fifo(struct request *request, const struct produce_op *send)
{
    for (uint32_t i = 1; i < send->message_count && !send->has_queue; i++) {
        if (order_key(&send->messages[i]) != order_key(&send->messages[0]))
            return request_refuse_with(request, CODE_ILLEGAL_MESSAGE_GROUP,
                "the messages of one send must have one message group: send each group separately");
    }
    return true;
}

static bool check_priority(
    struct request *request, const struct produce_op *send, const struct view_topic *topic)
{
    for (uint32_t i = 0; i < send->message_count; i++) {
        if (send->messages[i].priority > INT32_MAX)
            return request_refuse_with(request, CODE_BAD_REQUEST,
                "a priority is 0 or more; a higher priority is delivered first");
        if (priority_queue(topic, &send->messages[i]) != priority_queue(topic, &send->messages[0]))
            return request_refuse_with(request, CODE_BAD_REQUEST,
                "the messages of one send must have one priority: send each priority separately");
    }
    return true;
}

static bool check_lite(struct request *request, const struct produce_op *send)
{
    for (uint32_t i = 1; i < send->message_count; i++) {
        if (!bytes_equal(send->messages[i].lite_topic, send->messages[0].lite_topic))
            return request_refuse_with(request, CODE_ILLEGAL_LITE_TOPIC,
                "the messages of one send must have one lite topic: send to each separately");
    }
    return subscription_check_name(request, send->messages[0].lite_topic);
}

static bool check_delay(struct request *request, const struct produce_op *send)
{
    const struct view_instance *instance = request_instance(request);
    uint64_t max_ms = instance == NULL ? INSTANCE_DELAY_MS_DEFAULT : instance->max_delay_ms;
    uint64_t now_ms = cluster_view_time_ms(request->broker->view);
    char limit[CONFIG_NUMBER_BYTES];

    for (uint32_t i = 0; i < send->message_count; i++) {
        uint64_t due_ms = send->messages[i].delivery_time_ms;

        if (due_ms == 0)
            return request_refuse_with(request, CODE_ILLEGAL_DELIVERY_TIME,
                "the delivery time is outside the years 1970 to 9999, so it may have overflowed; "
                "nothing was stored");
        if (due_ms <= now_ms + max_ms)
            continue;
        config_format_duration_ms(max_ms, limit);
        return request_refuse_with(request, CODE_ILLEGAL_DELIVERY_TIME,
            "the delivery time is %llu s ahead, the limit is %s: nothing was stored; `tidectl "
            "instance update --max-delay` changes the limit (the max delay time of message is too "
            "large, max is %llu)",
            (unsigned long long)(due_ms - now_ms) / 1000, limit, (unsigned long long)max_ms);
    }
    return true;
}

static bool check_transaction(
    struct request *request, const struct produce_op *send, const struct view_topic *topic)
{
    if (send->message_count > 1)
        return request_refuse_with(request, CODE_BAD_REQUEST,
            "a transaction has one message, and this request has %u: send each separately",
            send->message_count);
    transaction_note_sender(request, topic);
    return true;
}

static bool refuse_type(
    struct request *request, uint32_t index, int type, const struct view_topic *topic)
{
    const char *actual = validate_type_name(type), *expected = validate_type_name(topic->type);

    return request_refuse_with(request, CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
        "message %u is of type %s, topic \"%s\" takes %s: send it to a topic of type %s "
        "(TopicMessageType validate failed, the expected type is %s, but actual type is %s)",
        index + 1, actual, topic->name, expected, actual, expected, actual);
}

/* A MIXED topic takes the four types that classic producers can send, one type in each send. */
static bool check_types(
    struct request *request, const struct produce_op *send, const struct view_topic *topic)
{
    uint8_t first = send->messages[0].message_type;
    bool is_mixed = topic->type == META_TOPIC_MIXED;

    for (uint32_t i = 0; i < send->message_count; i++) {
        uint8_t type = send->messages[i].message_type;

        if (is_mixed ? type < META_TOPIC_NORMAL || type > META_TOPIC_TRANSACTION
                     : type != topic->type)
            return refuse_type(request, i, type, topic);
        if (type != first)
            return request_refuse_with(request, CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
                "the messages of one send must have one type: send each type separately");
    }
    return true;
}

/* The queues of LITE and PRIORITY topics have a meaning that a classic producer does not know. */
static bool check_classic(
    struct request *request, const struct produce_op *send, const struct view_topic *topic)
{
    if (topic->type == META_TOPIC_LITE || topic->type == META_TOPIC_PRIORITY)
        return request_refuse_with(request, CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
            "topic \"%s\" is of type %s, which only gRPC clients can send to", topic->name,
            validate_type_name(topic->type));
    return send->messages[0].message_type != META_TOPIC_DELAY || check_delay(request, send);
}

bool produce_check_type(
    struct request *request, const struct produce_op *send, const struct view_topic *topic)
{
    uint8_t type = send->messages[0].message_type;

    if (send->is_classic)
        return check_classic(request, send, topic);
    if (!check_types(request, send, topic))
        return false;
    if (type == META_TOPIC_FIFO)
        return request_has_format(request, FORMAT_TYPES, "FIFO messages") &&
               check_fifo(request, send);
    if (type == META_TOPIC_PRIORITY)
        return request_has_format(request, FORMAT_TYPES, "PRIORITY messages") &&
               check_priority(request, send, topic);
    if (type == META_TOPIC_LITE)
        return check_lite(request, send) &&
               request_has_format(request, FORMAT_TYPES, "lite topics");
    if (type == META_TOPIC_DELAY)
        return request_has_format(request, FORMAT_TYPES, "DELAY messages") &&
               check_delay(request, send);
    if (type == META_TOPIC_TRANSACTION)
        return request_has_format(request, FORMAT_TYPES, "transactions") &&
               check_transaction(request, send, topic);
    return true;
}
