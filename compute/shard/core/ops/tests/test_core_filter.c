/* Goal: an SQL92 expression decides what a receive and a pull give, what comes again, and which
 * parked poll a send wakes; and no call spends more than its budget on it.
 * Method: a shard core with its log in memory. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_judge.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC        7
#define GROUP        3
#define INVISIBLE_MS 10000

static struct harness h;
static struct arena arena;

static void set_up(void)
{
    harness_init(&h, &(struct shard_limits){ 0 });
    arena_init(&arena, &h.mem, MIB(1));
}

static void tear_down(void)
{
    arena_deinit(&arena);
    harness_deinit(&h);
}

TestSuite(core_filter, .init = set_up, .fini = tear_down);

static struct filter sql(const char *text)
{
    char sentence[FILTER_SENTENCE_BYTES];
    struct filter filter = { 0 };

    cr_assert_eq(
        filter_sql_compile(bytes_from_text(text), &arena, &filter.sql, sentence), STATUS_OK);
    return filter;
}

/* A message for each letter, which is its body and its property n. */
static void send_all(const char *letters)
{
    for (; *letters != 0; letters++) {
        const struct record_property n = { BYTES_LITERAL("n"), bytes_make(letters, 1) };
        const struct record_message message = {
            .properties = &n, .property_count = 1, .body = n.value
        };
        struct shard_send op = { .topic = { TOPIC }, .messages = &message, .message_count = 1 };

        shard_core_time(&h.core, h.now_ms);
        cr_assert_eq(core_send(&h.core, &op), STATUS_OK);
    }
}

static const char *receive(const char *text)
{
    static char got[RECEIVE_MESSAGES_MAX + 1];
    struct receive_work work;
    struct shard_receive op = { .group = { GROUP },
        .topic = { TOPIC },
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = INVISIBLE_MS,
        .filter = sql(text) };
    enum status status = harness_receive(&h, &work, &op);

    memset(got, 0, sizeof(got));
    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
    for (uint32_t i = 0; status == STATUS_OK && i < op.message_count; i++)
        got[i] = (char)op.messages[i].body.base[0];
    core_receive_deinit(&work);
    return got;
}

Test(core_filter, what_comes_again_goes_through_the_expression_of_that_receive)
{
    send_all("1x579");
    cr_assert_str_eq(receive("n > 3"), "579");
    h.now_ms += INVISIBLE_MS;
    cr_assert_str_eq(receive("n = 7"), "7");
    h.now_ms += INVISIBLE_MS;
    cr_assert_str_eq(receive("TRUE"), "7", "what was passed over is done");
}

Test(core_filter, a_pull_passes_over_what_does_not_match)
{
    struct shard_pull op = { .topic = { TOPIC }, .message_max = 8, .filter = sql("n IN ('x')") };
    struct pull_work work;

    send_all("1x5");
    core_read_pull_init(&work, &op, &h.mem);
    cr_assert_eq(core_read_pull(&h.core, &work), STATUS_OK);
    cr_assert_eq(work.taken_count, 1);
    cr_assert_eq(work.at, 3);
    core_read_pull_deinit(&work);
}

Test(core_filter, only_a_match_wakes_a_parked_poll)
{
    struct shard_interest low = { .group = { GROUP }, .topic = { TOPIC }, .filter = sql("n < 3") };
    struct shard_interest high = { .group = { GROUP }, .topic = { TOPIC }, .filter = sql("n > 6") };

    core_interest_add(&h.core, &low);
    core_interest_add(&h.core, &high);
    send_all("x45");
    cr_assert_null(core_interest_take(&h.core));
    send_all("9");
    cr_assert_eq(core_interest_take(&h.core), &high);
    cr_assert_null(core_interest_take(&h.core));
    core_interest_remove(&h.core, &low);
}

/* Which of these parked polls of one group a message with n = 5 wakes; -1: none. */
static int woken(const char *const *texts, int count)
{
    struct shard_interest *polls =
        (struct shard_interest *)arena_alloc(&arena, (size_t)count * sizeof(*polls));

    (void)receive("TRUE");
    for (int i = 0; i < count; i++) {
        polls[i] = (struct shard_interest){
            .group = { GROUP }, .topic = { TOPIC }, .filter = sql(texts[i])
        };
        core_interest_add(&h.core, &polls[i]);
    }
    cr_assert_null(core_interest_take(&h.core));
    send_all("5");
    const struct shard_interest *found = core_interest_take(&h.core);
    for (int i = 0; i < count; i++)
        core_interest_remove(&h.core, &polls[i]);
    return found == NULL ? -1 : (int)(found - polls);
}

Test(core_filter, a_send_spends_little_on_the_expressions_of_a_group)
{
    static char texts[400][16];
    const char *distinct[ARRAY_COUNT(texts)], *alike[ARRAY_COUNT(texts)];
    char text[8192], *end = stpcpy(text, "n = 1");

    for (unsigned i = 0; i < ARRAY_COUNT(texts); i++) {
        (void)text_format(texts[i], sizeof(texts[i]), "n = %u", 10 + i);
        distinct[i] = texts[i];
        alike[i] = texts[i % 2];
    }
    alike[399] = "n = 5";
    cr_expect_eq(woken(alike, 400), 399, "each expression is tested once");
    cr_expect_eq(woken(distinct, 100), -1);
    cr_expect_geq(woken(distinct, 400), 100, "its receive tests it, in turns");
    for (int i = 0; i < 600; i++)
        end = stpcpy(end, " OR n = 1");
    cr_expect_eq(woken(&(const char *){ text }, 1), 0);
}

