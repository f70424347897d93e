/* Goal: an instance and its topics grow only as far as users have allowed, and commands that
 * scripts repeat stay valid. Method: commands to a state machine with two instances. */
#include "meta/state/store/store_instance.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/growth.h"
#include "net/proto/layout.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

#define MUST(call) cr_assert_eq(call, STATUS_OK, "%s", heard.text)

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static enum status create_instance(const char *name)
{
    struct meta_command command = meta_fixture_instance(name, 2);

    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.retention_ms = 3600000;
    return apply(command);
}

static enum status update_instance(uint32_t shard_count, uint8_t auto_queues)
{
    return apply((struct meta_command){ .type = META_INSTANCE_UPDATE,
        .position = shard_count != 0 ? META_SETS_SHARDS : 0,
        .epoch = 8,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("one"),
                .shard_count = shard_count,
                .auto_queues = auto_queues } } });
}

static struct meta_row stored(enum meta_table table)
{
    struct meta_row row;

    MUST(store_get(fixture.store, store_scratch(fixture.store), table, 1, 0, &row));
    return row;
}

/* The command is about the first topic. `position` is its queues, or the admin's id. */
static enum status order(enum meta_command_type type, uint64_t position, struct meta_topic topic)
{
    topic.id.value = topic.instance.value = 1;
    topic.name = BYTES_LITERAL("orders");
    topic.type = META_TOPIC_MIXED;
    topic.permission = META_PERM_READ_WRITE;
    return apply((struct meta_command){ .type = type,
        .position = position,
        .epoch = topic.queue_count / 2,
        .payload = type == META_TOPIC_ENSURE ? BYTES_LITERAL("boss") : BYTES_NONE,
        .row = { .table = META_TABLE_TOPIC, .topic = topic } });
}

