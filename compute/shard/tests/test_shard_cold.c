/* Goal: an idle shard releases its sealed segments for the bucket, and then stops writing. */
#include "compute/shard/tests/shard_scene.h"

static struct scene scene;

static void begin(void)
{
    scene_open(&scene, 1, 3);
    scene.format = FORMAT_COLD;
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 40);
    scene.shard->checkpoint.is_wanted = true;
    shard_turn_later(scene.shard);
    run_ms(&scene, 1000);
}

static void end(void)
{
    cr_assert_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

TestSuite(shard_cold, .init = begin, .fini = end);

/* A storage node that is short of space asks for everything that the shard has written. */
static uint64_t ask_for_all(void)
{
    uint64_t position = scene.shard->core.next_position;

    shard_cold_on_row(scene.shard, &(struct meta_shard){ .wanted_floor = position }, true);
    run_ms(&scene, 5000);
    return position;
}

Test(shard_cold, a_segment_that_ends_with_a_checkpoint_is_released)
{
    uint64_t position = ask_for_all();

    cr_assert_geq(scene.fake->shard.cold_floor, position);
}

Test(shard_cold, checkpoints_do_not_cause_each_other_forever)
{
    (void)ask_for_all();
    uint64_t position = ask_for_all();

    for (unsigned i = 0; i < 5; i++)
        cr_assert_eq(ask_for_all(), position);
}
