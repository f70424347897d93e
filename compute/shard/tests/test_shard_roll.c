/* What a shard does about its segments and its epoch besides operations: it rolls away from
 * replicas that do not follow, and gives back what it has when it is asked to go. */
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

/* It is asked to go before it serves: the epoch that it has, or gets in the end, is given back, so
 * that the next owner waits for nothing. */
Test(shard_roll, release_before_it_serves)
{
    for (uint64_t after_us = 0; after_us < 6000; after_us += 150) {
        struct scene scene;

        scene_open(&scene, 600 + after_us, 3);
        start_node(&scene);
        until_serving(&scene);
        send_ok(&scene);
        crash_node(&scene); /* its segment stays open: there is something to fence and to read */
        start_node(&scene);
        env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + after_us * 1000u);
        shard_close(scene.shard, true, on_closed, &scene);
        cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
        cr_expect(uuid_is_zero(scene.fake->shard.owner.node), "after %llu us",
            (unsigned long long)after_us);
        cr_expect_eq(env_sim_log_errors(scene.world), 0);
        scene_close(&scene);
    }
}

/* Another owner comes while it waits for meta to seal or to give back: the answer that it waited
 * for is no news any more, and it is closed all the same. */
Test(shard_roll, deposed_while_it_gives_back)
{
    for (uint64_t after_us = 0; after_us < 12000; after_us += 200) {
        struct scene scene;
        struct one_send one;

        scene_open(&scene, 9000 + after_us, 3);
        start_node(&scene);
        until_serving(&scene);
        send_one(&scene, &one);
        scene.fake->meta_delay_ms = 200;
        shard_close(scene.shard, true, on_closed, &scene);
        env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + after_us * 1000u);
        fake_depose(scene.fake);
        cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 10 * SECOND_NS),
            "after %llu us", (unsigned long long)after_us);
        scene_close(&scene);
    }
}

/* One of three is gone: sends go on; with a spare the segment rolls away from it, once; without one
 * it does not. When it comes back before, it follows again and nothing rolls. */
Test(shard_roll, rolls_away_from_a_replica_that_is_gone)
{
    for (unsigned i = 0; i < 3; i++) {
        struct scene scene;

        scene_open(&scene, 700 + i, 3);
        scene.limits.trouble_ms_max = 2000;
        scene.has_spare = i != 1;
        start_node(&scene);
        until_serving(&scene);
        uint32_t rolls = scene.fake->roll_count;
        scene.fake->is_node_down[2] = true;
        send_ok(&scene);
        run_ms(&scene, 1000);
        cr_expect_eq(scene.fake->roll_count, rolls);
        if (i == 2)
            scene.fake->is_node_down[2] = false;
        run_ms(&scene, 4000);
        cr_expect_eq(scene.fake->roll_count, rolls + (i == 0 ? 1 : 0), "case %u: %u", i,
            scene.fake->roll_count - rolls);
        send_ok(&scene);
        run_ms(&scene, 500);
        const struct fake_segment *open = &scene.fake->segments[scene.fake->segment_count - 1];
        if (i == 2)
            cr_expect_eq(open->replicas[2]->stored, open->replicas[0]->stored);
        cr_expect_eq(env_sim_log_errors(scene.world), 0);
        scene_close(&scene);
    }
}

/* One of three cannot follow in this segment although it is there: the next segment has it again.
 */
Test(shard_roll, rolls_to_take_a_replica_in_again)
{
    struct scene scene;

    scene_open(&scene, 800, 3);
    scene.limits.trouble_ms_max = 2000;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    uint32_t rolls = scene.fake->roll_count;
    scene.fake->next_append = STATUS_VERSION; /* to one of them */
    send_ok(&scene);
    run_ms(&scene, 500);
    cr_expect_eq(scene.fake->roll_count, rolls + 1, "long before trouble_ms_max");
    send_ok(&scene);
    run_ms(&scene, 5000);
    const struct fake_segment *open = &scene.fake->segments[scene.fake->segment_count - 1];
    for (unsigned i = 0; i < 3; i++)
        cr_expect_eq(open->replicas[i]->stored, 1);
    cr_expect_eq(scene.fake->roll_count, rolls + 1);
    scene_close(&scene);
}

/* One replica does not count in this segment, another node is down, and there is no spare. The send
 * that finds this out is answered from the next segment. */
