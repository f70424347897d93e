/* Goal: topics grow until the load fits, and no further. Method: rounds of plans for a steady load.
 * The test applies each step to its rows, and opens the queues between the rounds. */
#include <criterion/criterion.h>

#include "meta/capacity/core/growth_plan.h"
#include "net/proto/growth.h"
#include "net/proto/layout.h"

#define TOPICS_MAX 600u

static struct growth_topic topics[TOPICS_MAX];
static uint8_t tables[TOPICS_MAX][META_PLACED_QUEUES_MAX];
static struct growth_alarms alarms;
static uint32_t step_count;
static struct growth_facts facts = { .instance = { .shard_count = 4, .initial_shard_count = 4 },
    .node_tps = 25000,
    .node_count = 256,
    .max_shards = 64,
    .cluster_shards = 2500,
    .time_ms = GROWTH_SETTLE_MS };

static struct growth_topic *add(enum topic_rate_kind kind, uint64_t tps)
{
    struct growth_topic *topic = &topics[facts.topic_count];

    topic->row = (struct meta_topic){ .id = { facts.topic_count++ },
        .type = META_TOPIC_MIXED,
        .growth = META_GROWTH_DEFAULT,
        .queue_count = 8,
        .ordered_queue_count = 8 };
    topic->units[kind] = topic->kibibytes[kind] = 1000 * tps;
    return topic;
}

static void grow(const struct growth_step *step, UNUSED void *context)
{
    struct meta_topic *row = &topics[step->topic->id.value].row;
    struct layout layout = layout_of_topic(row, 4);
    struct layout_shards used;

    cr_assert(step->loads.size_bytes % 8 == 0 && row->open_queue_count == 0);
    layout_used_shards(layout, &used);
    layout = layout_extend(layout, step->queue_count,
        &(struct layout_choice){ step->shard_count, 2 * used.count, step->loads },
        tables[row->id.value]);
    row->classic_queue_count = meta_topic_classic_queues(row);
    row->open_queue_count = row->queue_count;
    row->queue_count = layout.queue_count;
    row->placed_first = layout.placed_first;
    row->placed_shards = layout.placed;
    row->grown_ms = facts.time_ms;
    step_count++;
}

static uint32_t plan(void)
{
    static struct growth_topic copies[TOPICS_MAX];

    facts.topics = (struct growth_topic *)memcpy(copies, topics, sizeof(topics));
    alarms.count = 0;
    return facts.instance.shard_count = growth_plan(&facts, grow, NULL, &alarms);
}

static uint32_t settle(void)
{
    for (unsigned round = 1; round <= 24; round++) {
        plan();
        for (uint32_t t = 0; t < facts.topic_count && round % 3 == 0; t++) {
            topics[t].row.open_queue_count = 0;
            if (growth_has_consent(&topics[t].row, &facts.instance))
                topics[t].row.classic_queue_count = 0;
        }
    }
    return facts.instance.shard_count;
}

static void expect_alarm(uint64_t topic, enum growth_hold hold)
{
    cr_assert_eq(alarms.count, 1);
    cr_expect_eq(alarms.all[0].topic.value, topic);
    cr_expect_eq(alarms.all[0].hold, hold);
}

Test(growth_plan, doubles_once_at_a_time_and_leaves_small_topics_alone)
{
    add(TOPIC_RATE_FREE, 300000);
    add(TOPIC_RATE_FREE, 100);
    cr_expect_eq(plan(), 8);
    cr_expect_eq(plan(), 8);
    cr_expect_eq(settle(), 16);
    cr_expect(topics[0].row.queue_count == 32 && step_count == 2 && alarms.count == 0);
}

Test(growth_plan, spreads_hundreds_of_small_topics)
{
    uint64_t tps[SHARDS_PER_INSTANCE_MAX] = { 0 };

    for (uint32_t t = 0; t < TOPICS_MAX; t++)
        add(TOPIC_RATE_FREE, 384);
    cr_expect_leq(settle(), 24, "%u", facts.instance.shard_count);
    for (uint32_t t = 0; t < TOPICS_MAX; t++) {
        for (uint32_t queue = 0; queue < topics[t].row.queue_count; queue++)
            tps[layout_shard(layout_of_topic(&topics[t].row, 4), queue)] +=
                384 / topics[t].row.queue_count;
    }
    for (uint32_t i = 0; i < facts.instance.shard_count; i++)
        cr_expect_leq(tps[i], 20000);
}

Test(growth_plan, uses_idle_shards_first)
{
    facts.instance.shard_count = 8;
    add(TOPIC_RATE_FREE, 100000);
    cr_expect(settle() == 8 && step_count == 1);
}

Test(growth_plan, counts_many_groups_but_no_backlog)
{
    growth_topic_add_group(add(TOPIC_RATE_FREE, 10000), 500000000);
    cr_expect_eq(settle(), 4);
    for (unsigned group = 0; group < 9; group++)
        growth_topic_add_group(&topics[0], 10000000);
    cr_expect_eq(settle(), 8);
}

Test(growth_plan, needs_a_further_node)
{
    add(TOPIC_RATE_FREE, 900000);
    facts.node_count = 4;
    cr_expect_eq(settle(), 4);
    facts.node_count = 8;
    cr_expect(settle() == 8 && alarms.count == 0);
}

