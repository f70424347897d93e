/* What is older than the retention goes, from quiet and full shards too, and whoever owns them. */
#include "compute/shard/shard_meter.h"
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

/* Its only topic was deleted, and nothing else is ever sent: what it held goes with time, too. */
Test(shard_retention, what_a_deleted_topic_held_goes)
{
    struct scene scene;

    scene_open(&scene, 825, 3);
    scene.format = 6;
    scene.retention_ms = 16000;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 40);
    shard_forget(scene.shard, (struct topic_id){ 7 }, (struct group_id){ 0 });
    run_ms(&scene, 30000);
    cr_expect_geq(scene.fake->shard.trim, 40);
    uint32_t appends = scene.fake->append_count;
    run_ms(&scene, 200000);
    cr_expect_eq(scene.fake->append_count, appends, "it writes on its own account");
    scene_close(&scene);
}

/* Few messages, then none: they go when the retention is over, although neither the size of a
 * segment nor that of the log ever asked for anything; then nothing is written any more. */
Test(shard_retention, what_is_old_goes_from_a_quiet_shard)
{
    struct scene scene;

    scene_open(&scene, 820, 3);
    scene.retention_ms = 16000;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 10);
    run_ms(&scene, 13000);
    cr_expect_eq(messages_left(&scene), 10);
    run_ms(&scene, 9000);
    cr_expect_eq(messages_left(&scene), 0);
    cr_expect_geq(scene.fake->shard.trim, 10);
    run_ms(&scene, 20000);
    uint32_t appends = scene.fake->append_count, rolls = scene.fake->roll_count;
    run_ms(&scene, 200000);
    cr_expect_eq(scene.fake->append_count, appends, "it writes on its own account");
    cr_expect_eq(scene.fake->roll_count, rolls);
    crash_node(&scene);
    start_node(&scene); /* from the checkpoint that the trim needed */
    until_serving(&scene);
    send_many(&scene, 1);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

/* On for a quarter of the time, as on weekdays from nine to five. What nobody was there for is no
 * age, but what came in between goes all the same: the disk holds what came in some retentions of
 * work. */
Test(shard_retention, a_cluster_that_is_off_at_night)
{
    struct scene scene;
    uint64_t most = 0;

    scene_open(&scene, 830, 3);
    scene.format = 5;
    scene.retention_ms = 60000;
    for (uint32_t day = 0; day < 60; day++) {
        start_node(&scene);
        until_serving(&scene);
        send_many(&scene, 1);
        run_ms(&scene, 20000);
        most = u64_max(most, scene.shard->log.durable - scene.fake->shard.trim);
        if (day == 2)
            cr_expect_eq(messages_left(&scene), 3, "none is older than a minute of work");
        crash_node(&scene);
        env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + 60 * SECOND_NS);
    }
    cr_expect_leq(most, 30, "%lu blocks", most);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

/* Storage is full and takes no record, that of a trim neither: meta is told of it first, or nothing
 * would ever make space. The next owner knows what is gone. */
Test(shard_retention, a_full_quorum_is_trimmed_all_the_same)
{
    for (unsigned i = 0; i < 2; i++) {
        struct scene scene;

        scene_open(&scene, 830 + i, 3);
        scene.retention_ms = 16000;
        scene.limits.checkpoint_bytes = 64 << 10; /* by blocks: 16 of them */
        start_node(&scene);
        until_serving(&scene);
        send_many(&scene, 100);
        run_ms(&scene, 4000);
        scene.fake->is_full = scene.fake->is_nearly_full = true;
        run_ms(&scene, 30000);
        cr_expect_gt(scene.fake->shard.trim, 50);
        uint64_t trim = scene.fake->shard.trim;
        if (i == 1) {
            crash_node(&scene);
            start_node(&scene);
            until_serving(&scene);
            cr_expect_geq(scene.shard->core.state.trim, trim, "%lu", trim);
        }
        scene.fake->is_full = scene.fake->is_nearly_full = false; /* what the trim is for */
        run_ms(&scene, 3000);
        send_many(&scene, 1);
        run_ms(&scene, 25000);
        cr_expect_eq(messages_left(&scene), 0);
        cr_expect_geq(scene.fake->shard.trim, 100);
        cr_expect_eq(env_sim_log_errors(scene.world), 0);
        scene_close(&scene);
    }
}