Test(shard_roll, a_replica_counts_again_without_a_spare)
{
    struct scene scene;

    scene_open(&scene, 801, 3);
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 1);
    uint32_t rolls = scene.fake->roll_count;
    run_ms(&scene, 100);
    scene.fake->is_node_down[2] = true;
    scene.fake->next_append = STATUS_VERSION;
    send_ok(&scene);
    cr_expect_eq(scene.fake->roll_count, rolls + 1);
    scene_close(&scene);
}

/* A storage node restarts while the shard is idle: the owner asks, and rolls only if a replica has
 * lost something. */
Test(shard_roll, an_idle_shard_finds_a_restored_replica)
{
    struct scene scene;

    scene_open(&scene, 802, 3);
    scene.lives = 3;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    run_ms(&scene, 100);
    uint32_t rolls = scene.fake->roll_count;
    for (uint32_t is_restored = 0; is_restored <= 1; is_restored++) {
        scene.fake->next_append = is_restored != 0 ? STATUS_VERSION : STATUS_OK;
        scene.lives++;
        shard_storage_changed(scene.shard);
        run_ms(&scene, 500);
        cr_expect_eq(scene.fake->roll_count, rolls + is_restored);
    }
    scene_close(&scene);
}

/* An owner that cannot write gives its epoch back at once, and leaves the segment open. */
Test(shard_roll, an_abandoned_shard_is_released_without_a_seal)
{
    struct scene scene;
    struct one_send one;

    scene_open(&scene, 803, 3);
    start_node(&scene);
    until_serving(&scene);
    uint32_t rolls = scene.fake->roll_count;
    scene.fake->is_node_down[1] = scene.fake->is_node_down[2] = true;
    send_one(&scene, &one);
    run_ms(&scene, 100);
    shard_abandon(scene.shard);
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, SECOND_NS));
    cr_expect(uuid_is_zero(scene.fake->shard.owner.node));
    cr_expect_eq(scene.fake->roll_count, rolls);
    cr_expect_eq(status_class(one.op.head.status), STATUS_CLASS_UNCERTAIN);
    scene_close(&scene);
}

/* What cannot be replayed is tried again and again: no try makes a segment, or the right version
 * could not open it either one day. */
Test(shard_roll, a_failing_replay_makes_no_segments)
{
    struct scene scene;

    scene_open(&scene, 810, 3);
    start_node(&scene);
    until_serving(&scene);
    for (unsigned i = 0; i < 20; i++)
        send_ok(&scene);
    crash_node(&scene);
    uint32_t count = scene.fake->segment_count;
    for (unsigned i = 0; i < 3; i++)
        scene.fake->lies[i] = FAKE_WRONG_BLOCKS;
    for (unsigned i = 0; i < 10; i++) {
        start_node(&scene);
        cr_assert(env_sim_run_while_not(scene.world, &scene.is_over, 30 * SECOND_NS));
        cr_expect_eq(scene.reason, STATUS_CORRUPT);
        crash_node(&scene);
    }
    cr_expect_eq(scene.fake->segment_count, count);
    for (unsigned i = 0; i < 3; i++)
        scene.fake->lies[i] = FAKE_HONEST;
    start_node(&scene);
    until_serving(&scene);
    cr_expect_eq(scene.fake->segment_count, count + 1);
    send_ok(&scene);
    scene_close(&scene);
}

/* A storage node that lost its power marks what was open. The next segment is not, also of a shard
 * in which nobody sends; one is enough. */
Test(shard_roll, rolls_when_a_replica_began_another_life)
{
    struct scene scene;

    scene_open(&scene, 950, 3);
    scene.format = 6;
    scene.lives = 3;
    start_node(&scene);
    until_serving(&scene);
    uint32_t rolls = scene.fake->roll_count;
    run_ms(&scene, 200000);
    cr_expect_eq(scene.fake->roll_count, rolls);
    scene.lives++;
    run_ms(&scene, 200000);
    cr_expect_eq(scene.fake->roll_count, rolls + 1);
    send_ok(&scene);
    scene_close(&scene);
}

/* It dies each minute for hours: each life is no segment, or all storage nodes would be full of
 * them. */
