/* See remoting_intake.h. */
#include "compute/gateway/remoting/message/remoting_intake.h"

#define CHECK_DELAY_S_MAX 3600

void remoting_message_mark_delayed(
    struct record_message *message, struct arena *arena, struct bytes topic, uint32_t queue)
{
    char text[REMOTING_NUMBER_BYTES + 1];
    const struct record_property marks[] = { { BYTES_LITERAL("REAL_TOPIC"), topic },
        { BYTES_LITERAL("REAL_QID"), remoting_message_number(queue, text) } };

    remoting_message_amend(message, arena, marks, ARRAY_COUNT(marks));
}

/* Returns true if a received message is forwarded, and has already waited for this relative delay.
 * Apache ignores every timer of a received message. But an application that sets another delay, or
 * that sends the message to its own topic again, wants it to wait. */
static bool has_waited(struct bytes properties, struct bytes topic, uint64_t delay_ms)
{
    int64_t due_ms, begin_ms;

    return !bytes_equal(remoting_property_find(properties, "REAL_TOPIC"), topic) &&
           remoting_parse_i64(remoting_property_find(properties, "TIMER_OUT_MS"), &due_ms) &&
           remoting_parse_i64(remoting_property_find(properties, "TIMER_ENQUEUE_MS"), &begin_ms) &&
           (uint64_t)due_ms - (uint64_t)begin_ms == delay_ms;
}

/* Consumers read the delay that was asked for. As at Apache, a level removes the timers. */
static void keep_delay(const struct bytes *values, enum system_key winner, uint64_t now_ms,
    struct arena *arena, struct record_message *message)
{
    struct record_property kept[SYSTEM_ONS_DELIVER_MS - SYSTEM_DELAY_LEVEL + 3];
    char due[REMOTING_NUMBER_BYTES + 1], begin[REMOTING_NUMBER_BYTES + 1];
    uint32_t count = 0;

    for (unsigned key = SYSTEM_DELAY_LEVEL; key <= SYSTEM_ONS_DELIVER_MS; key++) {
        if (winner != SYSTEM_DELAY_LEVEL || key == winner || key == SYSTEM_ONS_DELIVER_MS)
            kept[count++] = (struct record_property){ system_keys[key], values[key] };
    }
    if (winner != SYSTEM_DELAY_LEVEL && message->delivery_time_ms != 0) {
        kept[count++] = (struct record_property){ BYTES_LITERAL("TIMER_OUT_MS"),
            remoting_message_number((int64_t)message->delivery_time_ms, due) };
        kept[count++] = (struct record_property){ BYTES_LITERAL("TIMER_ENQUEUE_MS"),
            remoting_message_number((int64_t)now_ms, begin) };
    }
    remoting_message_amend(message, arena, kept, count);
}

static bool read_delay(struct bytes properties, const struct remoting_reading *reading,
    struct arena *arena, struct record_message *message, struct refusal *why)
{
    const uint64_t now_ms = reading->now_ms;
    const uint64_t amount_max = UINT64_C(1) << 50; /* far beyond any limit, and no overflow */
    struct bytes values[SYSTEM_DROPPED];
    enum system_key winner = SYSTEM_DROPPED;
    uint64_t due_ms = 0;
    bool has_amount = false;

    for (unsigned key = SYSTEM_DELAY_LEVEL; key <= SYSTEM_ONS_DELIVER_MS; key++) {
        int64_t number;

        values[key] = remoting_property_find(properties, (const char *)system_keys[key].base);
        if (values[key].size_bytes == 0 || due_ms != 0)
            continue;
        bool is_number = remoting_parse_i64(values[key], &number);
        if (!is_number && !has_amount)
            return refusal_set(why, CODE_ILLEGAL_DELIVERY_TIME,
                "the property %s must be a whole number", (const char *)system_keys[key].base);
        uint64_t amount = !is_number || number < 0 ? 0 : u64_min((uint64_t)number, amount_max);
        uint64_t amount_ms = key == SYSTEM_DELAY_S ? 1000 * amount : amount;
        if (amount == 0)
            continue;
        has_amount = true;
        if (key == SYSTEM_DELAY_LEVEL)
            due_ms = now_ms + delay_levels_ms(reading->levels, number);
        else if (key >= SYSTEM_DELIVER_MS)
            due_ms = amount_ms > now_ms ? amount_ms : 0;
        else if (!has_waited(properties, reading->topic, amount_ms))
            due_ms = now_ms + amount_ms;
        if (due_ms != 0)
            winner = (enum system_key)key;
    }
    message->delivery_time_ms = due_ms > now_ms ? due_ms : 0;
    remoting_message_set_type(message);
    keep_delay(values, winner, now_ms, arena, message);
    return true;
}

