/* Goal: shards in which nobody sends come to rest, whatever their storage nodes do: what they write
 * and roll does not go on for ever, and they do not ask metadata all at once. */
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

#define RETENTION_MS 3600000u
#define SHARDS       1000u

enum nodes { ALL_THERE, ONE_GONE, ONE_GONE_WITH_SPARE, ONE_GONE_AND_THE_SPARE, ONE_COMES_AND_GOES };

static void run_retention(struct scene *scene, enum nodes nodes, uint32_t rolls)
{
    for (unsigned i = 0; i < 12; i++) { /* by five minutes */
        scene->fake->is_node_down[2] = nodes != ALL_THERE;
        if (nodes == ONE_GONE_WITH_SPARE && scene->fake->roll_count > rolls)
            scene->fake->is_node_down[2] = false; /* the spare is named like it */
        if (nodes == ONE_COMES_AND_GOES)
            scene->fake->is_node_down[2] = i % 2 == 0;
        scene->lives += nodes == ONE_COMES_AND_GOES && i % 2 == 1;
        run_ms(scene, RETENTION_MS / 12);
    }
}

/* Where nodes never come to rest, rolls become rare. */
Test(shard_idle, a_hundred_retentions)
{
    for (unsigned i = 0; i < 20; i++) {
        struct scene scene;
        enum nodes nodes = (enum nodes)(i / 4);
        bool is_restless = nodes == ONE_COMES_AND_GOES || nodes == ONE_GONE_AND_THE_SPARE;
        uint32_t rolls, appends, half_rolls = 0, half_appends = 0;

        scene_open(&scene, 970 + i, 3);
        scene.format = i & 1 ? 6 : 5;
        scene.lives = 3;
        scene.retention_ms = RETENTION_MS;
        scene.has_spare = nodes == ONE_GONE_WITH_SPARE || nodes == ONE_GONE_AND_THE_SPARE;
        start_node(&scene);
        until_serving(&scene);
        if (i & 2)
            send_ok(&scene);
        run_ms(&scene, 1000);
        rolls = scene.fake->roll_count;
        appends = scene.fake->append_count;
        for (unsigned k = 0; k < 100; k++) {
            if (k == 50) {
                half_rolls = scene.fake->roll_count;
                half_appends = scene.fake->append_count;
            }
            run_retention(&scene, nodes, rolls);
        }
        if (!is_restless) {
            cr_expect_eq(scene.fake->roll_count, half_rolls, "case %u", i);
            cr_expect_eq(scene.fake->append_count, half_appends, "case %u", i);
        }
        cr_expect_leq(scene.fake->roll_count - rolls, is_restless ? 150 : 12, "case %u: %u", i,
            scene.fake->roll_count - rolls);
        cr_expect_leq(scene.fake->append_count - appends, is_restless ? 250 : 60, "case %u: %u", i,
            scene.fake->append_count - appends);
        scene_close(&scene);
    }
}

static void on_many_serving(struct shard *shard, void *context)
{
    (void)shard;
    ((struct scene *)context)->left++;
}

static uint32_t rolls_of(struct fake **fakes)
{
    uint32_t count = 0;

    for (unsigned i = 0; i < SHARDS; i++)
        count += fakes[i]->roll_count;
    return count;
}

/* Each has a metadata service of its own, for the test's sake; nothing is ever written. */
static void start_many(struct scene *scene, struct fake **fakes)
{
    scene->env = env_sim_node_start(scene->node);
    scene->fake->is_shared = true;
    scene->link = storage_link_create(scene->env, fake_storage(scene->fake, scene->env));
    for (unsigned i = 0; i < SHARDS; i++) {
        fakes[i] = fake_create(i, 3);
        const struct shard_options options = { .env = scene->env,
            .id = { 1 },
            .owner = { { { 1, 2, 3 } }, 1 },
            .replica_count = 3,
            .ack_quorum = 2,
            .retention_ms = 3ull * 86400000,
            .meta = fake_meta(fakes[i], scene->env),
            .link = scene->link,
            .time = wall,
            .time_context = scene,
            .format = &scene->format,
            .on_serving = on_many_serving,
            .on_deposed = on_deposed,
            .replace = replace,
            .misplaced = misplaced,
            .lives = lives,
            .context = scene };

        (void)shard_create(&options);
    }
    run_ms(scene, 1000);
    cr_assert_eq(scene->left, SHARDS);
}

