/* C4 C5 C6: the deliveries of one message to one group, in the order in which they completed. */
#include "cluster-tests/checkers/check_private.h"

#define U64(x) ((unsigned long long)(x))

/* [first, end) of deliveries: one message, one group. */
struct delivery_story {
    struct check *check;
    check_ref *got;
    size_t count;
    check_ref *answers; /* ACK, HIDE */
    size_t answer_count;
    check_ref *given; /* as the log has them, by attempt */
    size_t given_count;
    char name[160];
};

/* C4: after the ack's ok no receive that is invoked gets it. */
static void acked_stays(const struct delivery_story *story)
{
    uint64_t acked_us = UINT64_MAX;

    for (size_t i = 0; i < story->answer_count; i++) {
        check_ref answer = story->answers[i];

        if (answer->kind == HISTORY_ACK && answer->outcome == HISTORY_OK &&
            answer->completed_us < acked_us)
            acked_us = answer->completed_us;
    }
    for (size_t i = 0; i < story->count; i++) {
        if (story->got[i]->invoked_us > acked_us)
            check_breach(story->check, 4, "%s came as attempt %u, asked %llu us after its ack's ok",
                story->name, story->got[i]->attempt, U64(story->got[i]->invoked_us - acked_us));
    }
}

/* A receive with the attempt id of an earlier one gets the same attempt again. */
static bool is_repetition(check_ref a, check_ref b)
{
    return a->asked != 0 && a->asked == b->asked;
}

/* C5: each attempt once; a number that nobody saw was taken by a receive of unknown outcome, unless
 * the log itself is here and says more. */
static void attempts_grow(const struct delivery_story *story)
{
    uint32_t highest = 0;

    for (size_t i = 0; i < story->count; i++) {
        check_ref got = story->got[i];

        if (got->told != 0 && got->told != got->attempt)
            check_breach(story->check, 5, "%s says attempt %u, its receipt %u", story->name,
                got->told, got->attempt);
        for (size_t k = 0; k < i; k++) {
            if (story->got[k]->attempt == got->attempt && !is_repetition(story->got[k], got))
                check_breach(
                    story->check, 5, "%s came twice as attempt %u", story->name, got->attempt);
        }
        if (got->attempt > highest + 1 && story->check->given.count == 0 &&
            !story->check->history->is_log_trimmed) {
            bool is_later = false; /* completed out of order */

            for (size_t k = i + 1; k < story->count; k++)
                is_later |= story->got[k]->attempt == highest + 1;
            if (!is_later && !check_has_uncertain(story->check, got->group, got->completed_us))
                check_breach(story->check, 5, "%s came as attempt %u after attempt %u", story->name,
                    got->attempt, highest);
        }
        if (got->attempt > highest)
            highest = got->attempt;
    }
}

/* C5 and C19 of what the log says: attempts 1, 2, 3 ..., each once, and nobody was given another.
 */
static void log_agrees(const struct delivery_story *story)
{
    uint32_t highest = 0;

    for (size_t i = 0; i < story->given_count; i++) {
        check_ref given = story->given[i];

        for (size_t k = i; k > 0 && story->given[k - 1]->attempt == given->attempt; k--) {
            if (story->given[k - 1]->process == given->process &&
                !is_repetition(story->given[k - 1], given))
                check_breach(story->check, 5, "%s stands twice in the log as attempt %u",
                    story->name, given->attempt);
        }
        if (given->attempt > highest + 1)
            check_breach(story->check, 5, "%s stands in the log as attempt %u after attempt %u",
                story->name, given->attempt, highest);
        highest = given->attempt;
    }
    for (size_t i = 0; i < story->count && story->check->given.count > 0; i++) {
        bool is_there = false;

        for (size_t k = 0; k < story->given_count; k++)
            is_there |= story->given[k]->attempt == story->got[i]->attempt;
        if (!is_there)
            check_breach(story->check, 19, "%s came as attempt %u, and no log knows it",
                story->name, story->got[i]->attempt);
    }
}

/* When this delivery stops to hide its message, at the earliest: an answered change holds, one
 * of unknown outcome may have made it short, and may still do so after a later one was answered:
 * a request waits
 * for as long as the node that it went to is paused. `answers` are sorted by when they were asked
 * for. */
uint64_t check_hidden_until_us(check_ref got, const check_ref *answers, size_t count)
{
    uint64_t until_us = got->invoked_us + got->hidden_ms * 1000u;
    uint64_t uncertain_us = UINT64_MAX; /* the shortest that may come late */

    for (size_t i = 0; i < count; i++) {
        check_ref answer = answers[i];
        uint64_t hide_us = answer->invoked_us + answer->hidden_ms * 1000u;

        if (answer->kind != HISTORY_HIDE || answer->attempt != got->attempt)
            continue;
        if (answer->outcome == HISTORY_INFO) {
            uncertain_us = u64_min(uncertain_us, answer->hidden_ms * 1000u);
            until_us = u64_min(until_us, hide_us);
        } else if (answer->outcome == HISTORY_OK) {
            until_us = uncertain_us == UINT64_MAX
                           ? hide_us
                           : u64_min(hide_us, answer->invoked_us + uncertain_us);
        }
    }
    return until_us;
}

/* C6: no other delivery completes before. */
static void exclusive(const struct delivery_story *story)
{
    for (size_t i = 0; i < story->count; i++) {
        check_ref got = story->got[i];
        uint64_t until_us = got->hidden_ms == 0
                                ? 0
                                : check_hidden_until_us(got, story->answers, story->answer_count);

        for (size_t k = 0; k < story->count; k++) {
            check_ref next = story->got[k];

            if (next->attempt > got->attempt &&
                next->completed_us + story->check->history->slack_us < until_us)
                check_breach(story->check, 6,
                    "%s came as attempt %u %llu us before attempt %u's invisible time was over",
                    story->name, next->attempt, U64(until_us - next->completed_us), got->attempt);
        }
    }
}

void check_delivery_run(struct check *check)
{
    const struct check_list *list = &check->deliveries;

    for (size_t first = 0; first < list->count;) {
        struct delivery_story story = { .check = check, .got = &list->at[first] };
        size_t from, end;
        char place[96];

        while (first + story.count < list->count &&
               check_compare_delivery(story.got[0], list->at[first + story.count]) == 0)
            story.count++;
        check_range(&check->answers, check_compare_delivery, story.got[0], &from, &end);
        story.answers = &check->answers.at[from];
        story.answer_count = end - from;
        check_range(&check->given, check_compare_delivery, story.got[0], &from, &end);
        story.given = &check->given.at[from];
        story.given_count = end - from;
        (void)snprintf(story.name, sizeof(story.name), "%s of group %.50s",
            check_place(check, story.got[0], place),
            history_name_text(check->history, story.got[0]->group));
        first += story.count;
        if (check_is_rewound(check, story.got[0]))
            continue;
        acked_stays(&story);
        attempts_grow(&story);
        log_agrees(&story);
        exclusive(&story);
    }
}
