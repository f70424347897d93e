/* C11: a message with a due time does not come before it, one that was recalled never comes, and
 * where the history has a bound for it none becomes due later than that. In a queue they stand by
 * due time, and those of one millisecond in the order of their sends. */
#include "cluster-tests/checkers/check_private.h"

#define U64(x) ((unsigned long long)(x))
/* Cluster time may be ahead of the clients' clock for a moment in which no delivery shows it. */
#define AHEAD_US 1000000u

bool check_may_be_recalled(const struct check *check, check_ref send)
{
    size_t first, end;

    check_range(&check->recalls, check_compare_value, send, &first, &end);
    for (size_t i = first; i < end; i++) {
        if (check->recalls.at[i]->outcome != HISTORY_FAIL)
            return true;
    }
    return false;
}

static void on_time(struct check *check, check_ref got)
{
    const struct history *history = check->history;
    uint64_t due_us = UINT64_MAX, ready_us = 0;
    size_t first, end;

    check_range(&check->sends, check_compare_value, got, &first, &end);
    for (size_t i = first; i < end; i++) {
        check_ref send = check->sends.at[i];

        due_us = u64_min(due_us, send->due_us);
        ready_us = u64_max(ready_us, u64_max(send->due_us, send->completed_us));
    }
    if (first == end || due_us == 0)
        return;
    if (got->completed_us + history->slack_us < due_us)
        check_breach(check, 11, "value %llu came %llu us before its time", U64(got->value),
            U64(due_us - got->completed_us));
    if (history->late_us != 0 && got->topic == check->sends.at[first]->topic &&
        got->stored_us > ready_us + history->late_us)
        check_breach(check, 11, "value %llu became due %llu us after its time", U64(got->value),
            U64(got->stored_us - ready_us));
}

/* A handle takes back what one try has stored. Another try may have stored it once more. */
static void stays_away(struct check *check, check_ref recall)
{
    size_t first, end, try_count = 0;
    char place[96];

    check_range(&check->sends, check_compare_value, recall, &first, &end);
    for (size_t i = first; i < end; i++)
        try_count += check->sends.at[i]->outcome != HISTORY_FAIL;
    check_range(&check->values, check_compare_value, recall, &first, &end);
    if (try_count <= 1 && first < end)
        check_breach(check, 11, "value %llu was recalled and stands at %s", U64(recall->value),
            check_place(check, check->values.at[first], place));
}

/* ---- order ----------------------------------------------------------------------------------- */

/* A message that certainly waited for its time. It was stored between the two other times. */
struct waited {
    check_ref place;
    uint64_t due_ms, invoked_us, completed_us;
};

/* A value at several places was stored by several tries, and the history does not say by which.
 * Of a value that was recalled, the one that stands may be from a try that no event shows. */
static bool stands_once(const struct check *check, check_ref place)
{
    size_t first, end;

    check_range(&check->values, check_compare_value, place, &first, &end);
    for (size_t i = first; i < end; i++) {
        if (check->values.at[i]->topic == place->topic &&
            check_compare_place(check->values.at[i], place) != 0)
            return false;
    }
    return !check_may_be_recalled(check, place);
}

/* An uncertain try may be stored at any later time, also when the message is due already. Such a
 * message enters its queue at once, so it has no order. */
static bool has_waited(const struct check *check, check_ref place, struct waited *out)
{
    size_t first, end;

    *out = (struct waited){ .place = place, .invoked_us = UINT64_MAX };
    check_range(&check->sends, check_compare_value, place, &first, &end);
    for (size_t i = first; i < end; i++) {
        check_ref send = check->sends.at[i];

        if (send->outcome == HISTORY_FAIL)
            continue;
        if (send->outcome != HISTORY_OK || send->topic != place->topic ||
            send->completed_us + check->history->slack_us + AHEAD_US >= send->due_us)
            return false;
        out->due_ms = (send->due_us + 999) / 1000;
        out->invoked_us = u64_min(out->invoked_us, send->invoked_us);
        out->completed_us = u64_max(out->completed_us, send->completed_us);
    }
    return out->due_ms != 0 && stands_once(check, place);
}

/* By the events of its place. Only a delivery tells by when it was in its queue. */
static bool may_overtake(
    const struct check *check, const struct waited *message, size_t first, size_t end)
{
    const struct history *history = check->history;

    if (history->overdue_us == UINT64_MAX)
        return false;
    for (size_t i = first; i < end; i++) {
        check_ref seen = check->places.at[i];

        if (seen->kind == HISTORY_GOT && seen->completed_us + history->slack_us + AHEAD_US <
                                             message->due_ms * 1000 + history->overdue_us)
            return false;
    }
    return true;
}

/* `latest` is the message before this one in the queue that is due last, and then was sent last. */
static void in_order(struct check *check)
{
    struct waited latest = { 0 }, message;
    char place[96];

    for (size_t first = 0, end = 0; first < check->places.count; first = end) {
        check_ref at = check->places.at[first];

        while (end < check->places.count && check_compare_place(check->places.at[end], at) == 0)
            end++;
        if (!has_waited(check, at, &message))
            continue;
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): no place is NULL */
        if (latest.place == NULL || latest.place->topic != at->topic ||
            latest.place->queue != at->queue)
            latest = (struct waited){ .place = at };
        bool is_tie = message.due_ms == latest.due_ms;
        if (message.due_ms < latest.due_ms || (is_tie && message.completed_us < latest.invoked_us))
            check_breach(check, 11, "value %llu at %s was overtaken by value %llu, which %s",
                U64(at->value), check_place(check, at, place), U64(latest.place->value),
                is_tie ? "has the same time and was sent later" : "is due later");
        else if ((!is_tie || message.invoked_us > latest.invoked_us) &&
                 !may_overtake(check, &message, first, end))
            latest = message;
    }
}

void check_delay_run(struct check *check)
{
    if (check->history->overdue_us != 0)
        in_order(check);
    for (size_t i = 0; i < check->deliveries.count; i++)
        on_time(check, check->deliveries.at[i]);
    for (size_t i = 0; i < check->recalls.count; i++) {
        if (check->recalls.at[i]->outcome == HISTORY_OK)
            stays_away(check, check->recalls.at[i]);
    }
}
