/* Goal: a shard writes its summaries by itself, from storage, and a later owner finishes the work
 * of an earlier one. Method: short runs, a cache that keeps nothing, and an owner that crashes. */
#include "compute/shard/tests/shard_scene.h"

#define SUMMARY_RUNS 16u

static struct scene scene;

static void begin(uint32_t format)
{
    scene_open(&scene, 1, 1);
    scene.format = format;
    scene.limits = (struct shard_limits){ .run_terms = 30, .summary_runs = SUMMARY_RUNS };
    start_node(&scene);
    until_serving(&scene);
    shard_cache(scene.shard, 0);
}

/* Summaries cover the log from its first block on, and too few runs for another one follow. */
static void expect_summarized(void)
{
    const struct run_directory *directory = &scene.shard->core.state.runs;
    uint32_t count = 0;

    for (uint64_t end = 0; count < directory->count && directory->runs[count].summary != 0;
        end = directory->runs[count++].end)
        cr_assert_eq(directory->runs[count].first, end);
    cr_expect_geq(count, 3);
    cr_expect_lt(directory->count - count, SUMMARY_RUNS);
    cr_expect_eq(scene.pace.summary_count, 0);
}

Test(shard_summary, is_written_in_the_background_and_again_after_a_crash)
{
    begin(FORMAT_READS);
    while (scene.shard->core.summary_count < 3 || scene.shard->summary.work == NULL)
        send_many(&scene, 1);
    cr_expect_gt(scene.fake->read_count, SUMMARY_RUNS);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    run_ms(&scene, 2000);
    cr_expect_eq(scene.shard->core.summary_count, 1);
    expect_summarized();
    uint64_t end = scene.shard->core.next_position;
    run_ms(&scene, 5000);
    cr_expect_eq(scene.shard->core.next_position, end, "an idle shard writes nothing more");
    scene_close(&scene);
}

Test(shard_summary, covers_the_old_log_after_an_upgrade_when_the_node_has_a_place)
{
    begin(FORMAT_READS - 1);
    send_many(&scene, 30 * 3 * SUMMARY_RUNS);
    scene.format = FORMAT_READS;
    scene.pace.summary_count = 2; /* other shards build theirs */
    send_many(&scene, 31);
    run_ms(&scene, 1000);
    cr_expect_eq(scene.shard->core.summary_count, 0);
    scene.pace.summary_count = 0;
    run_ms(&scene, 3000);
    expect_summarized();
    scene_close(&scene);
}

Test(shard_summary, a_shard_closes_in_the_middle_of_one)
{
    begin(FORMAT_READS);
    while (scene.shard->summary.work == NULL)
        send_many(&scene, 1);
    shard_close(scene.shard, false, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 10 * SECOND_NS));
    cr_expect_eq(scene.pace.summary_count, 0);
    storage_link_destroy(scene.link);
    scene_close(&scene);
}