/* One storage node restarts, is gone for good, or gets its spare later; or a zone is added: no
 * minute has more than some hundred commands, and all shards have had their turn in the end. */
Test(shard_idle, thousands_do_not_roll_at_once)
{
    for (unsigned i = 0; i < 4; i++) {
        static struct fake *fakes[SHARDS];
        struct scene scene;
        uint32_t most = 0;

        scene_open(&scene, 990 + i, 3);
        scene.format = i == 3 ? META_ZONE_FORMAT : 6;
        scene.lives = 3;
        scene.has_spare = i != 2;
        start_many(&scene, fakes);
        run_ms(&scene, 55000); /* they look soon */
        uint32_t first = rolls_of(fakes), before = first;
        scene.fake->is_node_down[2] = i != 3;
        scene.misplaced = i == 3 ? 4 : 0;
        if (i == 0) {
            run_ms(&scene, 10000);
            scene.fake->is_node_down[2] = false;
            scene.lives++;
        }
        if (i == 2) {
            run_ms(&scene, 15 * 60000);
            scene.has_spare = true;
        }
        for (unsigned minute = 0; minute < 15; minute++) {
            run_ms(&scene, 60000);
            uint32_t now = rolls_of(fakes);
            most = u32_max(most, now - before);
            before = now;
        }
        cr_expect_not(scene.is_over, "case %u: %s", i, status_name(scene.reason));
        cr_expect_leq(most, 620, "case %u: %u in a minute", i, most);
        cr_expect_geq(before - first, SHARDS, "case %u: %u", i, before - first);
        scene_close(&scene);
        for (unsigned k = 0; k < SHARDS; k++)
            fake_destroy(fakes[k]);
    }
}

static void zones_change(struct scene *scene, uint32_t misplaced_now)
{
    scene->misplaced = misplaced_now;
    shard_storage_changed(scene->shard);
}

/* Returns how often it rolled. After a roll the set lies in all zones. */
static uint32_t run_with_further_zone(struct scene *scene, uint32_t seconds)
{
    uint32_t rolls = scene->fake->roll_count;

    zones_change(scene, 2);
    for (uint32_t i = 0; i < seconds; i++) {
        run_ms(scene, 1000);
        if (scene->fake->roll_count > rolls)
            zones_change(scene, 0);
    }
    zones_change(scene, 0);
    return scene->fake->roll_count - rolls;
}

/* Empty or not, it leaves the replica that shares a zone, once. Not before the format has zones. */
Test(shard_idle, rolls_into_a_further_zone)
{
    for (unsigned i = 0; i < 3; i++) {
        struct scene scene;

        scene_open(&scene, 720 + i, 3);
        scene.format = META_ZONE_FORMAT - (i == 2);
        scene.has_spare = true;
        start_node(&scene);
        until_serving(&scene);
        if (i == 1)
            send_ok(&scene);
        cr_expect_eq(run_with_further_zone(&scene, 25), 0, "case %u: it came for a moment", i);
        cr_expect_eq(run_with_further_zone(&scene, 25), 0, "case %u: and again", i);
        cr_expect_eq(run_with_further_zone(&scene, 600), i != 2, "case %u", i);
        cr_expect_eq(scene.left, i != 2 ? 2 : 0, "case %u", i);
        send_ok(&scene);
        scene_close(&scene);
    }
}

/* Metadata sees the further zones, but this owner may not reach them: sends must not depend on it.
 * Two replicas are misplaced; or one is, and another has just gone. */
Test(shard_idle, a_roll_for_zones_keeps_a_quorum_that_follows)
{
    for (unsigned i = 0; i < 2; i++) {
        struct scene scene;

        scene_open(&scene, 730 + i, 3);
        scene.format = META_ZONE_FORMAT;
        scene.has_spare = true;
        start_node(&scene);
        until_serving(&scene);
        zones_change(&scene, i == 0 ? 6 : 2);
        run_ms(&scene, 25000);
        uint32_t rolls = scene.fake->roll_count;
        scene.fake->is_node_down[2] = i == 1;
        run_ms(&scene, 15000);
        if (i == 0)
            cr_expect_eq(scene.left, 2, "it left %u", scene.left);
        cr_expect_eq(scene.fake->roll_count - rolls, i == 0, "case %u", i);
        scene.fake->is_node_down[2] = false;
        run_ms(&scene, 15000);
        cr_expect_eq(scene.fake->roll_count - rolls, 1, "case %u: all are back", i);
        scene_close(&scene);
    }
}

