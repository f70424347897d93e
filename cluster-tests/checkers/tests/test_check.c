/* Goal: the judge passes what is sound, and names the right clause for each known way in which a
 * history can be broken. Method: one sound history with redelivery, a hidden message, unknown
 * outcomes, a change of owner and a dead letter; each row of the table breaks a fresh copy in one
 * place. */
#include "cluster-tests/checkers/check.h"

#include <criterion/criterion.h>

#include "base/text.h"

#define VALUES    120u
#define QUEUES    2u
#define SECOND    1000000u
#define AGAIN     9u  /* came a second time after its invisible time */
#define HIDDEN    21u /* put back by hide, came again at once */
#define UNCERTAIN 33u /* its send ended uncertain and was stored */
#define FAILED    34u /* its send was refused and is nowhere */
#define LOST      35u /* its send ended uncertain and is nowhere */
#define DEAD      50u
#define SKIPPED   60u /* attempt 1 went with a receive of unknown outcome */
#define RETRIED   70u /* two tries, one record */
#define MAX       3u

struct bench {
    struct mem mem;
    struct history history;
    uint32_t topic, dead_topic, group;
};

static struct history_event *add(
    struct bench *b, enum history_kind kind, uint64_t value, uint64_t from_us, uint64_t to_us)
{
    struct history_event *e = history_add(&b->history, kind);

    e->topic = b->topic;
    e->value = value;
    e->hash = value * 977;
    e->invoked_us = from_us;
    e->completed_us = to_us;
    return e;
}

static uint32_t queue_of(uint64_t value)
{
    return (uint32_t)(value % QUEUES);
}

/* Values that are stored stand densely in their queue. */
static uint64_t offset_of(uint64_t value)
{
    uint64_t offset = 0;

    for (uint64_t v = 1; v < value; v++)
        offset += queue_of(v) == queue_of(value) && v != FAILED && v != LOST;
    return offset;
}

static void place(struct history_event *e, uint64_t value)
{
    e->shard = 1;
    e->queue = queue_of(value);
    e->offset = offset_of(value);
    e->epoch = value < 80 ? 1 : 2;
}

static struct history_event *got(
    struct bench *b, uint64_t value, uint32_t attempt, uint64_t from_us, uint64_t to_us)
{
    struct history_event *e = add(b, HISTORY_GOT, value, from_us, to_us);

    place(e, value);
    e->group = b->group;
    e->epoch = from_us < 80 * SECOND ? 1 : 2;
    e->attempt = e->told = attempt;
    e->hidden_ms = 10000;
    return e;
}

static struct history_event *answer(struct bench *b, enum history_kind kind, uint64_t value,
    uint32_t attempt, uint64_t from_us, uint64_t to_us)
{
    struct history_event *e = add(b, kind, value, from_us, to_us);

    place(e, value);
    e->group = b->group;
    e->attempt = attempt;
    return e;
}

static void put_dead(struct bench *b, uint64_t value, uint64_t now_us)
{
    for (uint32_t attempt = 2; attempt <= MAX; attempt++)
        (void)got(b, value, attempt, now_us + attempt * 11 * SECOND,
            now_us + attempt * 11 * SECOND + 100);
    struct history_event *e =
        add(b, HISTORY_GOT, value, now_us + 60 * SECOND, now_us + 61 * SECOND);
    e->topic = b->dead_topic;
    e->group = history_name(&b->history, BYTES_LITERAL("reader"));
    e->shard = 1;
    e->queue = 0;
    e->offset = 0;
    e->epoch = 2;
    e->attempt = e->told = 1;
    e = add(b, HISTORY_STORED, value, 0, 0);
    e->topic = b->dead_topic;
    e->shard = 1;
    e->queue = 0;
    e->offset = 0;
    e->epoch = 2;
}

