/* What a consumer has chosen. C3: it gets nothing that its filter or its subscriptions leave out.
 * C10, where the order is not that of message groups: no message passes one that waited for the
 * whole of its receive, and has a higher priority in the same shard, or stands before it in the
 * same lite topic. A message has waited if its send was answered before that receive began, and its
 * first attempt went to a receive that began after that one had ended. */
#include "cluster-tests/checkers/check_private.h"

#define U64(value) ((unsigned long long)(value))

bool check_filter_skips(check_ref chooser, uint64_t value)
{
    return (chooser->skips >> (value % HISTORY_LABELS) & 1) != 0;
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
    if (a->is_lite)
        return a->queue == b->queue && a->offset < b->offset;
    return a->shard == b->shard && a->rank > b->rank;
}

/* Among the deliveries [first, end) of its group and topic. */
static void was_not_passed(struct check *check, check_ref waiting, size_t first, size_t end)
{
    char place[96], other[96];

    for (size_t i = first; i < end; i++) {
        check_ref got = check->deliveries.at[i];

        if (got->completed_us < waiting->invoked_us && goes_before(waiting, got) &&
            was_sent_before(check, waiting, got->invoked_us)) {
            check_breach(check, 10, "%s was given while %s waited, which goes before it",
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
        if (is_first && got->attempt == 1 && (got->rank > 1 || got->is_lite))
            was_not_passed(check, got, first, end);
    }
}
