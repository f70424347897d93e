/* Goal: write queues, pauses and an instance's classic settings change only as asked, and a tenant
 * changes only its own instance. Method: commands to a state machine with two instances. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static struct meta_row stored(enum meta_table table, uint64_t instance, const char *name)
{
    struct meta_row row;

    cr_assert_eq(store_find(fixture.store, store_scratch(fixture.store), table, instance,
                     bytes_from_text(name), &row),
        STATUS_OK);
    return row;
}

/* User 1 is an admin of instance 1, and user 2 is not. */
static void begin(void)
{
    static const char *const instances[] = { "one", "two" }, *const users[] = { "boss", "app" };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
    for (unsigned i = 0; i < 2; i++) {
        struct meta_command instance = meta_fixture_instance(instances[i], 1);
        struct meta_command user = meta_fixture_user(1, users[i]);

        instance.row.instance.replicas = instance.row.instance.ack_quorum = 1;
        cr_assert_eq(apply(instance), STATUS_OK, "%s", heard.text);
        user.row.user.secret_key = BYTES_LITERAL("12345678");
        user.row.user.is_admin = i == 0;
        cr_assert_eq(apply(user), STATUS_OK, "%s", heard.text);
    }
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_settings, .init = begin, .fini = end);

static enum status topic(enum meta_command_type type, uint32_t count, uint32_t write_count)
{
    return apply((struct meta_command){ .type = type,
        .position = type == META_TOPIC_ENSURE,
        .payload = type == META_TOPIC_ENSURE ? BYTES_LITERAL("boss") : BYTES_NONE,
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = { 1 },
                .name = BYTES_LITERAL("orders"),
                .type = META_TOPIC_NORMAL,
                .permission = META_PERM_READ_WRITE,
                .queue_count = count,
                .write_queue_count = write_count } } });
}

static uint32_t write_queues(void)
{
    const struct meta_row row = stored(META_TABLE_TOPIC, 1, "orders");

    return meta_topic_write_queues(&row.topic);
}

Test(fsm_settings, added_queues_take_sends_unless_the_topic_drains)
{
    cr_assert_eq(topic(META_TOPIC_ENSURE, 4, 4), STATUS_OK, "%s", heard.text);
    cr_assert_eq(topic(META_TOPIC_UPDATE, 8, 0), STATUS_OK);
    cr_expect_eq(write_queues(), 8);
    cr_assert_eq(topic(META_TOPIC_ENSURE, 2, 2), STATUS_OK);
    cr_expect_eq(stored(META_TABLE_TOPIC, 1, "orders").topic.queue_count, 8);
    cr_assert_eq(topic(META_TOPIC_UPDATE, 12, 0), STATUS_OK);
    cr_expect_eq(write_queues(), 2);
    cr_expect_eq(topic(META_TOPIC_UPDATE, 16, 17), STATUS_INVALID);
    cr_expect_eq(topic(META_TOPIC_CREATE, 12, 0), STATUS_OK, "a repeat names no write count");
    cr_expect_eq(topic(META_TOPIC_CREATE, 12, 12), STATUS_CONFLICT);
    cr_assert_eq(topic(META_TOPIC_ENSURE, 12, 12), STATUS_OK);
    cr_expect_eq(stored(META_TABLE_TOPIC, 1, "orders").topic.write_queue_count, 0);
}

static enum status group(enum meta_command_type type, bool is_paused)
{
    return apply((struct meta_command){ .type = type,
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = { 1 },
                .name = BYTES_LITERAL("billing"),
                .max_attempts = 3,
                .is_paused = is_paused } } });
}

Test(fsm_settings, a_repeated_create_does_not_resume_a_group)
{
    cr_assert_eq(group(META_GROUP_CREATE, false), STATUS_OK, "%s", heard.text);
    cr_expect_eq(group(META_GROUP_CREATE, true), STATUS_CONFLICT);
    cr_assert_eq(group(META_GROUP_UPDATE, true), STATUS_OK);
    cr_expect_eq(group(META_GROUP_CREATE, false), STATUS_OK);
    cr_expect(stored(META_TABLE_GROUP, 1, "billing").group.is_paused);
}

static enum status tune(uint64_t user, uint64_t instance, const char *levels, uint32_t pull_count)
{
    return apply((struct meta_command){ .type = META_INSTANCE_TUNE,
        .position = user,
        .payload = bytes_from_text(user == 1 ? "boss" : "app"),
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = { instance },
                .name = BYTES_LITERAL("two"),
                .delay_levels = bytes_from_text(levels),
                .max_pull_messages = pull_count,
                .open_routes = META_SWITCH_ON,
                .max_storage_bytes = UINT64_C(1) << 40 } } });
}

Test(fsm_settings, an_admin_tunes_only_two_settings_of_its_own_instance)
{
    cr_expect_eq(tune(2, 1, "2s", 0), STATUS_UNAUTHENTICATED);
    cr_expect_eq(tune(1, 2, "2s", 0), STATUS_UNAUTHENTICATED);
    cr_assert_eq(tune(1, 1, "2s 60s", 100), STATUS_OK, "%s", heard.text);
    cr_expect_eq(tune(1, 1, "2s 41d", 200), STATUS_INVALID);
    cr_expect_eq(tune(1, 1, "3s", PULL_MESSAGES_MAX + 1), STATUS_INVALID);

    const struct meta_instance own = stored(META_TABLE_INSTANCE, 0, "one").instance;
    cr_expect(bytes_equal_text(own.delay_levels, "2s,1m"));
    cr_expect_eq(own.max_pull_messages, 100);
    cr_expect_eq(own.open_routes, META_SWITCH_UNSET);
    cr_expect_eq(own.max_storage_bytes, 0);
    cr_expect_eq(stored(META_TABLE_INSTANCE, 0, "two").instance.delay_levels.size_bytes, 0);
}