/* ---- one message costs many budgets ---------------------------------------------------------- */

/* Messages of one message group, of which the last one matches costly(). */
static void send_long(uint32_t count)
{
    static uint8_t text[12000];
    const struct record_property s = { BYTES_LITERAL("s"), bytes_make(text, sizeof(text)) };
    const struct record_message message = { .properties = &s, .property_count = 1 };

    for (uint32_t i = 0; i < count; i++) {
        struct shard_send op = { .topic = { TOPIC }, .messages = &message, .message_count = 1 };

        text[0] = i + 1 == count ? 'y' : 0;
        cr_assert_eq(core_send(&h.core, &op), STATUS_OK);
    }
}

static struct filter costly(void)
{
    static char text[4096];
    char *end = text;

    for (int i = 0; i < 100; i++)
        end = stpcpy(end, "s CONTAINS 'x' OR ");
    (void)stpcpy(end, "s CONTAINS 'y'");
    return sql(text);
}

/* Each call keeps to its budget. Returns how many there were. */
static uint32_t calls_for_last(uint8_t order, uint64_t attempt_id, uint32_t attempt)
{
    struct shard_receive op = { .group = { GROUP },
        .topic = { TOPIC },
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = INVISIBLE_MS,
        .order = order,
        .attempt_id = attempt_id,
        .filter = costly() };
    struct receive_work work;
    enum status status = STATUS_AGAIN;
    uint32_t count = 0;

    shard_core_time(&h.core, h.now_ms);
    core_receive_init(&work, &op, &h.mem);
    for (; status == STATUS_AGAIN && count < 1000; count++) {
        status = core_dispatch_receive(&h.core, &work);
        cr_assert_gt(work.judge.budget + work.judge.quick_budget, -CORE_JUDGE_BUDGET / 4);
        cr_assert(op.head.wait.is_resting || !work.is_paused || status == STATUS_OK);
    }
    cr_assert_eq(status, STATUS_OK);
    cr_assert_eq(work.taken_count, 1);
    cr_assert_eq(work.taken[0].offset, 3);
    cr_assert_eq(work.taken[0].attempt, attempt);
    core_receive_deinit(&work);
    return count;
}

Test(core_filter, a_receive_and_a_retry_pause_inside_a_message)
{
    send_long(4);
    cr_assert_geq(calls_for_last(0, 0, 1), 4 * 9);
    h.now_ms += INVISIBLE_MS;
    cr_assert_geq(calls_for_last(0, 0, 2), 9);
}

Test(core_filter, so_do_ordered_ones_and_a_repetition_needs_no_second_test)
{
    static const uint32_t format = FORMAT_MESSAGING;

    h.core.format = &format;
    send_long(4);
    cr_assert_geq(calls_for_last(SHARD_ORDERED, 1, 1), 4 * 9);
    cr_assert_eq(calls_for_last(SHARD_ORDERED, 1, 1), 1);
    h.now_ms += INVISIBLE_MS;
    cr_assert_geq(calls_for_last(SHARD_ORDERED, 2, 2), 9);
}

Test(core_filter, a_slow_receive_ends_empty_and_the_next_one_goes_on)
{
    enum status status = STATUS_NOT_FOUND;
    uint32_t count = 0;

    send_long(4);
    for (; status == STATUS_NOT_FOUND && count < 10; count++) {
        struct shard_receive op = { .group = { GROUP },
            .topic = { TOPIC },
            .message_max = 1,
            .invisible_ms = INVISIBLE_MS,
            .filter = costly() };
        struct receive_work work;

        core_receive_init(&work, &op, &h.mem);
        do {
            shard_core_time(&h.core, h.now_ms += CORE_JUDGE_RECEIVE_MS);
            status = core_dispatch_receive(&h.core, &work);
        } while (status == STATUS_AGAIN);
        core_receive_deinit(&work);
    }
    cr_assert_eq(status, STATUS_OK);
    cr_assert_eq(count, 4, "one for each message");
}

Test(core_filter, a_pull_pauses_inside_a_message)
{
    struct shard_pull op = { .topic = { TOPIC }, .message_max = 8, .filter = costly() };
    struct pull_work work;
    uint32_t count = 0;

    send_long(1);
    core_read_pull_init(&work, &op, &h.mem);
    for (; core_read_pull(&h.core, &work) == STATUS_AGAIN; count++) {
        cr_assert(op.head.wait.is_resting);
        cr_assert_eq(op.head.wait.load_position, SHARD_NO_POSITION);
    }
    cr_assert_geq(count, 9);
    cr_assert_eq(work.taken_count, 1);
    core_read_pull_deinit(&work);
}
