/* Field by field, both ways. */
#include "compute/shard/core/message_record.h"

static_assert(sizeof(struct shard_property) == 2 * sizeof(struct bytes), "key, value, key, ...");

void message_record_from(
    const struct shard_message *message, struct topic_id topic, struct record_message *out)
{
    *out = (struct record_message){ .topic = topic,
        .queue = message->queue,
        .offset = message->offset,
        .store_time_ms = message->store_time_ms,
        .born_time_ms = message->born_time_ms,
        .type = message->message_type,
        .encoding = message->body_encoding,
        .has_tag = message->has_tag,
        .has_trace = message->has_trace_context,
        .has_group = message->has_message_group,
        .has_origin = message->has_origin_topic,
        .client = message->client,
        .message_id = message->message_id,
        .tag = message->tag,
        .key_count = message->key_count,
        .keys = message->keys,
        .property_count = message->property_count,
        .properties = (const struct bytes *)(const void *)message->properties,
        .born_host = message->born_host,
        .trace = message->trace_context,
        .group = message->message_group,
        .origin = message->origin_topic,
        .body = message->body };
}

void message_record_to(const struct record_message *record, struct shard_message *out)
{
    *out = (struct shard_message){ .message_id = record->message_id,
        .client = record->client,
        .tag = record->tag,
        .has_tag = record->has_tag,
        .keys = record->keys,
        .key_count = record->key_count,
        .properties = (const struct shard_property *)(const void *)record->properties,
        .property_count = record->property_count,
        .body = record->body,
        .born_host = record->born_host,
        .trace_context = record->trace,
        .has_trace_context = record->has_trace,
        .message_group = record->group,
        .has_message_group = record->has_group,
        .origin_topic = record->origin,
        .has_origin_topic = record->has_origin,
        .born_time_ms = record->born_time_ms,
        .body_encoding = record->encoding,
        .message_type = record->type,
        .store_time_ms = record->store_time_ms,
        .queue = record->queue,
        .offset = record->offset };
}
