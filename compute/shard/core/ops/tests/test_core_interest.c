/* Goal: one message wakes one poll of each group whose tags match, oldest first; an expiry wakes
 * too; a hint that is not wanted any more goes to the next; nothing is lost between an empty
 * receive and the add. */
#include <criterion/criterion.h>

#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC 7

static struct shard_interest interest(uint64_t group, const struct bytes *tag)
{
    return (struct shard_interest){ .group = { group },
        .topic = { TOPIC },
        .filter.tags = tag,
        .filter.tag_count = tag == NULL ? 0 : 1 };
}

static uint32_t firing(struct harness *harness, struct shard_interest **out)
{
    uint32_t count = 0;
    struct shard_interest *taken;

    while ((taken = core_interest_take(&harness->core)) != NULL)
        out[count++] = taken;
    return count;
}

/* The group has seen all there is. */
static void catch_up(struct harness *harness, uint64_t group, uint64_t invisible_ms)
{
    struct receive_work work;
    struct shard_receive op = {
        .group = { group }, .topic = { TOPIC }, .message_max = 32, .invisible_ms = invisible_ms
    };

    (void)harness_receive(harness, &work, &op);
    core_receive_deinit(&work);
}

Test(core_interest, one_message_one_poll_per_group)
{
    struct shard_limits limits = { 0 };
    struct bytes tag_a = BYTES_LITERAL("a");
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest first = interest(1, NULL), second = interest(1, NULL),
                          other = interest(2, NULL), tagged = interest(3, &tag_a);

    harness_init(&harness, &limits);
    core_interest_add(&harness.core, &first);
    core_interest_add(&harness.core, &second);
    core_interest_add(&harness.core, &tagged);
    core_interest_add(&harness.core, &other);
    (void)harness_send(&harness, TOPIC + 1, 0, "elsewhere", NULL);
    cr_expect_eq(firing(&harness, out), 0);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    cr_expect_eq(firing(&harness, out), 2);
    cr_expect(out[0] == &first && out[1] == &other);
    (void)harness_send(&harness, TOPIC, 0, "m", "a");
    cr_expect_eq(firing(&harness, out), 2);
    cr_expect(out[0] == &second && out[1] == &tagged);
    (void)harness_send(&harness, TOPIC, 0, "m", "a");
    cr_expect_eq(firing(&harness, out), 0, "nobody is left");
    cr_expect_eq(harness.core.interest_count, 0);
    core_interest_remove(&harness.core, &first);
    harness_deinit(&harness);
}

Test(core_interest, what_is_there_already_fires_at_once)
{
    struct shard_limits limits = { .unacked_max = 1 };
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest one = interest(1, NULL);

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    core_interest_add(&harness.core, &one); /* the group never received */
    cr_expect_eq(firing(&harness, out), 1);
    catch_up(&harness, 1, 1000); /* one of two: the bound */
    core_interest_add(&harness.core, &one);
    cr_expect_eq(firing(&harness, out), 0, "the other may not be delivered now");
    core_interest_remove(&harness.core, &one);
    harness.now_ms += 1000;
    shard_core_time(&harness.core, harness.now_ms);
    core_interest_add(&harness.core, &one);
    cr_expect_eq(firing(&harness, out), 1, "visible again");
    harness_deinit(&harness);
}

Test(core_interest, expiry_wakes_and_says_when)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest one = interest(1, NULL), two = interest(1, NULL);

    harness_init(&harness, &limits);
    cr_expect_eq(core_dispatch_wake_at_ms(&harness.core), UINT64_MAX);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    catch_up(&harness, 1, 500);
    cr_expect_eq(core_dispatch_wake_at_ms(&harness.core), UINT64_MAX, "nobody waits");
    core_interest_add(&harness.core, &one);
    core_interest_add(&harness.core, &two);
    cr_expect_eq(firing(&harness, out), 0);
    cr_expect_eq(core_dispatch_wake_at_ms(&harness.core), harness.now_ms + 500);
    harness.now_ms += 499;
    shard_core_time(&harness.core, harness.now_ms);
    core_interest_on_time(&harness.core);
    cr_expect_eq(firing(&harness, out), 0);
    harness.now_ms += 1;
    shard_core_time(&harness.core, harness.now_ms);
    core_interest_on_time(&harness.core);
    cr_expect_eq(firing(&harness, out), 1, "one message, one poll");
    cr_expect_eq(out[0], &one);
    core_interest_remove(&harness.core, &two);
    cr_expect_eq(harness.core.interest_count, 0);
    harness_deinit(&harness);
}

