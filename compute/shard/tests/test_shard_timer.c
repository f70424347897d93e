/* Goal: a shard makes messages due by itself, on time, while its log is trimmed, its owners change
 * and its storage is away; and it sleeps only where no timer is near. Method: one shard with peers
 * in memory. */
#include "compute/shard/shard_sleep.h"
#include "compute/shard/tests/shard_scene.h"

static struct scene scene;

static void begin(void)
{
    scene_open(&scene, 77, 3);
    scene.format = FORMAT_TYPES;
    scene.retention_ms = 16000;
    scene.limits.timer_near_ms = 70000;
    start_node(&scene);
    until_serving(&scene);
}

static void end(void)
{
    scene_close(&scene);
}

TestSuite(shard_timer, .init = begin, .fini = end);

static void send_body_at(uint64_t due_ms, struct bytes body)
{
    uint64_t id = env_sim_now_ns(scene.world);
    struct one_send one = { .message = { .message_id = bytes_make(&id, sizeof(id)),
                                .body = body,
                                .delivery_time_ms = due_ms } };

    one.op = (struct shard_send){
        .topic = { 7 }, .messages = &one.message, .message_count = 1, .head.done = on_one
    };
    shard_send_submit(scene.shard, &one.op);
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, 5 * SECOND_NS));
    cr_assert_eq(one.op.head.status, STATUS_OK);
}

static void send_at(uint64_t due_ms)
{
    send_body_at(due_ms, BYTES_LITERAL("body"));
}

/* It does not compress. */
static void send_large_at(uint64_t due_ms)
{
    static uint64_t body[8192];

    for (size_t i = 0; i < ARRAY_COUNT(body); i++)
        body[i] = prng_below(&scene.prng, UINT64_MAX);
    send_body_at(due_ms, bytes_make(body, sizeof(body)));
}

static uint64_t queue_end(void)
{
    const struct shard_queue *queue =
        shard_state_queue(&scene.shard->core.state, (struct topic_id){ 7 }, 0);

    return queue == NULL ? 0 : queue->next_offset;
}

/* On all replicas. Once more mends it. */
static void damage(uint64_t position)
{
    for (uint32_t i = 0; i < scene.fake->segment_count; i++) {
        const struct fake_segment *segment = &scene.fake->segments[i];
        uint64_t index = position - segment->row.base;

        for (uint8_t k = 0; k < 3; k++) {
            if (segment->replicas[k] != NULL && index < segment->replicas[k]->stored)
                segment->replicas[k]->blocks[index].frame[BLOCK_HEADER_BYTES] ^= 1;
        }
    }
}

static struct shard_figures figures(void)
{
    struct shard_figures out;

    shard_figures(scene.shard, &out);
    return out;
}

static void run_until_ms(uint64_t wall_ms)
{
    run_ms(&scene, wall_ms - wall(&scene));
}

static void restart(void)
{
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
}

Test(shard_timer, what_waits_outlives_retention_and_holds_nothing_back)
{
    uint64_t near_ms = wall(&scene) + 60000, far_ms = wall(&scene) + 300000;

    for (unsigned i = 0; i < 20; i++) {
        send_at(near_ms);
        send_at(far_ms);
    }
    send_many(&scene, 5);
    run_ms(&scene, 30000);
    cr_expect_geq(scene.fake->shard.trim, 45);
    restart();
    run_until_ms(near_ms - 1);
    cr_expect_eq(messages_left(&scene), 0);
    run_ms(&scene, 500);
    cr_expect_eq(messages_left(&scene), 20);
    run_ms(&scene, 14000);
    cr_expect_eq(messages_left(&scene), 20, "retention counts from the due time");
    run_until_ms(far_ms - 1);
    cr_expect_eq(messages_left(&scene), 0);
    run_ms(&scene, 3);
    cr_expect_eq(messages_left(&scene), 20);
    run_ms(&scene, 60000);
    uint32_t append_count = scene.fake->append_count;
    run_ms(&scene, 200000);
    cr_expect_eq(scene.fake->append_count, append_count, "it writes on its own account");
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
}

/* The queue's index knows no due times, so the messages are read back. */
static void expect_due_order(uint64_t count)
{
    struct shard_core *core = &scene.shard->core;
    const struct shard_queue *queue = shard_state_queue(&core->state, (struct topic_id){ 7 }, 0);
    struct message_cursor cursor = core_find_from(queue, 0);
    struct record_message message;
    uint64_t last_ms = 0;

    for (uint64_t offset = 0; offset < count; offset++) {
        cr_assert_eq(core_find(core, queue, offset, &cursor), STATUS_OK);
        cr_assert_eq(record_message_peek(core_find_body(&cursor), &message), STATUS_OK);
        cr_assert_gt(message.delivery_time_ms, last_ms);
        last_ms = message.delivery_time_ms;
    }
}

