/* See mirror_digest.h. Each field is hashed with the hash of the fields before it as the seed, so
 * bytes that move from one field to the next change the result. */
#include "tools/mirror/core/mirror_digest.h"

#include "base/checksum.h"

/* Older versions did not store these properties, and their copies must keep their digests. */
static bool is_ignored(struct bytes key)
{
    return bytes_equal(key, BYTES_LITERAL("DELAY")) ||
           bytes_equal(key, BYTES_LITERAL("REAL_TOPIC")) ||
           bytes_equal(key, BYTES_LITERAL("UNIQ_KEY")) ||
           bytes_equal(key, BYTES_LITERAL("TIMER_DELIVER_MS"));
}

static uint32_t property_count(const struct record_message *message)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < message->property_count; i++)
        count += !is_ignored(message->properties[i].key);
    return count;
}

uint64_t mirror_digest(const struct record_message *message)
{
    bool is_classic = message->classic.serial != 0; /* otherwise that part is not stored */
    const uint64_t numbers[] = { message->born_time_ms, message->key_count, property_count(message),
        message->body_encoding, is_classic ? message->classic.flag : 0,
        is_classic ? message->classic.codec : 0 };
    const struct bytes texts[] = { message->message_id,
        message->has_tag ? message->tag : BYTES_NONE,
        message->has_message_group ? message->message_group : BYTES_NONE,
        message->has_trace_context ? message->trace_context : BYTES_NONE, message->body };
    uint64_t digest = checksum_xxh3(bytes_make(numbers, sizeof(numbers)));

    for (size_t i = 0; i < ARRAY_COUNT(texts); i++)
        digest = checksum_xxh3_seeded(texts[i], digest);
    for (uint32_t i = 0; i < message->key_count; i++)
        digest = checksum_xxh3_seeded(message->keys[i], digest);
    for (uint32_t i = 0; i < message->property_count; i++) {
        if (is_ignored(message->properties[i].key))
            continue;
        digest = checksum_xxh3_seeded(message->properties[i].key, digest);
        digest = checksum_xxh3_seeded(message->properties[i].value, digest);
    }
    return digest == 0 ? 1 : digest;
}
