/* Goal: topics and groups get numbers that are unique in their instance and are reused as late as
 * possible, and older rows get theirs after the upgrade. Method: two instances; the test plays the
 * leader, which sends NUMBER_ASSIGN while the cluster's row asks for it. */
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static void apply(struct meta_command command)
{
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
}

static void begin(void)
{
    static const char *const names[] = { "one", "two" };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_MESSAGING);
    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        struct meta_command command = meta_fixture_instance(names[i], 1);

        command.row.instance.replicas = command.row.instance.ack_quorum = 1;
        apply(command);
    }
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_number, .init = begin, .fini = end);

/* Applies a command to the topic "t<index>". Returns the topic's number. */
static uint32_t topic(enum meta_command_type type, uint64_t instance, uint32_t index)
{
    char name[16];

    (void)text_format(name, sizeof(name), "t%u", index);
    struct meta_command command = meta_fixture_topic(instance, name, 1);
    command.type = type;
    command.row.topic.type = META_TOPIC_NORMAL;
    command.row.topic.permission = META_PERM_READ_WRITE;
    apply(command);
    return heard.rows[0].topic.number;
}

static uint32_t group(enum meta_command_type type, uint64_t instance, const char *name)
{
    struct meta_command command = meta_fixture_group(instance, name);

    command.type = type;
    command.row.group.max_attempts = 1;
    apply(command);
    return heard.rows[0].group.number;
}

static struct meta_row stored(enum meta_table table, uint64_t id)
{
    struct meta_row row;

    cr_assert_eq(
        store_get(fixture.store, store_scratch(fixture.store), table, id, 0, &row), STATUS_OK);
    return row;
}

/* Returns how many steps the search took. */
static unsigned search(void)
{
    unsigned step_count = 0;

    while (stored(META_TABLE_CLUSTER, 1).cluster.numbering_table != 0) {
        apply((struct meta_command){ .type = META_NUMBER_ASSIGN });
        cr_assert_leq(store_changes(fixture.store)->row_count, 257);
        cr_assert_lt(++step_count, 100);
    }
    return step_count;
}

Test(fsm_number, each_instance_counts_topics_and_groups_separately)
{
    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    cr_expect_eq(topic(META_TOPIC_CREATE, 1, 1), 1);
    cr_expect_eq(topic(META_TOPIC_CREATE, 1, 2), 2);
    cr_expect_eq(topic(META_TOPIC_CREATE, 1, 2), 2, "a repeated create");
    cr_expect_eq(topic(META_TOPIC_CREATE, 2, 1), 1);
    cr_expect_eq(group(META_GROUP_CREATE, 1, "g"), 1);
    cr_expect_eq(group(META_GROUP_UPDATE, 1, "g"), 1);
    cr_expect_eq(topic(META_TOPIC_UPDATE, 1, 2), 2);
    (void)topic(META_TOPIC_DELETE, 1, 2);
    (void)group(META_GROUP_DELETE, 1, "g");
    cr_expect_eq(topic(META_TOPIC_CREATE, 1, 2), 3);
    cr_expect_eq(group(META_GROUP_CREATE, 1, "g"), 2);
}

Test(fsm_number, older_rows_get_numbers_in_steps)
{
    enum { TOPIC_COUNT = 600 };

    for (uint32_t i = 0; i < TOPIC_COUNT; i++)
        cr_assert_eq(topic(META_TOPIC_CREATE, 1 + i % 2, i), 0);
    cr_assert_eq(group(META_GROUP_CREATE, 2, "g"), 0);
    cr_assert_eq(search(), 0);
    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    cr_expect_lt(meta_row_format(&heard.rows[0]), FORMAT_CLASSIC, "an earlier tidectl reads it");
    cr_assert_eq(topic(META_TOPIC_CREATE, 1, TOPIC_COUNT), 1, "a new topic does not wait");
    apply((struct meta_command){ .type = META_NUMBER_ASSIGN });
    cr_assert_eq(stored(META_TABLE_TOPIC, TOPIC_COUNT).topic.number, 0);
    fsm_fixture_reopen(&fixture);
    cr_assert_eq(search(), 3);
    for (uint32_t i = 0; i < TOPIC_COUNT; i++)
        cr_assert_eq(stored(META_TABLE_TOPIC, i + 1).topic.number, i / 2 + (i % 2 == 0 ? 2 : 1));
    cr_expect_eq(stored(META_TABLE_GROUP, 1).group.number, 1);
    apply((struct meta_command){ .type = META_NUMBER_ASSIGN });
    cr_expect_str_eq(heard.text, "unchanged");
}

Test(fsm_number, the_last_topic_waits_for_a_free_number_and_the_oldest_is_reused_first)
{
    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    (void)search();
    for (uint32_t i = 1; i <= META_NUMBER_MAX; i++)
        cr_assert_eq(topic(META_TOPIC_CREATE, 1, i), i);
    cr_assert_eq(topic(META_TOPIC_CREATE, 1, FSM_TOPICS_MAX), 0);
    cr_assert_eq(search(), 0);
    (void)topic(META_TOPIC_DELETE, 1, 70);
    (void)topic(META_TOPIC_DELETE, 1, 900);
    (void)topic(META_TOPIC_DELETE, 1, 5);
    cr_assert_gt(search(), 0);
    cr_expect_eq(stored(META_TABLE_TOPIC, FSM_TOPICS_MAX).topic.number, 70);
    cr_expect_eq(topic(META_TOPIC_CREATE, 1, 5), 900);
    cr_expect_eq(topic(META_TOPIC_CREATE, 1, 70), 5);
}

static bool count_item(void *context, UNUSED uint64_t key, UNUSED struct bytes row)
{
    ++*(unsigned *)context;
    return true;
}

Test(fsm_number, a_deleted_instance_leaves_no_pool)
{
    const struct bill_keys keys = { STORE_KIND_NUMBERS, 0, UINT64_MAX };
    struct meta_command command = meta_fixture_instance("one", 1);
    unsigned count = 0;

    for (uint32_t i = 0; i < 1100; i++) /* more than the deletion removes in its first step */
        (void)topic(META_TOPIC_CREATE, 1, i);
    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    (void)group(META_GROUP_CREATE, 1, "g");
    (void)group(META_GROUP_CREATE, 2, "g");
    command.type = META_INSTANCE_DELETE;
    command.row.instance.id.value = 1;
    apply(command);
    (void)search();
    cr_assert_eq(store_item_each(fixture.store, &keys, count_item, &count), STATUS_OK);
    cr_expect_eq(count, 1, "the pool of the other instance's groups");
}
