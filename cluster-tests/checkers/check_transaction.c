/* C10: transactions, one for each value. Its message is seen only after somebody has asked for the
 * commit, and at one place. It has one outcome. It is rolled back only if somebody asked for that,
 * or if all its checks came to a producer and it may have expired. Checks keep their distance until
 * it is parked, after which each new producer is asked. They come for none that was refused. Where
 * a group was drained none is left open.
 *
 * A check goes to another client than the sender only after the sender was gone for one interval.
 * A check may be long on its way, so the time of its decision is not known. It is a breach only if
 * the sender cannot have been gone for so long at any time between the send and the arrival.
 *
 * That a commit which was answered is durable, and comes to every group, is for C1 and C3: to them
 * a commit is the send. */
#include <stdlib.h>

#include "cluster-tests/checkers/check_private.h"

#define U64(x) ((unsigned long long)(x))

#define CODE_ENDED_OTHERWISE 40008u
#define PACE_PERCENT         95u /* cluster time may run a twentieth faster while it catches up */

/* Times are UINT64_MAX where there was no such event. */
struct transaction {
    const struct check_list *listens; /* of all clients, by client and beginning */
    check_ref half;                   /* its first try */
    bool is_stored, may_be_stored;    /* by the answers to its half message */
    uint64_t commit_us, rollback_us;  /* the first that was not refused was invoked */
    check_ref committed, rolled_back; /* answered ok */
    check_ref no_commit, no_rollback; /* refused, for it had ended otherwise; the first */
    uint32_t check_count;
};

static int sort_events(const void *left, const void *right)
{
    check_ref a = *(const check_ref *)left, b = *(const check_ref *)right;

    if (a->value != b->value)
        return a->value < b->value ? -1 : 1;
    if ((a->kind == HISTORY_HALF) != (b->kind == HISTORY_HALF))
        return a->kind == HISTORY_HALF ? -1 : 1;
    if (a->invoked_us != b->invoked_us)
        return a->invoked_us < b->invoked_us ? -1 : 1;
    return a < b ? -1 : a > b;
}

static int compare_client(check_ref a, check_ref b)
{
    return (a->key > b->key) - (a->key < b->key);
}

static int sort_listens(const void *left, const void *right)
{
    check_ref a = *(const check_ref *)left, b = *(const check_ref *)right;

    if (a->key != b->key)
        return compare_client(a, b);
    if (a->invoked_us != b->invoked_us)
        return a->invoked_us < b->invoked_us ? -1 : 1;
    return a < b ? -1 : a > b;
}

/* The longest time between the send and `until_us` in which the sender may have been gone. */
static uint64_t longest_absence_us(const struct transaction *t, uint64_t until_us)
{
    uint64_t present_us = t->half->invoked_us, longest_us = 0;
    size_t first, end;

    check_range(t->listens, compare_client, t->half, &first, &end);
    for (size_t i = first; i < end && t->listens->at[i]->invoked_us < until_us; i++) {
        check_ref span = t->listens->at[i];

        longest_us = u64_max(longest_us, span->invoked_us - u64_min(span->invoked_us, present_us));
        present_us = u64_max(present_us, span->completed_us);
    }
    return u64_max(longest_us, until_us - u64_min(until_us, present_us));
}

static void judge_stranger(struct check *check, const struct transaction *t, check_ref asked)
{
    if (t->half->key == 0 || asked->key == 0 || asked->key == t->half->key)
        return;
    uint64_t absence_us = longest_absence_us(t, asked->invoked_us);
    if (absence_us + check->history->slack_us < t->half->interval_ms * 10 * PACE_PERCENT)
        check_breach(check, 10,
            "value %llu was checked at client %llu, though its sender %llu was gone for at most "
            "%llu ms",
            U64(asked->value), U64(asked->key), U64(t->half->key), U64(absence_us / 1000));
}

static void take_end(struct transaction *t, check_ref end)
{
    bool is_commit = end->kind == HISTORY_HALF_COMMIT;
    uint64_t *asked_us = is_commit ? &t->commit_us : &t->rollback_us;
    check_ref *refused = is_commit ? &t->no_commit : &t->no_rollback;

    if (end->outcome != HISTORY_FAIL)
        *asked_us = u64_min(*asked_us, end->invoked_us);
    if (end->outcome == HISTORY_OK)
        *(is_commit ? &t->committed : &t->rolled_back) = end;
    if (end->outcome == HISTORY_FAIL && end->code == CODE_ENDED_OTHERWISE &&
        (*refused == NULL || end->completed_us < (*refused)->completed_us))
        *refused = end;
}