#define ORDER(type, position, ...)                                                                 \
    order(META_TOPIC_##type, position, (struct meta_topic){ __VA_ARGS__ })

static bool has_queues(uint32_t count, uint32_t open_count, uint32_t classic_count)
{
    const struct meta_topic topic = stored(META_TABLE_TOPIC).topic;

    return topic.queue_count == count && meta_topic_open_queues(&topic) == open_count &&
           meta_topic_classic_queues(&topic) == classic_count;
}

static void begin(void)
{
    struct meta_command user = meta_fixture_user(1, "boss");

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    MUST(create_instance("one"));
    MUST(create_instance("two"));
    user.row.user.secret_key = BYTES_LITERAL("12345678");
    user.row.user.is_admin = true;
    MUST(apply(user));
    MUST(ORDER(CREATE, 0, .queue_count = 4, .growth = META_GROWTH_DEFAULT));
}

static void end(void)
{
    fsm_fixture_invariants(&fixture);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_growth, .init = begin, .fini = end);

Test(fsm_growth, an_operator_adds_shards_and_queues)
{
    struct meta_row row;

    cr_expect_eq(update_instance(1, 0), STATUS_CONFLICT);
    cr_expect_eq(update_instance(9, 0), STATUS_INVALID);
    MUST(update_instance(4, 0));
    MUST(store_instance_shard(
        fixture.store, store_scratch(fixture.store), (struct instance_id){ 1 }, 3, &row));
    cr_expect_eq(row.shard.id.value, 6);
    MUST(create_instance("one"));
    MUST(ORDER(UPDATE, 0, .queue_count = 8));
    cr_expect(has_queues(8, 4, 4));
    MUST(ORDER(USED, 0, .uses = META_USE_PULLED | META_USE_ORDERLY));
    MUST(ORDER(OPEN, 8, .uses = 0));
    cr_expect(has_queues(8, 8, 8));
    row = stored(META_TABLE_TOPIC);
    cr_expect_eq(row.topic.ordered_queue_count, 4);
    for (uint32_t queue = 0; queue < 8; queue++)
        cr_expect_eq(
            layout_shard(layout_of_topic(&row.topic, 2), queue), queue / 4 * 2 + queue % 2);
}

Test(fsm_growth, classic_producers_need_consent)
{
    MUST(ORDER(GROW, 4, .queue_count = 8));
    cr_expect_eq(stored(META_TABLE_INSTANCE).instance.shard_count, 4);
    cr_expect_eq(ORDER(GROW, 4, .queue_count = 8), STATUS_CONFLICT);
    cr_expect_eq(ORDER(GROW, 8, .queue_count = 16), STATUS_CONFLICT);
    cr_expect_eq(ORDER(OPEN, 4, .uses = 0), STATUS_CONFLICT);
    cr_expect(has_queues(8, 4, 4));
    MUST(ORDER(OPEN, 8, .uses = 0));
    cr_expect(has_queues(8, 8, 4));
    cr_expect_eq(ORDER(OPEN, 8, .uses = 0), STATUS_CONFLICT);
    MUST(update_instance(0, META_SWITCH_ON));
    MUST(ORDER(OPEN, 8, .uses = 0));
    cr_expect(has_queues(8, 8, 8));
}

Test(fsm_growth, a_pull_keeps_added_queues_closed)
{
    MUST(ORDER(GROW, 4, .queue_count = 8));
    MUST(ORDER(USED, 0, .uses = META_USE_PULLED | META_USE_BROADCAST));
    cr_expect_eq(ORDER(OPEN, 8, .uses = 0), STATUS_CONFLICT);
    MUST(update_instance(0, META_SWITCH_ON));
    cr_expect_eq(ORDER(OPEN, 8, .uses = 0), STATUS_CONFLICT);
    MUST(ORDER(UPDATE, 0, .growth = META_GROWTH_AUTO));
    MUST(ORDER(OPEN, 8, .uses = 0));
    cr_expect(has_queues(8, 8, 8));
}

Test(fsm_growth, repeated_commands_neither_fail_nor_drain_nor_consent)
{
    MUST(ORDER(GROW, 4, .queue_count = 8));
    MUST(ORDER(OPEN, 8, .uses = 0));
    MUST(ORDER(CREATE, 0, .queue_count = 4));
    MUST(ORDER(UPDATE, 0, .queue_count = 4));
    MUST(ORDER(ENSURE, 1, .queue_count = 4, .write_queue_count = 4));
    MUST(ORDER(ENSURE, 1, .queue_count = 8, .write_queue_count = 4));
    cr_expect(has_queues(8, 8, 4));
    cr_expect_eq(ORDER(UPDATE, 0, .queue_count = 3), STATUS_CONFLICT);
    MUST(ORDER(UPDATE, 0, .queue_count = 6));
    cr_expect(has_queues(8, 8, 6));
    MUST(ORDER(ENSURE, 1, .queue_count = 8, .write_queue_count = 8));
    cr_expect(has_queues(8, 8, 8));
    MUST(ORDER(ENSURE, 1, .queue_count = 8, .write_queue_count = 2));
    cr_expect(has_queues(8, 2, 2));
    cr_expect_eq(ORDER(GROW, 8, .queue_count = 16), STATUS_CONFLICT);
}

Test(fsm_growth, the_instance_consents_only_for_independent_topics)
{
    static const struct {
        struct meta_topic topic;
        enum growth_bar bar;
    } cases[] = {
        { { .queue_count = 4, .uses = META_USE_PULLED }, GROWTH_FREE },
        { { .queue_count = 1 }, GROWTH_BAR_SINGLE },
        { { .queue_count = 4, .type = META_TOPIC_FIFO }, GROWTH_BAR_TYPE },
        { { .queue_count = 4, .type = META_TOPIC_LITE }, GROWTH_BAR_TYPE },
        { { .queue_count = 4, .type = META_TOPIC_PRIORITY }, GROWTH_BAR_TYPE },
        { { .queue_count = 4, .write_queue_count = 2 }, GROWTH_BAR_DRAINING },
        { { .queue_count = 4, .mirror = META_MIRROR_FOLLOWING }, GROWTH_BAR_MIRROR },
        { { .queue_count = 4, .growth = META_GROWTH_NEVER }, GROWTH_BAR_NEVER },
        { { .queue_count = 4, .uses = META_USE_ORDERED }, GROWTH_BAR_ORDERED },
        { { .queue_count = 4, .uses = META_USE_ORDERLY }, GROWTH_BAR_ORDERLY },
        { { .queue_count = 4, .uses = META_USE_BROADCAST }, GROWTH_BAR_BROADCAST },
        { { .queue_count = 4, .uses = META_USE_ASSIGNED }, GROWTH_BAR_ASSIGNED },
    };
    const struct meta_instance instance = { .auto_queues = META_SWITCH_ON };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_expect_eq(growth_bar_of(&cases[i].topic, &instance), cases[i].bar, "case %u", i);
        cr_expect_eq(growth_has_consent(&cases[i].topic, &instance), i == 0, "case %u", i);
    }
}

Test(fsm_growth, a_topic_keeps_no_longer_than_its_instance)
{
    cr_expect_eq(ORDER(UPDATE, 0, .retention_ms = 3600001), STATUS_INVALID);
    cr_expect_eq(ORDER(UPDATE, 0, .retention_ms = 59999), STATUS_INVALID);
    MUST(ORDER(UPDATE, 0, .retention_ms = 3600000));
    MUST(ORDER(CREATE, 0, .queue_count = 4));
    cr_expect_eq(stored(META_TABLE_TOPIC).topic.retention_ms, 3600000);
    MUST(ORDER(UPDATE, 0, .retention_ms = META_RETENTION_NONE));
    cr_expect_eq(stored(META_TABLE_TOPIC).topic.retention_ms, 0);
}
