/* Goal: the table keeps the times of recent sends within its fixed size, and admits what it has
 * forgotten. Method: keys that are chosen to share a slot. */
#include "compute/broker/clients/recent_sends.h"

#include <criterion/criterion.h>

static struct recent_sends sends;

Test(recent_sends, an_announcement_keeps_the_time_of_a_send)
{
    uint64_t key = recent_sends_key(77, (struct topic_id){ 1 });

    recent_sends_put(&sends, key, 0);
    cr_expect_eq(recent_sends_find(&sends, key)->sent_ns, 0);
    recent_sends_note(&sends, key, 5);
    recent_sends_put(&sends, key, 0);
    cr_expect_eq(recent_sends_find(&sends, key)->sent_ns, 5);
    cr_expect_null(recent_sends_find(&sends, recent_sends_key(77, (struct topic_id){ 2 })));
}

Test(recent_sends, the_oldest_entry_is_replaced)
{
    const uint64_t first = UINT64_MAX - RECENT_SENDS_PROBES; /* its probes wrap around */

    for (uint64_t i = 0; i < RECENT_SENDS_PROBES; i++)
        recent_sends_note(&sends, first + i, 100 + i);
    recent_sends_note(&sends, first, 200);
    cr_expect(recent_sends_is_complete(&sends, 200));
    recent_sends_note(&sends, UINT64_MAX, 201);
    for (uint64_t i = 0; i <= RECENT_SENDS_PROBES; i++)
        cr_expect_eq(recent_sends_find(&sends, first + i) == NULL, i == 1);
    cr_expect_not(recent_sends_is_complete(&sends, 201));
    cr_expect(recent_sends_is_complete(&sends, 101 + RECENT_SENDS_SURE_NS));
}
