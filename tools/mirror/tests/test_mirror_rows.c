/* Goal: a standby follows the administration of topics, groups and the instance without an
 * operator, deletes no copied message, and tells what it lacks. Method: runs in fake_world.h, with
 * changes at the source during a run and between two runs. */
#include <criterion/criterion.h>

#include "tools/mirror/tests/fake_world.h"

#define ONCE    ((struct mirror_run){ .is_until_caught_up = true })
#define FOLLOW  ((struct mirror_run){ 0 })
#define STEP_MS 20000u /* between two changes; several pictures fit into it */

static struct fake_topic *const orders = &fake.topics[0];
static struct fake_topic *const letters = &fake.topics[1];

static void begin(void)
{
    fake_begin();
    fake.source.is_tidemq = fake.has_no_brokers = true;
    fake.identity = "tidemq one/default";
    fake.group_id = 70;
}

TestSuite(mirror_rows, .init = begin, .fini = fake_end);

static void run_expect(struct mirror_run options, int code)
{
    cr_assert_eq(fake_run(options), code, "%s", fake.said);
}

static void said_expect(const char *text, unsigned count)
{
    cr_assert_eq(fake_said_count(text), count, "\"%s\" in: %s", text, fake.said);
}

/* Returns the exit code that the run would have now. */
static int gap_code(void)
{
    return mirror_run_exit_code(&fake.run);
}

static void end_at(uint64_t age_ms, unsigned step)
{
    if (age_ms == (uint64_t)step * STEP_MS)
        mirror_run_interrupt(&fake.run);
}

static void messages_replace(struct fake_topic *topic, uint64_t message_count)
{
    for (uint32_t i = 0; i < topic->queue_count; i++) {
        topic->queues[i].history++;
        topic->queues[i].max_offset = message_count;
    }
}

static void topic_create_again(uint64_t message_count)
{
    orders->incarnation++;
    messages_replace(orders, message_count);
}

/* ---- topics ---------------------------------------------------------------------------------- */

Test(mirror_rows, added_queues_and_settings_follow)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10)->type = META_TOPIC_FIFO;
    run_expect(ONCE, ADMIN_DONE);
    const struct topic_id id = fake_row("orders")->topic.id;

    orders->queue_count = 5;
    orders->ordered_queue_count = 2;
    orders->queues[4].commit = 3;
    run_expect(ONCE, ADMIN_DONE);
    cr_assert_eq(fake_row("orders")->topic.id.value, id.value);
    cr_assert_eq(fake_row("orders")->topic.ordered_queue_count, 2);
    cr_assert_eq(orders->queues[4].cursor.next, 10);
    cr_assert_eq(orders->queues[4].position, 3);
    orders->permission = META_PERM_READ;
    run_expect(ONCE, ADMIN_DONE);
    cr_assert_eq(fake_row("orders")->topic.permission, META_PERM_READ);
}

Test(mirror_rows, added_queues_are_a_gap_before_format_17)
{
    fake.rows[0].cluster.format = FORMAT_MIRROR;
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    run_expect(ONCE, ADMIN_DONE);
    orders->queue_count = 4;
    run_expect(ONCE, ADMIN_CONFLICT);
    said_expect("cluster upgrade finalize", 1);
}

Test(mirror_rows, only_an_empty_topic_of_another_shape_is_adapted)
{
    const struct meta_row other = { .table = META_TABLE_TOPIC,
        .topic = { .name = BYTES_LITERAL("orders"),
            .type = META_TOPIC_DELAY,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 1 } };

    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    const uint64_t id = fake_row_add(other)->topic.id.value;

    fake.filled_topic = id;
    run_expect(ONCE, ADMIN_CONFLICT);
    cr_assert_eq(fake_row("orders")->topic.queue_count, 1);
    fake.filled_topic = 0;
    run_expect(ONCE, ADMIN_DONE);
    cr_assert_eq(fake_row("orders")->topic.id.value, id);
    cr_assert_eq(fake_row("orders")->topic.type, META_TOPIC_MIXED);
    cr_assert_eq(fake_row("orders")->topic.permission, META_PERM_READ_WRITE);
    cr_assert_eq(orders->queues[1].cursor.next, 10);
}

