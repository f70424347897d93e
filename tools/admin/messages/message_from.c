/* See message_from.h. */
#include "tools/admin/messages/message_from.h"

#include <string.h>
#include <time.h>

#include "base/config/config.h"
#include "base/text.h"

#define DIGITS "0123456789"

/* Takes ".123456" from the front of the text. Digits behind the milliseconds are dropped. */
static MUST_USE enum status fraction_take(const char **text, int64_t *out_ms)
{
    size_t count = **text == '.' || **text == ',' ? strspn(++*text, DIGITS) : SIZE_MAX;

    *out_ms = 0;
    if (count == SIZE_MAX)
        return STATUS_OK;
    for (size_t i = 0; i < 3; i++)
        *out_ms = *out_ms * 10 + (i < count ? (*text)[i] - '0' : 0);
    *text += count;
    return count == 0 ? STATUS_INVALID : STATUS_OK;
}

/* Z or +08:00; also +0800 and +08, which `date` and PostgreSQL print. */
static MUST_USE enum status offset_parse(const char *text, int64_t *out_seconds)
{
    uint64_t hours, minutes = 0;

    *out_seconds = 0;
    if (strcmp(text, "Z") == 0 || strcmp(text, "z") == 0)
        return STATUS_OK;
    if ((text[0] != '+' && text[0] != '-') || strlen(text) < 3)
        return STATUS_INVALID;
    TRY(text_parse_u64(bytes_make(text + 1, 2), &hours));
    if (text[3] != 0) {
        struct bytes rest = bytes_from_text(text + (text[3] == ':' ? 4 : 3));

        if (rest.size_bytes != 2)
            return STATUS_INVALID;
        TRY(text_parse_u64(rest, &minutes));
    }
    if (hours > 23 || minutes > 59)
        return STATUS_INVALID;
    *out_seconds = (int64_t)(hours * 3600 + minutes * 60) * (text[0] == '-' ? -1 : 1);
    return STATUS_OK;
}

/* RFC 3339. A time without an offset is refused, because it could be meant in any zone. */
static MUST_USE enum status time_parse(const char *text, int64_t *out_ms)
{
    struct tm parts = { 0 };
    const char *rest = strptime(text, "%Y-%m-%d", &parts);
    struct tm day = parts;
    int64_t fraction_ms, offset_seconds;

    if (rest == NULL || (*rest != 'T' && *rest != 't' && *rest != ' '))
        return STATUS_INVALID;
    if (timegm(&day) < 0 || day.tm_mday != parts.tm_mday) /* it makes March of February 30 */
        return STATUS_INVALID;
    rest = strptime(rest + 1, "%H:%M:%S", &parts);
    if (rest == NULL)
        return STATUS_INVALID;
    TRY(fraction_take(&rest, &fraction_ms));
    TRY(offset_parse(rest, &offset_seconds));
    *out_ms = ((int64_t)timegm(&parts) - offset_seconds) * 1000 + fraction_ms;
    return STATUS_OK;
}

bool message_from_is_before_1970(const char *text)
{
    int64_t time_ms;

    return time_parse(text, &time_ms) == STATUS_OK && time_ms < 0;
}

enum status message_from_parse(const char *text, uint64_t wall_ms, struct message_from *out)
{
    struct message_from from = { MESSAGE_FROM_EARLIEST, 0 };

    if (strcmp(text, "latest") == 0) {
        from.kind = MESSAGE_FROM_LATEST;
    } else if (text_parse_u64(bytes_from_text(text), &from.value) == STATUS_OK) {
        from.kind = MESSAGE_FROM_OFFSET;
    } else if (text[0] == '-' &&
               text_parse_u64(bytes_from_text(text + 1), &from.value) == STATUS_OK) {
        from.kind = MESSAGE_FROM_LAST;
    } else if (text[0] == '-' && config_parse_duration_ms(text + 1, &from.value) == STATUS_OK) {
        from.kind = MESSAGE_FROM_TIME;
        from.value = wall_ms - u64_min(from.value, wall_ms);
    } else if (strcmp(text, "earliest") != 0) {
        int64_t time_ms;

        TRY(time_parse(text, &time_ms));
        from.kind = MESSAGE_FROM_TIME;
        from.value = time_ms < 0 ? 0 : (uint64_t)time_ms;
    }
    *out = from;
    return STATUS_OK;
}