/* The last that was written is a checkpoint, and then storage is full: what is before it goes. */
Test(shard_retention, a_checkpoint_at_the_end_of_a_full_quorum)
{
    struct scene scene;

    scene_open(&scene, 834, 3);
    scene.retention_ms = 16000;
    scene.limits.checkpoint_bytes = 64 << 10; /* by blocks: 16 of them */
    start_node(&scene);
    until_serving(&scene);
    while (scene.shard->log.checkpoint == 0)
        send_many(&scene, 1);
    run_ms(&scene, 4000);
    scene.fake->is_full = scene.fake->is_nearly_full = true;
    run_ms(&scene, 60000);
    cr_expect_gt(scene.fake->shard.trim, 10);
    scene_close(&scene);
}

/* A shard that has as many segments as it may cannot open another one: a new owner trims first. */
Test(shard_retention, who_cannot_open_trims)
{
    struct scene scene;

    scene_open(&scene, 840, 3);
    scene.retention_ms = 16000;
    scene.limits.checkpoint_bytes = 64 << 10; /* by blocks: 16 of them */
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 100);
    run_ms(&scene, 4000);
    crash_node(&scene);
    scene.fake->crowded_until = 50;
    start_node(&scene);
    run_ms(&scene, 5000);
    cr_expect_not(scene.is_serving);
    cr_expect_eq(scene.fake->shard.trim, 0, "nothing is old enough");
    run_ms(&scene, 30000);
    cr_expect(scene.is_serving);
    cr_expect_geq(scene.fake->shard.trim, 50);
    send_ok(&scene);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

/* Nobody can read the last block of the oldest segment: it goes with the one behind it. */
Test(shard_retention, an_unreadable_block_does_not_stop_retention)
{
    struct scene scene;

    scene_open(&scene, 840, 3);
    scene.retention_ms = 16000;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 10);
    crash_node(&scene); /* who was there knows its time without reading */
    start_node(&scene);
    until_serving(&scene);
    for (unsigned i = 0; i < 3; i++)
        fake_lose_last(scene.fake->segments[0].replicas[i]);
    run_ms(&scene, 5000);
    send_many(&scene, 1);
    run_ms(&scene, 40000);
    cr_expect_geq(scene.fake->shard.trim, 11);
    scene_close(&scene);
}

/* Nor does it take what is younger with it: a segment that nothing came into tells no time. */
Test(shard_retention, an_unreadable_block_before_an_empty_segment)
{
    struct scene scene;

    scene_open(&scene, 841, 3);
    scene.retention_ms = 60000;
    scene.limits.checkpoint_bytes = 64 << 10; /* by blocks: 16 of them */
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 40);
    run_ms(&scene, 17000); /* it is rolled for its age */
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    cr_assert_eq(scene.fake->segments[1].row.length, 0);
    for (unsigned i = 0; i < 3; i++)
        fake_lose_last(scene.fake->segments[0].replicas[i]);
    run_ms(&scene, 20000);
    cr_expect_eq(messages_left(&scene), 40);
    run_ms(&scene, 100000);
    cr_expect_eq(messages_left(&scene), 0);
    scene_close(&scene);
}

/* How long a segment was open stands in its first block, and nobody can read that: what retention
 * has come to is written down all the same, or each later owner would begin where this one did. */
Test(shard_retention, an_unreadable_first_block_does_not_hide_the_age)
{
    for (unsigned i = 0; i < 2; i++) {
        struct scene scene;

        scene_open(&scene, 845 + i, 3);
        scene.format = 5;
        scene.retention_ms = 60000;
        scene.limits.checkpoint_bytes = 64 << 10; /* a later owner does not need the first block */
        start_node(&scene);
        until_serving(&scene);
        send_many(&scene, 40);
        crash_node(&scene);
        for (unsigned k = 0; k < 3 && i == 1; k++)
            scene.fake->segments[0].replicas[k]->blocks[0].frame[60] ^= 1;
        env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + 500 * SECOND_NS);
        start_node(&scene);
        until_serving(&scene);
        run_ms(&scene, 25000);
        cr_expect_eq(messages_left(&scene), 40);
        cr_expect_gt(scene.shard->core.state.kept_ms, 0, "case %u", i);
        run_ms(&scene, 25000);
        cr_expect_eq(messages_left(&scene), 0);
        scene_close(&scene);
    }
}

/* All clocks were ten hours ahead while a segment was written, and are right again. It goes when
 * what came behind it does, also where each owner is younger than the retention. */
