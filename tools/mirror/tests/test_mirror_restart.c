/* A group is created again at the source, and an outage interrupts its restart at the standby. The
 * run then goes on with its earlier picture, which still has the earlier group. */
#include <criterion/criterion.h>

#include "tools/mirror/tests/fake_world.h"

#define EARLIER_ID 70u

static struct mirror_source_ops ops;
static struct fake_queue *orders;
static uint32_t interrupted_count, later_count;

/* The earlier group's timers would move the cursors past timers of the new group. */
static bool timers_copy(UNUSED struct mirror_source *source, UNUSED struct admin_meta *target,
    UNUSED const struct mirror_pair *pairs, uint32_t pair_count, UNUSED bool *has_more,
    UNUSED struct mirror_problem *problem)
{
    bool is_earlier = fake.run.picture->groups[0].source->settings.id.value == EARLIER_ID;
    bool is_forgotten = fake.group_id != EARLIER_ID && orders->position == FAKE_NO_POSITION;

    if (is_earlier && is_forgotten) {
        interrupted_count++;
        cr_assert_eq(pair_count, 1, "only the topic's timers may be copied");
    }
    later_count += !is_earlier && pair_count == 2;
    return true;
}

static void tick(uint64_t age_ms)
{
    if (age_ms == 10000) {
        cr_assert_eq(orders->position, 10);
        fake.group_id++;
        orders->commit = FAKE_NO_POSITION;
        fake.lost_command = META_GROUP_MIRROR;
    }
    if (age_ms == 30000)
        mirror_run_interrupt(&fake.run);
}

Test(mirror_restart, the_retries_of_the_earlier_group_are_no_longer_copied, .init = fake_begin,
    .fini = fake_end)
{
    ops = *fake.source.ops;
    ops.copy_extras = timers_copy;
    fake.source.ops = &ops;
    fake.source.is_tidemq = fake.has_no_brokers = true;
    fake.identity = "tidemq one/default";
    fake.group_id = EARLIER_ID;
    orders = fake_topic_add("orders", MIRROR_TOPIC, 2, 10)->queues;
    orders->commit = 10;
    fake_topic_add("%RETRY%" FAKE_GROUP, MIRROR_RETRY, 2, 0);
    fake.on_tick = tick;
    cr_assert_eq(fake_run((struct mirror_run){ 0 }), ADMIN_DONE, "%s", fake.said);
    cr_assert_gt(interrupted_count, 0);
    cr_assert_gt(later_count, 0);
}
