/* Goal: the blocks of one round travel in one append, and are all there after a failover. Method:
 * a shard with storage in memory, and many sends in one turn of the loop. */
#include <criterion/criterion.h>

#include "compute/shard/tests/shard_scene.h"

#define SEND_COUNT 200u

static struct one_send sends[SEND_COUNT];

/* The send in the middle goes to a quiet topic. */
static void send_round(struct scene *scene, uint32_t first, uint32_t count)
{
    static uint8_t body[1100];

    for (uint32_t i = first; i < first + count; i++) {
        sends[i] = (struct one_send){ .message = { .body = bytes_make(body, sizeof(body)) } };
        sends[i].op = (struct shard_send){ .topic = { i == SEND_COUNT / 2 ? 8 : 7 },
            .messages = &sends[i].message,
            .message_count = 1,
            .head.done = on_one };
        shard_send_submit(scene->shard, &sends[i].op);
    }
}

static void await_sends(struct scene *scene)
{
    for (uint32_t i = 0; i < SEND_COUNT; i++) {
        cr_assert(env_sim_run_while_not(scene->world, &sends[i].is_done, 30 * SECOND_NS));
        cr_assert_eq(sends[i].op.head.status, STATUS_OK);
    }
}

Test(shard_cut, a_round_is_one_append)
{
    struct scene scene;

    scene_open(&scene, 1, 3);
    scene.format = FORMAT_READS;
    start_node(&scene);
    until_serving(&scene);
    send_body(&scene, 9, 0, BYTES_LITERAL("after the owner's first records"));
    run_ms(&scene, 100);
    uint32_t rpc_count = scene.fake->append_rpc_count;
    uint64_t block_count = scene.shard->log.block_count;
    send_round(&scene, 0, SEND_COUNT);
    await_sends(&scene);
    cr_expect_eq(scene.shard->log.block_count - block_count, 5);
    cr_expect_eq(scene.fake->append_rpc_count - rpc_count, 3, "one for each replica");
    scene_close(&scene);
}

/* The sends come in small steps while earlier rounds are out, calls are lost and segments roll. */
Test(shard_cut, a_group_waits_for_its_round)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct scene scene;

        scene_open(&scene, seed, 3);
        scene.format = FORMAT_READS;
        scene.limits.segment_bytes_max = 500;
        start_node(&scene);
        until_serving(&scene);
        scene.fake->lose_in_thousand = 200;
        for (uint32_t first = 0; first < SEND_COUNT; first += 10) {
            send_round(&scene, first, 10);
            env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + seed * 50000);
        }
        await_sends(&scene);
        crash_node(&scene);
        start_node(&scene);
        until_serving(&scene);
        cr_expect_eq(messages_left(&scene), SEND_COUNT - 1);
        scene_close(&scene);
    }
}
