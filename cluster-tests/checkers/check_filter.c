/* What a consumer has chosen. C3: it gets nothing that its filter or its subscriptions leave out.
 * Its group may skip a message only at a time at which none of its live filters wants it, and a
 * filter is live for 60 s after a poll.
 *
 * C7 for lite topics: no message passes an earlier one of its lite topic that waited for the whole
 * of its receive. A message has waited if its send was answered before that receive began, and its
 * first attempt went to a receive that began after that one had ended. */
#include "cluster-tests/checkers/check_private.h"

#define U64(value) ((unsigned long long)(value))
#define LIVE_US    60000000u

bool check_filter_skips(check_ref chooser, uint64_t value)
{
    return (chooser->skips >> (value % HISTORY_LABELS) & 1) != 0;
}

/* From `from_us` on, some filter that wants the value is live without a break until the result.
 * *last_us is when the group's last poll ended, or 0. */
static uint64_t live_until_us(
    const struct check *check, check_ref group, uint64_t value, uint64_t from_us, uint64_t *last_us)
{
    uint64_t live_us = 0;

    *last_us = 0;
    for (size_t i = 0; i < check->polls.count; i++) {
        check_ref poll = check->polls.at[i];

        if (poll->group != group->group || poll->topic != group->topic)
            continue;
        *last_us = u64_max(*last_us, poll->completed_us);
        if (!check_filter_skips(poll, value) && poll->completed_us <= u64_max(live_us, from_us))
            live_us = u64_max(live_us, poll->invoked_us + LIVE_US);
    }
    return live_us;
}

bool check_filter_owes(const struct check *check, check_ref group, check_ref send)
{
    uint64_t last_us;
    size_t first, end;

    check_range(&check->sends, check_compare_value, send, &first, &end);
    uint64_t sent_us = check->sends.at[first]->invoked_us;
    uint64_t live_us = live_until_us(check, group, send->value, sent_us, &last_us);
    return last_us == 0 || live_us >= u64_max(last_us, sent_us);
}

uint64_t check_filter_expiry_us(const struct check *check, check_ref group, check_ref got)
{
    uint64_t last_us, own_us = got->invoked_us + LIVE_US; /* its receive was a poll too */
    uint64_t live_us = live_until_us(check, group, got->value, own_us, &last_us);

    return last_us == 0 ? UINT64_MAX : u64_max(live_us, own_us);
}

static bool was_sent_before(const struct check *check, check_ref got, uint64_t us)
{
    size_t first, end;

    check_range(&check->sends, check_compare_value, got, &first, &end);
    for (; first < end; first++) {
        check_ref send = check->sends.at[first];

        if (send->outcome == HISTORY_OK && send->completed_us < us)
            return true;
    }
    return false;
}

static bool goes_before(check_ref a, check_ref b)
{
    return a->queue == b->queue && a->offset < b->offset;
}

/* Among the deliveries [first, end) of its group and topic. */
static void was_not_passed(struct check *check, check_ref waiting, size_t first, size_t end)
{
    char place[96], other[96];

    for (size_t i = first; i < end; i++) {
        check_ref got = check->deliveries.at[i];

        if (got->completed_us < waiting->invoked_us && goes_before(waiting, got) &&
            was_sent_before(check, waiting, got->invoked_us)) {
            check_breach(check, 7, "%s was given while %s waited, which goes before it",
                check_place(check, got, other), check_place(check, waiting, place));
            return;
        }
    }
}

void check_filter_run(struct check *check)
{
    const struct check_list *all = &check->deliveries;
    char place[96];

    for (size_t i = 0, first = 0, end = 0; i < all->count; i++) {
        check_ref got = all->at[i];

        if (i == end)
            first = i;
        while (end < all->count && all->at[end]->group == got->group &&
               all->at[end]->topic == got->topic)
            end++;
        if (check_filter_skips(got, got->value))
            check_breach(check, 3, "%s, value %llu, was given to a consumer that did not want it",
                check_place(check, got, place), U64(got->value));
        bool is_first = i == first || check_compare_delivery(all->at[i - 1], got) != 0;
        if (is_first && got->attempt == 1 && got->is_lite)
            was_not_passed(check, got, first, end);
    }
}
