/* Goal: each way to break the order of a message group is found, and what is allowed passes.
 * Method: histories of three messages of one message group. */
#include "cluster-tests/checkers/check.h"

#include <criterion/criterion.h>

#define SEND(n)                                                                                    \
    "{\"f\":\"send\",\"o\":\"info\",\"t0\":1" #n ",\"t1\":1" #n ",\"topic\":\"t\",\"value\":" #n   \
    "}\n"
#define GROUP(more) "{\"f\":\"group\",\"topic\":\"t\",\"group\":\"a\"," more "}\n"
#define SENT        SEND(1) SEND(2) SEND(3) GROUP("\"ordered\":true,\"max\":3")
/* At second `at`, for half a second. A message has its number as value and offset. */
#define LINE(f, at, n, attempt, more)                                                              \
    "{\"f\":\"" f "\",\"t0\":" #at "000000,\"t1\":" #at "500000,\"group\":\"a\",\"value\":" #n     \
    ",\"offset\":" #n ",\"attempt\":" #attempt "," more "}\n"
#define HERE                      "\"topic\":\"t\",\"queue\":0"
#define KEY                       "\"key\":7,\"ms\":10000,"
#define GOT(at, n, attempt)       LINE("got", at, n, attempt, KEY HERE)
#define ASKED(at, n, attempt, id) LINE("got", at, n, attempt, KEY HERE ",\"asked\":" #id)
#define ACK(at, n, o)             LINE("ack", at, n, 1, HERE ",\"o\":\"" o "\"")
#define BACK(at, n)               LINE("hide", at, n, 1, HERE)
#define GIVE_UP(at, n)            LINE("dead", at, n, 1, HERE)
#define LATE                                                                                       \
    SEND(1) SEND(2) SEND(3) GROUP("\"ordered\":true,\"max\":3,\"t0\":3000000,\"t1\":3000000")
#define POLL(at)                                                                                   \
    "{\"f\":\"poll\",\"t0\":" #at "000000,\"t1\":" #at "500000,\"topic\":\"t\",\"group\":\"a\"}\n"
#define DEAD(n) LINE("got", 90, n, 1, "\"topic\":\"%DLQ%a\",\"queue\":0")

static const struct {
    const char *name, *lines;
    uint32_t clause; /* 0: nothing is wrong */
} histories[] = {
    { "one after the other", SENT GOT(1, 1, 1) ACK(2, 1, "ok") GOT(3, 2, 1) GOT(3, 3, 1), 0 },
    { "behind an uncertain ack", SENT GOT(1, 1, 1) ACK(2, 1, "info") GOT(3, 2, 1), 0 },
    { "behind a refused ack", SENT GOT(1, 1, 1) ACK(20, 1, "fail") GOT(21, 2, 1), 7 },
    { "a skip", SENT GOT(1, 2, 1) ACK(2, 2, "ok") GOT(3, 1, 1), 7 },
    { "a skip within an answer", SENT GOT(1, 1, 1) GOT(1, 3, 1) GOT(20, 2, 1), 7 },
    { "an answer out of order", SENT GOT(1, 1, 1) GOT(1, 3, 1) GOT(1, 2, 1), 7 },
    { "two heads", SENT GOT(1, 1, 1) GOT(2, 2, 1), 7 },
    { "again after its successor", SENT GOT(1, 1, 1) ACK(2, 1, "info") GOT(3, 2, 1) GOT(20, 1, 2),
        7 },
    { "a batch again", SENT GOT(1, 1, 1) GOT(1, 2, 1) GOT(20, 1, 2) GOT(20, 2, 2), 0 },
    { "its first again, while the rest is out",
        SENT GOT(1, 1, 1) GOT(1, 2, 1) BACK(2, 1) GOT(3, 1, 2), 7 },
    { "in two queues",
        SENT GOT(1, 1, 1) ACK(2, 1, "ok") LINE("got", 3, 2, 1, KEY "\"topic\":\"t\",\"queue\":1"),
        7 },
    { "a group that is not ordered", SEND(1) SEND(2) GROUP("\"max\":3") GOT(1, 2, 1) GOT(2, 1, 1),
        0 },
    { "in any order until it became ordered",
        LATE GOT(1, 2, 1) GOT(2, 1, 1) ACK(4, 1, "ok") ACK(4, 2, "ok") GOT(5, 3, 1), 0 },
    { "past a message from before it became ordered", LATE GOT(1, 1, 1) GOT(4, 2, 1), 7 },
    { "past one whose filter is live", SENT POLL(2) GOT(1, 1, 1) GOT(61, 2, 1), 7 },
    { "past one whose filter has expired", SENT POLL(2) GOT(1, 1, 1) GOT(63, 2, 1), 0 },
    { "repeated with its attempt id", SENT ASKED(1, 1, 1, 5) ASKED(2, 1, 1, 5), 0 },
    { "repeated with another", SENT ASKED(1, 1, 1, 5) ASKED(20, 1, 1, 6), 5 },
    { "a repetition that counts", SENT ASKED(1, 1, 1, 5) ASKED(2, 1, 2, 5), 5 },
    { "given up", SENT GOT(1, 1, 1) GIVE_UP(2, 1) GIVE_UP(3, 1) GOT(4, 2, 1) DEAD(1), 0 },
    { "dead before its time", SENT GOT(1, 1, 1) DEAD(1), 12 },
    { "given up, and it comes again", SENT GOT(1, 1, 1) GIVE_UP(2, 1) GOT(20, 1, 2), 12 },
};

Test(check_fifo, histories_of_one_message_group)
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