Test(shard_roll, a_replica_that_dies_again_and_again)
{
    struct scene scene;

    scene_open(&scene, 952, 3);
    scene.format = 6;
    scene.lives = 3;
    scene.retention_ms = 3ull * 86400000;
    start_node(&scene);
    until_serving(&scene);
    for (unsigned i = 0; i < 300; i++) {
        scene.lives++;
        send_many(&scene, 1);
        run_ms(&scene, 60000);
    }
    cr_expect_geq(scene.fake->segment_count, 10);
    cr_expect_leq(scene.fake->segment_count, 40, "%u", scene.fake->segment_count);
    run_ms(&scene, 3600000);
    cr_expect_eq(
        scene.shard->roll.segment_lives, scene.lives, "what it marked is sealed in the end");
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

/* Its power fails once in a shard with many segments: what it marked is sealed within minutes. */
Test(shard_roll, one_power_cut_among_many_segments)
{
    struct scene scene;

    scene_open(&scene, 958, 3);
    scene.format = 6;
    scene.lives = 3;
    scene.limits.segment_bytes_max = 200;
    start_node(&scene);
    until_serving(&scene);
    while (scene.fake->segment_count < 60) {
        send_many(&scene, 3);
        run_ms(&scene, 1100);
    }
    run_ms(&scene, 10000);
    uint32_t rolls = scene.fake->roll_count;
    scene.lives++;
    run_ms(&scene, 130000);
    cr_expect_eq(scene.fake->roll_count, rolls + 1);
    scene_close(&scene);
}

/* Up to eight minutes of retention a look comes once in a segment's time, and a moment too early:
 * the segment was opened after the look before. Waiting for the next would double that time. */
Test(shard_roll, a_segment_lasts_an_eighth_of_a_short_retention)
{
    struct scene scene;

    scene_open(&scene, 954, 3);
    scene.retention_ms = 80000;
    start_node(&scene);
    until_serving(&scene);
    for (unsigned second = 0; second < 160; second++) {
        send_many(&scene, 1);
        run_ms(&scene, 1000);
    }
    cr_expect(scene.fake->roll_count >= 15 && scene.fake->roll_count <= 17, "%u rolls",
        scene.fake->roll_count);
    scene_close(&scene);
}

/* Retention of months is not kept by the day. */
Test(shard_roll, a_quiet_shard_that_keeps_for_long)
{
    struct scene scene;

    scene_open(&scene, 953, 3);
    scene.retention_ms = 90ull * 86400000;
    start_node(&scene);
    until_serving(&scene);
    for (unsigned i = 0; i < 90; i++) {
        send_many(&scene, 1);
        run_ms(&scene, 86400000);
    }
    cr_expect_geq(scene.fake->segment_count, 20);
    cr_expect_leq(scene.fake->segment_count, 40, "%u", scene.fake->segment_count);
    scene_close(&scene);
}

/* Nobody leads the metadata service: sends go on, also when the segment is much too large. */
Test(shard_roll, a_large_segment_without_a_leader)
{
    struct scene scene;

    scene_open(&scene, 954, 3);
    scene.limits.segment_bytes_max = 200;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 1);
    uint32_t count = scene.fake->segment_count;
    scene.fake->is_leaderless = true;
    for (unsigned i = 0; i < 100; i++) {
        send_many(&scene, 1);
        run_ms(&scene, 100);
    }
    cr_expect_gt(scene.shard->log.segment_bytes, 16 * 200);
    cr_expect_eq(scene.fake->segment_count, count);
    scene.fake->is_leaderless = false;
    send_many(&scene, 1);
    run_ms(&scene, 1000);
    cr_expect_gt(scene.fake->segment_count, count);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

/* One has no space, another one cannot follow, and there is one spare: it comes for the latter. */
Test(shard_roll, who_is_lost_is_replaced_before_who_is_full)
{
    struct scene scene;

    scene_open(&scene, 959, 3);
    scene.limits.trouble_ms_max = 2000;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 1);
    scene.fake->full_node = 1;
    send_many(&scene, 1);
    run_ms(&scene, 10000);
    scene.has_spare = true;
    scene.fake->lies[1] = FAKE_BEYOND;
    send_many(&scene, 1);
    run_ms(&scene, 4000);
    cr_expect_eq(scene.left, 2, "%u", scene.left);
    scene_close(&scene);
}

