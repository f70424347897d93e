/* Goal: `mirror status --verify` names all that the target lacks, and nothing that is only on its
 * way. Method: a run in fake_world.h makes a copy. The test then changes one side and searches. A
 * timer plays the traffic and the running mirror. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/tests/fake_world.h"
#include "tools/mirror/verbs/missing/mirror_missing.h"

#define TICK_MS 100u
#define HOUR_MS 3600000u

static struct fake_topic *const orders = &fake.topics[0];
static struct fake_topic *const letters = &fake.topics[1];
static struct fake_topic *const retries = &fake.topics[2];
static struct fake_queue *const first = &fake.topics[0].queues[0];

static struct mirror_source copy;
static uint64_t waiting_keys[2]; /* of one delayed message at the source and here; 0: none */
static bool has_user_gap, has_unread_users;
static struct mirror_copies resent; /* without a key, there is none */
static const struct mirror_source_ops *fake_ops;
static struct env_timer timer;
static void (*on_tick)(void);
static char found[4096];
static uint64_t searched_ms;

static bool list_waiting(struct mirror_source *source, UNUSED const struct mirror_catalog *catalog,
    struct mirror_buffer *out, UNUSED struct mirror_problem *problem)
{
    const struct tidemq_waiting waiting = { waiting_keys[source == &copy],
        env_wall_ms(fake.env) + HOUR_MS, 0 };

    if (waiting.key != 0)
        mirror_buffer_add(out, fake.env->mem, &waiting, sizeof(waiting));
    return true;
}

static bool compare_users(UNUSED struct mirror_source *source, UNUSED struct admin_meta *target,
    struct mirror_users_step *step, struct mirror_problem *problem)
{
    cr_assert(step->is_read_only);
    (void)mirror_problem_set(problem, ADMIN_CONFLICT, NULL, "it differs");
    if (has_user_gap)
        step->tell(step->context, BYTES_LITERAL("shop"), problem);
    step->is_complete = true;
    step->has_more = has_unread_users && step->context != NULL;
    return true;
}

static bool look_groups(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    catalog->copies = &resent;
    catalog->copies_count = resent.key != 0;
    return fake_ops->look_groups(source, catalog, problem);
}

/* The fake target keeps only `next` of a lane. Its offsets are those of the source. */
static void cursors_complete(void)
{
    for (uint32_t i = 0; i < fake.topic_count; i++) {
        for (uint32_t k = 0; k < fake.topics[i].queue_count; k++) {
            struct mirror_cursor *cursor = &fake.topics[i].queues[k].cursor;

            cursor->run_end = cursor->max_offset = cursor->next;
        }
    }
}

static void on_timer(UNUSED struct env_timer *unused)
{
    env_timer_after_ms(fake.env, &timer, TICK_MS, on_timer);
    if (on_tick != NULL)
        on_tick();
    cursors_complete();
}

static void copy_make(bool is_tidemq)
{
    if (is_tidemq) {
        fake.source.is_tidemq = fake.has_no_brokers = true;
        fake.identity = "tidemq one/default";
        fake.group_id = 70;
    }
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 100);
    (void)fake_topic_add("%DLQ%billing", MIRROR_DEAD, 2, 3);
    (void)fake_topic_add("%RETRY%billing", MIRROR_RETRY, 2, 0);
    first->commit = 40;
    cr_assert_eq(
        fake_run((struct mirror_run){ .is_until_caught_up = true }), ADMIN_DONE, "%s", fake.said);
}

static int search(void)
{
    static struct mirror_source_ops ops;
    const struct mirror_missing_sides sides = { .source = &fake.source,
        .target = &fake.target,
        .selection = &(struct mirror_selection){ 0 },
        .copy = &copy,
        .list_waiting = list_waiting };
    uint64_t began_ms = fake_now_ms();
    struct json_value *list;

    fake_ops = fake.source.ops;
    ops = *fake_ops;
    ops.look_groups = look_groups;
    ops.copy_users = fake.source.is_tidemq ? compare_users : NULL;
    copy.ops = fake.source.ops = &ops;
    cursors_complete();
    env_timer_after_ms(fake.env, &timer, TICK_MS, on_timer);
    int code = mirror_missing_find(&sides, &list);
    env_timer_stop(fake.env, &timer);
    fake.source.ops = fake_ops;
    searched_ms = fake_now_ms() - began_ms;
    found[0] = 0;
    for (size_t i = 0; i < json_count(list); i++)
        (void)text_format(found + strlen(found), sizeof(found) - strlen(found), "%s: %s\n",
            json_get_text(json_at(list, i), "subject", ""),
            json_get_text(json_at(list, i), "why", ""));
    json_release(list);
    return code;
}