/* Each has a block of its own, so the work takes many turns. */
Test(shard_timer, near_and_far_ones_that_fall_due_in_an_outage_come_in_order)
{
    uint64_t due_ms = wall(&scene) + 80000;

    scene.retention_ms = 3600000;
    restart();
    for (uint64_t i = 0; i < 300; i++) {
        if (i == 150)
            run_ms(&scene, 15000);
        send_at(due_ms + i * 7 % 300);
    }
    crash_node(&scene);
    run_ms(&scene, 70000);
    start_node(&scene);
    until_serving(&scene);
    run_ms(&scene, 2000);
    cr_assert_eq(queue_end(), 300);
    expect_due_order(300);
}

/* Simulated work takes no time, so the test books the slots of other shards' turns. */
Test(shard_timer, a_burst_waits_for_its_slot_only_beside_a_neighbour)
{
    uint64_t due_ms = wall(&scene) + 20000;

    scene.retention_ms = 3600000;
    restart();
    for (unsigned i = 0; i < 1000; i++)
        send_at(due_ms);
    run_until_ms(due_ms - 1);
    cr_assert_eq(shard_pace_rest_ms(scene.shard, SECOND_NS), 0);
    scene.pace.sender = (struct instance_id){ 999 };
    scene.pace.sending_ns = env_now_ns(scene.shard->env) + 10 * SECOND_NS;
    cr_assert_eq(shard_pace_rest_ms(scene.shard, 50000), 0, "a cheap turn needs no rest");
    for (unsigned i = 1; i <= 40; i++)
        cr_assert_eq(shard_pace_rest_ms(scene.shard, SECOND_NS), u64_min(3 * i, 100));
    run_ms(&scene, 90);
    cr_assert_leq(queue_end(), 256);
    run_ms(&scene, 500);
    cr_assert_eq(queue_end(), 1000);

    cr_assert_not(scene.shard->env->is_shared);
    send_many(&scene, 1);
    cr_assert(scene.shard->env->is_shared);
}

Test(shard_timer, storage_that_is_away_or_full_makes_it_late_and_loses_nothing)
{
    scene.limits.cache_bytes_max = 1;
    restart();
    send_at(wall(&scene) + 2000);
    send_at(wall(&scene) + 50000);
    send_many(&scene, 3);
    memset(scene.fake->is_node_down, true, sizeof(scene.fake->is_node_down));
    run_ms(&scene, 5000);
    cr_expect_eq(messages_left(&scene), 3);
    memset(scene.fake->is_node_down, false, sizeof(scene.fake->is_node_down));
    run_ms(&scene, 4000);
    cr_expect_eq(messages_left(&scene), 4);
    scene.fake->is_nearly_full = true;
    run_ms(&scene, 42000);
    cr_expect_eq(messages_left(&scene), 0, "trims go on, and nothing becomes due");
    scene.fake->is_nearly_full = false;
    run_ms(&scene, 4000);
    cr_expect_eq(messages_left(&scene), 1);
}

Test(shard_timer, a_node_that_has_run_ahead_of_the_leader_makes_nothing_early)
{
    uint64_t now_ms = wall(&scene);

    send_at(now_ms + 1000);
    scene.drift_ms = 5000;
    send_at(now_ms - 1000); /* only by this node's clock it has passed */
    run_until_ms(now_ms + 3999);
    cr_expect_eq(messages_left(&scene), 0);
    run_until_ms(now_ms + 5999);
    cr_expect_eq(messages_left(&scene), 1);
    run_ms(&scene, 500);
    cr_expect_eq(messages_left(&scene), 2);
}

Test(shard_timer, those_whose_blocks_are_gone_are_reported_once)
{
    send_at(wall(&scene) + 2000);
    send_at(wall(&scene) + 2000);
    send_many(&scene, 1);
    uint64_t trim = scene.shard->core.next_position;
    scene.shard->checkpoint.is_wanted = true;
    send_many(&scene, 5);
    scene.fake->shard.trim = trim; /* as if nothing had held it */
    restart();
    run_ms(&scene, 3000);
    cr_expect_eq(scene.lost_count, 2);
    cr_expect_eq(env_sim_log_errors(scene.world), 1);
    restart();
    send_many(&scene, 1);
    cr_expect_eq(scene.lost_count, 2);
}

