/* Goal: a topic goes from following to switched and never back, each step may be repeated, and no
 * other command sets or loses its mark. Method: commands against a store. */
#include "base/text.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/layout.h"

static struct fsm_fixture fixture; /* tests are processes of their own */
static struct fsm_heard heard;

static void begin(void)
{
    struct meta_command commands[] = { meta_fixture_node(
                                           META_NODE_REGISTER, META_ROLE_STORAGE, 32, 1),
        meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 32, 1),
        meta_fixture_instance("default", 1) };

    fsm_fixture_init(&fixture);
    commands[2].row.instance.replicas = commands[2].row.instance.ack_quorum = 1;
    commands[2].row.instance.receipt_keys[0].id = 1;
    commands[2].row.instance.receipt_keys[0].key[0] = 77;
    for (unsigned i = 0; i < ARRAY_COUNT(commands); i++)
        cr_assert_eq(
            fsm_fixture_apply(&fixture, &commands[i], &heard), STATUS_OK, "%s", heard.text);
    fsm_fixture_raise(&fixture, FORMAT_MIRROR);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_mirror, .init = begin, .fini = end);

static struct meta_topic orders(enum meta_mirror mirror)
{
    return (struct meta_topic){ .instance = { 1 },
        .name = BYTES_LITERAL("orders"),
        .type = META_TOPIC_MIXED,
        .permission = META_PERM_READ_WRITE,
        .queue_count = 8,
        .mirror = (uint8_t)mirror,
        .mirror_source = BYTES_LITERAL("rocketmq A"),
        .mirror_queues = BYTES_LITERAL("a:4,b:4") };
}

static enum status apply(enum meta_command_type type, struct meta_topic topic)
{
    return fsm_fixture_apply(&fixture,
        &(struct meta_command){
            .type = type, .row = { .table = META_TABLE_TOPIC, .topic = topic } },
        &heard);
}

static enum status mirror(struct meta_topic topic)
{
    return apply(META_TOPIC_MIRROR, topic);
}

Test(fsm_mirror, a_topic_follows_one_source_until_it_is_switched)
{
    struct meta_topic other = orders(META_MIRROR_FOLLOWING);

    cr_expect_eq(mirror(orders(META_MIRROR_SWITCHED)), STATUS_NOT_FOUND);
    cr_assert_eq(mirror(orders(META_MIRROR_FOLLOWING)), STATUS_OK, "%s", heard.text);
    cr_expect(heard.rows[0].topic.id.value != 0 && heard.rows[0].topic.number != 0);
    cr_assert_eq(mirror(orders(META_MIRROR_FOLLOWING)), STATUS_OK);
    cr_expect_str_eq(heard.text, "unchanged");
    cr_expect(bytes_equal_text(heard.rows[0].topic.mirror_queues, "a:4,b:4"));
    other.mirror_queues = BYTES_LITERAL("a:4,c:4");
    cr_expect_eq(mirror(other), STATUS_CONFLICT);
    for (unsigned state = META_MIRROR_NONE; state <= META_MIRROR_SWITCHED; state++) {
        other = orders((enum meta_mirror)state);
        other.mirror_source = BYTES_LITERAL("rocketmq B");
        cr_expect_eq(mirror(other), STATUS_CONFLICT);
    }
    other.mirror_source = other.mirror_queues = BYTES_NONE;
    cr_assert_eq(mirror(other), STATUS_OK);
    cr_expect_eq(heard.rows[0].topic.mirror, META_MIRROR_SWITCHED);
    cr_expect(bytes_equal_text(heard.rows[0].topic.mirror_source, "rocketmq A"));
    cr_assert_eq(mirror(orders(META_MIRROR_SWITCHED)), STATUS_OK);
    cr_expect_str_eq(heard.text, "unchanged");
    cr_expect_eq(mirror(orders(META_MIRROR_FOLLOWING)), STATUS_CONFLICT);
}

Test(fsm_mirror, a_topic_that_exists_is_marked_and_unmarked)
{
    struct meta_topic wanted = orders(META_MIRROR_FOLLOWING);

    cr_assert_eq(apply(META_TOPIC_CREATE, wanted), STATUS_OK);
    cr_expect_eq(heard.rows[0].topic.mirror, META_MIRROR_NONE, "a create sets no mark");
    cr_expect_eq(heard.rows[0].topic.mirror_source.size_bytes, 0);
    uint64_t id = heard.rows[0].topic.id.value;
    cr_expect_eq(mirror(orders(META_MIRROR_SWITCHED)), STATUS_CONFLICT);
    wanted.queue_count = 4;
    cr_expect_eq(mirror(wanted), STATUS_CONFLICT);
    wanted.queue_count = 8;
    wanted.ordered_queue_count = 4;
    cr_assert_eq(mirror(wanted), STATUS_OK);
    cr_expect(heard.rows[0].topic.id.value == id && heard.rows[0].topic.ordered_queue_count == 4);
    cr_assert_eq(mirror(orders(META_MIRROR_NONE)), STATUS_OK);
    cr_expect_eq(heard.rows[0].topic.mirror, META_MIRROR_NONE);
    cr_expect_eq(heard.rows[0].topic.mirror_queues.size_bytes, 0);
}