static void put_value(struct bench *b, uint64_t value)
{
    uint64_t now_us = value * SECOND;
    struct history_event *e = add(b, HISTORY_SEND, value, now_us, now_us + 500);

    if (value == FAILED || value == LOST) {
        e->outcome = value == FAILED ? HISTORY_FAIL : HISTORY_INFO;
        return;
    }
    if (value == UNCERTAIN)
        e->outcome = HISTORY_INFO;
    else
        e->offset = offset_of(value);
    if (value == RETRIED) {
        e->outcome = HISTORY_INFO;
        e->offset = HISTORY_NO_OFFSET;
        /* others were answered meanwhile, with higher offsets */
        e = add(b, HISTORY_SEND, value, now_us + 3 * SECOND, now_us + 3 * SECOND + 300);
        e->offset = offset_of(value);
    }
    for (uint32_t replica = 0; replica < 2; replica++) {
        e = add(b, HISTORY_STORED, value, 0, 0);
        e->process = replica;
        place(e, value);
    }
    now_us += 2000;
    if (value == SKIPPED) {
        e = add(b, HISTORY_RECEIVE, 0, now_us, now_us + 100);
        e->outcome = HISTORY_INFO;
        e->group = b->group;
    } else {
        (void)got(b, value, 1, now_us, now_us + 500);
    }
    if (value == DEAD) {
        put_dead(b, value, now_us);
        /* Of the first attempt, long after: nobody waits for it any more. */
        (void)answer(b, HISTORY_ACK, value, 1, now_us + 100 * SECOND, now_us + 101 * SECOND);
        return;
    }
    uint32_t attempt = 1;
    if (value == HIDDEN) {
        answer(b, HISTORY_HIDE, value, 1, now_us + 600, now_us + 700)->hidden_ms = 1000;
        (void)got(b, value, ++attempt, now_us + SECOND, now_us + SECOND + 1000);
    } else if (value == AGAIN || value == SKIPPED) {
        (void)got(b, value, ++attempt, now_us + 9 * SECOND, now_us + 11 * SECOND);
    }
    now_us += 12 * SECOND;
    (void)answer(b, HISTORY_ACK, value, attempt, now_us, now_us + 300);
}

static void sound(struct bench *b)
{
    mem_init(&b->mem, 0);
    history_init(&b->history, &b->mem);
    b->topic = history_name(&b->history, BYTES_LITERAL("orders"));
    b->dead_topic = history_name(&b->history, BYTES_LITERAL("%DLQ%g"));
    b->group = history_name(&b->history, BYTES_LITERAL("g"));
    struct history_event *e = add(b, HISTORY_GROUP, 0, 0, 0);
    e->group = b->group;
    e->is_drained = true;
    e->max = MAX;
    for (uint64_t value = 1; value <= VALUES; value++)
        put_value(b, value);
}

static void finish(struct bench *b)
{
    history_deinit(&b->history);
    mem_deinit(&b->mem);
}

/* The n-th event of a kind and value, from 0. */
static struct history_event *find(
    struct bench *b, enum history_kind kind, uint64_t value, unsigned nth)
{
    for (size_t i = 0; i < b->history.count; i++) {
        struct history_event *e = &b->history.events[i];

        if (e->kind == kind && e->value == value && nth-- == 0)
            return e;
    }
    cr_assert_fail("no such event: kind %d value %lu", kind, value);
    return NULL;
}

static void drop(struct bench *b, enum history_kind kind, uint64_t value)
{
    size_t kept = 0;

    for (size_t i = 0; i < b->history.count; i++) {
        if (b->history.events[i].kind != kind || b->history.events[i].value != value)
            b->history.events[kept++] = b->history.events[i];
    }
    cr_assert_neq(kept, b->history.count);
    b->history.count = kept;
}

/* ---- the ways ----------------------------------------------------------------------------------
 */

static void drop_ok_send(struct bench *b)
{
    drop(b, HISTORY_STORED, 7);
    drop(b, HISTORY_GOT, 7);
}

static void drop_after_ack(struct bench *b) /* shown, done, and on no disk */
{
    drop(b, HISTORY_STORED, 8);
}

static void never_sent(struct bench *b)
{
    drop(b, HISTORY_SEND, 11);
}

static void failed_is_there(struct bench *b)
{
    find(b, HISTORY_SEND, 12, 0)->outcome = HISTORY_FAIL;
}

static void flipped_byte(struct bench *b)
{
    find(b, HISTORY_GOT, 13, 0)->hash ^= 1;
}

static void other_topic(struct bench *b)
{
    find(b, HISTORY_SEND, 13, 0)->topic = history_name(&b->history, BYTES_LITERAL("else"));
}

static void never_came(struct bench *b)
{
    drop(b, HISTORY_GOT, 14);
}

static void never_done(struct bench *b)
{
    drop(b, HISTORY_ACK, 15);
}

static void swap_offsets(struct bench *b) /* 16 and 18 stand where the other one should */
{
    for (size_t i = 0; i < b->history.count; i++) {
        struct history_event *e = &b->history.events[i];

        if ((e->value == 16 || e->value == 18) && e->offset != HISTORY_NO_OFFSET)
            e->offset = offset_of(e->value == 16 ? 18 : 16);
    }
}