Test(core_interest, a_hint_that_is_not_wanted_goes_on)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest one = interest(1, NULL), two = interest(1, NULL);

    harness_init(&harness, &limits);
    core_interest_add(&harness.core, &one);
    core_interest_add(&harness.core, &two);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    core_interest_remove(&harness.core, &one); /* before it was told */
    cr_expect_eq(firing(&harness, out), 1);
    cr_expect_eq(out[0], &two);
    core_interest_add(&harness.core, &one);
    cr_expect_eq(firing(&harness, out), 1);
    core_interest_add(&harness.core, &two);
    core_interest_forget(&harness.core);
    cr_expect_eq(firing(&harness, out), 0);
    cr_expect_eq(harness.core.interest_count, 0);
    harness_deinit(&harness);
}

Test(core_interest, an_ack_below_the_limit_wakes)
{
    struct shard_limits limits = { .unacked_max = 2 };
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest one = interest(1, NULL), two = interest(1, NULL),
                          other = interest(2, NULL);

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 5; i++)
        (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    catch_up(&harness, 1, 60000);
    catch_up(&harness, 2, 60000);
    core_interest_add(&harness.core, &one);
    core_interest_add(&harness.core, &two);
    core_interest_add(&harness.core, &other);
    cr_assert_eq(firing(&harness, out), 0);
    cr_assert_eq(harness_ack(&harness, 1, TOPIC, 0, 0, 1), STATUS_OK);
    cr_expect_eq(firing(&harness, out), 1, "one place, one poll");
    cr_expect_eq(out[0], &one);
    cr_assert_eq(harness_ack(&harness, 1, TOPIC, 0, 1, 1), STATUS_OK);
    cr_expect_eq(firing(&harness, out), 1);
    cr_expect_eq(out[0], &two);
    catch_up(&harness, 1, 60000);
    core_interest_add(&harness.core, &one);
    cr_expect_eq(firing(&harness, out), 0);
    harness_flush(&harness);
    shard_core_trim(&harness.core, harness.block_count - 1);
    cr_expect_eq(firing(&harness, out), 0, "nothing is left to deliver");
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    cr_expect_eq(firing(&harness, out), 2);
    cr_expect_eq(harness_ack(&harness, 1, TOPIC, 0, 0, 1), STATUS_OK);
    cr_expect_eq(firing(&harness, out), 0, "nobody waits");
    harness_deinit(&harness);
}

Test(core_interest, a_trim_below_the_limit_wakes)
{
    struct shard_limits limits = { .unacked_max = 2 };
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest one = interest(1, NULL), two = interest(1, NULL);

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 40; i++) { /* an index entry for each sixteen */
        (void)harness_send(&harness, TOPIC, 0, "m", NULL);
        harness_flush(&harness);
    }
    catch_up(&harness, 1, 60000);
    core_interest_add(&harness.core, &one);
    core_interest_add(&harness.core, &two);
    cr_assert_eq(firing(&harness, out), 0);
    core_loss_trim(&harness.core, 20);
    cr_expect_eq(firing(&harness, out), 2, "two places");
    harness_deinit(&harness);
}

