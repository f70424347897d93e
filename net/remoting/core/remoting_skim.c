/* Finds a few members of a JSON header without decoding it. A quote inside a text is escaped, so no
 * text of a user can contain one of the patterns. */
#include "net/remoting/core/remoting_frame.h"

#define TAIL_BYTES 128u /* the members behind `extFields` are within so many of the end */

/* Returns what follows the first occurrence of the pattern, or nothing. `key` is the index of the
 * pattern's rarest byte. */
static struct bytes behind(struct bytes text, struct bytes pattern, size_t key)
{
    while (text.size_bytes > pattern.size_bytes) {
        const uint8_t *found = (const uint8_t *)memchr(
            text.base + key, pattern.base[key], text.size_bytes - pattern.size_bytes);

        if (found == NULL)
            break;
        text = bytes_after(text, (size_t)(found - text.base) - key);
        if (memcmp(text.base, pattern.base, pattern.size_bytes) == 0)
            return bytes_after(text, pattern.size_bytes);
        text = bytes_after(text, 1);
    }
    return BYTES_NONE;
}

static bool number_until(struct bytes text, char end, int64_t *out)
{
    const uint8_t *found =
        text.size_bytes == 0 ? NULL : (const uint8_t *)memchr(text.base, end, text.size_bytes);

    return found != NULL &&
           remoting_parse_i64(bytes_make(text.base, (size_t)(found - text.base)), out);
}

bool remoting_skim_send(struct bytes header, struct remoting_skim *out)
{
    const struct bytes head = BYTES_LITERAL("{\"code\":310,\"extFields\":{");
    int64_t opaque, born_ms;

    if (header.size_bytes < head.size_bytes + TAIL_BYTES ||
        memcmp(header.base, head.base, head.size_bytes) != 0)
        return false;
    const struct bytes tail = bytes_after(header, header.size_bytes - TAIL_BYTES);
    const struct bytes topic = behind(header, BYTES_LITERAL(",\"b\":\""), 2);
    if (topic.size_bytes == 0 || topic.base[0] == '%' || topic.base[0] == '\\' ||
        !number_until(
            behind(tail, BYTES_LITERAL("},\"flag\":0,\"language\":\"JAVA\",\"opaque\":"), 0), ',',
            &opaque) ||
        opaque != (int32_t)opaque)
        return false;
    if (!number_until(behind(header, BYTES_LITERAL(",\"g\":\""), 2), '"', &born_ms) || born_ms < 0)
        born_ms = 0;
    *out = (struct remoting_skim){ (int32_t)opaque, (uint64_t)born_ms };
    return true;
}
