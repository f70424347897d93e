/* Goal: a filter does not expire while storage is away, because polls may not reach the shard's
 * core then. It expires afterwards, when its minute is over. */
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/shard.h"
#include "compute/shard/tests/shard_scene.h"
#include "net/proto/format.h"

static void on_differ(UNUSED struct topic_id topic, UNUSED struct group_id group,
    UNUSED uint32_t count, UNUSED void *context)
{
}

static bool is_concurrent(UNUSED struct group_id group, UNUSED void *context)
{
    return true;
}

static void sweep_for(struct scene *scene, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        run_ms(scene, CORE_FILTER_SWEEP_MS);
        shard_filter_sweep(
            scene->shard, &(struct core_filter_hooks){ on_differ, is_concurrent, NULL });
    }
}

Test(shard_filter, the_time_of_a_storage_outage_does_not_count)
{
    const struct bytes tag = BYTES_LITERAL("b");
    const struct filter filter = { .tags = &tag, .tag_count = 1 };
    struct one_send stuck;
    struct scene scene;

    scene_open(&scene, 5, 3);
    scene.format = FORMAT_MESSAGING;
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    struct shard_core *core = &scene.shard->core;
    (void)core_filter_polled(
        core, (struct topic_id){ 7 }, (struct group_id){ 1 }, &filter, filter_id(&filter));
    send_many(&scene, 1);
    sweep_for(&scene, 10);
    scene.fake->is_node_down[0] = scene.fake->is_node_down[1] = true;
    send_one(&scene, &stuck);
    sweep_for(&scene, 80);
    scene.fake->is_node_down[0] = scene.fake->is_node_down[1] = false;
    sweep_for(&scene, 40);
    cr_assert(!scene.is_over);
    cr_expect_eq(core->state.filters.count, 1);
    sweep_for(&scene, 30);
    cr_expect_eq(core->state.filters.count, 0);
    scene_close(&scene);
}
