/* Goal: every rule of append_rounds.h, at its limits. Method: a story is a table of events at given
 * times; after each one the answer, the members that became ready and the timer are compared. */
#include <criterion/criterion.h>

#include "base/base.h"
#include "compute/shard/log/core/append_rounds.h"

enum event { ASK, CLOSED, SENT, DURABLE, LEAVE, WAKE, HAS_PLACE, PATIENT };
enum { A, B, C, MEMBER_COUNT };

struct row {
    uint64_t at_us;
    enum event event;
    uint32_t member;
    uint32_t value;    /* ASK, CLOSED: records; DURABLE: the ticket; PATIENT: yes or no */
    uint32_t answer;   /* ASK, HAS_PLACE: yes or no; CLOSED: the ticket */
    const char *ready; /* in their order */
    uint64_t wake_at_us;
};

static uint32_t apply(
    struct append_rounds *rounds, struct append_member *member, const struct row *row)
{
    uint64_t now_ns = row->at_us * 1000;

    switch (row->event) {
    case ASK:
        return append_rounds_may_close(rounds, member, row->value, now_ns);
    case CLOSED:
        return append_rounds_closed(rounds, member, row->value, now_ns);
    case HAS_PLACE:
        return append_rounds_has_place(member);
    case PATIENT:
        member->patience_ns = row->value * APPEND_PATIENCE_NS;
        break;
    case SENT:
        append_rounds_sent(rounds);
        break;
    case DURABLE:
        append_rounds_durable(rounds, member, (uint8_t)row->value, now_ns);
        break;
    case LEAVE:
        append_rounds_leave(rounds, member, now_ns);
        break;
    case WAKE:
        append_rounds_wake(rounds, now_ns);
        break;
    }
    return 0;
}

static void play(const struct row *rows, size_t count)
{
    struct append_rounds rounds = { 0 };
    struct append_member members[MEMBER_COUNT] = { 0 };

    for (size_t i = 0; i < count; i++) {
        uint32_t answer = apply(&rounds, &members[rows[i].member], &rows[i]);
        char ready[MEMBER_COUNT + 1] = "";
        struct append_member *member;

        for (size_t n = 0; (member = append_rounds_take_ready(&rounds)) != NULL; n++)
            ready[n] = (char)('A' + (member - members));
        cr_assert_eq(answer, rows[i].answer, "row %zu", i);
        cr_assert_str_eq(ready, rows[i].ready, "row %zu", i);
        cr_assert_eq(rounds.wake_at_ns, rows[i].wake_at_us * 1000, "row %zu", i);
    }
}

Test(append_rounds, blocks_of_a_turn_close_together_and_the_next_when_all_are_durable)
{
    static const struct row rows[] = {
        { 100, ASK, A, 1, true, "", 0 },
        { 100, CLOSED, A, 1, 2, "", 0 },
        { 100, ASK, B, 1, true, "", 0 }, /* it joins: nothing has left */
        { 100, CLOSED, B, 1, 2, "", 0 },
        { 100, ASK, B, 1, false, "", 5100 }, /* once a round */
        { 100, SENT, A, 0, 0, "", 5100 },
        { 200, ASK, C, 20, false, "", 5100 },
        { 210, ASK, C, 21, false, "", 5100 }, /* its records count once */
        { 300, DURABLE, A, 2, 0, "", 5100 },
        { 400, DURABLE, B, 2, 0, "BC", 0 },
        { 400, ASK, C, 21, true, "", 0 },
    };

    play(rows, ARRAY_COUNT(rows));
}

Test(append_rounds, a_second_round_begins_with_32_records_and_a_third_never)
{
    static const struct row rows[] = {
        { 100, CLOSED, A, 40, 2, "", 0 },
        { 100, SENT, A, 0, 0, "", 0 },
        { 200, ASK, B, 20, false, "", 5100 },
        { 200, ASK, A, 11, false, "", 5100 },
        { 200, ASK, A, 12, true, "B", 0 },
        { 200, HAS_PLACE, A, 0, true, "", 0 },
        { 200, CLOSED, A, 12, 1, "", 0 },
        { 200, HAS_PLACE, A, 0, false, "", 0 },
        { 200, SENT, A, 0, 0, "", 0 },
        { 300, ASK, C, 1000, false, "", 5100 },
        { 300, CLOSED, B, 1, 0, "", 5100 }, /* for another reason: it counts nowhere */
        { 350, DURABLE, B, 0, 0, "", 5100 },
        { 400, DURABLE, A, 2, 0, "C", 0 },
        { 400, ASK, C, 42, false, "", 5200 }, /* 130 are usual now: a third is 43 */
        { 400, ASK, C, 43, true, "", 0 },
    };

    play(rows, ARRAY_COUNT(rows));
}