/* A message may be on its way to any queue of the standby's own topic. */
Test(mirror_rows, an_empty_topic_with_more_queues_is_a_gap_and_is_not_deleted)
{
    const struct meta_row other = { .table = META_TABLE_TOPIC,
        .topic = { .name = BYTES_LITERAL("orders"),
            .type = META_TOPIC_MIXED,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 8 } };

    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    const uint64_t id = fake_row_add(other)->topic.id.value;

    run_expect(ONCE, ADMIN_CONFLICT);
    said_expect("has 8 queues here, but 2 at the source", 1);
    cr_assert_eq(fake_row("orders")->topic.id.value, id);
    cr_assert_eq(fake_row("orders")->topic.permission, META_PERM_READ_WRITE);
}

static void tick_deletes_and_creates(uint64_t age_ms)
{
    if (age_ms == STEP_MS) {
        orders->is_deleted = true;
    } else if (age_ms == 2 * STEP_MS) {
        cr_assert_eq(gap_code(), ADMIN_DONE, "%s", fake.said);
        orders->is_deleted = false;
        topic_create_again(4);
    } else if (age_ms == 3 * STEP_MS) {
        cr_assert_eq(gap_code(), ADMIN_CONFLICT);
        cr_assert_eq(orders->queues[0].cursor.copied_count, 10, "the old copy stays");
        fake_row_delete("orders");
    }
    end_at(age_ms, 4);
}

Test(mirror_rows, a_deleted_topic_is_a_remark_and_a_new_one_needs_one_command)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_deletes_and_creates;
    run_expect(FOLLOW, ADMIN_DONE);
    said_expect("topic orders: it was deleted at the source", 1);
    said_expect("`tidectl topic delete orders --if-standby --id ", 1);
    said_expect("`tidectl", 1);
    cr_assert_eq(orders->queues[1].cursor.next, 4);
}

static void tick_creates_again(uint64_t age_ms)
{
    if (age_ms == STEP_MS)
        topic_create_again(4);
    end_at(age_ms, 2);
}

Test(mirror_rows, a_topic_that_is_created_again_is_not_taken_for_lost_messages)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.admin.place.context = "west";
    fake.on_tick = tick_creates_again;
    run_expect(FOLLOW, ADMIN_CONFLICT);
    said_expect("has lost messages", 0);
    said_expect("`tidectl topic delete orders --if-standby --id ", 1);
    said_expect(" --context west`", 1);
}

static const struct mirror_source_ops *plain_ops;
static unsigned stale_count;

/* The first catalogs are from before the topic got its third and fourth queue. */
static bool stale_catalog(struct mirror_source *source, const struct mirror_selection *selection,
    struct mirror_catalog *out, struct mirror_problem *problem)
{
    orders->queue_count = stale_count > 0 ? 2 : 4;
    stale_count -= stale_count > 0;
    return plain_ops->catalog(source, selection, out, problem);
}

static enum mirror_verdict verdict_after(unsigned stale_catalog_count)
{
    const struct mirror_selection all = { 0 };
    struct mirror_source_ops ops = *fake.source.ops;
    struct mirror_problem problem;
    struct mirror_picture picture;

    plain_ops = fake.source.ops;
    stale_count = stale_catalog_count;
    ops.catalog = stale_catalog;
    fake.source.ops = &ops;
    cr_assert(mirror_picture_take(&picture, &fake.source, &fake.target, &all, 0, &problem));
    enum mirror_verdict verdict = picture.topics[0].verdict;
    mirror_picture_free(&picture, fake.admin.mem);
    fake.source.ops = plain_ops;
    return verdict;
}

