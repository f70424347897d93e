/* Goal: a message that nobody wanted, a lower priority before a higher one that waited, and a lite
 * topic out of order are found, and what only looks like them is not. Method: two messages. */
#include "cluster-tests/checkers/check.h"

#include <criterion/criterion.h>

#define SENT(value, t1)                                                                            \
    "{\"f\":\"send\",\"t0\":1,\"t1\":" t1 ",\"topic\":\"t\",\"value\":" value "}\n"
#define GOT(value, t0, t1, more)                                                                   \
    "{\"f\":\"got\",\"t0\":" t0 ",\"t1\":" t1 ",\"topic\":\"t\",\"group\":\"a\",\"value\":" value  \
    ",\"attempt\":1," more "}\n"
#define BOTH        SENT("1", "10") SENT("2", "10")
#define LOW         "\"shard\":1,\"queue\":0,\"offset\":0,\"rank\":1"
#define HIGH(shard) "\"shard\":" shard ",\"queue\":4,\"offset\":0,\"rank\":5"
#define LITE(at)    "\"shard\":1,\"queue\":65536,\"lite\":true,\"offset\":" at
#define STORED(value)                                                                              \
    "{\"f\":\"stored\",\"topic\":\"t\",\"offset\":0,\"queue\":" value ",\"value\":" value "}\n"
#define DRAINED "{\"f\":\"group\",\"topic\":\"t\",\"drained\":true,\"group\":\"a\",\"skips\":"
#define POLL(seconds, skips)                                                                       \
    "{\"f\":\"poll\",\"topic\":\"t\",\"group\":\"a\",\"t0\":" seconds "000000,\"skips\":" skips    \
    "}\n"
/* Value 1 is sent at second 10, and never comes. Filter 0 wants it, and filter 2 does not. */
#define SKIPPED                                                                                    \
    "{\"f\":\"send\",\"t0\":10000000,\"topic\":\"t\",\"value\":1}\n" STORED("1") DRAINED "0}\n"

static const struct {
    const char *name, *lines;
    uint32_t clause; /* 0: nothing is wrong */
} histories[] = {
    { "wanted", SENT("1", "10") GOT("1", "20", "30", LOW ",\"skips\":4"), 0 },
    { "not wanted", SENT("1", "10") GOT("1", "20", "30", LOW ",\"skips\":2"), 3 },
    { "passed over", BOTH STORED("1") STORED("2") DRAINED "6}\n", 0 },
    { "passed over, and wanted", BOTH STORED("1") STORED("2") DRAINED "2}\n", 3 },
    { "skipped beside a live filter",
        SKIPPED POLL("5", "0") POLL("11", "2") POLL("60", "0") POLL("100", "2"), 3 },
    { "skipped before that filter came", SKIPPED POLL("5", "2") POLL("20", "0"), 0 },
    { "skipped after it had expired", SKIPPED POLL("5", "0") POLL("66", "2") POLL("70", "0"), 0 },
    { "the higher first", BOTH GOT("2", "20", "30", HIGH("1")) GOT("1", "40", "50", LOW), 0 },
    { "the lower first", BOTH GOT("1", "20", "30", LOW) GOT("2", "40", "50", HIGH("1")), 14 },
    { "in another shard", BOTH GOT("1", "20", "30", LOW) GOT("2", "40", "50", HIGH("2")), 0 },
    { "at the same time", BOTH GOT("1", "20", "30", LOW) GOT("2", "25", "50", HIGH("1")), 0 },
    { "not sent yet",
        SENT("1", "10") SENT("2", "25") GOT("1", "20", "30", LOW) GOT("2", "40", "50", HIGH("1")),
        0 },
    { "a lite topic in order", BOTH GOT("1", "20", "30", LITE("0")) GOT("2", "40", "50", LITE("1")),
        0 },
    { "and out of it", BOTH GOT("2", "20", "30", LITE("1")) GOT("1", "40", "50", LITE("0")), 7 },
};

Test(check_filter, histories)
{
    for (size_t i = 0; i < ARRAY_COUNT(histories); i++) {
        static struct check_report report;
        struct history history;
        struct mem mem;
        char error[256];

        mem_init(&mem, 0);
        history_init(&history, &mem);
        cr_assert_eq(history_read(&history, bytes_from_text(histories[i].lines), error), STATUS_OK,
            "%s", error);
        check_history(&history, &report);
        cr_expect_eq(report.breach_count == 0 ? 0 : report.breaches[0].clause, histories[i].clause,
            "%s: %s", histories[i].name, report.breaches[0].text);
        history_deinit(&history);
        mem_deinit(&mem);
    }
}