/* A zone is there for five minutes of each ten. Then it stays, and no roll helps. */
Test(shard_idle, a_zone_that_flaps_makes_no_loop_of_rolls)
{
    struct scene scene;
    uint32_t rolls = 0;

    scene_open(&scene, 725, 3);
    scene.format = META_ZONE_FORMAT;
    scene.has_spare = true;
    start_node(&scene);
    until_serving(&scene);
    for (unsigned i = 0; i < 100; i++) {
        rolls += run_with_further_zone(&scene, 300);
        run_ms(&scene, 300000);
    }
    cr_expect_eq(rolls, 4, "after 30, 60, 120 and 240 s: %u", rolls);
    rolls = scene.fake->roll_count;
    zones_change(&scene, 2);
    run_ms(&scene, 10 * 3600000);
    rolls = scene.fake->roll_count - rolls;
    cr_expect_eq(rolls, 3 + 8, "after 8, 16 and 32 minutes, then each 64: %u", rolls);
    zones_change(&scene, 0);
    run_ms(&scene, 24 * 3600000);
    cr_expect_eq(run_with_further_zone(&scene, 60), 1, "a quiet day ends that");
    scene_close(&scene);
}

/* Nobody sends, and two storage nodes are lost for good, one long after the other: the open segment
 * has left the first by then, or no later owner would get past it. */
Test(shard_idle, an_idle_shard_outlives_its_storage_nodes)
{
    for (unsigned i = 0; i < 2; i++) {
        struct scene scene;

        scene_open(&scene, 710 + i, 3);
        scene.format = 6;
        scene.has_spare = true;
        start_node(&scene);
        until_serving(&scene);
        if (i == 1)
            send_ok(&scene);
        run_ms(&scene, 1000);
        for (unsigned k = 1; k < 3; k++) {
            uint32_t rolls = scene.fake->roll_count;

            scene.fake->is_node_down[k] = scene.fake->is_node_removed[k] = true;
            for (unsigned minute = 0; minute < 60 && scene.fake->roll_count == rolls; minute++)
                run_ms(&scene, 60000);
            if (scene.fake->roll_count > rolls) /* the spare is named like it */
                scene.fake->is_node_down[k] = scene.fake->is_node_removed[k] = false;
        }
        crash_node(&scene);
        start_node(&scene);
        run_ms(&scene, 60000);
        cr_expect(scene.is_serving, "case %u", i);
        scene_close(&scene);
    }
}

/* Metadata has no space for two hours: rolls that it refused do not put off the next ones. */
Test(shard_idle, refused_rolls_are_none)
{
    struct scene scene;

    scene_open(&scene, 715, 3);
    scene.format = 6;
    scene.has_spare = true;
    start_node(&scene);
    until_serving(&scene);
    run_ms(&scene, 1000);
    scene.fake->crowded_until = UINT64_MAX;
    scene.fake->is_node_down[1] = true;
    run_ms(&scene, 2 * 3600000);
    scene.fake->crowded_until = 0;
    run_ms(&scene, 60000);
    scene.fake->is_node_down[1] = false; /* the spare is named like it */
    uint32_t rolls = scene.fake->roll_count;
    scene.fake->is_node_down[2] = true;
    run_ms(&scene, 10 * 60000);
    cr_expect_gt(scene.fake->roll_count, rolls);
    scene_close(&scene);
}

/* A storage node is away for days, without a spare, and nobody sends any more: the shard looks for
 * it now and then, and not hundreds of times a second. */
Test(shard_idle, who_is_away_is_no_work)
{
    struct scene scene;
    uint32_t looks = 0;

    scene_open(&scene, 720, 3);
    start_node(&scene);
    until_serving(&scene);
    scene.fake->is_node_down[2] = true;
    send_ok(&scene);
    run_ms(&scene, 60000);
    for (unsigned i = 0; i < 10000; i++) {
        uint64_t at_ns = scene.shard->log.timer_at_ns;

        run_ms(&scene, 1);
        looks += scene.shard->log.timer_at_ns != at_ns;
    }
    cr_expect_leq(looks, 50, "%u in ten seconds", looks);
    scene.fake->is_node_down[2] = false;
    run_ms(&scene, 1000);
    const struct fake_segment *open = &scene.fake->segments[scene.fake->segment_count - 1];
    cr_expect_eq(open->replicas[2]->stored, open->replicas[0]->stored);
    scene_close(&scene);
}
