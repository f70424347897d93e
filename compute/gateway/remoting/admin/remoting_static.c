/* 513, UPDATE_AND_CREATE_STATIC_TOPIC, which RocketMQ Streams sends for its shuffle topics.
 *
 * A static topic keeps its queues and their offsets when brokers come and go. Every topic of TideMQ
 * does that. So the request creates a plain topic, if its mapping says what a plain topic is: queue
 * i of the topic is queue i of the instance's one broker, from offset 0 on.
 *
 * The mapping is not stored, and request 351 returns none. Tools would otherwise rename the queues
 * in their statistics, and these names would differ from those in the route. */
#include "base/text.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/admin/remoting_wish.h"
#include "compute/gateway/remoting/message/remoting_json.h"

#define UPDATE_AND_CREATE_TOPIC 17 /* has the same header */

#define SAY(...) ((void)text_format(why, REMOTING_WHY_BYTES, __VA_ARGS__), false)

/* Java writes the keys of hostedQueues as bare numbers, which is not JSON. Copies `text` with
 * quotes around such keys, and returns the size. Precondition: `out` has twice the size of `text`.
 */
static size_t quote_number_keys(struct bytes text, uint8_t *out)
{
    size_t used_bytes = 0, digit_count = 0;
    bool is_in_string = false, is_escaped = false;

    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t byte = text.base[i];

        if (byte == ':' && digit_count > 0) {
            uint8_t *key = out + used_bytes - digit_count;

            memmove(key + 1, key, digit_count);
            key[0] = key[digit_count + 1] = '"';
            used_bytes += 2;
        }
        out[used_bytes++] = byte;
        digit_count = !is_in_string && byte >= '0' && byte <= '9' ? digit_count + 1 : 0;
        if (byte == '"' && !is_escaped)
            is_in_string = !is_in_string;
        is_escaped = is_in_string && !is_escaped && byte == '\\';
    }
    ASSERT(used_bytes <= 2 * text.size_bytes);
    return used_bytes;
}

/* Returns the parsed body, or NULL after it has refused the op. */
static struct json_value *mapping_parse(struct remoting_op *op)
{
    size_t size_bytes = 2 * op->frame.body.size_bytes + 1;
    uint8_t *text = remoting_op_reserve(op, size_bytes)
                        ? (uint8_t *)request_alloc(&op->base, size_bytes)
                        : NULL;

    if (text == NULL)
        return NULL;
    op->frame.body = bytes_make(text, quote_number_keys(op->frame.body, text));
    return remoting_op_json(op);
}

/* `places` lists where the queue has been, and ends with where it is now. */
static bool queue_check(
    const struct json_value *places, uint32_t queue, const char *broker_name, char *why)
{
    if (json_count(places) == 0)
        return SAY("hostedQueues: queue %u is missing, but this broker has all queues", queue);
    const struct json_value *place = json_at(places, 0);
    if (json_count(places) > 1 || strcmp(remoting_json_text(place, "bname"), broker_name) != 0 ||
        remoting_json_i64(place, "queueId", -1) != queue)
        return SAY("hostedQueues: queue %u cannot move: it is queue %u of the broker \"%s\"", queue,
            queue, broker_name);
    if (remoting_json_i64(place, "logicOffset", 0) != 0 ||
        remoting_json_i64(place, "startOffset", 0) != 0 ||
        remoting_json_i64(place, "endOffset", -1) != -1)
        return SAY("hostedQueues: queue %u needs logicOffset 0, startOffset 0 and endOffset -1, "
                   "because its offsets cannot be shifted",
            queue);
    return true;
}

static bool mapping_check(const struct remoting_op *op, const struct json_value *mapping,
    const char *broker_name, uint32_t queue_count, char *why)
{
    if (!bytes_equal_text(remoting_op_field(op, "topic"), remoting_json_text(mapping, "topic")))
        return SAY("topic: the mapping is for another topic");
    if (strcmp(remoting_json_text(mapping, "bname"), broker_name) != 0)
        return SAY("bname: all queues are on the broker \"%s\"", broker_name);
    if (remoting_json_i64(mapping, "totalQueues", -1) != queue_count ||
        remoting_frame_number(&op->frame, "readQueueNums", -1) != queue_count ||
        remoting_frame_number(&op->frame, "writeQueueNums", -1) != queue_count)
        return SAY("totalQueues: it must equal readQueueNums and writeQueueNums, because all "
                   "queues are on the broker \"%s\"",
            broker_name);
    const struct json_value *hosted = remoting_json_get(mapping, "hostedQueues");
    for (uint32_t queue = 0; queue < queue_count; queue++) {
        char key[16];

        (void)text_format(key, sizeof(key), "%u", queue);
        if (!queue_check(json_get(hosted, key), queue, broker_name, why))
            return false;
    }
    return true;
}

/* Request 17 takes a lower count as the number of write queues, which a mapping does not mean. */
static bool size_check(const struct remoting_op *op, const struct meta_topic *wish, char *why)
{
    const struct view_topic *topic =
        cluster_view_topic(op->base.broker->view, op->base.grant.instance, wish->name);

    return topic == NULL || topic->queue_count <= wish->queue_count ||
           SAY("totalQueues: the topic has %u queues, and cannot lose any", topic->queue_count);
}

void remoting_static_topic(struct remoting_op *op)
{
    const struct view_instance *instance = remoting_op_instance(op);
    struct meta_topic wish;
    char why[REMOTING_WHY_BYTES];

    if (instance == NULL)
        return;
    if (!remoting_wish_topic(&op->frame, &wish, why)) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", why);
        return;
    }
    if (!request_may(&op->base, ACCESS_CREATE | ACCESS_UPDATE, ACCESS_TOPIC, wish.name))
        return;
    struct json_value *mapping = mapping_parse(op);
    if (mapping == NULL)
        return;
    bool is_plain = mapping_check(op, mapping, instance->broker_name, wish.queue_count, why) &&
                    size_check(op, &wish, why);
    json_release(mapping);
    if (!is_plain) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", why);
        return;
    }
    op->frame.code = UPDATE_AND_CREATE_TOPIC;
    remoting_change(op);
}