/* A committed message keeps TRAN_MSG, so an application may forward it with that. But it has no
 * PGROUP, which every transactional send sets to the sender's own group. */
static bool is_copy_of_committed(struct bytes properties, struct bytes producer_group)
{
    struct bytes group = remoting_property_find(properties, "PGROUP");

    return (group.size_bytes == 0 || !bytes_equal(group, producer_group)) &&
           remoting_property_find(properties, "__transactionId__").size_bytes > 0;
}

/* A half message has the delay of its first check in place of a delivery time. */
static bool read_half(struct bytes properties, struct record_message *message, struct refusal *why)
{
    struct bytes group = remoting_property_find(properties, "PGROUP");
    int64_t seconds;

    if (group.size_bytes == 0)
        return refusal_set(why, CODE_BAD_REQUEST,
            "a transactional message needs its producer group in the property PGROUP");
    message->message_type = META_TOPIC_TRANSACTION;
    message->classic.producer_group = remoting_producer_group(group);
    if (remoting_parse_i64(
            remoting_property_find(properties, "CHECK_IMMUNITY_TIME_IN_SECONDS"), &seconds) &&
        seconds > 0)
        message->delivery_time_ms = 1000 * u64_min((uint64_t)seconds, CHECK_DELAY_S_MAX);
    return true;
}

/* Keeps the text of a property if a delivery could not rebuild it from the fields. */
static void keep_unusual(
    const struct bytes *values, struct arena *arena, struct record_message *message)
{
    size_t joined_bytes = 0;

    for (uint32_t i = 0; i < message->key_count; i++)
        joined_bytes += (i > 0) + message->keys[i].size_bytes;
    if (joined_bytes != values[SYSTEM_KEYS].size_bytes)
        remoting_message_amend(message, arena,
            &(struct record_property){ system_keys[SYSTEM_KEYS], values[SYSTEM_KEYS] }, 1);
    if (bytes_equal(values[SYSTEM_WAIT], BYTES_LITERAL("false")))
        remoting_message_amend(message, arena,
            &(struct record_property){ system_keys[SYSTEM_WAIT], values[SYSTEM_WAIT] }, 1);
}

bool remoting_message_read_properties(struct bytes properties,
    const struct remoting_reading *reading, struct arena *arena, struct record_message *message,
    struct refusal *why)
{
    struct bytes values[SYSTEM_DROPPED] = { { 0 } };
    size_t delay_bytes = 0;
    enum status status =
        remoting_message_read_fields(properties, arena, values, message, why->text);

    if (status == STATUS_OVERLOAD)
        return refusal_set(why, CODE_PAYLOAD_TOO_LARGE,
            "the request has too many properties and keys: send fewer messages in one batch");
    if (status != STATUS_OK) {
        why->code = status == STATUS_TOO_LARGE ? CODE_MESSAGE_PROPERTIES_TOO_LARGE
                                               : CODE_ILLEGAL_MESSAGE_PROPERTY_KEY;
        return false;
    }
    keep_unusual(values, arena, message);
    if (remoting_parse_bool(values[SYSTEM_IS_HALF]) &&
        !is_copy_of_committed(properties, reading->producer_group))
        return read_half(properties, message, why);
    for (unsigned key = SYSTEM_DELAY_LEVEL; key <= SYSTEM_ONS_DELIVER_MS; key++)
        delay_bytes += values[key].size_bytes;
    return delay_bytes == 0 || read_delay(properties, reading, arena, message, why);
}

/* An element is: size u32, magic u32, checksum u32, flag u32, body (size u32), properties (size
 * u16). Apache reads it by the inner sizes alone, so clients may get the first one wrong. */
enum status remoting_batch_next(struct reader *in, struct remoting_element *out)
{
    struct bytes unused;
    uint32_t body_bytes;
    uint16_t properties_bytes;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_bytes(in, 3 * sizeof(uint32_t), &unused));
    TRY(reader_u32_be(in, &out->flag));
    TRY(reader_u32_be(in, &body_bytes));
    TRY(reader_bytes(in, body_bytes, &out->body));
    TRY(reader_u16_be(in, &properties_bytes));
    return reader_bytes(in, properties_bytes, &out->properties);
}
