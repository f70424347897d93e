/* Searches by id and key. One that went to its end finds each message whose send was answered
 * before it began, unless that may have expired (C1). What it finds is what was sent (C2). */
#include <inttypes.h>

#include "cluster-tests/checkers/check_private.h"

static bool is_owed(check_ref search, check_ref send)
{
    return send->outcome == HISTORY_OK && send->completed_us <= search->invoked_us &&
           (search->hidden_ms == 0 ||
               search->completed_us < send->invoked_us + search->hidden_ms * 1000);
}

static void check_one(struct check *check, check_ref search)
{
    bool was_sent = false, is_missed = false;
    size_t first, end;

    check_range(&check->sends, check_compare_value, search, &first, &end);
    for (size_t i = first; i < end; i++) {
        check_ref send = check->sends.at[i];

        was_sent |= send->outcome != HISTORY_FAIL && send->hash == search->hash;
        is_missed |= search->told == 0 && search->outcome == HISTORY_OK && is_owed(search, send);
    }
    if (is_missed)
        check_breach(check, 1,
            "value %" PRIu64 " was acknowledged, and a search at %" PRIu64 " us did not find it",
            search->value, search->invoked_us);
    if (search->told > 0 && !was_sent)
        check_breach(
            check, 2, "a search for value %" PRIu64 " found what was not sent so", search->value);
}

void check_search_run(struct check *check)
{
    for (size_t i = 0; i < check->history->count; i++) {
        if (check->history->events[i].kind == HISTORY_SEARCH)
            check_one(check, &check->history->events[i]);
    }
}
