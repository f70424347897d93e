/* See message_from.h. */
#include "tools/tidectl/message_from.h"

#include <string.h>
#include <time.h>

#include "base/config.h"
#include "base/text.h"

/* RFC 3339 in UTC: seconds, at most milliseconds behind them, Z. */
static enum status time_parse(const char *text, uint64_t *out)
{
    struct tm parts = { 0 };
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &parts);
    uint64_t ms = 0;

    if (rest != NULL && *rest == '.') {
        size_t digits = strspn(++rest, "0123456789");

        if (digits < 1 || digits > 3)
            return STATUS_INVALID;
        TRY(text_parse_u64(bytes_make(rest, digits), &ms));
        for (size_t i = digits; i < 3; i++)
            ms *= 10;
        rest += digits;
    }
    if (rest == NULL || strcmp(rest, "Z") != 0)
        return STATUS_INVALID;
    time_t seconds = timegm(&parts);
    if (seconds < 0)
        return STATUS_INVALID;
    *out = (uint64_t)seconds * 1000u + ms;
    return STATUS_OK;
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
        from.kind = MESSAGE_FROM_TIME;
        TRY(time_parse(text, &from.value));
    }
    *out = from;
    return STATUS_OK;
}
