/* C10. Goal: histories that keep the clause pass, and each way to break it is found. Method: short
 * histories as text, of value 1, whose first check is due after 1 s and whose second is last. */
#include <criterion/criterion.h>

#include "cluster-tests/checkers/check.h"

#define OF    "\"topic\":\"t\",\"value\":1,\"hash\":\"00000000000000aa\""
#define AT(s) "\"t0\":" #s "000000,\"t1\":" #s "000100"

#define HALF(o)                                                                                    \
    "{\"f\":\"half\",\"o\":\"" o "\"," AT(1) "," OF                                                \
                                             ",\"key\":1,\"ms\":1000,\"every\":2000,\"max\":2}\n"
#define END(f, o, s)     "{\"f\":\"half_" f "\",\"o\":\"" o "\"," AT(s) "," OF "}\n"
#define REFUSED(f, s)    "{\"f\":\"half_" f "\",\"o\":\"fail\",\"code\":40008," AT(s) "," OF "}\n"
#define CHECK(s)         "{\"f\":\"check\"," AT(s) "," OF "}\n"
#define ASKED(client, s) "{\"f\":\"check\",\"key\":" #client "," AT(s) "," OF "}\n"
#define LISTEN(client, from, to)                                                                   \
    "{\"f\":\"listen\",\"key\":" #client ",\"t0\":" #from "000000,\"t1\":" #to "000000}\n"
#define GOT(s, offset)                                                                             \
    "{\"f\":\"got\",\"group\":\"g\",\"queue\":0,\"attempt\":1,\"told\":1,\"ms\":10000,"            \
    "\"offset\":" #offset "," AT(s) "," OF "}\n"
#define DRAINED "{\"f\":\"group\",\"topic\":\"t\",\"group\":\"g\",\"drained\":true}\n"

static const struct {
    const char *history;
    uint32_t clause; /* of the first breach; 0: it is sound */
    const char *text;
} cases[] = {
    { HALF("ok") END("commit", "ok", 2) END("commit", "ok", 3) GOT(4, 0), 0, "" },
    { HALF("ok") END("rollback", "ok", 2) REFUSED("commit", 3) DRAINED, 0, "" },
    { HALF("info") CHECK(2) END("commit", "info", 3) GOT(4, 0) REFUSED("rollback", 5), 0, "" },
    { HALF("ok") CHECK(2) CHECK(4) REFUSED("commit", 7) DRAINED, 0, "" },
    { HALF("ok") CHECK(9) CHECK(9), 0, "" },
    { HALF("ok") GOT(2, 0) END("commit", "ok", 3), 10, "before anybody committed" },
    { HALF("ok") END("commit", "fail", 2) GOT(3, 0), 10, "before anybody committed" },
    { HALF("ok") END("commit", "ok", 2) GOT(3, 0) GOT(4, 1), 10, "committed twice" },
    { HALF("ok") END("commit", "ok", 2) END("rollback", "ok", 3), 10, "and rolled back" },
    { HALF("ok") END("commit", "info", 2) END("rollback", "ok", 3) GOT(4, 0), 10, "and rolled" },
    { HALF("ok") CHECK(2) REFUSED("commit", 9), 10, "1 of 2 checks" },
    { HALF("ok") REFUSED("commit", 2) END("rollback", "ok", 3), 10, "nobody asked" },
    { HALF("ok") REFUSED("rollback", 2), 10, "committed, though nobody" },
    { HALF("ok") CHECK(1), 10, "check 1 of value 1 came 0 ms" },
    { HALF("ok") CHECK(2) CHECK(3), 10, "check 2 of value 1 came 2000 ms" },
    { HALF("ok") LISTEN(1, 1, 9) ASKED(1, 2) ASKED(1, 4), 0, "" },
    { HALF("ok") ASKED(2, 3), 0, "" },
    { HALF("ok") LISTEN(1, 1, 4) LISTEN(2, 1, 9) ASKED(2, 6), 0, "" },
    { HALF("ok") LISTEN(1, 1, 3) LISTEN(1, 5, 9) ASKED(2, 8), 0, "" },
    { HALF("ok") ASKED(2, 2), 10, "gone for at most 1000 ms" },
    { HALF("ok") LISTEN(1, 1, 9) ASKED(2, 8), 10, "checked at client 2" },
    { HALF("ok") LISTEN(1, 5, 7) LISTEN(1, 1, 4) ASKED(2, 8), 10, "gone for at most 1000 ms" },
    { HALF("fail") CHECK(2), 10, "was refused" },
    { CHECK(2), 10, "never sent" },
    { HALF("ok") CHECK(2) DRAINED, 10, "open at the end" },
    { HALF("ok") END("commit", "ok", 2) DRAINED, 1, "nowhere" },
};

Test(check_transaction, sound_histories_pass_and_each_breach_is_found)
{
    static struct check_report report;

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct history history;
        struct mem mem;
        char error[256];

        mem_init(&mem, 0);
        history_init(&history, &mem);
        cr_assert_eq(history_read(&history, bytes_from_text(cases[i].history), error), STATUS_OK,
            "%zu: %s", i, error);
        check_history(&history, &report);
        cr_expect_eq(report.breaches[0].clause, cases[i].clause, "%zu: C%u %s", i,
            report.breaches[0].clause, report.breaches[0].text);
        cr_expect(strstr(report.breaches[0].text, cases[i].text) != NULL, "%zu: %s", i,
            report.breaches[0].text);
        history_deinit(&history);
        mem_deinit(&mem);
    }
}
