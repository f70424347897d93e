/* Goal: a sealed segment gets all of its copies, also when it was rolled while a replica was
 * behind; nobody waits for that. Method: a shard with peers in memory, one of which is away, or
 * loses calls, while segments are rolled. */
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

static uint64_t stored_on(const struct fake_segment *segment, uint8_t replica)
{
    return segment->replicas[replica] == NULL ? 0 : segment->replicas[replica]->stored;
}

static unsigned short_copies(const struct fake *fake)
{
    unsigned count = 0;

    for (uint32_t i = 0; i < fake->segment_count; i++) {
        for (uint8_t k = 0; k < fake->replica_count; k++)
            count += fake->segments[i].row.state == META_SEGMENT_SEALED &&
                     stored_on(&fake->segments[i], k) < fake->segments[i].row.length;
    }
    return count;
}

/* Away for some of the first segment, or for all of several; then it is there again. */
Test(log_rest, a_roll_leaves_no_short_copy)
{
    for (unsigned i = 0; i < 6; i++) {
        struct scene scene;

        scene_open(&scene, 1000 + i, 3);
        scene.limits.segment_bytes_max = 2000;
        start_node(&scene);
        until_serving(&scene);
        if (i % 2 == 0)
            send_many(&scene, 5);
        scene.fake->is_node_down[i % 3] = true;
        for (unsigned k = 0; k < 5; k++) {
            send_many(&scene, 20);
            run_ms(&scene, 1100); /* rolls are not closer to each other */
        }
        cr_assert_geq(scene.fake->segment_count, 3);
        cr_assert_gt(short_copies(scene.fake), 1);
        scene.fake->is_node_down[i % 3] = false;
        run_ms(&scene, 3000);
        cr_expect_eq(short_copies(scene.fake), 0, "case %u: %u", i, short_copies(scene.fake));
        cr_expect_eq(scene.shard->log.rests.bytes, 0);
        cr_expect_eq(env_sim_log_errors(scene.world), 0);
        scene_close(&scene);
    }
}

/* Calls and answers are lost at random: each block still gets to each replica once (the peers
 * check that), and in the end nothing is missing. */
Test(log_rest, answers_may_be_lost)
{
    for (unsigned i = 0; i < 10; i++) {
        struct scene scene;

        scene_open(&scene, 1100 + i, 3);
        scene.limits.segment_bytes_max = 1000;
        start_node(&scene);
        until_serving(&scene);
        scene.fake->lose_in_thousand = 100;
        for (unsigned k = 0; k < 5; k++) {
            send_many(&scene, 10);
            run_ms(&scene, 1100);
        }
        scene.fake->lose_in_thousand = 0;
        run_ms(&scene, 5000);
        cr_assert_geq(scene.fake->segment_count, 3);
        cr_expect_eq(short_copies(scene.fake), 0, "seed %u: %u", i, short_copies(scene.fake));
        scene_close(&scene);
    }
}

/* It refuses first, as one does that is unverified until it hears of the seal. */
Test(log_rest, a_refusal_is_not_the_last_word)
{
    unsigned refused = 0;

    for (unsigned i = 0; i < 20; i++) {
        struct scene scene;

        scene_open(&scene, 1150 + i, 3);
        scene.limits.segment_bytes_max = 1000;
        start_node(&scene);
        until_serving(&scene);
        scene.fake->is_node_down[2] = true;
        send_many(&scene, 20);
        run_ms(&scene, 1100);
        cr_assert_eq(short_copies(scene.fake), 1);
        scene.fake->is_node_down[2] = false;
        for (unsigned k = 0; k < 5000 && short_copies(scene.fake) > 0; k++) {
            scene.fake->next_append = k < 40 * i ? STATUS_GAP : STATUS_OK;
            run_ms(&scene, 1);
            refused += k > 600;
        }
        cr_expect_eq(short_copies(scene.fake), 0, "case %u", i);
        scene_close(&scene);
    }
    cr_expect_gt(refused, 0);
}

/* Something is still owed, to a node that is away or there: closing takes no longer for it. */
Test(log_rest, closing_does_not_wait)
{
    for (unsigned i = 0; i < 40; i++) {
        struct scene scene;

        scene_open(&scene, 1200 + i, 3);
        scene.limits.segment_bytes_max = 1000;
        start_node(&scene);
        until_serving(&scene);
        scene.fake->is_node_down[2] = true;
        send_many(&scene, 20);
        run_ms(&scene, 1100);
        send_many(&scene, 1);
        cr_assert_gt(scene.shard->log.rests.bytes, 0);
        scene.fake->is_node_down[2] = i % 2 == 0;
        run_ms(&scene, i / 2 * 30);
        shard_close(scene.shard, i % 4 < 2, on_closed, &scene);
        uint64_t at_ns = env_sim_now_ns(scene.world);
        cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
        cr_expect_leq(env_sim_now_ns(scene.world) - at_ns, SECOND_NS / 10);
        scene_close(&scene);
    }
}

/* The open segment's ring and what is owed share one limit: the oldest segment goes first. */
Test(log_rest, the_open_segment_comes_first)
{
    struct scene scene;

    scene_open(&scene, 1300, 3);
    scene.limits.segment_bytes_max = 1000;
    start_node(&scene);
    until_serving(&scene);
    scene.fake->is_node_down[2] = true;
    for (unsigned k = 0; k < 3; k++) {
        send_many(&scene, 20);
        run_ms(&scene, 1100);
    }
    struct shard_log *log = &scene.shard->log;
    uint64_t before = log->rests.bytes;
    cr_assert_gt(before, 0);
    log->options.ring_bytes_max = log->ring_bytes + before - 1;
    send_many(&scene, 1);
    cr_expect_lt(log->rests.bytes, before);
    cr_expect_gt(log->rests.bytes, 0);
    cr_expect_eq(log->replicas[2].is_lost, false);
    scene.fake->is_node_down[2] = false;
    run_ms(&scene, 3000);
    cr_expect_eq(log->rests.bytes, 0);
    cr_expect_eq(short_copies(scene.fake), 1);
    send_many(&scene, 1);
    scene_close(&scene);
}
