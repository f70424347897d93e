/* Where a tail begins. */
#include <criterion/criterion.h>

#include "tools/admin/messages/message_from.h"

#define NOW_MS UINT64_C(1766032922123) /* 2025-12-18T04:42:02.123Z */

/* Goal: each way to say it is read as meant; a word that is none of them is refused. */
Test(message_from, parses)
{
    static const struct {
        const char *text;
        struct message_from wanted;
    } rows[] = {
        { "earliest", { MESSAGE_FROM_EARLIEST, 0 } },
        { "latest", { MESSAGE_FROM_LATEST, 0 } },
        { "0", { MESSAGE_FROM_OFFSET, 0 } },
        { "4711", { MESSAGE_FROM_OFFSET, 4711 } },
        { "-10", { MESSAGE_FROM_LAST, 10 } },
        { "-15m", { MESSAGE_FROM_TIME, NOW_MS - 900000 } },
        { "2025-12-18T04:42:02Z", { MESSAGE_FROM_TIME, NOW_MS - 123 } },
        { "2025-12-18T04:42:02.1Z", { MESSAGE_FROM_TIME, NOW_MS - 23 } },
        { "2025-12-18T04:42:02.123Z", { MESSAGE_FROM_TIME, NOW_MS } },
        { "2025-12-18T04:42:02.123999999999Z", { MESSAGE_FROM_TIME, NOW_MS } },
        { "2025-12-18t04:42:02.123z", { MESSAGE_FROM_TIME, NOW_MS } },
        { "2025-12-18T04:42:02.123-00:00", { MESSAGE_FROM_TIME, NOW_MS } },
        { "2025-12-18T12:42:02.123456+08:00", { MESSAGE_FROM_TIME, NOW_MS } },
        { "2025-12-18 10:27:02,123+0545", { MESSAGE_FROM_TIME, NOW_MS } },
        { "2025-12-17T19:12:02.123-09:30", { MESSAGE_FROM_TIME, NOW_MS } },
        { "2025-12-18T05:42:02+01", { MESSAGE_FROM_TIME, NOW_MS - 123 } },
        { "2016-12-31T23:59:60Z", { MESSAGE_FROM_TIME, UINT64_C(1483228800000) } },
        { "2024-02-29T00:00:00Z", { MESSAGE_FROM_TIME, UINT64_C(1709164800000) } },
        { "1970-01-01T00:00:00+08:00", { MESSAGE_FROM_TIME, 0 } },
    };
    static const char *const refused[] = { "", "yesterday", "-", "-15x", "15m", "2025-12-18",
        "2025-12-18T04:42:02", "2025-12-18T04:42:02.Z", "2025-02-29T04:42:02Z",
        "2025-12-18T04:42:02+", "2025-12-18T04:42:02+8",
        "2025-12-18T04:42:02+08:", "2025-12-18T04:42:02+08:0", "2025-12-18T04:42:02+24:00",
        "2025-12-18T04:42:02+08:60", "2025-12-18T04:42:02+08:00Z", "2025-12-18T04:42:02Z!",
        "2025-13-18T04:42:02Z", "1899-12-18T04:42:02Z" };
    struct message_from from;

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        cr_expect_eq(
            message_from_parse(rows[i].text, NOW_MS, &from), STATUS_OK, "%s", rows[i].text);
        cr_expect_eq(from.kind, rows[i].wanted.kind, "%s", rows[i].text);
        cr_expect_eq(
            from.value, rows[i].wanted.value, "%s: %lu", rows[i].text, (unsigned long)from.value);
    }
    for (size_t i = 0; i < ARRAY_COUNT(refused); i++)
        cr_expect_eq(
            message_from_parse(refused[i], NOW_MS, &from), STATUS_INVALID, "%s", refused[i]);
}
