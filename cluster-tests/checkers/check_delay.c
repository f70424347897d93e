/* C11: a message with a due time does not come before it, one that was recalled never comes, and
 * where the history has a bound for it none becomes due later than that. */
#include "cluster-tests/checkers/check_private.h"

#define U64(x) ((unsigned long long)(x))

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

void check_delay_run(struct check *check)
{
    for (size_t i = 0; i < check->deliveries.count; i++)
        on_time(check, check->deliveries.at[i]);
    for (size_t i = 0; i < check->recalls.count; i++) {
        if (check->recalls.at[i]->outcome == HISTORY_OK)
            stays_away(check, check->recalls.at[i]);
    }
}