#define EXPECT_NOTHING() cr_assert_eq(search(), ADMIN_DONE, "%s", found)
#define EXPECT(text)     cr_assert(search() == ADMIN_FAILED && strstr(found, text) != NULL, "%s", found)

TestSuite(mirror_missing, .init = fake_begin, .fini = fake_end);

/* ---- messages and positions ------------------------------------------------------------------ */

Test(mirror_missing, a_complete_copy_needs_no_mirror_and_no_wait)
{
    copy_make(true);
    first->commit = 60; /* the group would only get some messages twice */
    EXPECT_NOTHING();
    cr_assert_lt(searched_ms, 500);
}

Test(mirror_missing, what_no_mirror_copies_is_named)
{
    copy_make(true);
    first->max_offset += 5;
    letters->queues[1].max_offset++;
    retries->queues[0].max_offset = 3;
    retries->queues[0].commit = 1;
    EXPECT("topic orders: 5 of its messages are not copied");
    cr_assert(strstr(found, "group billing: 1 of its dead letters is not copied"), "%s", found);
    cr_assert(strstr(found, "group billing: 2 of its retries are not copied"), "%s", found);
    cr_assert_lt(searched_ms, MIRROR_MISSING_STALL_MS);
}

static void lease_renew(void)
{
    first->cursor.runner.id = 5;
    first->reported_ms = fake_now_ms();
}

/* The copy stays ten seconds behind, and so do the delayed messages. */
static void traffic(void)
{
    lease_renew();
    first->max_offset++;
    first->cursor.next++;
    first->position = ++first->commit;
    waiting_keys[0]++;
}

Test(mirror_missing, steady_traffic_is_no_failure)
{
    copy_make(true);
    first->max_offset += 10000 / TICK_MS;
    fake.look_ms = 3 * TICK_MS;
    waiting_keys[0] = 1;
    on_tick = traffic;
    EXPECT_NOTHING();
    cr_assert_gt(first->max_offset, first->cursor.next);
}

Test(mirror_missing, a_topic_that_a_running_mirror_has_stopped_is_named)
{
    copy_make(true);
    first->max_offset++;
    on_tick = lease_renew;
    EXPECT("topic orders: 1 of its messages is not copied");
    cr_assert_geq(searched_ms, MIRROR_MISSING_STALL_MS);
}

static void consume(void)
{
    lease_renew();
    first->commit++;
    first->position = first->commit + 5; /* as if the source's answer were older */
}

Test(mirror_missing, a_position_must_not_skip_messages)
{
    copy_make(true);
    first->commit = 10; /* a reset at the source */
    EXPECT("group billing: it would skip 30 messages here that it has not consumed at the source, "
           "in orders");
    first->position = FAKE_NO_POSITION;
    EXPECT("would skip 90 messages");
    first->position = 20;
    first->has_moved = true;
    EXPECT("would skip 10 messages");
    fake_row("orders")->topic.mirror = META_MIRROR_SWITCHED;
    EXPECT_NOTHING();
    first->has_moved = false;
    on_tick = consume;
    EXPECT_NOTHING();
}

Test(mirror_missing, resent_dead_letters_count_until_they_are_copied)
{
    copy_make(true);
    resent = (struct mirror_copies){ .key = 77, .max_offset = 4, .commit = 4 };
    EXPECT("group billing: 4 of its resent dead letters");
    retries->queues[1].has_lane = true;
    retries->queues[1].cursor = (struct mirror_cursor){ .lane.key = resent.key, .next = 3 };
    EXPECT("group billing: 1 of its resent dead letters");
    retries->queues[1].cursor.next = 4;
    EXPECT_NOTHING();
}