/* `mirror status` reads the source first. A mirror may copy a growth before it reads the target. */
Test(mirror_rows, a_copy_that_is_newer_than_the_catalog_is_not_taken_for_an_earlier_topic)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 10);
    run_expect(ONCE, ADMIN_DONE);
    cr_expect_eq(verdict_after(1), MIRROR_RESUMABLE);
    cr_expect_eq(verdict_after(2), MIRROR_REPLACED, "the source really has fewer queues");
}

Test(mirror_rows, an_empty_copy_needs_no_operator)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 0);
    run_expect(ONCE, ADMIN_DONE);
    orders->queue_count = 2;
    topic_create_again(4);
    run_expect(ONCE, ADMIN_DONE);
    cr_assert_eq(fake_row("orders")->topic.queue_count, 2);
    cr_assert_eq(orders->queues[1].cursor.next, 4);
}

static void tick_deletes_here(uint64_t age_ms)
{
    if (age_ms == STEP_MS) {
        fake_row_delete("orders");
        fake_row_delete(FAKE_GROUP);
    } else if (age_ms == 2 * STEP_MS) {
        cr_assert(orders->queues[0].has_lane && fake_row(FAKE_GROUP) != NULL, "%s", fake.said);
        cr_assert_eq(gap_code(), ADMIN_DONE);
        fake_row("orders")->topic.mirror = META_MIRROR_SWITCHED;
    } else if (age_ms == 3 * STEP_MS) {
        fake_row_delete("orders");
    }
    end_at(age_ms, 4);
}

Test(mirror_rows, what_is_deleted_here_is_copied_again_until_its_switch)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_deletes_here;
    run_expect(FOLLOW, ADMIN_NOT_FOUND);
    cr_assert_null(fake_row("orders"));
}

static void tick_lifts_the_limit(uint64_t age_ms)
{
    if (age_ms == STEP_MS) {
        cr_assert_neq(gap_code(), ADMIN_DONE);
        fake.row_count_max = 0;
    }
    end_at(age_ms, 2);
}

Test(mirror_rows, a_refused_row_is_a_gap_until_it_can_be_created)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.row_count_max = fake.meta.view.count;
    run_expect(ONCE, ADMIN_USAGE);
    fake.on_tick = tick_lifts_the_limit;
    run_expect(FOLLOW, ADMIN_DONE);
    said_expect("topic orders: the instance has reached its limit", 1);
    said_expect("group billing: the instance has reached its limit", 1);
    cr_assert_eq(orders->queues[1].cursor.next, 10);
}

Test(mirror_rows, a_lite_topic_is_a_gap_only_with_messages)
{
    fake.lite = (struct mirror_lite){ .name = BYTES_LITERAL("chats"),
        .settings = { .permission = META_PERM_READ_WRITE, .queue_count = 1, .lite_ttl_ms = 9000 } };
    run_expect(ONCE, ADMIN_DONE);
    cr_assert_eq(fake_row("chats")->topic.type, META_TOPIC_LITE);
    cr_assert_eq(fake_row("chats")->topic.lite_ttl_ms, 9000);
    fake.lite.has_messages = true;
    run_expect(ONCE, ADMIN_CONFLICT);
    said_expect("--accept-loss 'chats'", 1);
}

/* ---- groups ---------------------------------------------------------------------------------- */

static void group_create_again(void)
{
    fake.group_id++;
    fake.is_paused = false;
    orders->queues[0].commit = FAKE_NO_POSITION;
    letters->is_deleted = false;
    messages_replace(letters, 2);
}

static void group_begin(void)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10)->queues[0].commit = 10;
    fake_topic_add("%DLQ%" FAKE_GROUP, MIRROR_DEAD, 2, 5);
    fake.is_paused = true;
}

static void new_group_expect(void)
{
    cr_assert_eq(fake_row(FAKE_GROUP)->group.mirror_id, 71);
    cr_assert_not(fake_row(FAKE_GROUP)->group.is_paused);
    cr_assert_eq(orders->queues[0].position, FAKE_NO_POSITION);
    cr_assert_eq(letters->queues[0].cursor.next, 2);
}

