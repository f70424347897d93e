/* Goal: a copy follows the growth of its source as far as its format allows, and no lane moves when
 * the target grows. Method: runs in fake_world.h, with growth between and during them. */
#include <criterion/criterion.h>

#include "net/proto/mirror_retries.h"
#include "tools/mirror/tests/fake_world.h"

static struct fake_topic *const orders = &fake.topics[0];
static struct meta_instance *const instance = &fake.rows[1].instance;

static void begin(void)
{
    fake_begin();
    fake.rows[0].cluster.format = FORMAT_GROWTH;
    fake.source.is_tidemq = fake.has_no_brokers = true;
    fake.identity = "tidemq one/default";
    fake.group_id = 70;
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10)->growth.growth = META_GROWTH_DEFAULT;
}

TestSuite(mirror_growth, .init = begin, .fini = fake_end);

/* Returns the copy's row. */
static struct meta_topic *catch_up(void)
{
    cr_assert_eq(
        fake_run((struct mirror_run){ .is_until_caught_up = true }), ADMIN_DONE, "%s", fake.said);
    return &fake_row("orders")->topic;
}

static void source_grow(void)
{
    fake.instance.shard_count = orders->queue_count = 4;
    orders->growth.initial_queue_count = orders->growth.asked_queue_count = 2;
    orders->growth.open_queue_count = orders->growth.classic_queue_count = 2;
}

Test(mirror_growth, each_step_of_a_growth_is_followed)
{
    cr_assert_eq(catch_up()->growth, META_GROWTH_DEFAULT);
    source_grow();
    const struct meta_topic *row = catch_up();

    cr_assert(instance->shard_count == 4 && row->queue_count == 4 && row->open_queue_count == 2);
    orders->growth.open_queue_count = 0;
    orders->growth.uses = META_USE_ORDERED;
    orders->growth.retention_ms = 3600000;
    fake.instance.auto_queues = META_SWITCH_ON;
    row = catch_up();
    cr_assert(meta_topic_open_queues(row) == 4 && meta_topic_classic_queues(row) == 2);
    cr_assert(row->uses == META_USE_ORDERED && row->retention_ms == 3600000);
    cr_assert_eq(instance->auto_queues, META_SWITCH_ON);
    fake.instance.auto_queues = META_SWITCH_UNSET;
    (void)catch_up();
    cr_assert_eq(instance->auto_queues, META_SWITCH_UNSET);
}

Test(mirror_growth, an_older_target_keeps_the_queues_of_classic_producers_until_its_upgrade)
{
    fake.rows[0].cluster.format = FORMAT_GROWTH - 1;
    (void)catch_up();
    cr_assert_eq(fake_said_count("format 19"), 0);
    source_grow();
    orders->growth.open_queue_count = 0;
    fake.instance.auto_queues = META_SWITCH_ON;
    cr_assert_eq(catch_up()->write_queue_count, 2);
    cr_assert_eq(orders->queues[3].cursor.next, 10);
    cr_assert_eq(fake_said_count("format 19"), 1, "%s", fake.said);
    fake.rows[0].cluster.format = FORMAT_GROWTH;
    const struct meta_topic *row = catch_up();

    cr_assert(row->write_queue_count == 0 && row->classic_queue_count == 2);
    cr_assert_eq(instance->shard_count, 4);
}

Test(mirror_growth, queues_that_are_added_after_the_switch_are_copied_although_they_are_in_use)
{
    catch_up()->mirror = META_MIRROR_SWITCHED;
    source_grow();
    orders->queues[3].is_used = true;
    cr_assert_eq(catch_up()->mirror, META_MIRROR_SWITCHED);
    cr_assert_eq(orders->queues[3].cursor.next, 10);
}

static void tick_grows_beyond_the_limit(uint64_t age_ms)
{
    if (age_ms == 10000)
        fake.instance.shard_count = fake.topics[1].queue_count = FAKE_SHARDS_MAX + 2;
    if (age_ms == 60000)
        mirror_run_interrupt(&fake.run);
}

Test(mirror_growth, a_standby_at_its_limit_is_asked_once_and_gets_all_retries)
{
    const struct fake_topic *retries = fake_topic_add("%RETRY%" FAKE_GROUP, MIRROR_RETRY, 2, 5);

    fake.on_tick = tick_grows_beyond_the_limit;
    cr_assert_eq(fake_run((struct mirror_run){ 0 }), ADMIN_DONE, "%s", fake.said);
    cr_assert_eq(fake.growth_count, 1);
    cr_assert_eq(fake_said_count("(6 of 8)"), 1, "%s", fake.said);
    for (uint32_t i = 0; i < retries->queue_count; i++) {
        const struct mirror_cursor *cursor = &retries->queues[i].cursor;

        cr_assert(cursor->next == 5 && cursor->lane.shard == i % FAKE_SHARDS);
        cr_assert_eq(cursor->lane.queue, mirror_retries_queue(i, FAKE_SHARDS));
    }
}

Test(mirror_growth, the_lanes_of_an_apache_source_ignore_added_shards)
{
    struct fake_topic *letters = fake_topic_add("%DLQ%" FAKE_GROUP, MIRROR_DEAD, 4, 0);

    fake.source.is_tidemq = fake.has_no_brokers = false;
    orders->queue_count = 4;
    (void)catch_up();
    instance->initial_shard_count = FAKE_SHARDS;
    instance->shard_count = FAKE_SHARDS_MAX;
    fake.meta.instance = *instance;
    orders->queues[3].max_offset = letters->queues[3].max_offset = 20;
    (void)catch_up();
    cr_assert(orders->queues[3].cursor.next == 20 && letters->queues[3].cursor.next == 20);
    cr_assert_eq(letters->queues[3].cursor.lane.shard, 3 % FAKE_SHARDS);
}
