/* Goal: a send is refused after a long wait, wherever it has waited, and never for a wrong clock.
 * Method: tables of times for one connection. */
#include "compute/broker/core/overload.h"

#include <criterion/criterion.h>

#define WALL_MS  UINT64_C(1800000000000)
#define LIMIT_MS 1000

static struct overload_sender sender;

/* The node has been behind since time 0. The client's clock is `age_ms` behind the node's. */
static bool refuses(uint64_t at_ms, uint64_t age_ms, uint64_t waited_ms)
{
    const struct overload_send send = { .now_ms = 50000 + at_ms,
        .wall_ms = WALL_MS + at_ms,
        .born_ms = WALL_MS + at_ms - age_ms,
        .behind_ms = at_ms,
        .waited_ms = waited_ms };

    return overload_refuses(&sender, &send, LIMIT_MS);
}

Test(overload, the_wait_in_the_socket_counts)
{
    cr_assert_not(refuses(5000, WALL_MS, 1000));
    cr_assert(refuses(5001, WALL_MS, 1001));
}

Test(overload, the_wait_in_the_client_counts_without_the_difference_of_the_clocks)
{
    cr_assert_not(refuses(300, 60000, 0));
    cr_assert_not(refuses(2000, 60900, 100));
    cr_assert(refuses(2500, 61100, 100));
    cr_assert_not(refuses(2600, 60950, 100));
}

Test(overload, nothing_is_refused_before_the_node_has_been_behind_for_so_long)
{
    cr_assert_not(refuses(300, 0, 0));
    cr_assert_not(refuses(900, 30000, 10));
}

Test(overload, a_clock_that_was_set_back_is_accepted_again)
{
    uint64_t at_ms = 5000;

    cr_assert_not(refuses(at_ms, 0, 0));
    while (refuses(at_ms += 100, 3600000, 10))
        cr_assert_lt(at_ms, 7500);
    cr_assert_not(refuses(at_ms + 100, 3600000, 10));
}

Test(overload, receives_shrink_with_their_wait)
{
    cr_assert_eq(overload_shrink(32, OVERLOAD_SHRINK_NS), 32);
    cr_assert_eq(overload_shrink(32, 4 * OVERLOAD_SHRINK_NS), 8);
    cr_assert_eq(overload_shrink(32, 100 * OVERLOAD_SHRINK_NS), 1);
}