/* What became visible is announced once, and the next one again, whatever came of the first. */
Test(core_interest, each_expiry_is_announced)
{
    struct shard_limits limits = { .pending_bytes_max = 100000 };
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest one = interest(1, NULL), two = interest(1, NULL),
                          three = interest(1, NULL);
    struct receive_work work;
    struct shard_receive op = { .group = { 1 }, .topic = { TOPIC }, .message_max = 1 };

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 4; i++) { /* two at 100, one at 200, one at 300 */
        (void)harness_send(&harness, TOPIC, 0, "m", NULL);
        catch_up(&harness, 1, i < 2 ? 100 : 100 * i);
    }
    core_interest_add(&harness.core, &one);
    core_interest_add(&harness.core, &two);
    core_interest_add(&harness.core, &three);
    harness.now_ms += 100;
    shard_core_time(&harness.core, harness.now_ms);
    core_interest_on_time(&harness.core);
    cr_assert_eq(firing(&harness, out), 2, "one poll for each of the two");
    cr_expect_eq(core_dispatch_wake_at_ms(&harness.core), harness.now_ms + 100, "no busy loop");
    core_interest_on_time(&harness.core);
    cr_expect_eq(firing(&harness, out), 0, "once");
    harness.core.pending_bytes += 200000;
    core_receive_init(&work, &op, &harness.mem);
    cr_assert_eq(
        core_dispatch_receive(&harness.core, &work), STATUS_OVERLOAD); /* its hint is used up */
    core_receive_deinit(&work);
    harness.now_ms += 100;
    shard_core_time(&harness.core, harness.now_ms);
    core_interest_on_time(&harness.core);
    cr_assert_eq(firing(&harness, out), 1, "the second expiry");
    cr_expect_eq(out[0], &three);
    core_interest_add(&harness.core, &one);
    cr_assert_eq(firing(&harness, out), 1, "it is there");
    op.invisible_ms = 1;
    cr_assert_eq(core_dispatch_wake_at_ms(&harness.core), UINT64_MAX);
    core_dispatch_durable(&harness.core, 200000);
    catch_up(&harness, 1, 100);
    core_interest_add(&harness.core, &two);
    cr_expect_eq(firing(&harness, out), 0, "all of them are hidden");
    cr_expect_eq(core_dispatch_wake_at_ms(&harness.core), harness.now_ms + 100);
    core_interest_remove(&harness.core, &two);
    harness_deinit(&harness);
}

Test(core_interest, who_was_refused_does_not_use_up_the_hints_of_others)
{
    struct shard_limits limits = { .pending_bytes_max = 100000 };
    struct harness harness;
    struct shard_interest *out[8];
    struct shard_interest one = interest(1, NULL), two = interest(1, NULL);
    struct receive_work work;
    struct shard_receive op = { .group = { 1 }, .topic = { TOPIC }, .message_max = 1 };

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    catch_up(&harness, 1, 1);
    core_interest_add(&harness.core, &one);
    core_interest_add(&harness.core, &two);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    cr_assert_eq(firing(&harness, out), 1);
    harness.core.pending_bytes += 200000;
    core_receive_init(&work, &op, &harness.mem);
    cr_assert_eq(core_dispatch_receive(&harness.core, &work), STATUS_OVERLOAD);
    core_receive_deinit(&work);
    core_dispatch_durable(&harness.core, 10);
    cr_expect_eq(firing(&harness, out), 0, "it would be refused again");
    core_dispatch_durable(&harness.core, 199990);
    cr_expect_eq(firing(&harness, out), 1);
    cr_expect_eq(out[0], &two);
    core_interest_add(&harness.core, &one);
    cr_expect_eq(firing(&harness, out), 1);
    core_interest_add(&harness.core, &one);
    core_interest_add(&harness.core, &two);
    cr_assert_eq(firing(&harness, out), 2);
    catch_up(&harness, 1, 60000);
    core_interest_add(&harness.core, &two);
    core_interest_offer(&harness.core, two.topic, two.group);
    cr_expect_eq(firing(&harness, out), 0, "nothing is there");
    core_interest_remove(&harness.core, &two);
    harness_deinit(&harness);
}
