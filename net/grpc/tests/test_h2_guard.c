/* Goal: a peer that floods is stopped at its limit, one that does not is not, however its bytes are
 * cut. Method: frame heads by hand, a clock by hand. */
#include <criterion/criterion.h>

#include "net/grpc/h2_guard.h"

#define S UINT64_C(1000000000)

static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

struct script {
    uint8_t bytes[256 * 1024];
    size_t used;
};

static void frame(struct script *s, uint32_t size, uint8_t type, uint8_t flags)
{
    uint8_t head[9] = { (uint8_t)(size >> 16), (uint8_t)(size >> 8), (uint8_t)size, type, flags, 0,
        0, 0, 1 };

    cr_assert(s->used + 9 + size <= sizeof(s->bytes));
    memcpy(s->bytes + s->used, head, 9);
    memset(s->bytes + s->used + 9, 0x55, size);
    s->used += 9 + size;
}

static void begin(struct script *s)
{
    memcpy(s->bytes, preface, 24);
    s->used = 24;
    frame(s, 6, 4, 0); /* SETTINGS */
}

/* How many of `piece` bytes pass; the whole in one verdict. */
static enum status run(struct h2_guard *guard, const struct script *s, size_t piece, uint64_t now)
{
    enum status status = STATUS_OK;

    for (size_t at = 0; at < s->used && status == STATUS_OK; at += piece) {
        size_t size = s->used - at < piece ? s->used - at : piece;
        status = h2_guard_step(guard, bytes_make(s->bytes + at, size), now);
    }
    return status;
}

struct flood {
    const char *name;
    uint8_t type, flags;
    uint32_t size_bytes, allowed;
};

static const struct flood floods[] = {
    { "ping", 6, 0, 8, 100 },
    { "settings", 4, 0, 0, 49 }, /* the first one counts */
    { "priority", 2, 0, 5, 100 },
    { "unknown", 77, 0, 3, 100 },
    { "window", 8, 0, 4, 1000 },
    { "empty data", 0, 0, 0, 100 },
};

Test(h2_guard, floods_stop_at_their_limit)
{
    static struct script s;
    static const size_t pieces[] = { 1, 7, 9, 100000 };

    for (unsigned i = 0; i < sizeof(floods) / sizeof(floods[0]); i++) {
        for (unsigned p = 0; p < 4; p++) {
            for (uint32_t extra = 0; extra < 2; extra++) {
                struct h2_guard guard;

                h2_guard_init(&guard, false, 5 * S);
                begin(&s);
                for (uint32_t n = 0; n < floods[i].allowed + extra; n++)
                    frame(&s, floods[i].size_bytes, floods[i].type, floods[i].flags);
                enum status status = run(&guard, &s, pieces[p], 5 * S);
                cr_assert_eq(status, extra ? STATUS_OVERLOAD : STATUS_OK, "%s by %zu: %s",
                    floods[i].name, pieces[p], status_name(status));
                cr_assert_eq(guard.reason != NULL, extra == 1);
            }
        }
    }
}

/* Ends of streams are empty DATA too, and no flood; nor is DATA that carries something. */
Test(h2_guard, work_is_no_flood)
{
    static struct script s;
    struct h2_guard guard;

    h2_guard_init(&guard, false, 0);
    begin(&s);
    cr_assert_eq(run(&guard, &s, 11, 0), STATUS_OK);
    for (unsigned n = 0; n < 5000; n++) {
        s.used = 0;
        frame(&s, 20, 1, 4);
        frame(&s, 30, 0, 0);
        frame(&s, 0, 0, 1);
        cr_assert_eq(run(&guard, &s, 16, n), STATUS_OK);
        /* what a client sends for the answer: a PING, and a window update for both windows */
        h2_guard_earn(&guard);
        s.used = 0;
        frame(&s, 8, 6, 0);
        frame(&s, 4, 8, 0);
        frame(&s, 4, 8, 0);
        cr_assert_eq(run(&guard, &s, 16, n), STATUS_OK);
    }
    cr_assert_eq(h2_guard_wake_at_ns(&guard), H2_GUARD_NEVER);
}

