/* Goal: a large state is not measured every second, but its size never becomes very stale.
 * Method: one shard with peers in memory, which gets more queues than one step looks at. */
#include "compute/shard/tests/shard_scene.h"

static struct scene scene;
static uint64_t topic = 7;

/* Adds a queue, and returns true if the measurement then shows it. */
static bool shows_new_queue(struct bytes body)
{
    uint64_t before_bytes = shard_state_bytes(scene.shard);

    send_body(&scene, topic++, 0, body);
    (void)shard_state_bytes(scene.shard);
    run_ms(&scene, 10);
    return shard_state_bytes(scene.shard) > before_bytes;
}

Test(shard_measure, a_large_state_is_measured_after_a_rest_or_after_many_records)
{
    static uint8_t large[KIB(128)];

    scene_open(&scene, 1, 1);
    start_node(&scene);
    until_serving(&scene);
    cr_assert(shows_new_queue(BYTES_LITERAL("x")));
    cr_assert(shows_new_queue(BYTES_LITERAL("x")), "a small state has no rest");
    while (topic < 3000)
        send_body(&scene, topic++, 0, BYTES_LITERAL("x"));
    cr_assert(shows_new_queue(BYTES_LITERAL("x")));
    cr_assert_not(shows_new_queue(BYTES_LITERAL("x")));
    run_ms(&scene, 5000);
    cr_assert(shows_new_queue(BYTES_LITERAL("x")));
    cr_assert(shows_new_queue(bytes_make(large, sizeof(large))));
    scene_close(&scene);
}