static void reuse_offset(struct bench *b)
{
    for (size_t i = 0; i < b->history.count; i++) {
        struct history_event *e = &b->history.events[i];

        if (e->value == 20 && e->offset != HISTORY_NO_OFFSET)
            e->offset = offset_of(18);
    }
}

static void replicas_differ(struct bench *b)
{
    struct history_event *e = find(b, HISTORY_STORED, 22, 1);

    e->value = 24;
    e->hash = 24 * 977;
}

static void other_offset_answered(struct bench *b)
{
    find(b, HISTORY_SEND, 22, 0)->offset += 40;
}

static void hole(struct bench *b)
{
    drop(b, HISTORY_SEND, 26);
    drop(b, HISTORY_STORED, 26);
    drop(b, HISTORY_GOT, 26);
}

static void against_time(struct bench *b) /* uncertain, asked last, and stands first */
{
    struct history_event *e = find(b, HISTORY_SEND, UNCERTAIN, 0);

    e->invoked_us += 40 * SECOND;
    e->completed_us += 40 * SECOND;
}

static void epoch_back(struct bench *b)
{
    for (unsigned i = 0; i < 2; i++)
        find(b, HISTORY_STORED, 100, i)->epoch = 1;
}

static void epoch_back_in_receipt(struct bench *b)
{
    find(b, HISTORY_GOT, 101, 0)->epoch = 1;
}

static void acked_comes_again(struct bench *b)
{
    (void)got(b, 28, 2, 28 * SECOND + 30 * SECOND, 28 * SECOND + 31 * SECOND);
}

static void inside_window(struct bench *b)
{
    find(b, HISTORY_GOT, AGAIN, 1)->completed_us -= 2 * SECOND;
}

static void inside_window_of_hide(struct bench *b)
{
    find(b, HISTORY_HIDE, HIDDEN, 0)->hidden_ms = 5000;
}

static void attempt_jumps(struct bench *b)
{
    struct history_event *e = find(b, HISTORY_GOT, AGAIN, 1);

    e->attempt = e->told = 3;
    /* what went with the uncertain receive was asked for later: it explains nothing here */
    find(b, HISTORY_ACK, AGAIN, 0)->attempt = 3;
}

static void attempt_twice(struct bench *b)
{
    struct history_event *e = find(b, HISTORY_GOT, AGAIN, 1);

    e->attempt = e->told = 1;
}

static void attempt_misnamed(struct bench *b)
{
    find(b, HISTORY_GOT, AGAIN, 1)->told = 1;
}

static void give_all(struct bench *b) /* the log itself is known, on two replicas */
{
    size_t count = b->history.count;

    for (size_t i = 0; i < count; i++) {
        for (uint32_t replica = 0; replica < 2; replica++) {
            struct history_event got = b->history.events[i];

            if (got.kind != HISTORY_GOT)
                continue;
            struct history_event *e = history_add(&b->history, HISTORY_GIVEN);
            *e = got;
            e->kind = HISTORY_GIVEN;
            e->process = replica;
            if (got.value == SKIPPED) { /* the one that nobody saw */
                e = history_add(&b->history, HISTORY_GIVEN);
                *e = got;
                e->kind = HISTORY_GIVEN;
                e->process = replica;
                e->attempt = 1;
            }
        }
    }
}

static void attempt_jumps_in_log(struct bench *b)
{
    give_all(b);
    for (unsigned i = 0; i < 2; i++)
        find(b, HISTORY_GIVEN, AGAIN, 2 + i)->attempt = 3;
    find(b, HISTORY_GOT, AGAIN, 1)->attempt = find(b, HISTORY_GOT, AGAIN, 1)->told = 3;
}

static void attempt_twice_in_log(struct bench *b)
{
    give_all(b);
    struct history_event again = *find(b, HISTORY_GIVEN, 5, 0);
    *history_add(&b->history, HISTORY_GIVEN) = again;
}

static void given_in_no_log(struct bench *b)
{
    give_all(b);
    drop(b, HISTORY_GIVEN, 6);
}

static void two_records(struct bench *b) /* a second record behind the last of its queue */
{
    struct history_event *e = add(b, HISTORY_STORED, RETRIED, 0, 0);

    place(e, VALUES);
    e->offset++;
}

static void retry_other_offset(struct bench *b)
{
    struct history_event *e = find(b, HISTORY_SEND, RETRIED, 0);

    e->outcome = HISTORY_OK;
    e->offset = offset_of(RETRIED) + 7;
}