Test(h2_guard, buckets_fill_with_time)
{
    struct h2_guard guard;

    h2_guard_init(&guard, false, 0);
    for (unsigned n = 0; n < 100; n++)
        cr_assert_eq(h2_guard_charge(&guard, H2_GUARD_RESET, 0), STATUS_OK);
    cr_assert_eq(h2_guard_charge(&guard, H2_GUARD_RESET, 49 * 1000000), STATUS_OVERLOAD);
    cr_assert_eq(h2_guard_charge(&guard, H2_GUARD_RESET, 51 * 1000000), STATUS_OK);
    cr_assert_eq(h2_guard_charge(&guard, H2_GUARD_RESET, 51 * 1000000), STATUS_OVERLOAD);
    unsigned passed = 0;
    while (h2_guard_charge(&guard, H2_GUARD_RESET, UINT64_MAX / 2) == STATUS_OK)
        passed++;
    cr_assert_eq(passed, 100); /* a long rest fills it, and no more than that */
    /* who has had answers may cancel as many calls at once, but no more than 1,024 */
    for (unsigned n = 0; n < 5000; n++)
        h2_guard_earn_reset(&guard);
    for (passed = 0; h2_guard_charge(&guard, H2_GUARD_RESET, UINT64_MAX / 2) == STATUS_OK;)
        passed++;
    cr_assert_eq(passed, H2_GUARD_RESETS_MAX);
    /* a server may reset what its client asked for */
    h2_guard_init(&guard, true, 0);
    for (unsigned n = 0; n < 1000; n++)
        cr_assert_eq(h2_guard_charge(&guard, H2_GUARD_RESET, 0), STATUS_OK);
}

Test(h2_guard, header_blocks_are_bounded)
{
    static struct script s;
    static const struct {
        uint32_t head, continuations, each;
        bool is_fine;
    } cases[] = {
        { 100, 8, 100, true },
        { 100, 9, 100, false },
        { 100, 9, 0, false },
        { 8192, 8, 1024, true },
        { 8193, 8, 1024, false },
        { 16384, 0, 0, true },
        { 16385, 0, 0, false },
    };

    for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct h2_guard guard;

        h2_guard_init(&guard, false, 0);
        begin(&s);
        frame(&s, cases[i].head, 1, cases[i].continuations == 0 ? 4 : 0);
        for (uint32_t n = 1; n <= cases[i].continuations; n++)
            frame(&s, cases[i].each, 9, n == cases[i].continuations ? 4 : 0);
        frame(&s, 100, 1, 4); /* the next one begins anew */
        cr_assert_eq(
            run(&guard, &s, 1000, 0), cases[i].is_fine ? STATUS_OK : STATUS_OVERLOAD, "case %u", i);
    }
}

Test(h2_guard, nothing_stays_half_done_for_ever)
{
    static struct script s;
    struct h2_guard guard;

    h2_guard_init(&guard, false, S);
    cr_assert_eq(h2_guard_wake_at_ns(&guard), 6 * S);
    cr_assert_eq(h2_guard_expire(&guard, 6 * S - 1), STATUS_OK);
    cr_assert_eq(h2_guard_expire(&guard, 6 * S), STATUS_OVERLOAD); /* no SETTINGS */
    begin(&s);
    cr_assert_eq(run(&guard, &s, 5, 2 * S), STATUS_OK);
    cr_assert_eq(h2_guard_expire(&guard, 600 * S), STATUS_OK); /* idle is fine */
    s.used = 0;
    frame(&s, 50, 1, 0);
    frame(&s, 50, 9, 0);
    cr_assert_eq(run(&guard, &s, 5, 700 * S), STATUS_OK);
    cr_assert_eq(h2_guard_expire(&guard, 704 * S), STATUS_OK);
    cr_assert_eq(h2_guard_expire(&guard, 705 * S), STATUS_OVERLOAD);
    s.used = 0;
    frame(&s, 50, 9, 4);
    cr_assert_eq(run(&guard, &s, 59, 704 * S), STATUS_OK);
    cr_assert_eq(h2_guard_expire(&guard, 900 * S), STATUS_OK);
    /* a HEADERS frame of which only the head has come */
    s.used = 0;
    frame(&s, 50, 1, 4);
    s.used = 20;
    cr_assert_eq(run(&guard, &s, 20, 1000 * S), STATUS_OK);
    cr_assert_eq(h2_guard_wake_at_ns(&guard), 1005 * S);
}