Test(mirror_missing, delayed_messages_and_their_recalls_are_compared)
{
    copy_make(true);
    waiting_keys[0] = 7;
    EXPECT("topic orders: 1 of its waiting delayed messages is not copied");
    waiting_keys[1] = 7;
    EXPECT_NOTHING();
    waiting_keys[0] = 0;
    EXPECT("topic orders: the recall of 1 delayed message is not copied");
    fake_row("orders")->topic.mirror = META_MIRROR_SWITCHED;
    EXPECT_NOTHING();
}

/* ---- rows ------------------------------------------------------------------------------------ */

Test(mirror_missing, empty_topics_groups_and_users_count)
{
    copy_make(true);
    (void)fake_topic_add("fresh", MIRROR_TOPIC, 1, 0);
    fake_row_delete(FAKE_GROUP);
    has_user_gap = true;
    EXPECT("topic fresh: it has no copy here");
    cr_assert(strstr(found, "group billing: it has no copy here"), "%s", found);
    cr_assert(strstr(found, "user shop: it differs"), "%s", found);
}

Test(mirror_missing, users_that_were_not_compared_do_not_count_as_equal)
{
    copy_make(true);
    has_unread_users = true;
    cr_assert_eq(search(), ADMIN_UNREACHABLE);
    cr_assert(strstr(found, "not everything could be compared"), "%s", found);
}

Test(mirror_missing, settings_count_until_the_switch)
{
    copy_make(true);
    orders->permission = META_PERM_READ;
    fake.is_paused = true;
    fake.instance.retention_ms = UINT64_C(1000) * HOUR_MS;
    EXPECT("topic orders: these settings differ from the source's: permission\n");
    cr_assert(strstr(found, "group billing: these settings differ from the source's: paused\n"));
    cr_assert(strstr(found, "instance default: these settings differ from the source's: --ret"));
    fake_row("orders")->topic.mirror = META_MIRROR_SWITCHED;
    EXPECT_NOTHING();
}

Test(mirror_missing, added_queues_and_a_topic_that_was_created_again_are_named)
{
    copy_make(true);
    orders->queue_count++;
    orders->queues[2].max_offset = 0;
    EXPECT("topic orders: the added queues are not copied");
    orders->queue_count--;
    orders->incarnation++;
    EXPECT("topic orders: the topic was deleted and created again");
}

static bool has_all(UNUSED const void *context, UNUSED struct bytes topic)
{
    return true;
}

Test(mirror_missing, the_messages_of_a_lite_topic_count_unless_their_loss_is_accepted)
{
    fake.lite = (struct mirror_lite){ .name = BYTES_LITERAL("chats"),
        .settings = { .type = META_TOPIC_LITE, .permission = META_PERM_READ, .queue_count = 1 } };
    copy_make(true);
    EXPECT_NOTHING();
    fake.lite.has_messages = true;
    EXPECT("topic chats: it has messages at the source");
    cr_assert_eq(fake_run((struct mirror_run){ .is_until_caught_up = true, .losses.has = has_all }),
        ADMIN_DONE);
    EXPECT_NOTHING();
}

Test(mirror_missing, deleted_and_own_rows_are_no_failure)
{
    copy_make(true);
    (void)fake_row_add((struct meta_row){
        .table = META_TABLE_TOPIC, .topic = { .name = BYTES_LITERAL("own"), .queue_count = 1 } });
    orders->is_deleted = letters->is_deleted = retries->is_deleted = true;
    fake.group_id = 0;
    EXPECT_NOTHING();
}

/* ---- what cannot be compared, and Apache RocketMQ -------------------------------------------- */

Test(mirror_missing, a_side_that_does_not_answer_is_a_failure)
{
    copy_make(false);
    fake.broker_b = FAKE_SILENT;
    cr_assert_eq(search(), ADMIN_UNREACHABLE);
    cr_assert(strstr(found, "broker-b"), "%s", found);
    fake.broker_b = FAKE_UP;
    fake.is_shard_down[1] = true;
    cr_assert_eq(search(), ADMIN_UNREACHABLE);
    cr_assert(strstr(found, "not everything could be compared"), "%s", found);
}

Test(mirror_missing, a_migration_may_have_moved_groups_and_other_settings)
{
    copy_make(false);
    retries->queues[0].max_offset = 3;
    first->position = 90;
    first->has_moved = true;
    fake.is_paused = true;
    orders->write_queue_count = 1;
    EXPECT_NOTHING();
    first->max_offset++;
    EXPECT("topic orders: 1 of its messages is not copied");
}
