/* What a client sent is what its record says, and the other way round. */
#include "compute/shard/core/message_record.h"

#include <criterion/criterion.h>

Test(message_record, there_and_back)
{
    static const struct shard_property properties[] = {
        { { (const uint8_t *)"p", 1 }, { (const uint8_t *)"v", 1 } },
    };
    const struct shard_message from = { .message_id = { (const uint8_t *)"id", 2 },
        .client = 9,
        .has_tag = true,
        .properties = properties,
        .property_count = 1,
        .body = { (const uint8_t *)"body", 4 },
        .has_message_group = true,
        .born_time_ms = 1,
        .body_encoding = 2,
        .message_type = 3,
        .store_time_ms = 4,
        .queue = 5,
        .offset = 6 };
    struct record_message record;
    struct shard_message to;

    message_record_from(&from, (struct topic_id){ 7 }, &record);
    cr_assert_eq(record.topic.value, 7);
    cr_assert(bytes_equal(record.properties[1], properties[0].value));
    message_record_to(&record, &to);
    cr_assert(bytes_equal(to.message_id, from.message_id));
    cr_assert(to.has_tag && to.has_message_group && !to.has_trace_context && !to.has_origin_topic);
    cr_assert_eq(to.tag.size_bytes + to.message_group.size_bytes + to.born_host.size_bytes, 0);
    cr_assert_eq(to.key_count, 0);
    cr_assert_eq(to.property_count, 1);
    cr_assert_eq(to.properties, properties);
    cr_assert(bytes_equal(to.body, from.body));
    cr_assert_eq(to.client, 9);
    cr_assert_eq(to.born_time_ms, 1);
    cr_assert_eq(to.body_encoding, 2);
    cr_assert_eq(to.message_type, 3);
    cr_assert_eq(to.store_time_ms, 4);
    cr_assert_eq(to.queue, 5);
    cr_assert_eq(to.offset, 6);
}