/* Checks may be long on their way, and come together: the n-th is held to its earliest time. */
static void take_check(struct check *check, struct transaction *t, check_ref asked)
{
    uint64_t after_ms = t->half->hidden_ms + t->check_count++ * t->half->interval_ms;
    uint64_t earliest_us = t->half->invoked_us + after_ms * 10 * PACE_PERCENT;
    bool may_be_parked = t->half->max > 0 && t->check_count > t->half->max;

    if (may_be_parked) /* that happens one interval after the last check */
        earliest_us =
            t->half->invoked_us +
            (t->half->hidden_ms + t->half->max * t->half->interval_ms) * 10 * PACE_PERCENT;
    if (asked->invoked_us + check->history->slack_us < earliest_us)
        check_breach(check, 10, "check %u of value %llu came %llu ms after its send, not %llu",
            t->check_count, U64(asked->value),
            U64((asked->invoked_us - u64_min(asked->invoked_us, t->half->invoked_us)) / 1000),
            U64(after_ms));
    if (asked->hash != t->half->hash || asked->topic != t->half->topic)
        check_breach(check, 10, "a check of value %llu is not what was sent", U64(asked->value));
    if (!t->may_be_stored)
        check_breach(check, 10, "value %llu was refused, and is checked", U64(asked->value));
    judge_stranger(check, t, asked);
}

/* True: somebody got it, or it is in its topic on a disk. */
static bool judge_seen(struct check *check, const struct transaction *t)
{
    check_ref seen = NULL;
    char before[96], now[96];
    size_t first, end;

    check_range(&check->values, check_compare_value, t->half, &first, &end);
    for (size_t i = first; i < end; i++) {
        check_ref found = check->values.at[i];
        uint64_t seen_us = found->kind == HISTORY_GOT ? found->completed_us : UINT64_MAX - 1;

        if (found->topic != t->half->topic)
            continue;
        if (t->commit_us > seen_us)
            check_breach(check, 10, "value %llu was at %s before anybody committed it",
                U64(found->value), check_place(check, found, now));
        else if (seen != NULL && check_compare_place(seen, found) != 0)
            check_breach(check, 10, "value %llu was committed twice: to %s and to %s",
                U64(found->value), check_place(check, seen, before),
                check_place(check, found, now));
        seen = found;
    }
    return seen != NULL;
}

static bool is_drained(const struct check *check, uint32_t topic)
{
    for (size_t i = 0; i < check->groups.count; i++) {
        if (check->groups.at[i]->topic == topic && check->groups.at[i]->is_drained)
            return true;
    }
    return false;
}

static void judge(struct check *check, const struct transaction *t)
{
    bool is_seen = judge_seen(check, t);
    bool is_committed = is_seen || t->committed != NULL || t->no_rollback != NULL;
    bool is_rolled_back = t->rolled_back != NULL || t->no_commit != NULL;
    bool has_all_checks = t->half->max > 0 && t->check_count >= t->half->max;
    uint64_t value = t->half->value;

    if (is_committed && is_rolled_back)
        check_breach(check, 10, "value %llu was committed and rolled back", U64(value));
    if (t->no_commit != NULL && t->rollback_us > t->no_commit->completed_us &&
        (!has_all_checks || check->history->keeps_parked))
        check_breach(check, 10,
            "value %llu was rolled back, though nobody asked for that and %u of %u checks came",
            U64(value), t->check_count, t->half->max);
    if (t->no_rollback != NULL && t->commit_us > t->no_rollback->completed_us)
        check_breach(
            check, 10, "value %llu was committed, though nobody asked for that", U64(value));
    if (t->is_stored && !is_committed && !is_rolled_back && !has_all_checks &&
        u64_min(t->commit_us, t->rollback_us) == UINT64_MAX && is_drained(check, t->half->topic))
        check_breach(check, 10, "value %llu is open at the end, after %u checks", U64(value),
            t->check_count);
}

/* The events of one value, in their order. */
static void judge_value(
    struct check *check, const struct check_list *listens, const check_ref *events, size_t count)
{
    struct transaction t = {
        .listens = listens, .half = events[0], .commit_us = UINT64_MAX, .rollback_us = UINT64_MAX
    };

    if (t.half->kind != HISTORY_HALF) {
        check_breach(check, 10, "value %llu was never sent as a half message", U64(t.half->value));
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (events[i]->kind == HISTORY_HALF) {
            t.is_stored |= events[i]->outcome == HISTORY_OK;
            t.may_be_stored |= events[i]->outcome != HISTORY_FAIL;
        } else if (events[i]->kind == HISTORY_CHECK) {
            take_check(check, &t, events[i]);
        } else {
            take_end(&t, events[i]);
        }
    }
    judge(check, &t);
}

void check_transaction_run(struct check *check)
{
    const struct history *history = check->history;
    check_ref *events =
        (check_ref *)mem_alloc(history->mem, (history->count + 1) * sizeof(check_ref));
    struct check_list listens = { .at = (check_ref *)mem_alloc(
                                      history->mem, (history->count + 1) * sizeof(check_ref)) };
    size_t count = 0;

    for (size_t i = 0; i < history->count; i++) {
        uint8_t kind = history->events[i].kind;

        if (kind == HISTORY_HALF || kind == HISTORY_HALF_COMMIT || kind == HISTORY_HALF_ROLLBACK ||
            kind == HISTORY_CHECK)
            events[count++] = &history->events[i];
        else if (kind == HISTORY_LISTEN)
            listens.at[listens.count++] = &history->events[i];
    }
    qsort(events, count, sizeof(check_ref), sort_events);
    qsort(listens.at, listens.count, sizeof(check_ref), sort_listens);
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && events[end]->value == events[first]->value)
            end++;
        judge_value(check, &listens, events + first, end - first);
    }
    mem_free(history->mem, listens.at);
    mem_free(history->mem, events);
}
