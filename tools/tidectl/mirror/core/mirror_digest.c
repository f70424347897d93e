/* See mirror_digest.h. Each field is hashed with the hash of the fields before it as the seed, so
 * bytes that move from one field to the next change the result. */
#include "tools/tidectl/mirror/core/mirror_digest.h"

#include "base/checksum.h"

uint64_t mirror_digest(const struct record_message *message)
{
    bool is_classic = message->classic.serial != 0; /* otherwise that part is not stored */
    const uint64_t numbers[] = { message->born_time_ms, message->key_count, message->property_count,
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
        digest = checksum_xxh3_seeded(message->properties[i].key, digest);
        digest = checksum_xxh3_seeded(message->properties[i].value, digest);
    }
    return digest == 0 ? 1 : digest;
}
