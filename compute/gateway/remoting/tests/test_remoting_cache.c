/* Goal: a gateway asks about the caches of consumers that would miss a reset, and about no others.
 * Method: sequences of pulls and commits. */
#include <criterion/criterion.h>

#include "compute/gateway/remoting/core/remoting_cache.h"

#define S UINT64_C(1000000000)

/* The consumer has got the messages 10 to 19 at second 1. */
static struct remoting_cache filled(void)
{
    struct remoting_cache cache = { 0 };

    remoting_cache_on_pull(&cache, 10, S);
    remoting_cache_on_answer(&cache, REMOTING_CACHE_MESSAGES, 20, S);
    return cache;
}

Test(remoting_cache, a_consumer_that_makes_progress_and_pulls_is_not_checked)
{
    struct remoting_cache cache = filled();

    remoting_cache_on_pull(&cache, 20, S);
    remoting_cache_on_commit(&cache, 15, 6 * S);
    cr_expect_not(remoting_cache_begin_check(&cache, false, 6 * S));
    remoting_cache_on_commit(&cache, 20, 11 * S);
    cr_expect_not(remoting_cache_begin_check(&cache, false, 100 * S));
    remoting_cache_on_answer(&cache, REMOTING_CACHE_MESSAGES, 21, 100 * S);
    remoting_cache_on_pull(&cache, 21, 100 * S);
    cr_expect_not(remoting_cache_begin_check(&cache, false, 101 * S), "the message is new");
}

Test(remoting_cache, a_full_cache_and_a_stuck_message_are_checked)
{
    struct remoting_cache full = filled(), stuck = filled();

    remoting_cache_on_commit(&full, 11, 3 * S);
    cr_expect(remoting_cache_begin_check(&full, false, 3 * S));
    cr_expect_not(remoting_cache_begin_check(&full, false, 3 * S + 1));
    remoting_cache_on_pull(&stuck, 20, S);
    cr_expect(remoting_cache_begin_check(&stuck, false, 6 * S));
    cr_expect_eq(stuck.from, 10, "it has never committed");
}

Test(remoting_cache, a_pull_that_is_sent_back_drops_the_cache_of_most_clients)
{
    struct remoting_cache cache = filled();

    remoting_cache_on_pull(&cache, 20, S);
    remoting_cache_on_answer(&cache, REMOTING_CACHE_SENT_BACK, 0, 2 * S);
    cr_expect_not(remoting_cache_begin_check(&cache, false, 9 * S));
    cr_expect(remoting_cache_begin_check(&cache, true, 9 * S));
}

Test(remoting_cache, a_consumer_is_told_once_of_each_reset)
{
    struct remoting_cache cache = filled();

    cr_expect(remoting_cache_begin_drop(&cache, 0, 5 * S));
    cr_expect_not(remoting_cache_begin_drop(&cache, 0, 10 * S));
    cr_expect(remoting_cache_begin_drop(&cache, 7, 10 * S));
    cr_expect(remoting_cache_begin_drop(&cache, 7, 40 * S), "it has not followed");
    remoting_cache_on_pull(&cache, 7, 41 * S);
    remoting_cache_on_answer(&cache, REMOTING_CACHE_MESSAGES, 9, 41 * S);
    cr_expect(remoting_cache_begin_drop(&cache, 7, 42 * S));
}

Test(remoting_cache, a_consumer_without_a_pull_is_not_checked)
{
    struct remoting_cache cache = { 0 };

    remoting_cache_on_answer(&cache, REMOTING_CACHE_MESSAGES, 20, S);
    cr_expect_not(remoting_cache_begin_check(&cache, true, 9 * S));
}
