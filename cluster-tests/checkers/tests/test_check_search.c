/* Goal: a search that misses what it has to find, or finds what was not sent, is a breach, and no
 * other is. Method: histories of one send and one search. */
#include <criterion/criterion.h>

#include "cluster-tests/checkers/check.h"

#define SENT(outcome)                                                                              \
    "{\"f\":\"send\",\"o\":\"" outcome "\",\"t0\":100,\"t1\":200,\"topic\":\"t\",\"value\":1}\n"
#define GOT                                                                                        \
    "{\"f\":\"got\",\"t0\":300,\"t1\":400,\"topic\":\"t\",\"group\":\"a\",\"value\":1,"            \
    "\"shard\":1,\"queue\":0,\"offset\":0,\"attempt\":1}\n"
#define SEARCH(more) "{\"f\":\"search\",\"value\":1,\"t1\":5000," more "}\n"

static const struct {
    const char *name, *lines;
    uint32_t clause; /* 0: nothing is wrong */
} histories[] = {
    { "found", SENT("ok") GOT SEARCH("\"t0\":300,\"told\":1"), 0 },
    { "missed", SENT("ok") GOT SEARCH("\"t0\":300"), 1 },
    { "missed while it is kept", SENT("ok") GOT SEARCH("\"t0\":300,\"ms\":5"), 1 },
    { "it may have expired", SENT("ok") GOT SEARCH("\"t0\":300,\"ms\":4"), 0 },
    { "begun before the answer", SENT("ok") GOT SEARCH("\"t0\":199"), 0 },
    { "not to its end", SENT("ok") GOT SEARCH("\"t0\":300,\"o\":\"info\""), 0 },
    { "uncertain", SENT("info") SEARCH("\"t0\":300"), 0 },
    { "refused and found", SENT("fail") SEARCH("\"t0\":300,\"told\":1"), 2 },
    { "another body", SENT("ok") GOT SEARCH("\"t0\":300,\"told\":1,\"hash\":\"0000000000000001\""),
        2 },
};

Test(check_search, finds_what_was_acknowledged_and_nothing_else)
{
    for (size_t i = 0; i < ARRAY_COUNT(histories); i++) {
        struct mem mem;
        struct history history;
        struct check_report report;
        char error[256] = "";

        mem_init(&mem, 0);
        history_init(&history, &mem);
        cr_assert_eq(history_read(&history, bytes_from_text(histories[i].lines), error), STATUS_OK,
            "%s: %s", histories[i].name, error);
        check_history(&history, &report);
        cr_expect_eq(report.breach_count, histories[i].clause != 0, "%s", histories[i].name);
        cr_expect_eq(report.of_clause[histories[i].clause], histories[i].clause != 0, "%s",
            histories[i].name);
        history_deinit(&history);
        mem_deinit(&mem);
    }
}
