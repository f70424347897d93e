/* Goal: a send of unknown outcome whose message was seen is promised as one that was answered: to a
 * group that never got it (C3), to one that lost it after its last attempt (C12), and as the
 * message that a dead letter was made of (C1). What was first seen after a group had been found
 * drained may be hidden there still. An uncertain change of the invisible time may take effect
 * after a later one. Method: histories of one message. */
#include "cluster-tests/checkers/check.h"

#include <criterion/criterion.h>

#define SENT  "{\"f\":\"send\",\"o\":\"info\",\"t0\":100,\"t1\":200,\"topic\":\"t\",\"value\":1}\n"
#define PLACE "\"value\":1,\"shard\":1,\"queue\":0,\"offset\":0,\"attempt\":1"
#define GOT   "{\"f\":\"got\",\"t0\":300,\"t1\":400,\"topic\":\"t\",\"group\":\"a\"," PLACE "}\n"
#define DONE  "{\"f\":\"ack\",\"t0\":500,\"t1\":600,\"topic\":\"t\",\"group\":\"a\"," PLACE "}\n"
#define KEPT                                                                                       \
    "{\"f\":\"got\",\"t0\":300,\"t1\":400,\"topic\":\"t\",\"group\":\"a\",\"ms\":1," PLACE "}\n"
#define RENEWED                                                                                    \
    "{\"f\":\"got\",\"t0\":300,\"t1\":400,\"topic\":\"t\",\"group\":\"a\",\"ms\":1,"               \
    "\"renewed\":true," PLACE "}\n"
#define DONE_AT(from)                                                                              \
    "{\"f\":\"ack\",\"t0\":" from ",\"t1\":9999,\"topic\":\"t\",\"group\":\"a\"," PLACE "}\n"
#define BACK(outcome)                                                                              \
    "{\"f\":\"hide\",\"o\":\"" outcome                                                             \
    "\",\"t0\":420,\"t1\":480,\"topic\":\"t\",\"group\":\"a\",\"ms\":0," PLACE "}\n"
#define HIDDEN(outcome, from, ms)                                                                  \
    "{\"f\":\"hide\",\"o\":\"" outcome "\",\"t0\":" from                                           \
    ",\"t1\":600,\"topic\":\"t\",\"group\":\"a\",\"ms\":" ms "," PLACE "}\n"
#define AGAIN                                                                                      \
    "{\"f\":\"got\",\"t0\":700,\"t1\":800,\"topic\":\"t\",\"group\":\"a\",\"ms\":1,"               \
    "\"value\":1,\"shard\":1,\"queue\":0,\"offset\":0,\"attempt\":2}\n"
#define DEAD                                                                                       \
    "{\"f\":\"got\",\"t0\":700,\"t1\":800,\"topic\":\"%DLQ%a\",\"group\":\"r\"," PLACE "}\n"
#define GROUP  "{\"f\":\"group\",\"topic\":\"t\",\"drained\":true,\"group\":"
#define ACKED  GROUP "\"a\"}\n"
#define MISSED GROUP "\"b\"}\n"

static const struct {
    const char *name, *lines;
    uint32_t clause; /* 0: nothing is wrong */
} histories[] = {
    { "nobody saw it", SENT ACKED MISSED, 0 },
    { "seen and done", SENT GOT DONE ACKED, 0 },
    { "one group never got it", SENT GOT DONE ACKED MISSED, 3 },
    { "seen when that group had been drained", SENT GOT DONE ACKED GROUP "\"b\",\"t1\":399}\n", 0 },
    { "seen just before", SENT GOT DONE ACKED GROUP "\"b\",\"t1\":400}\n", 3 },
    { "its last attempt was not done, and it is not dead", SENT GOT GROUP "\"a\",\"max\":1}\n",
        12 },
    { "done in time", SENT KEPT DONE GROUP "\"a\",\"max\":1}\n", 0 },
    { "done when its time may be over", SENT KEPT DONE_AT("1350") GROUP "\"a\",\"max\":1}\n", 0 },
    { "done too late", SENT KEPT DONE_AT("1401") GROUP "\"a\",\"max\":1}\n", 12 },
    { "done late, and renewed", SENT RENEWED DONE_AT("1401") GROUP "\"a\",\"max\":1}\n", 0 },
    { "renewed, given back, then done", SENT RENEWED BACK("ok") DONE GROUP "\"a\",\"max\":1}\n",
        12 },
    { "given back, then done", SENT KEPT BACK("ok") DONE GROUP "\"a\",\"max\":1}\n", 12 },
    { "perhaps given back, then done", SENT KEPT BACK("info") DONE GROUP "\"a\",\"max\":1}\n", 0 },
    { "its dead letter alone is there", SENT DEAD ACKED, 1 },
    { "it came again too early", SENT KEPT HIDDEN("ok", "500", "5000") AGAIN, 6 },
    { "a change of unknown outcome may come late",
        SENT KEPT HIDDEN("info", "420", "0") HIDDEN("ok", "500", "5000") AGAIN, 0 },
};

Test(check_durable, one_uncertain_that_was_seen_is_promised)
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
        if (histories[i].clause == 0)
            cr_expect_eq(
                report.breach_count, 0, "%s: %s", histories[i].name, report.breaches[0].text);
        else
            cr_expect_gt(report.of_clause[histories[i].clause], 0, "%s", histories[i].name);
        history_deinit(&history);
        mem_deinit(&mem);
    }
}