Test(shard_roll, sends_fail_only_for_seconds_while_other_nodes_have_space)
{
    struct scene scene;

    scene_open(&scene, 957, 3);
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 1);
    uint32_t rolls = scene.fake->roll_count;
    scene.has_spare = scene.fake->is_nearly_full = true;
    send_many(&scene, 1); /* its answer says so */
    run_ms(&scene, 8000);
    cr_expect_gt(scene.fake->roll_count, rolls);
    scene_close(&scene);
}

/* Two of three have no space for more messages: others that have some take their place. */
Test(shard_roll, leaves_a_set_that_is_full)
{
    for (unsigned i = 0; i < 2; i++) {
        struct scene scene;
        struct one_send one;

        scene_open(&scene, 955 + i, 3);
        scene.limits.trouble_ms_max = 2000;
        start_node(&scene);
        until_serving(&scene);
        send_many(&scene, 1);
        uint32_t rolls = scene.fake->roll_count;
        scene.fake->is_nearly_full = true;
        send_many(&scene, 1); /* its answer says so */
        run_ms(&scene, 10000);
        send_one(&scene, &one);
        cr_assert(env_sim_run_while_not(scene.world, &one.is_done, SECOND_NS));
        cr_expect_eq(one.op.head.status, STATUS_FULL);
        cr_expect_eq(scene.fake->roll_count, rolls);
        scene.has_spare = i == 0; /* it has the name of who is full */
        run_ms(&scene, 1500);
        scene.fake->is_nearly_full = false;
        run_ms(&scene, 1000);
        cr_expect_eq(scene.fake->roll_count, rolls + (i == 0), "%u", i);
        send_many(&scene, 1);
        cr_expect_eq(env_sim_log_errors(scene.world), 0);
        scene_close(&scene);
    }
}

/* Rolls that metadata refuses are not rolls in vain: when it can, the replica that is back gets one
 * soon. */
Test(shard_roll, refused_rolls_are_not_in_vain)
{
    struct scene scene;

    scene_open(&scene, 957, 3);
    scene.limits.trouble_ms_max = 2000;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    scene.fake->crowded_until = UINT64_MAX;
    scene.fake->next_append = STATUS_VERSION; /* to one of them */
    send_ok(&scene);
    run_ms(&scene, 70000);
    uint32_t count = scene.fake->segment_count;
    scene.fake->crowded_until = 0;
    run_ms(&scene, 15000);
    cr_expect_eq(scene.fake->segment_count, count + 1);
    scene_close(&scene);
}

/* Metadata has no space for a further segment, or its disk is full: what waited for the roll goes
 * into the old one, and the roll comes when it can. */
Test(shard_roll, a_roll_that_is_refused)
{
    struct scene scene;

    scene_open(&scene, 815, 3);
    scene.retention_ms = 16000;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    uint32_t count = scene.fake->segment_count;
    scene.fake->crowded_until = UINT64_MAX;
    for (unsigned i = 0; i < 30; i++) {
        run_ms(&scene, 500);
        send_ok(&scene);
    }
    cr_expect_eq(scene.fake->segment_count, count);
    scene.fake->crowded_until = 0;
    run_ms(&scene, 13000);
    cr_expect_gt(scene.fake->segment_count, count);
    send_ok(&scene);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

/* An election is soon over, and the segment may lack a replica meanwhile. A long refusal is asked
 * about rarely: each try holds the sends for a moment. */
Test(shard_roll, a_refused_roll_is_tried_again_soon_and_then_rarely)
{
    struct scene scene;

    scene_open(&scene, 816, 3);
    scene.retention_ms = 16000;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    scene.fake->crowded_until = UINT64_MAX;
    for (unsigned ms = 0; ms < 20000 && scene.shard->roll.refused_count == 0; ms++)
        run_ms(&scene, 1);
    run_ms(&scene, 3000);
    cr_expect_geq(scene.shard->roll.refused_count, 2);
    run_ms(&scene, 100000);
    cr_expect_leq(scene.shard->roll.refused_count, 14);
    scene_close(&scene);
}

/* The roll took effect, its answer was lost, and what is asked again is refused: the old segment is
 * sealed, so nothing more may go into it until the answer is known. */
Test(shard_roll, a_refusal_after_a_lost_answer)
{
    struct scene scene;
    struct one_send one;

    scene_open(&scene, 817, 3);
    scene.retention_ms = 16000;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 1);
    uint32_t count = scene.fake->segment_count;
    scene.fake->meta_delay_ms = 100;
    for (unsigned ms = 0; ms < 20000 && scene.fake->segment_count == count; ms++)
        run_ms(&scene, 1);
    cr_assert_gt(scene.fake->segment_count, count);
    scene.fake->is_meta_down = true;
    run_ms(&scene, 150);
    scene.fake->is_meta_down = false;
    scene.fake->meta_delay_ms = 0;
    scene.fake->crowded_until = UINT64_MAX;
    run_ms(&scene, 1000);
    send_one(&scene, &one);
    run_ms(&scene, 2000);
    cr_expect_not(one.is_done);
    scene.fake->crowded_until = 0;
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, 5 * SECOND_NS));
    cr_expect_eq(one.op.head.status, STATUS_OK);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    cr_expect_eq(messages_left(&scene), 2);
    scene_close(&scene);
}