Test(shard_retention, what_wrong_clocks_wrote_goes, .timeout = 60)
{
    struct scene scene;

    scene_open(&scene, 850, 3);
    scene.format = 6;
    scene.retention_ms = 16000;
    scene.limits.checkpoint_bytes = 64 << 10; /* by blocks: 16 of them */
    env_sim_clock_skew(scene.node, 10 * 3600000);
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 30);
    run_ms(&scene, 5000); /* it is rolled for its age */
    env_sim_clock_skew(scene.node, 0);
    send_many(&scene, 1);
    for (unsigned i = 0; i < 12; i++) {
        run_ms(&scene, 10000);
        send_many(&scene, 1);
        crash_node(&scene);
        start_node(&scene);
        until_serving(&scene);
    }
    cr_expect_geq(scene.fake->shard.trim, 30, "%lu", scene.fake->shard.trim);
    scene_close(&scene);
}

/* A cluster that is on for some hours a day, and a topic to which nobody sends any more: its last
 * messages go after some weeks, although no owner lives for an eighth of the retention. */
Test(shard_retention, owners_that_live_for_hours, .timeout = 120)
{
    for (unsigned hours = 1; hours <= 8; hours *= 2) {
        struct scene scene;
        unsigned day = 0;

        scene_open(&scene, 860 + hours, 3);
        scene.format = 6;
        scene.retention_ms = 3 * 86400000ull;
        start_node(&scene);
        until_serving(&scene);
        send_many(&scene, 5);
        for (; day < 100 && messages_left(&scene) > 0; day++) {
            run_ms(&scene, hours * 3600000);
            crash_node(&scene);
            env_sim_run_until(
                scene.world, env_sim_now_ns(scene.world) + (24 - hours) * 3600 * SECOND_NS);
            start_node(&scene);
            until_serving(&scene);
        }
        cr_expect_leq(day, 72 / hours + 3, "%u hours: %u days", hours, day);
        scene_close(&scene);
    }
}

/* No owner of a shard that mostly sleeps runs for a whole retention. A long outage protects the
 * messages from before it, but it must not keep later ones. */
Test(shard_retention, an_outage_does_not_keep_later_messages)
{
    struct scene scene;

    scene_open(&scene, 840, 3);
    scene.format = 6;
    scene.retention_ms = 60000;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 20);
    crash_node(&scene);
    env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + 7200 * SECOND_NS);
    for (unsigned wake = 0; wake < 5; wake++) {
        start_node(&scene);
        until_serving(&scene);
        if (wake == 0)
            send_many(&scene, 5);
        run_ms(&scene, 9000);
        if (wake < 4)
            cr_expect_eq(scene.fake->shard.trim, wake < 2 ? 0 : 20, "wake %u", wake);
        scene.fake->shard.sleep.kept_ms = scene.shard->core.kept_ms + 2 * 10000;
        crash_node(&scene);
        env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + 10 * SECOND_NS);
    }
    cr_expect_geq(scene.fake->shard.trim, 25);
    scene_close(&scene);
}

/* The clocks were an hour ahead for a while, and later nobody was there for long. By the log's
 * time a segment of wrong clocks is younger than what came behind it: that stays all the same. */
Test(shard_retention, what_came_after_wrong_clocks_stays)
{
    struct scene scene;

    scene_open(&scene, 870, 3);
    scene.format = 6;
    scene.retention_ms = 60000;
    env_sim_clock_skew(scene.node, 3600000);
    start_node(&scene);
    until_serving(&scene);
    for (unsigned i = 0; i < 24; i++) {
        if (i == 8)
            env_sim_clock_skew(scene.node, 0);
        send_many(&scene, 1);
        run_ms(&scene, 3000);
    }
    send_many(&scene, 20);
    crash_node(&scene);
    env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + 7200 * SECOND_NS);
    start_node(&scene);
    until_serving(&scene);
    run_ms(&scene, 30000);
    cr_expect_geq(messages_left(&scene), 20);
    run_ms(&scene, 60000);
    cr_expect_eq(messages_left(&scene), 0);
    scene_close(&scene);
}

/* A quiet shard of a cluster whose compute nodes start anew each night, and a long retention: what
 * retention says of itself fills no tables with segments. */