Test(growth_plan, classic_sends_need_the_consent)
{
    add(TOPIC_RATE_FREE, 100);
    add(TOPIC_RATE_CLASSIC, 100000);
    add(TOPIC_RATE_CLASSIC, 100);
    cr_expect_eq(settle(), 4);
    expect_alarm(1, GROWTH_HOLD_CONSENT);
    facts.instance.auto_queues = META_SWITCH_ON;
    cr_expect(settle() == 8 && alarms.count == 0);
}

Test(growth_plan, names_ordered_traffic)
{
    add(TOPIC_RATE_PINNED, 100000);
    cr_expect_eq(settle(), 4);
    expect_alarm(0, GROWTH_HOLD_PINNED);
    topics[0].row.type = META_TOPIC_FIFO;
    cr_expect_eq(settle(), 4);
    expect_alarm(0, GROWTH_HOLD_BAR);
}

Test(growth_plan, keeps_to_the_settings)
{
    add(TOPIC_RATE_FREE, 9000000);
    facts.cluster_shards = 0;
    cr_expect_eq(settle(), 4);
    expect_alarm(0, GROWTH_HOLD_CLUSTER_SHARDS);
    facts.cluster_shards = 100;
    facts.other_shard_count = 80;
    cr_expect_eq(settle(), 10);
    expect_alarm(0, GROWTH_HOLD_CLUSTER_SHARDS);
    facts.cluster_shards = 2500;
    cr_expect_eq(settle(), 64);
    expect_alarm(0, GROWTH_HOLD_MAX_SHARDS);
}

Test(growth_plan, frees_a_scale_out_that_sends_ask_for)
{
    facts.instance.capacity = (struct capacity){
        .mode = CAPACITY_RESERVED, .threshold = 100000, .stopped_by = CAPACITY_STOP_SHARDS
    };
    growth_topic_add_group(add(TOPIC_RATE_FREE, 1000), 50000000);
    cr_expect_eq(plan(), 4);
    add(TOPIC_RATE_FREE, 49000);
    cr_expect_eq(plan(), 8);
    cr_expect(plan() == 8 && step_count == 1);
}

Test(growth_plan, grows_for_bytes_once_an_hour_but_not_for_a_hot_key)
{
    add(TOPIC_RATE_FREE, 2000)->kibibytes[TOPIC_RATE_FREE] /= 100;
    add(TOPIC_RATE_FREE, 2000);
    facts.node_count = 1;
    facts.is_outgrown[2] = true;
    facts.shard_tps[2] = 4000;
    cr_expect_eq(settle(), 4);
    facts.shard_tps[2] = 1000;
    cr_expect_eq(settle(), 8);
    facts.time_ms += GROWTH_SETTLE_MS;
    cr_expect_eq(settle(), 16);
    cr_expect_eq(topics[0].row.queue_count, 8);
}

/* Sets the measured loads. A shard above node-tps has been there for a while. */
static void measure(uint32_t first_tps, uint32_t third_tps, uint32_t other_tps)
{
    for (uint32_t i = 0; i < facts.instance.shard_count; i++) {
        facts.shard_tps[i] = i == 0 ? first_tps : i == 2 ? third_tps : other_tps;
        facts.is_hot[i] = facts.shard_tps[i] > facts.node_tps;
    }
}

Test(growth_plan, names_the_topic_of_a_hot_key_and_not_the_largest)
{
    add(TOPIC_RATE_CLASSIC, 44000);
    add(TOPIC_RATE_PINNED, 22000);
    add(TOPIC_RATE_PINNED, 400);
    measure(11100, 33100, 11100);
    cr_expect_eq(plan(), 4);
    expect_alarm(1, GROWTH_HOLD_UNEVEN);
    cr_expect_eq(alarms.all[0].shard_number, 2);
}

Test(growth_plan, names_a_hot_shard_although_nodes_are_missing)
{
    facts.node_count = 1;
    add(TOPIC_RATE_FREE, 200000);
    measure(50000, 50000, 50000);
    cr_expect_eq(plan(), 4);
    expect_alarm(0, GROWTH_HOLD_NODES);
    facts.cluster_shards = 0;
    plan();
    expect_alarm(0, GROWTH_HOLD_CLUSTER_SHARDS);
    topics[0].row.queue_count = 1;
    measure(200000, 0, 0);
    plan();
    expect_alarm(0, GROWTH_HOLD_BAR);
}

Test(growth_plan, names_a_shard_that_saturates_its_node)
{
    add(TOPIC_RATE_FREE, 4000);
    measure(1000, 1000, 1000);
    facts.is_hot[1] = true;
    plan();
    expect_alarm(0, GROWTH_HOLD_COSTLY);
}

Test(growth_plan, a_backlog_or_a_growth_in_progress_raises_no_alarm)
{
    growth_topic_add_group(add(TOPIC_RATE_CLASSIC, 1000), 500000000);
    measure(90000, 30000, 0);
    cr_expect(plan() == 4 && alarms.count == 0);
    add(TOPIC_RATE_FREE, 120000);
    measure(30000, 30000, 30000);
    cr_expect(plan() == 8 && alarms.count == 0);
    cr_expect(plan() == 8 && alarms.count == 0, "the new queues are not open yet");
    topics[1].row.open_queue_count = 0;
    cr_expect(plan() == 8 && alarms.count == 0, "producers have not found them yet");
}
