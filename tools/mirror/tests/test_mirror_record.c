/* Goal: a run stores its gaps, and a time up to which the copy really is complete. A failover
 * report never shows too small a lag. Method: runs against fake_world.h. */
#include <criterion/criterion.h>

#include "tools/mirror/tests/fake_record.h"
#include "tools/mirror/tests/fake_world.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

#define ONCE   ((struct mirror_run){ .is_until_caught_up = true })
#define FOLLOW ((struct mirror_run){ 0 })

static struct fake_topic *const orders = &fake.topics[0];
static struct arena arena;
static struct json_value *report;
static uint64_t stop_ms, event_ms;

static void begin(void)
{
    fake_begin();
    arena_init(&arena, fake.env->mem, 64u << 20);
}

static void end(void)
{
    json_release(report);
    arena_deinit(&arena);
    fake_end();
}

TestSuite(mirror_record, .init = begin, .fini = end);

static struct mirror_state stored(void)
{
    struct mirror_states states = fake_record_read(&arena);

    cr_assert_eq(states.count, 1, "%s", fake.said);
    return states.all[0];
}

static uint64_t stored_complete_ms(void)
{
    struct mirror_state_head head;

    memcpy(&head, fake_record.bytes, sizeof(head));
    return head.complete_ms;
}

static void stop(uint64_t age_ms)
{
    if (age_ms == stop_ms)
        mirror_run_interrupt(&fake.run);
}

static int follow(void (*on_tick)(uint64_t age_ms), uint64_t run_ms)
{
    stop_ms = run_ms;
    fake.on_tick = on_tick;
    return fake_run(FOLLOW);
}

/* Makes `report` as a failover does, for the topic "orders". */
static const struct json_value *fail_over(void)
{
    const struct mirror_selection all = { 0 };
    struct json_value *topics = json_make_array(), *topic = json_make_object();
    struct mirror_picture picture;
    struct mirror_problem problem;
    struct mirror_gaps gaps;

    json_release(report);
    report = json_make_object();
    cr_assert(mirror_picture_take(&picture, NULL, &fake.target, &all, 0, &problem));
    json_put_text(topic, "topic", "orders");
    json_put(topic, "queues", mirror_switch_queues(&picture.topics[0]));
    json_append(topics, topic);
    json_put(report, "topics", topics);
    cr_assert(mirror_gaps_init(&gaps, &fake.meta, &problem));
    mirror_gaps_collect(&gaps, &picture, &all);
    mirror_switch_gaps_put(report, &picture, &gaps);
    mirror_gaps_deinit(&gaps);
    mirror_picture_free(&picture, fake.env->mem);
    return topic;
}

static void owners_restart(void)
{
    for (uint32_t i = 0; i < orders->queue_count; i++) {
        orders->queues[i].cursor.lag_ms = orders->queues[i].cursor.source_end = 0;
        orders->queues[i].reported_ms = fake_now_ms();
    }
}

static void payments_conflict(void)
{
    (void)fake_topic_add("payments", MIRROR_TOPIC, 2, 50);
    fake.filled_topic =
        fake_row_add((struct meta_row){ .table = META_TABLE_TOPIC,
                         .topic = { .name = BYTES_LITERAL("payments"), .queue_count = 2 } })
            ->topic.id.value;
}

Test(mirror_record, a_quiet_mirror_writes_rarely)
{
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    cr_assert_eq(follow(stop, 100000), ADMIN_DONE);
    cr_assert_geq(fake_record.write_count, 100000 / MIRROR_STATE_EVERY_MS - 1);
    cr_assert_leq(fake_record.write_count, 100000 / MIRROR_STATE_EVERY_MS + 3);
    cr_assert_eq(stored().entry_count, 0);
    cr_assert(stored().topics[0].is_complete);
}

Test(mirror_record, a_gap_is_stored_although_no_topic_can_be_copied_and_keeps_its_time)
{
    payments_conflict();
    cr_assert_eq(fake_run(ONCE), ADMIN_CONFLICT);
    struct mirror_state first = stored();
    cr_assert_eq(first.topic_count, 0);
    cr_assert_eq(first.head.gap_count, 1);
    cr_assert(bytes_equal_text(first.entries[0].subject, "topic payments"));
    cr_assert_eq(first.entries[0].left_count, 100);
    cr_assert_gt(first.entries[0].hint.size_bytes, 0);
    fake_sleep(60000);
    cr_assert_eq(fake_run(ONCE), ADMIN_CONFLICT);
    cr_assert_eq(stored().entries[0].since_ms, first.entries[0].since_ms);
    fake_row_delete("payments");
    cr_assert_eq(fake_run(ONCE), ADMIN_DONE);
    cr_assert_eq(stored().entry_count, 0);
}

/* One message arrives at each tick, so a cursor tells the time up to which the copy is complete. */
static void promise_check(uint64_t age_ms)
{
    if (age_ms == 0)
        event_ms = FAKE_RECORD_EPOCH_MS + fake_now_ms();
    orders->queues[0].max_offset = age_ms / 100 + 1;
    fake.is_shard_down[orders->queues[0].cursor.lane.shard] = age_ms >= 20000 && age_ms < 45000;
    fake.is_source_down = age_ms >= 70000 && age_ms < 95000;
    cr_assert_leq(stored_complete_ms(), event_ms + 100 * orders->queues[0].cursor.next + 1,
        "at %llu ms", (unsigned long long)age_ms);
    stop(age_ms);
}