/* 12 MiB wait between 6 MiB of other messages, and 4 MiB are left. An owner dies on the way. */
Test(shard_timer, a_full_disk_heals_by_retention_although_more_waits_than_is_left)
{
    uint64_t due_ms = wall(&scene) + 400000;

    scene.retention_ms = 3600000;
    scene.limits.cache_bytes_max = 1;
    restart();
    for (unsigned i = 0; i < 288; i++)
        send_large_at(i % 3 == 2 ? 0 : due_ms + i);
    uint64_t used_bytes = fake_used_bytes(scene.fake, 0);
    scene.fake->nearly_full_bytes = used_bytes - MIB(4);
    scene.fake->full_bytes = used_bytes + MIB(4);
    run_ms(&scene, 70000);
    scene.retention_ms = 60000;
    restart();
    for (unsigned i = 0; i < 10000 && scene.fake->shard.trim < 50; i++)
        run_ms(&scene, 10);
    cr_expect(scene.shard->log.is_full);
    restart();
    run_ms(&scene, 40000);
    cr_assert_eq(scene.fake->full_count, 0, "acknowledgements always had space");
    cr_assert_lt(fake_used_bytes(scene.fake, 0), MIB(13));
    while (wall(&scene) < due_ms - 11000) { /* also when the copies expire */
        run_ms(&scene, 500);
        cr_assert_eq(scene.fake->full_count, 0);
    }
    scene.fake->nearly_full_bytes = scene.fake->full_bytes = 0;
    run_until_ms(due_ms - 1);
    cr_expect_eq(queue_end(), 96);
    run_ms(&scene, 3000);
    cr_expect_eq(queue_end(), 288);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
}

/* A scan has begun the walk of a page, and most of that page is young. */
Test(shard_timer, a_new_owner_does_not_copy_what_a_scan_has_left)
{
    uint64_t due_ms = wall(&scene) + 3000000;

    scene.retention_ms = 3600000;
    restart();
    for (unsigned i = 0; i < 48; i++)
        send_large_at(i == 0 ? due_ms : 0);
    restart(); /* they have a segment of their own */
    run_ms(&scene, 900000);
    for (unsigned i = 0; i < 48; i++)
        send_large_at(due_ms);
    scene.fake->nearly_full_bytes = fake_used_bytes(scene.fake, 0) - MIB(1);
    scene.retention_ms = 600000;
    restart();
    run_ms(&scene, 200000);
    cr_assert(scene.shard->core.is_tight && !scene.shard->log.is_full);
    uint64_t used_bytes = fake_used_bytes(scene.fake, 0);
    restart();
    run_ms(&scene, 30000);
    cr_expect_lt(fake_used_bytes(scene.fake, 0), used_bytes + KIB(512));
}

Test(shard_timer, a_disk_that_is_full_of_overdue_messages_heals)
{
    uint64_t due_ms = wall(&scene) + 5000;

    for (unsigned i = 0; i < 16; i++)
        send_large_at(due_ms);
    scene.fake->nearly_full_bytes = KIB(512);
    send_many(&scene, 1);
    run_until_ms(due_ms + 1000);
    cr_expect_eq(queue_end(), 1);
    cr_expect_gt(figures().timer_late_ms, 0);
    run_ms(&scene, 60000);
    cr_expect_eq(queue_end(), 17, "they came when they were overdue by a retention");
    cr_expect(!scene.shard->log.is_full);
}

static void unreadable_among_five(uint64_t delay_ms)
{
    uint64_t due_ms = wall(&scene) + delay_ms, position = 0;

    scene.limits.cache_bytes_max = 1;
    restart();
    for (unsigned i = 0; i < 5; i++) {
        send_at(due_ms);
        if (i == 2)
            position = scene.shard->core.next_position - 1;
    }
    send_many(&scene, 3);
    damage(position);
    run_until_ms(due_ms + 60000);
    cr_expect_eq(queue_end(), 3 + 4, "the others come");
    cr_expect_geq(figures().timer_late_ms, 58000);
    cr_expect_leq(scene.fake->shard.trim, position);
    run_ms(&scene, 400000);
    cr_expect_geq(figures().held_ms, 400000);
    damage(position);
    run_ms(&scene, 30000);
    cr_expect_eq(queue_end(), 3 + 5);
    cr_expect_eq(figures().timer_late_ms, 0);
    cr_expect_gt(scene.fake->shard.trim, position);
    cr_expect_eq(figures().held_ms, 0);
}

Test(shard_timer, an_unreadable_block_of_far_ones_holds_back_its_own_and_shows)
{
    unreadable_among_five(100000);
}

Test(shard_timer, an_unreadable_block_of_near_ones_holds_back_its_own_and_shows)
{
    unreadable_among_five(5000);
}

Test(shard_timer, it_sleeps_until_a_timer_is_near)
{
    uint64_t due_ms = wall(&scene) + 14000;
    struct sleep_idle idle;

    send_at(due_ms);
    cr_expect(!shard_sleep_is_idle(scene.shard, 1000, 0, &idle));
    run_ms(&scene, 1500);
    cr_assert(shard_sleep_is_idle(scene.shard, 1000, 0, &idle));
    shard_sleep_begin(scene.shard);
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
    cr_expect_eq(scene.fake->shard.sleep.due_ms, due_ms);
    run_until_ms(due_ms - SLEEP_DUE_LEAD_MS);
    start_shard(&scene);
    until_serving(&scene);
    run_ms(&scene, 2000);
    cr_expect(!shard_sleep_is_idle(scene.shard, 1000, scene.shard->epoch, &idle));
    run_until_ms(due_ms + 500);
    cr_expect_eq(messages_left(&scene), 1);
}