Test(mirror_rows, a_group_that_was_created_again_between_two_runs_loses_its_positions)
{
    group_begin();
    run_expect(ONCE, ADMIN_DONE);
    cr_assert_eq(orders->queues[0].position, 10);
    const struct group_id id = fake_row(FAKE_GROUP)->group.id;

    group_create_again();
    run_expect(ONCE, ADMIN_DONE);
    new_group_expect();
    cr_assert_eq(fake_row(FAKE_GROUP)->group.id.value, id.value, "the row owns the dead letters");
}

static void tick_replaces_the_group(uint64_t age_ms)
{
    if (age_ms == STEP_MS) {
        fake.group_id = 0;
        letters->is_deleted = true;
    } else if (age_ms == 2 * STEP_MS) {
        cr_assert_eq(gap_code(), ADMIN_DONE, "%s", fake.said);
        fake.group_id = 70;
        fake.lost_command = META_GROUP_MIRROR;
        group_create_again();
    }
    end_at(age_ms, 3);
}

Test(mirror_rows, a_follower_meets_a_deleted_group_and_its_successor)
{
    group_begin();
    fake.on_tick = tick_replaces_the_group;
    run_expect(FOLLOW, ADMIN_DONE);
    said_expect("group billing: it was deleted at the source", 1);
    cr_assert_eq(fake.lost_command, 0);
    new_group_expect();
}

Test(mirror_rows, a_group_of_switched_topics_keeps_its_positions)
{
    group_begin();
    run_expect(ONCE, ADMIN_DONE);
    fake_row("orders")->topic.mirror = META_MIRROR_SWITCHED;
    group_create_again();
    run_expect(ONCE, ADMIN_CONFLICT);
    cr_assert_eq(orders->queues[0].position, 10);
}

static void tick_pauses_briefly(uint64_t age_ms)
{
    if (age_ms == STEP_MS)
        fake.unanswered_command = META_GROUP_UPDATE;
    fake.is_paused = fake.unanswered_command != 0;
    end_at(age_ms, 2);
}

Test(mirror_rows, a_pause_with_an_unknown_outcome_ends_with_the_pause_at_the_source)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_pauses_briefly;
    run_expect(FOLLOW, ADMIN_DONE);
    cr_assert_eq(fake.unanswered_command, 0);
    cr_assert_not(fake_row(FAKE_GROUP)->group.is_paused, "%s", fake.said);
}

/* ---- the instance ---------------------------------------------------------------------------- */

Test(mirror_rows, the_instance_returns_to_a_default_but_keeps_its_own_settings)
{
    struct meta_instance *own = &fake_row("default")->instance;

    own->max_pull_messages = 64;
    own->retention_ms = 100000;
    fake.instance = (struct meta_instance){
        .retention_ms = 200000, .delay_levels = BYTES_LITERAL("1s,9s"), .auto_create_topics = true
    };
    run_expect(ONCE, ADMIN_DONE);
    cr_assert(bytes_equal_text(own->delay_levels, "1s,9s"));
    cr_assert(own->auto_create_topics);
    fake.instance = (struct meta_instance){ .retention_ms = 60000 };
    run_expect(ONCE, ADMIN_DONE);
    cr_assert_eq(own->delay_levels.size_bytes, 0);
    cr_assert_not(own->auto_create_topics);
    cr_assert_eq(own->retention_ms, 200000, "a shorter retention would delete copied messages");
    cr_assert_eq(own->max_pull_messages, 64);
}

static void tick_makes_space(uint64_t age_ms)
{
    if (age_ms == STEP_MS) {
        cr_assert_eq(gap_code(), ADMIN_REFUSED);
        fake_row("default")->instance.is_full = false;
    }
    end_at(age_ms, 2);
}

Test(mirror_rows, a_full_instance_is_a_gap_until_it_has_space)
{
    fake_row("default")->instance.is_full = true;
    fake.on_tick = tick_makes_space;
    run_expect(FOLLOW, ADMIN_DONE);
    said_expect("instance default: it is full", 1);
}
