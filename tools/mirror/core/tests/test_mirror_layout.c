/* The rules that place a source's queues and judge its topics, as tables of inputs and outputs. */
#include <criterion/criterion.h>

#include "tools/mirror/core/mirror_layout.h"

static struct mirror_queue queues[16];

/* Returns a topic with so many queues at each of the brokers "a", "b" and "c". */
static struct mirror_topic topic_of(uint32_t a, uint32_t b, uint32_t c)
{
    const uint32_t counts[] = { a, b, c };
    struct mirror_topic topic = { .queues = queues };

    for (uint32_t broker = 0; broker < 3; broker++) {
        for (uint32_t id = 0; id < counts[broker]; id++)
            queues[topic.queue_count++] = (struct mirror_queue){
                .broker = bytes_make(&"abc"[broker], 1), .id = id, .key = broker * 100 + id
            };
    }
    return topic;
}

static enum mirror_verdict verdict_for(const char *map, struct mirror_topic topic)
{
    const struct meta_topic row = { .mirror = META_MIRROR_FOLLOWING,
        .mirror_source = BYTES_LITERAL("one"),
        .mirror_queues = bytes_from_text(map) };

    return mirror_layout_verdict(&(struct mirror_facts){
        .source = &topic, .row = &row, .identity = BYTES_LITERAL("one"), .is_allowed = true });
}

Test(mirror_layout, a_map_places_each_queue_and_finds_it_again)
{
    struct mirror_topic topic = topic_of(2, 0, 3);
    char map[MIRROR_MAP_BYTES];
    struct bytes broker;
    uint32_t place, id;

    cr_assert(mirror_layout_map(&topic, map));
    cr_assert_str_eq(map, "a:2,c:3");
    for (uint32_t i = 0; i < topic.queue_count; i++) {
        cr_assert(mirror_layout_place(bytes_from_text(map), &queues[i], &place));
        cr_assert_eq(place, i);
        cr_assert(mirror_layout_origin(bytes_from_text(map), i, &broker, &id));
        cr_assert(bytes_equal(broker, queues[i].broker) && id == queues[i].id);
    }
    cr_assert_not(mirror_layout_origin(bytes_from_text(map), 5, &broker, &id));
    cr_assert_not(mirror_layout_place(BYTES_LITERAL("a:2,c:2"), &queues[4], &place));
}

Test(mirror_layout, a_source_without_broker_names_has_one_number)
{
    struct mirror_topic topic = topic_of(3, 0, 0);
    char map[MIRROR_MAP_BYTES];

    for (uint32_t i = 0; i < 3; i++)
        queues[i].broker = BYTES_NONE;
    cr_assert(mirror_layout_map(&topic, map));
    cr_assert_str_eq(map, "3");
    cr_assert_eq(verdict_for("3", topic), MIRROR_RESUMABLE);
    cr_assert_eq(verdict_for("2", topic), MIRROR_QUEUES_ADDED);
}

Test(mirror_layout, queues_that_a_map_cannot_describe_are_refused)
{
    static uint8_t long_name[MIRROR_MAP_BYTES];
    struct mirror_topic topic = topic_of(1, 0, 0);
    char map[MIRROR_MAP_BYTES];

    queues[0].broker = BYTES_LITERAL("a,b");
    cr_assert_not(mirror_layout_map(&topic, map));
    memset(long_name, 'x', sizeof(long_name));
    queues[0].broker = bytes_make(long_name, sizeof(long_name));
    cr_assert_not(mirror_layout_map(&topic, map));
    topic = topic_of(2, 0, 0);
    queues[1].id = 2;
    cr_assert_not(mirror_layout_map(&topic, map));
}

Test(mirror_layout, a_missing_broker_is_an_outage_and_added_queues_differ_from_removed_ones)
{
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(2, 2, 0)), MIRROR_RESUMABLE);
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(0, 2, 0)), MIRROR_BROKER_MISSING);
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(2, 0, 0)), MIRROR_BROKER_MISSING);
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(2, 3, 0)), MIRROR_QUEUES_ADDED);
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(1, 2, 0)), MIRROR_QUEUES_CHANGED);
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(2, 2, 2)), MIRROR_QUEUES_ADDED);
    cr_assert_eq(verdict_for("a:2,c:2", topic_of(2, 2, 2)), MIRROR_QUEUES_ADDED);
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(2, 0, 2)), MIRROR_BROKER_MISSING);
    cr_assert_eq(verdict_for("a:2,b:2", topic_of(3, 1, 0)), MIRROR_QUEUES_CHANGED);
    for (const char *const *map = (const char *const[]){ "", ",", "a:", "a:x", "a:99999", NULL };
        *map != NULL; map++)
        cr_assert_eq(verdict_for(*map, topic_of(2, 0, 0)), MIRROR_QUEUES_CHANGED, "%s", *map);
}

Test(mirror_layout, each_state_of_the_target_has_its_verdict)
{
    const struct mirror_topic topic = topic_of(2, 2, 0);
    struct meta_topic row = { .queue_count = 4 };
    struct mirror_facts facts = { .source = &topic, .identity = BYTES_LITERAL("one") };

    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_NOT_ALLOWED);
    facts.is_allowed = true;
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_NEW);
    facts.row = &row;
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_EMPTY);
    row.queue_count = 8;
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_OTHER_SHAPE);
    facts.has_silent_brokers = true;
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_MAP_UNKNOWN);
    facts.has_messages = true;
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_HAS_MESSAGES);
    row.mirror = META_MIRROR_SWITCHED;
    row.mirror_source = BYTES_LITERAL("two");
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_OTHER_SOURCE);
    row.mirror_source = facts.identity;
    facts.source = NULL;
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_BROKER_MISSING);
    facts.has_silent_brokers = false;
    cr_assert_eq(mirror_layout_verdict(&facts), MIRROR_GONE);
}

Test(mirror_layout, lanes_lie_in_the_shards_of_their_queues)
{
    const struct meta_topic row = { .id = { 7 }, .shard_base = 1 };
    const struct group_id group = { 3 };
    struct mirror_topic topic = topic_of(1, 1, 1);
    struct mirror_lane lane = mirror_layout_topic_lane(&row, 2, 3, 55);

    cr_assert(lane.topic.value == 7 && lane.key == 55 && lane.queue == 3 && lane.shard == 0);
    topic.kind = MIRROR_DEAD;
    lane = mirror_layout_group_lane(&topic, group, 2, 2);
    cr_assert_eq(lane.topic.value, topic_dead(group).value);
    cr_assert(lane.key == 200 && lane.queue == 0 && lane.shard == 0);
    cr_assert_not(mirror_layout_is_deferred(&topic, false, 2));
    topic.kind = MIRROR_RETRY;
    cr_assert_eq(
        mirror_layout_group_lane(&topic, group, 2, 1).topic.value, topic_retry(group).value);
    cr_assert(mirror_layout_is_deferred(&topic, false, 3));
    cr_assert(mirror_layout_is_deferred(&topic, true, 2));
    cr_assert_not(mirror_layout_is_deferred(&topic, true, 3));
}