Test(fsm_mirror, an_update_keeps_the_mark_and_the_queues)
{
    struct meta_topic update = { .instance = { 1 }, .name = BYTES_LITERAL("orders") };

    cr_assert_eq(mirror(orders(META_MIRROR_FOLLOWING)), STATUS_OK);
    update.permission = META_PERM_READ;
    update.mirror = META_MIRROR_SWITCHED;
    cr_assert_eq(apply(META_TOPIC_UPDATE, update), STATUS_OK);
    cr_expect_eq(heard.rows[0].topic.mirror, META_MIRROR_FOLLOWING);
    update.queue_count = 9;
    cr_expect_eq(apply(META_TOPIC_UPDATE, update), STATUS_CONFLICT);
    cr_expect_not_null(strstr(heard.text, "tidectl mirror switch"));
    cr_assert_eq(mirror(orders(META_MIRROR_SWITCHED)), STATUS_OK);
    cr_expect_eq(apply(META_TOPIC_UPDATE, update), STATUS_OK);
}

Test(fsm_mirror, a_row_is_checked_and_the_longest_fits)
{
    static const uint8_t blob[META_MIRROR_QUEUES_BYTES_MAX] = { 'x' };
    struct meta_topic wanted = orders(META_MIRROR_FOLLOWING);

    wanted.type = META_TOPIC_LITE;
    cr_expect_eq(mirror(wanted), STATUS_INVALID);
    wanted.type = META_TOPIC_NORMAL;
    wanted.mirror_source = BYTES_NONE;
    cr_expect_eq(mirror(wanted), STATUS_INVALID);
    wanted.mirror_source = bytes_make(blob, META_MIRROR_SOURCE_BYTES_MAX);
    wanted.mirror_queues = bytes_make(blob, sizeof(blob));
    cr_assert_eq(mirror(wanted), STATUS_OK, "%s", heard.text);
    cr_expect_eq(heard.rows[0].topic.mirror_queues.size_bytes, sizeof(blob));
}

static uint64_t group_created_ms(const char *name, uint64_t named_ms)
{
    const struct meta_command command = { .type = META_GROUP_CREATE,
        .time_ms = 1800000000000,
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = { 1 },
                .name = bytes_from_text(name),
                .max_attempts = 3,
                .max_renew_ms = 3600000,
                .created_ms = named_ms } } };

    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    return heard.rows[0].group.created_ms;
}

Test(fsm_mirror, a_copied_group_keeps_its_creation_time_unless_that_is_in_the_future)
{
    cr_assert_eq(group_created_ms("copied", 1700000000000), 1700000000000);
    cr_assert_eq(group_created_ms("ahead", 1900000000000), 1800000000000);
    cr_assert_eq(group_created_ms("plain", 0), 1800000000000);
}

static enum status adapt(uint64_t how, struct meta_topic topic)
{
    return fsm_fixture_apply(&fixture,
        &(struct meta_command){ .type = META_TOPIC_MIRROR,
            .position = how,
            .row = { .table = META_TABLE_TOPIC, .topic = topic } },
        &heard);
}

Test(fsm_mirror, only_a_following_topic_with_the_named_id_is_updated_or_replaced)
{
    struct meta_topic topic = orders(META_MIRROR_FOLLOWING);

    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
    cr_assert_eq(mirror(topic), STATUS_OK);
    topic.id = heard.rows[0].topic.id;
    topic.queue_count = 12;
    topic.ordered_queue_count = 8;
    topic.permission = META_PERM_READ;
    cr_assert_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_OK, "%s", heard.text);
    cr_assert_eq(heard.rows[0].topic.id.value, topic.id.value);
    cr_assert_eq(heard.rows[0].topic.queue_count, 12);
    cr_assert_eq(heard.rows[0].topic.ordered_queue_count, 8);
    cr_assert_eq(heard.rows[0].topic.permission, META_PERM_READ);
    topic.queue_count = 8;
    cr_assert_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_CONFLICT);
    cr_assert_eq(adapt(META_MIRROR_REPLACES, topic), STATUS_OK, "%s", heard.text);
    cr_assert(heard.rows[0].deleted);
    const struct meta_topic made = heard.rows[1].topic;

    cr_assert_neq(made.id.value, topic.id.value);
    cr_assert_eq(made.queue_count, 8);
    cr_assert_eq(adapt(META_MIRROR_REPLACES, topic), STATUS_CONFLICT, "a repeated command");
    topic.id = made.id;
    cr_assert_eq(mirror(orders(META_MIRROR_SWITCHED)), STATUS_OK);
    cr_assert_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_CONFLICT);
    cr_assert_eq(adapt(META_MIRROR_REPLACES, topic), STATUS_CONFLICT);
}

