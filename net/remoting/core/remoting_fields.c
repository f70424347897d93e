/* The fields of a decoded frame: their values and the bytes that clients sign. */
#include "base/text.h"
#include "net/remoting/core/remoting_frame.h"

bool remoting_name_matches(struct bytes key, const char *name)
{
    for (size_t i = 0; i < key.size_bytes; i++) {
        if (key.base[i] == '_' || key.base[i] == '-')
            continue;
        if (*name == 0 || (key.base[i] | 0x20) != (*name++ | 0x20))
            return false;
    }
    return *name == 0;
}

struct bytes remoting_frame_field(const struct remoting_frame *frame, const char *key)
{
    struct bytes wanted = bytes_from_text(key);

    for (uint32_t i = 0; i < frame->field_count; i++) {
        struct bytes found = frame->fields[i].key;

        if (found.size_bytes == wanted.size_bytes && found.size_bytes > 0 &&
            found.base[0] == wanted.base[0] && bytes_equal(found, wanted))
            return frame->fields[i].value;
    }
    return BYTES_LITERAL("");
}

bool remoting_parse_i64(struct bytes text, int64_t *out)
{
    bool is_negative = text.size_bytes > 0 && text.base[0] == '-';
    bool has_sign = is_negative || (text.size_bytes > 0 && text.base[0] == '+');
    uint64_t magnitude;

    if (text_parse_u64(bytes_after(text, has_sign), &magnitude) != STATUS_OK ||
        magnitude > (uint64_t)INT64_MAX + is_negative)
        return false;
    *out = (int64_t)(is_negative ? 0 - magnitude : magnitude);
    return true;
}

bool remoting_parse_bool(struct bytes text)
{
    static const char expected[] = "true";

    if (text.size_bytes != sizeof(expected) - 1)
        return text.size_bytes == 1 && text.base[0] == '1';
    for (size_t i = 0; i < text.size_bytes; i++) {
        if ((text.base[i] | 0x20) != expected[i])
            return false;
    }
    return true;
}

int64_t remoting_frame_number(const struct remoting_frame *frame, const char *key, int64_t fallback)
{
    int64_t number;

    return remoting_parse_i64(remoting_frame_field(frame, key), &number) ? number : fallback;
}

/* ---- signatures ------------------------------------------------------------------------------ */

/* Java adds the fields of a zone after it has signed. */
static inline bool is_signed(struct bytes key)
{
    return !bytes_equal(key, BYTES_LITERAL("Signature")) &&
           !bytes_equal(key, BYTES_LITERAL("__ZONE_NAME")) &&
           !bytes_equal(key, BYTES_LITERAL("__ZONE_MODE"));
}

enum status remoting_frame_signed(const struct remoting_frame *frame, enum remoting_signing signing,
    struct arena *arena, struct bytes *out)
{
    static const char *const special_keys[REMOTING_SIGNING_COUNT] = { NULL, "_UNIQUE_KEY_QUERY",
        "SecurityToken", "topic" };
    const int32_t route_query = 105;
    const char *special = special_keys[signing];
    size_t size_bytes = 1;

    if ((special != NULL && remoting_frame_field(frame, special).size_bytes == 0) ||
        (signing == REMOTING_SIGNS_MARKED_TOPIC && frame->code != route_query))
        return STATUS_NOT_FOUND;
    for (uint32_t i = 0; i < frame->field_count; i++)
        size_bytes += frame->fields[i].value.size_bytes;
    void *base = arena_space(arena, size_bytes);
    if (base == NULL)
        return STATUS_OVERLOAD;
    struct writer values = writer_make(base, size_bytes);
    for (uint32_t i = 0; i < frame->field_count; i++) {
        const struct remoting_field *field = &frame->fields[i];
        bool is_special = special != NULL && bytes_equal_text(field->key, special);

        if (is_special && signing == REMOTING_SIGNS_MARKED_TOPIC)
            writer_u8(&values, 1);
        else if (is_special || !is_signed(field->key))
            continue;
        writer_bytes(&values, field->value);
    }
    *out = writer_slice(&values);
    return STATUS_OK;
}