Test(mirror_record, the_stored_time_is_true_during_outages_and_with_slow_answers)
{
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 0);
    fake_record.answer_ms = 600;
    (void)follow(promise_check, 120000);
    cr_assert_gt(stored_complete_ms(), event_ms + 105000, "it advances again");
}

static void source_loss(uint64_t age_ms)
{
    if (age_ms == 20000) {
        fake.is_source_down = true;
        event_ms = fake_now_ms();
    }
    stop(age_ms);
}

Test(mirror_record, a_failover_has_the_lag_and_the_gaps_after_the_owners_restarted)
{
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    payments_conflict();
    (void)follow(source_loss, 40000);
    cr_assert_eq(stored().entries[1].kind, MIRROR_STATE_OUTAGE);
    fake_sleep(3600000);
    owners_restart();
    const struct json_value *topic = fail_over(), *gaps = json_get(report, "gaps");
    uint64_t lag_ms = json_get_u64(report, "lagMs", 0);
    cr_assert_geq(lag_ms, fake_now_ms() - event_ms);
    cr_assert_leq(lag_ms, fake_now_ms() - event_ms + 10000);
    cr_assert_eq(json_get_u64(topic, "lagMs", 0), lag_ms);
    cr_assert(json_is_nothing(json_get(json_at(json_get(topic, "queues"), 0), "left")));
    cr_assert_eq(json_count(gaps), 1);
    cr_assert_str_eq(json_get_text(json_at(gaps, 0), "topic", ""), "payments");
}

Test(mirror_record, without_a_state_a_failover_promises_only_what_the_shards_have_heard)
{
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake_record.is_down = true;
    cr_assert_eq(fake_run(ONCE), ADMIN_DONE, "the copy does not depend on the state");
    fake_record.is_down = false;
    fake_sleep(60000);
    cr_assert_geq(json_get_u64(fail_over(), "lagMs", 0), 60000);
    cr_assert(json_is_nothing(json_get(report, "lagMs")));
    owners_restart();
    cr_assert(json_is_nothing(json_get(fail_over(), "lagMs")));
}

Test(mirror_record, a_failover_says_that_the_mirror_had_a_selection)
{
    struct mirror_run run = ONCE;

    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    run.selection_name = "ord*";
    cr_assert_eq(fake_run(run), ADMIN_DONE, "%s", fake.said);
    (void)fail_over();
    const struct json_value *remark = json_at(json_get(report, "remarks"), 0);

    cr_assert_not_null(strstr(json_get_text(remark, "why", ""), "--topic"));
}

Test(mirror_record, without_a_state_a_failover_promises_nothing_for_a_copy_that_has_only_begun)
{
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake_record.is_down = true;
    cr_assert_eq(fake_run(ONCE), ADMIN_DONE);
    fake_record.is_down = false;
    cr_assert(!json_is_nothing(json_get(fail_over(), "lagMs")));
    struct mirror_cursor *cursor = &orders->queues[1].cursor;

    cursor->next = cursor->copied_count = cursor->last_time_ms = 0;
    cr_assert(json_is_nothing(json_get(fail_over(), "lagMs")));
}

Test(mirror_record, an_unfinished_first_copy_has_no_lag)
{
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10000000);
    stop_ms = 5000;
    fake.on_tick = stop;
    (void)fake_run((struct mirror_run){ .bytes_per_s = 10000 });
    cr_assert(json_is_nothing(json_get(fail_over(), "lagMs")));
    const struct json_value *gap = json_at(json_get(report, "gaps"), 0);
    cr_assert_str_eq(json_get_text(gap, "kind", ""), "unfinished");
    cr_assert_gt(json_get_u64(gap, "left", 0), 19000000);
}

static void deletion(uint64_t age_ms)
{
    orders->is_deleted = age_ms >= 10000;
    if (age_ms >= 30000)
        cr_assert_lt(
            orders->queues[0].cursor.lag_ms + fake_now_ms() - orders->queues[0].reported_ms, 5000);
    stop(age_ms);
}

Test(mirror_record, a_topic_that_the_source_has_deleted_is_no_gap_and_does_not_lag)
{
    fake.source.is_tidemq = fake.has_no_brokers = true;
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    cr_assert_eq(follow(deletion, 100000), ADMIN_DONE, "%s", fake.said);
    cr_assert_eq(stored().head.gap_count, 0);
    cr_assert_lt(json_get_u64(fail_over(), "lagMs", UINT64_MAX), 10000);
    cr_assert_str_eq(json_get_text(json_at(json_get(report, "remarks"), 0), "kind", ""), "deleted");
}

static void instance_deletion(uint64_t age_ms)
{
    if (age_ms == 10000)
        fake_row_delete("default");
}

Test(mirror_record, the_error_that_ends_a_run_is_stored_as_a_gap)
{
    (void)fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    cr_assert_eq(follow(instance_deletion, 0), ADMIN_NOT_FOUND, "%s", fake.said);
    cr_assert_eq(stored().head.gap_count, 1);
    cr_assert(bytes_equal_text(stored().entries[0].subject, "the source"));
}