static void dead_too_soon(struct bench *b)
{
    find(b, HISTORY_GOT, DEAD, 2)->attempt = find(b, HISTORY_GOT, DEAD, 2)->told = 2;
    drop(b, HISTORY_RECEIVE, 0); /* no uncertain call may explain it */
    find(b, HISTORY_GOT, DEAD, 1)->attempt = find(b, HISTORY_GOT, DEAD, 1)->told = 1;
}

static void dead_too_soon_in_log(struct bench *b) /* an uncertain receive does not explain that */
{
    find(b, HISTORY_GOT, DEAD, MAX - 1)->kind = HISTORY_RECEIVE;
    give_all(b);
}

static void dead_and_done(struct bench *b)
{
    uint64_t at_us = find(b, HISTORY_GOT, DEAD, MAX - 1)->completed_us + SECOND;

    (void)answer(b, HISTORY_ACK, DEAD, MAX, at_us, at_us + 1000);
}

static void dead_and_delivered(struct bench *b)
{
    (void)got(b, DEAD, 4, 200 * SECOND, 201 * SECOND);
}

static void move_lost(struct bench *b)
{
    size_t kept = 0;

    for (size_t i = 0; i < b->history.count; i++) {
        if (b->history.events[i].topic != b->dead_topic)
            b->history.events[kept++] = b->history.events[i];
    }
    b->history.count = kept;
}

static void moved_twice(struct bench *b)
{
    struct history_event *e = add(b, HISTORY_STORED, DEAD, 0, 0);

    e->topic = b->dead_topic;
    e->shard = 1;
    e->queue = 0;
    e->offset = 1;
}

static const struct {
    const char *name;
    void (*apply)(struct bench *b);
    uint32_t clause;
} ways[] = {
    { "1 drop an ok send", drop_ok_send, 1 },
    { "2 drop after ack", drop_after_ack, 19 },
    { "3 deliver a never-sent message", never_sent, 2 },
    { "4 deliver a failed send", failed_is_there, 2 },
    { "5 flip a payload byte", flipped_byte, 2 },
    { "another topic", other_topic, 2 },
    { "never came to a group", never_came, 3 },
    { "never done in a group", never_done, 3 },
    { "7 swap two offsets", swap_offsets, 7 },
    { "8 reuse an offset", reuse_offset, 8 },
    { "9 two values under one offset", replicas_differ, 8 },
    { "another offset answered", other_offset_answered, 8 },
    { "a hole", hole, 8 },
    { "10 offset order against real time", against_time, 7 },
    { "11 epoch regress of a send", epoch_back, 15 },
    { "11 epoch regress of a receive", epoch_back_in_receipt, 15 },
    { "12 ack, then redeliver", acked_comes_again, 4 },
    { "13 redeliver inside the window", inside_window, 6 },
    { "13 redeliver inside a hide's window", inside_window_of_hide, 6 },
    { "14 attempt not +1", attempt_jumps, 5 },
    { "an attempt twice", attempt_twice, 5 },
    { "an attempt misnamed", attempt_misnamed, 5 },
    { "14 attempt not +1 in the log", attempt_jumps_in_log, 5 },
    { "an attempt twice in the log", attempt_twice_in_log, 5 },
    { "given and in no log", given_in_no_log, 19 },
    { "18 dedupe twice", two_records, 9 },
    { "19 a retry returns another offset", retry_other_offset, 9 },
    { "27 DLQ too soon", dead_too_soon, 12 },
    { "27 DLQ too soon in the log", dead_too_soon_in_log, 12 },
    { "28 in the DLQ and done", dead_and_done, 12 },
    { "28 in the DLQ and in the main topic", dead_and_delivered, 12 },
    { "29 DLQ move lost", move_lost, 12 },
    { "a DLQ move twice", moved_twice, 12 },
};

Test(check, a_sound_history_passes)
{
    struct bench b;
    struct check_report report;

    sound(&b);
    check_history(&b.history, &report);
    cr_expect_eq(
        report.breach_count, 0, "C%u: %s", report.breaches[0].clause, report.breaches[0].text);
    cr_expect_eq(report.sends_ok, VALUES - 3);
    cr_expect_eq(report.sends_uncertain, 3);
    cr_expect_eq(report.sends_failed, 1);
    cr_expect_gt(report.again, 3);
    cr_expect_eq(report.dead, 1);
    give_all(&b);
    check_history(&b.history, &report);
    cr_expect_eq(report.breach_count, 0, "with the log: C%u: %s", report.breaches[0].clause,
        report.breaches[0].text);
    finish(&b);
}