Test(fsm_mirror, a_group_remembers_which_group_it_copies)
{
    struct meta_command command = { .type = META_GROUP_CREATE,
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = { 1 }, .name = BYTES_LITERAL("billing"), .max_attempts = 3 } } };
    struct meta_group *group = &command.row.group;

    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    const struct group_id id = heard.rows[0].group.id;

    command.type = META_GROUP_MIRROR;
    group->mirror_id = 70;
    group->created_ms = 1;
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_CONFLICT);
    group->id = id;
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    command.type = META_GROUP_UPDATE;
    group->mirror_id = group->created_ms = 0;
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    cr_assert_eq(heard.rows[0].group.mirror_id, 70);
    cr_assert_eq(heard.rows[0].group.created_ms, 1);
}

Test(fsm_mirror, a_topic_that_is_no_copy_is_not_replaced)
{
    struct meta_topic topic = orders(META_MIRROR_FOLLOWING);

    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
    cr_assert_eq(mirror(topic), STATUS_OK);
    topic.id = heard.rows[0].topic.id;
    cr_assert_eq(mirror(orders(META_MIRROR_NONE)), STATUS_OK, "%s", heard.text);
    cr_assert_eq(adapt(META_MIRROR_REPLACES, topic), STATUS_CONFLICT);
    const struct meta_command closing = { .type = META_TOPIC_UPDATE,
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = { 1 }, .name = topic.name, .permission = META_PERM_READ } } };

    cr_assert_eq(fsm_fixture_apply(&fixture, &closing, &heard), STATUS_OK, "%s", heard.text);
    cr_assert_eq(adapt(META_MIRROR_REPLACES, topic), STATUS_CONFLICT, "a send may be on its way");
}

Test(fsm_mirror, a_deletion_with_an_id_spares_a_later_topic)
{
    struct meta_command deletion = { .type = META_TOPIC_DELETE,
        .row = { .table = META_TABLE_TOPIC, .topic = orders(META_MIRROR_NONE) } };

    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
    cr_assert_eq(mirror(orders(META_MIRROR_FOLLOWING)), STATUS_OK);
    deletion.row.topic.id.value = heard.rows[0].topic.id.value + 1;
    cr_assert_eq(fsm_fixture_apply(&fixture, &deletion, &heard), STATUS_CONFLICT);
    deletion.row.topic.id.value--;
    deletion.request[0] = 0xdd;
    cr_assert_eq(fsm_fixture_apply(&fixture, &deletion, &heard), STATUS_OK, "%s", heard.text);
}

Test(fsm_mirror, a_replacement_whose_answer_could_not_be_stored_is_refused)
{
    static char map[META_MIRROR_QUEUES_BYTES_MAX];
    struct meta_topic topic = orders(META_MIRROR_FOLLOWING);

    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
    memset(map, 'a', sizeof(map));
    topic.mirror_queues = bytes_make(map, sizeof(map));
    cr_assert_eq(mirror(topic), STATUS_OK, "%s", heard.text);
    topic.id = heard.rows[0].topic.id;
    cr_assert_eq(adapt(META_MIRROR_REPLACES, topic), STATUS_TOO_LARGE);
}

/* The deletion of an instance leaves its topics to a sweep, which takes 1024 rows in each step. */
Test(fsm_mirror, a_topic_of_a_deleted_instance_is_not_replaced_but_may_be_deleted)
{
    const struct meta_command deletion = { .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = { 1 }, .name = BYTES_LITERAL("default") } } };
    struct meta_command command = { .type = META_TOPIC_MIRROR,
        .row = { .table = META_TABLE_TOPIC, .topic = orders(META_MIRROR_FOLLOWING) } };
    char name[16];

    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
    for (uint32_t i = 1; i <= 1100; i++) {
        (void)text_format(name, sizeof(name), "topic%u", i);
        command.row.topic.name = bytes_from_text(name);
        memset(command.request, 0xee, sizeof(command.request));
        memcpy(command.request, &i, sizeof(i));
        cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    }
    command.row.topic.id = heard.rows[0].topic.id;
    cr_assert_eq(fsm_fixture_apply(&fixture, &deletion, &heard), STATUS_OK, "%s", heard.text);
    cr_assert_eq(adapt(META_MIRROR_REPLACES, command.row.topic), STATUS_NOT_FOUND);
    cr_assert_str_eq(heard.text, "no such instance");
    command = (struct meta_command){ .type = META_TOPIC_DELETE, .row = command.row };
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
}