Test(append_rounds, a_silent_member_holds_the_others_back_once)
{
    static const struct row rows[] = {
        { 100, CLOSED, A, 1, 2, "", 0 },
        { 100, SENT, A, 0, 0, "", 0 },
        { 200, ASK, B, 1, false, "", 5100 },
        { 5099, WAKE, A, 0, 0, "", 5100 },
        { 5100, WAKE, A, 0, 0, "B", 0 },
        { 5100, ASK, B, 1, true, "", 0 },
        { 5100, CLOSED, B, 1, 1, "", 0 },
        { 5100, SENT, A, 0, 0, "", 0 },
        { 5200, DURABLE, B, 1, 0, "", 0 },
        { 5200, ASK, B, 1, true, "", 0 },
        { 5200, CLOSED, B, 1, 2, "", 0 },
        { 5200, CLOSED, A, 1, 0, "", 0 }, /* its place is taken by the old round */
        { 5200, SENT, A, 0, 0, "", 0 },
        { 5300, ASK, C, 1, false, "", 10200 },
        { 5400, DURABLE, A, 2, 0, "", 10200 }, /* late: it does not end the new one */
        { 5500, DURABLE, B, 2, 0, "C", 0 },
    };

    play(rows, ARRAY_COUNT(rows));
}

Test(append_rounds, large_rounds_wait_for_their_like_and_small_ones_for_nothing)
{
    static const struct row small[] = {
        { 100, CLOSED, A, 63, 2, "", 0 },
        { 500, DURABLE, A, 2, 0, "", 0 }, /* 7 are usual */
        { 500, ASK, B, 1, true, "", 0 },
    };
    static const struct row large[] = {
        { 100, CLOSED, A, 64, 2, "", 0 },
        { 500, DURABLE, A, 2, 0, "", 0 },   /* 8 are usual */
        { 500, ASK, B, 1, false, "", 700 }, /* half as long as it took */
        { 510, ASK, C, 3, false, "", 700 },
        { 520, ASK, A, 1, true, "BC", 0 }, /* five eighths */
        { 520, CLOSED, A, 8, 1, "", 0 },
        { 3000, DURABLE, A, 1, 0, "", 0 },
        { 3000, ASK, B, 1, false, "", 3500 }, /* 0.5 ms at most */
        { 3500, WAKE, A, 0, 0, "B", 0 },
        { 3500, ASK, B, 1, true, "", 0 },
    };

    play(small, ARRAY_COUNT(small));
    play(large, ARRAY_COUNT(large));
}

Test(append_rounds, a_patient_block_goes_with_the_next_round_and_does_not_count)
{
    static const struct row rows[] = {
        { 100, PATIENT, A, true, 0, "", 0 }, { 100, ASK, A, 64, false, "", 2100 },
        { 900, ASK, B, 1, true, "A", 0 }, /* it does not wait for A */
        { 900, CLOSED, B, 1, 2, "", 0 }, { 900, ASK, A, 64, true, "", 0 },
        { 900, CLOSED, A, 64, 2, "", 0 }, { 900, SENT, A, 0, 0, "", 0 },
        { 1000, ASK, A, 64, false, "", 5900 }, /* no second round */
        { 1400, DURABLE, B, 2, 0, "", 5900 }, { 1400, DURABLE, A, 2, 0, "A", 0 },
        { 1400, ASK, A, 64, false, "", 3000 },
        { 1400, ASK, B, 1, true, "A", 0 }, /* rounds are still small */
    };

    play(rows, ARRAY_COUNT(rows));
}

Test(append_rounds, patience_ends)
{
    static const struct row by_time[] = {
        { 100, PATIENT, A, true, 0, "", 0 },
        { 100, ASK, A, 1, false, "", 2100 },
        { 2000, ASK, A, 2, false, "", 2100 }, /* however often it asks */
        { 2100, WAKE, A, 0, 0, "A", 0 },
        { 2100, ASK, A, 2, true, "", 0 },
    };
    static const struct row by_a_send[] = {
        { 100, PATIENT, A, true, 0, "", 0 },
        { 100, ASK, A, 1, false, "", 2100 },
        { 200, PATIENT, A, false, 0, "", 2100 },
        { 200, ASK, A, 2, true, "", 0 },
    };
    static const struct row nobody_waits_as_long[] = {
        { 100, CLOSED, B, 64, 2, "", 0 },
        { 500, DURABLE, B, 2, 0, "", 0 },
        { 500, PATIENT, A, true, 0, "", 0 },
        { 500, ASK, A, 1, false, "", 2500 },
        { 500, ASK, B, 1, false, "", 700 },
    };

    play(by_time, ARRAY_COUNT(by_time));
    play(by_a_send, ARRAY_COUNT(by_a_send));
    play(nobody_waits_as_long, ARRAY_COUNT(nobody_waits_as_long));
}

Test(append_rounds, nobody_waits_for_a_member_that_left)
{
    static const struct row rows[] = {
        { 100, CLOSED, A, 1, 2, "", 0 },
        { 100, SENT, A, 0, 0, "", 0 },
        { 200, ASK, B, 1, false, "", 5100 },
        { 300, LEAVE, B, 0, 0, "", 0 },
        { 400, ASK, C, 1, false, "", 5100 },
        { 500, LEAVE, A, 0, 0, "C", 0 },
        { 600, DURABLE, A, 2, 0, "", 0 },
    };

    play(rows, ARRAY_COUNT(rows));
}