/* The first cluster formats keep an empty segment for ever: no restart of a storage node adds one.
 */
Test(shard_roll, a_shard_that_was_never_written)
{
    for (uint32_t format = 5; format <= 6; format++) {
        struct scene scene;

        scene_open(&scene, 816 + format, 3);
        scene.format = format;
        scene.lives = 3;
        start_node(&scene);
        until_serving(&scene);
        run_ms(&scene, 100000);
        uint32_t rolls = scene.fake->roll_count;
        scene.lives++;
        run_ms(&scene, 200000);
        cr_expect_eq(scene.fake->roll_count, rolls + (format == 6), "format %u", format);
        scene_close(&scene);
    }
}

/* One of three falls out of each segment soon, and there is no spare: rolls could only give the
 * same set, and become rare. */
Test(shard_roll, rolls_in_vain_become_rare)
{
    struct scene scene;

    scene_open(&scene, 850, 3);
    scene.limits.trouble_ms_max = 1000;
    start_node(&scene);
    until_serving(&scene);
    uint32_t rolls = scene.fake->roll_count;
    scene.fake->lies[2] = FAKE_BEYOND;
    for (unsigned i = 0; i < 120; i++) {
        send_many(&scene, 1);
        run_ms(&scene, 500);
    }
    cr_expect_geq(scene.fake->roll_count, rolls + 3);
    cr_expect_leq(
        scene.fake->roll_count, rolls + 7, "%u in a minute", scene.fake->roll_count - rolls);
    scene_close(&scene);
}

/* One copy is bad and the two others are away: that is no damage, it has to wait for them. */
Test(shard_roll, a_bad_copy_is_not_all_of_them)
{
    struct scene scene;

    scene_open(&scene, 860, 3);
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 10);
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
    crash_node(&scene);
    scene.fake->lies[0] = FAKE_WRONG_BLOCKS;
    scene.fake->is_node_down[1] = scene.fake->is_node_down[2] = true;
    start_node(&scene);
    run_ms(&scene, 3000);
    cr_expect_not(scene.is_over);
    cr_expect_not(scene.is_serving);
    scene.fake->is_node_down[1] = false;
    until_serving(&scene);
    scene_close(&scene);
}

/* Storage hears of the seal before the owner hears of its roll: no later owner did it. */
Test(shard_roll, its_own_seal_does_not_depose_it)
{
    struct scene scene;
    unsigned told = 0;

    scene_open(&scene, 870, 3);
    scene.limits.segment_bytes_max = 1;
    start_node(&scene);
    until_serving(&scene);
    scene.fake->meta_delay_ms = 60;
    for (unsigned i = 0; i < 10; i++) {
        send_many(&scene, 1);
        for (unsigned ms = 0; ms < 1500 && scene.shard->sm.now != SHARD_ROLLING; ms++)
            run_ms(&scene, 1);
        scene.fake->next_append = STATUS_SEALED;
        run_ms(&scene, 40);
        told += scene.fake->next_append == STATUS_OK;
        scene.fake->next_append = STATUS_OK;
        run_ms(&scene, 500);
        cr_assert_not(scene.is_over, "roll %u", i);
    }
    cr_expect_gt(told, 0);
    scene_close(&scene);
}

/* Two of three are gone with a send on its way: it is answered by the next set, once, and what only
 * the last one had of it does not count. */