Test(shard_retention, owners_of_a_day_leave_few_segments, .timeout = 120)
{
    struct scene scene;

    scene_open(&scene, 880, 3);
    scene.format = 6;
    scene.limits.age_segments_max = 16;
    scene.retention_ms = 90 * 86400000ull;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 5);
    for (unsigned day = 0; day < 60; day++) {
        run_ms(&scene, 86390000);
        crash_node(&scene);
        start_node(&scene);
        until_serving(&scene);
    }
    cr_expect_eq(messages_left(&scene), 5);
    uint32_t count = 0; /* metadata gives the place of an empty one to the next owner's */
    for (uint32_t i = 0; i < scene.shard->segments.count; i++)
        count += scene.shard->segments.segments[i].row.length > 0;
    cr_expect_leq(count, 16, "%u segments", count);
    scene_close(&scene);
}

/* A cluster of format 1 starts after days off. Its first owner writes a record and cannot say how
 * far retention has come. The next owner, at that format or a later one, must not take the time of
 * that record for it. */
Test(shard_retention, a_pause_is_no_age_in_a_log_of_the_first_format)
{
    for (uint32_t format = FORMAT_FIRST; format <= 8; format += 7) {
        struct scene scene;

        scene_open(&scene, 890 + format, 3);
        scene.format = FORMAT_FIRST;
        scene.retention_ms = 60000;
        start_node(&scene);
        until_serving(&scene);
        send_many(&scene, 20);
        crash_node(&scene);
        env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + 864000 * SECOND_NS);
        start_node(&scene);
        until_serving(&scene);
        send_body(&scene, 8, 0, BYTES_LITERAL("after the pause"));
        crash_node(&scene);
        scene.format = format;
        start_node(&scene);
        until_serving(&scene);
        run_ms(&scene, 25000);
        cr_expect_eq(messages_left(&scene), 20, "format %u", format);
        run_ms(&scene, 25000);
        cr_expect_eq(messages_left(&scene), 0, "format %u", format);
        scene_close(&scene);
    }
}

/* Plays the node and the leader for some seconds. `is_heard`: the row follows the reports. */
static void report_deleted(struct scene *scene, bool is_heard)
{
    struct meta_shard *row = &scene->fake->shard;
    struct space_deleted told;

    for (unsigned i = 0; i < 5; i++) {
        if (shard_retention_deleted(scene->shard, row, &told) && is_heard)
            row->deleted.raw_bytes = told.raw_bytes;
        run_ms(scene, 1000);
    }
}

static void open_for_deletion(struct scene *scene, uint64_t seed)
{
    scene_open(scene, seed, 3);
    scene->format = FORMAT_MESSAGING;
    scene->retention_ms = 86400000;
    start_node(scene);
    until_serving(scene);
}

Test(shard_retention, a_deleted_topic_at_the_beginning_is_trimmed_once_the_row_has_it)
{
    struct scene scene;

    open_for_deletion(&scene, 900);
    for (unsigned i = 0; i < 40; i++)
        send_body(&scene, 8, 0, BYTES_LITERAL("junk"));
    send_many(&scene, 2);
    shard_forget(scene.shard, (struct topic_id){ 8 }, (struct group_id){ 0 });
    report_deleted(&scene, false);
    cr_expect_eq(scene.fake->shard.trim, 0);
    report_deleted(&scene, true);
    cr_expect_geq(scene.fake->shard.trim, 40);
    cr_expect_eq(messages_left(&scene), 2);
    cr_expect_eq(scene.fake->shard.deleted.raw_bytes, 0);
    uint32_t appends = scene.fake->append_count, rolls = scene.fake->roll_count;
    run_ms(&scene, 200000);
    cr_expect(scene.fake->append_count == appends && scene.fake->roll_count == rolls);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

Test(shard_retention, a_deleted_topic_behind_another_waits_for_retention)
{
    struct scene scene;

    open_for_deletion(&scene, 901);
    send_many(&scene, 1);
    for (unsigned i = 0; i < 40; i++)
        send_body(&scene, 8, 0, BYTES_LITERAL("junk"));
    uint32_t rolls = scene.fake->roll_count;
    shard_forget(scene.shard, (struct topic_id){ 8 }, (struct group_id){ 0 });
    report_deleted(&scene, true);
    cr_expect(scene.fake->shard.trim == 0 && scene.fake->roll_count == rolls);
    cr_expect_gt(scene.fake->shard.deleted.raw_bytes, 0);
    scene_close(&scene);
}
