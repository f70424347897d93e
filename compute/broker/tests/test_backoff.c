/* Goal: slowed receives of one instance ask at a bounded rate together, and delay no other
 * instance's, nor one that only waits for its first share. Method: many back-offs at one moment. */
#include "compute/broker/backoff.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

#define MS UINT64_C(1000000)

static struct compute_fixture r;

/* The longest of a hundred. */
static uint64_t longest_ms(uint64_t instance, uint32_t retry_ms, uint64_t time_left_ms)
{
    uint64_t now_ns = env_now_ns(r.node->env), most_ns = 0;

    for (unsigned i = 0; i < 100; i++) {
        struct backoff backoff = { 0 };

        most_ns = u64_max(most_ns,
            backoff_begin(&backoff, &r.node->broker.backoffs, (struct instance_id){ instance },
                &(struct quota_refusal){ .retry_ms = retry_ms }, now_ns, now_ns + time_left_ms * MS,
                UINT64_MAX));
        backoff_end(&backoff);
    }
    return most_ns == 0 ? 0 : (most_ns - now_ns) / MS;
}

Test(throttled, grows_with_the_instance_s_own_crowd)
{
    static struct backoff crowd[800];

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    cr_assert_eq(longest_ms(1, 900, 10000), 50);
    cr_assert_eq(longest_ms(1, 900, 7), 7);
    cr_assert_eq(longest_ms(1, 900, 0), 0, "its time is over");
    cr_assert_eq(longest_ms(1, 0, 0), 4, "but for a share that is on its way");
    for (unsigned i = 0; i < ARRAY_COUNT(crowd); i++)
        (void)backoff_begin(&crowd[i], &r.node->broker.backoffs, (struct instance_id){ 1 },
            &(struct quota_refusal){ .retry_ms = 4 }, 0, UINT64_MAX, UINT64_MAX);
    cr_assert_gt(longest_ms(1, 4, 10000), 700);
    cr_assert_leq(longest_ms(1, 0, 10000), 54);
    cr_assert_eq(longest_ms(2, 4, 10000), 4);
    for (unsigned i = 0; i < ARRAY_COUNT(crowd); i++)
        backoff_end(&crowd[i]);
    cr_assert_eq(longest_ms(1, 4, 10000), 4);
    compute_fixture_close(&r);
}