/* ---- growth ---------------------------------------------------------------------------------- */

/* Creates the copy of a TideMQ topic with two queues, and then a second shard. */
static struct meta_topic copy_before_growth(void)
{
    const struct meta_command growth = { .type = META_INSTANCE_UPDATE,
        .position = META_SETS_SHARDS,
        .epoch = 64,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("default"), .shard_count = 2 } } };
    struct meta_topic topic = orders(META_MIRROR_FOLLOWING);

    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    topic.queue_count = 2;
    topic.mirror_queues = BYTES_LITERAL("2");
    cr_assert_eq(mirror(topic), STATUS_OK, "%s", heard.text);
    topic.id = heard.rows[0].topic.id;
    cr_assert_eq(fsm_fixture_apply(&fixture, &growth, &heard), STATUS_OK, "%s", heard.text);
    topic.queue_count = 4;
    topic.mirror_queues = BYTES_LITERAL("4");
    return topic;
}

Test(fsm_mirror, added_queues_go_to_added_shards_with_the_state_of_the_source)
{
    const struct meta_topic *row = &heard.rows[0].topic;
    struct meta_topic topic = copy_before_growth();

    topic.growth = META_GROWTH_DEFAULT;
    topic.uses = META_USE_ORDERED;
    topic.asked_queue_count = topic.open_queue_count = topic.classic_queue_count = 2;
    topic.retention_ms = META_RETENTION_MS_MIN;
    topic.shard_span = 9; /* the layout is always the target's own */
    cr_assert_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_OK, "%s", heard.text);
    for (uint32_t queue = 0; queue < 4; queue++)
        cr_expect_eq(layout_shard(layout_of_topic(row, 1), queue), queue / 2);
    cr_expect(row->initial_queue_count == 2 && row->asked_queue_count == 2);
    cr_expect(row->open_queue_count == 2 && row->growth == META_GROWTH_DEFAULT);
    cr_expect_eq(row->retention_ms, META_RETENTION_MS_MIN);
    topic.open_queue_count = topic.uses = 0;
    cr_assert_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_OK, "%s", heard.text);
    cr_expect(meta_topic_open_queues(row) == 4 && meta_topic_classic_queues(row) == 2);
    cr_expect_eq(row->uses, META_USE_ORDERED);
    topic.classic_queue_count = 5;
    cr_expect_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_INVALID);
    topic.queue_count = QUEUES_MAX + 1;
    cr_expect_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_INVALID);
}

Test(fsm_mirror, a_switched_topic_gets_added_queues_but_its_producers_keep_theirs)
{
    const struct meta_topic *row = &heard.rows[0].topic;
    struct meta_topic topic = copy_before_growth();

    topic.mirror = META_MIRROR_SWITCHED;
    topic.permission = META_PERM_READ;
    cr_expect_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_CONFLICT);
    cr_assert_eq(mirror(topic), STATUS_OK);
    cr_assert_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_OK, "%s", heard.text);
    cr_expect(row->queue_count == 4 && row->permission == META_PERM_READ_WRITE);
    cr_expect(row->classic_queue_count == 2 && row->ordered_queue_count == 2);
    const struct meta_topic update = { .instance = { 1 }, .name = topic.name, .queue_count = 8 };
    const struct meta_topic delayed = topic;

    cr_assert_eq(apply(META_TOPIC_UPDATE, update), STATUS_OK, "%s", heard.text);
    topic.queue_count = 6;
    cr_expect_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_CONFLICT, "the map has four");
    topic.mirror_queues = BYTES_LITERAL("6");
    cr_assert_eq(adapt(META_MIRROR_UPDATES, topic), STATUS_OK, "%s", heard.text);
    cr_expect(row->queue_count == 8 && bytes_equal_text(row->mirror_queues, "6"));
    cr_expect_eq(adapt(META_MIRROR_UPDATES, delayed), STATUS_CONFLICT);
}

Test(fsm_mirror, the_use_of_a_topic_from_apache_is_unknown)
{
    struct meta_topic topic = orders(META_MIRROR_FOLLOWING);

    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    cr_assert_eq(mirror(topic), STATUS_OK);
    cr_expect_eq(heard.rows[0].topic.growth, META_GROWTH_UNSET);
    topic.name = BYTES_LITERAL("prepared");
    topic.growth = META_GROWTH_DEFAULT;
    cr_assert_eq(apply(META_TOPIC_CREATE, topic), STATUS_OK);
    topic.growth = META_GROWTH_UNSET;
    cr_assert_eq(mirror(topic), STATUS_OK);
    cr_expect_eq(heard.rows[0].topic.growth, META_GROWTH_UNSET);
}