/* The answer to a change of the invisible time was lost: it may have made the last delivery short,
 * and then an acknowledgement with the old receipt comes after the message was buried. */
Test(check, a_change_uncertain_may_have_ended_a_delivery)
{
    for (unsigned is_known = 0; is_known < 2; is_known++) {
        struct bench b;
        struct check_report report;

        sound(&b);
        uint64_t at_us = find(&b, HISTORY_GOT, DEAD, MAX - 1)->completed_us;
        struct history_event *hide = answer(&b, HISTORY_HIDE, DEAD, MAX, at_us, at_us + SECOND);
        hide->hidden_ms = is_known ? 9000 : 1000;
        hide->outcome = is_known ? HISTORY_OK : HISTORY_INFO;
        (void)answer(&b, HISTORY_ACK, DEAD, MAX, at_us + 3 * SECOND, at_us + 4 * SECOND);
        check_history(&b.history, &report);
        cr_expect_eq(report.of_clause[12], is_known);
        finish(&b);
    }
}

/* A shard's answer was lost between two nodes, and the receive ended well with what another shard
 * had. No client knows of that attempt. */
Test(check, the_log_alone_may_know_the_last_attempt)
{
    struct bench b;
    struct check_report report;

    sound(&b);
    give_all(&b);
    find(&b, HISTORY_GOT, DEAD, MAX - 1)->kind = HISTORY_RECEIVE;
    drop(&b, HISTORY_RECEIVE, DEAD);
    drop(&b, HISTORY_RECEIVE, 0);
    check_history(&b.history, &report);
    cr_expect_eq(report.breach_count, 0, "%s", report.breaches[0].text);
    finish(&b);
}

Test(check, each_broken_history_is_named)
{
    for (size_t i = 0; i < ARRAY_COUNT(ways); i++) {
        struct bench b;
        struct check_report report;

        sound(&b);
        ways[i].apply(&b);
        check_history(&b.history, &report);
        cr_expect_gt(report.of_clause[ways[i].clause], 0, "%s: C%u says nothing, the first is %s",
            ways[i].name, ways[i].clause, report.breaches[0].text);
        finish(&b);
    }
}

/* What is written is read as it was, and judged alike. */
Test(check, lines_keep_everything)
{
    struct bench b;
    struct history again;
    char *text = NULL, error[256] = "";
    size_t text_bytes = 0;

    sound(&b);
    FILE *out = open_memstream(&text, &text_bytes);
    history_write(&b.history, out);
    (void)fclose(out);
    history_init(&again, &b.mem);
    cr_assert_eq(history_read(&again, bytes_make(text, text_bytes), error), STATUS_OK, "%s", error);
    cr_assert_eq(again.count, b.history.count);
    /* The line of a group or of a stored message has no times; all else is equal. */
    struct check_report report;
    check_history(&again, &report);
    cr_expect_eq(report.breach_count, 0, "%s", report.breaches[0].text);
    for (size_t i = 0; i < again.count; i++) {
        const struct history_event *a = &b.history.events[i], *c = &again.events[i];

        cr_expect_str_eq(
            history_name_text(&b.history, a->topic), history_name_text(&again, c->topic));
        cr_expect_eq(a->hash * (a->kind != HISTORY_RECEIVE && a->kind != HISTORY_GROUP &&
                                   a->kind != HISTORY_ACK && a->kind != HISTORY_HIDE),
            c->hash);
        cr_expect_eq(a->offset, c->offset);
        cr_expect_eq(a->outcome, c->outcome);
        cr_expect_eq(a->attempt, c->attempt);
    }
    history_deinit(&again);
    free(text);
    finish(&b);
}

Test(check, bad_lines_are_refused_with_their_number)
{
    static const char *const bad[] = { "{\"f\":\"send\"}\n{\"f\":\"sent\"}\n",
        "{\"f\":\"send\"}\nno json\n", "{\"f\":\"send\"}\n{\"f\":\"got\",\"hash\":\"12\"}\n",
        "{\"f\":\"send\"}\n{\"f\":\"got\",\"o\":\"maybe\"}" };

    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        struct mem mem;
        struct history history;
        char error[256] = "";

        mem_init(&mem, 0);
        history_init(&history, &mem);
        cr_expect_eq(history_read(&history, bytes_from_text(bad[i]), error), STATUS_INVALID);
        cr_expect(strncmp(error, "line 2: ", 8) == 0, "%s", error);
        history_deinit(&history);
        mem_deinit(&mem);
    }
}
