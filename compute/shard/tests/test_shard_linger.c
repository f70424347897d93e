/* Goal: the commit in a waiting pull costs no block of its own, and no response depends on a commit
 * that is not durable. Method: count the shard's blocks, and crash the owner after a response. */
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

#define MESSAGE_COUNT 40u

static const uint32_t format = FORMAT_CLASSIC;
static struct scene scene;
static struct shard_pull pulls[MESSAGE_COUNT];
static unsigned pull_count;
static bool is_confirmed;

static void on_pulled(UNUSED struct shard_op *op)
{
}

static void on_committed(struct shard_op *op)
{
    cr_assert_eq(op->status, STATUS_OK);
    is_confirmed = true;
}

static void pull_and_commit(uint64_t offset)
{
    pulls[pull_count] = (struct shard_pull){ .topic = { 7 },
        .offset = MESSAGE_COUNT,
        .message_max = 1,
        .is_waiting = true,
        .mode = SHARD_PULL_SHARED,
        .group = { 3 },
        .has_commit = true,
        .commit_offset = offset,
        .head.done = on_pulled };
    shard_pull_submit(scene.shard, &pulls[pull_count++]);
    run_ms(&scene, 1);
}

static void begin(void)
{
    scene_open(&scene, 1, 1);
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, MESSAGE_COUNT);
    scene.shard->core.format = &format;
    run_ms(&scene, 100);
    pull_and_commit(2);
    cr_assert_null(scene.shard->core.open, "a first position is written at once");
    run_ms(&scene, 100);
}

static void end(void)
{
    scene_close(&scene);
}

static uint64_t offset_at_next_owner(void)
{
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    return consumption_committed(shard_state_consumption(
        &scene.shard->core.state, (struct group_id){ 3 }, (struct topic_id){ 7 }, 0));
}

TestSuite(shard_linger, .init = begin, .fini = end);

Test(shard_linger, a_commit_shares_the_block_of_the_next_send_and_does_not_delay_it)
{
    static struct one_send send;
    uint64_t position = scene.shard->core.next_position;

    pull_and_commit(3);
    run_ms(&scene, SHARD_LINGER_MS / 2);
    cr_assert_eq(scene.shard->core.next_position, position);
    send_one(&scene, &send);
    run_ms(&scene, 1);
    cr_assert_null(scene.shard->core.open);
    run_ms(&scene, 100);
    cr_assert_eq(scene.shard->core.next_position, position + 1);
    cr_assert_eq(offset_at_next_owner(), 3);
}

Test(shard_linger, a_commit_is_written_alone_if_nothing_follows)
{
    pull_and_commit(3);
    run_ms(&scene, 2 * SHARD_LINGER_MS);
    cr_assert_eq(offset_at_next_owner(), 3);
}

Test(shard_linger, further_commits_do_not_extend_the_wait)
{
    for (uint64_t offset = 3; offset < 23; offset++) {
        pull_and_commit(offset);
        run_ms(&scene, SHARD_LINGER_MS / 5);
    }
    cr_assert_geq(offset_at_next_owner(), 15);
}

Test(shard_linger, a_step_back_is_written_at_once)
{
    pull_and_commit(1);
    cr_assert_null(scene.shard->core.open);
    run_ms(&scene, SHARD_LINGER_MS / 2);
    cr_assert_eq(offset_at_next_owner(), 1);
}

Test(shard_linger, a_repeated_commit_is_confirmed_only_when_it_is_durable)
{
    struct shard_offset_set commit = {
        .group = { 3 }, .topic = { 7 }, .offset = 3, .is_commit = true, .head.done = on_committed
    };

    pull_and_commit(3);
    shard_offset_set_submit(scene.shard, &commit);
    cr_assert(env_sim_run_while_not(scene.world, &is_confirmed, SHARD_LINGER_MS / 2 * 1000000));
    cr_assert_eq(offset_at_next_owner(), 3);
}

Test(shard_linger, a_handover_writes_the_commit)
{
    pull_and_commit(3);
    shard_close(scene.shard, true, on_closed, &scene);
    run_ms(&scene, SHARD_LINGER_MS / 2);
    cr_assert_eq(offset_at_next_owner(), 3);
}