Test(shard_roll, leaves_a_set_that_lost_its_quorum)
{
    for (unsigned i = 0; i < 4; i++) {
        struct scene scene;
        struct one_send sends[5];

        scene_open(&scene, 940 + i, 3);
        scene.limits.trouble_ms_max = 2000;
        scene.has_spare = i != 3;
        start_node(&scene);
        until_serving(&scene);
        send_ok(&scene);
        uint32_t rolls = scene.fake->roll_count;
        scene.fake->is_node_down[1] = scene.fake->is_node_down[2] = true;
        for (unsigned k = 0; k < ARRAY_COUNT(sends); k++) {
            sends[k] = (struct one_send){ .message = { .message_id = bytes_make(&"abcde"[k], 1) } };
            sends[k].op = (struct shard_send){ .topic = { 7 },
                .messages = &sends[k].message,
                .message_count = 1,
                .head.done = on_one };
            shard_send_submit(scene.shard, &sends[k].op);
            run_ms(&scene, 20);
        }
        run_ms(&scene, 3000);
        cr_assert_not(sends[0].is_done);
        cr_expect_eq(
            scene.fake->roll_count, rolls + (i == 3 ? 0 : 1), "%u", scene.fake->roll_count - rolls);
        scene.fake->is_node_down[1] = false; /* the spare has its name */
        for (unsigned k = 0; k < ARRAY_COUNT(sends); k++) {
            cr_assert(env_sim_run_while_not(scene.world, &sends[k].is_done, 5 * SECOND_NS));
            cr_expect_eq(sends[k].op.head.status, STATUS_OK);
        }
        scene.fake->is_node_down[2] = false;
        crash_node(&scene);
        start_node(&scene); /* a later owner reads all of it */
        until_serving(&scene);
        cr_expect_eq(scene.shard->core.state.message_count, 6);
        cr_expect_eq(env_sim_log_errors(scene.world), 0);
        scene_close(&scene);
    }
}

static void begin_send(struct scene *scene, struct one_send *one)
{
    *one = (struct one_send){ .message = { .message_id = BYTES_LITERAL("a") } };
    one->op = (struct shard_send){
        .topic = { 7 }, .messages = &one->message, .message_count = 1, .head.done = on_one
    };
    shard_send_submit(scene->shard, &one->op);
}

/* Two of three go when a roll has begun: it is looked at again although no client says anything. */
Test(shard_roll, a_roll_that_lost_its_quorum_ends_by_itself)
{
    struct scene scene;
    struct one_send one;

    scene_open(&scene, 950, 3);
    scene.limits.trouble_ms_max = 2000;
    scene.has_spare = true;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    uint32_t rolls = scene.fake->roll_count;
    scene.fake->is_node_down[1] = scene.fake->is_node_down[2] = true;
    begin_send(&scene, &one);
    run_ms(&scene, 20);
    sm_move(&scene.shard->sm, SHARD_ROLLING);
    shard_log_hold(&scene.shard->log, true);
    run_ms(&scene, 20000);
    cr_expect_gt(scene.fake->roll_count, rolls); /* the spare has the name of who is away */
    scene.fake->is_node_down[1] = scene.fake->is_node_down[2] = false;
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, 5 * SECOND_NS));
    cr_expect_eq(one.op.head.status, STATUS_OK);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

/* Without a spare it has to wait: each look at it is no roll in vain, or a replica that needs one
 * later would wait for more than an hour. */
Test(shard_roll, looking_is_no_roll_in_vain)
{
    struct scene scene;
    struct one_send first, more[40];

    scene_open(&scene, 951, 3);
    scene.limits.trouble_ms_max = 2000;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    scene.fake->is_node_down[1] = scene.fake->is_node_down[2] = true;
    begin_send(&scene, &first);
    run_ms(&scene, 20);
    sm_move(&scene.shard->sm, SHARD_ROLLING);
    shard_log_hold(&scene.shard->log, true);
    run_ms(&scene, 4000);
    for (unsigned i = 0; i < ARRAY_COUNT(more); i++) {
        begin_send(&scene, &more[i]);
        run_ms(&scene, 100);
    }
    cr_expect_leq(scene.shard->roll.vain_count, 1, "%u", scene.shard->roll.vain_count);
    scene.fake->is_node_down[1] = scene.fake->is_node_down[2] = false;
    cr_assert(env_sim_run_while_not(scene.world, &first.is_done, 10 * SECOND_NS));
    cr_assert(
        env_sim_run_while_not(scene.world, &more[ARRAY_COUNT(more) - 1].is_done, 10 * SECOND_NS));
    scene_close(&scene);
}
