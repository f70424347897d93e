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
    run_ms(&scene, SHARD_LINGER_MS * 3 / 4);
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

/* ---- early answers --------------------------------------------------------------------------- */

static void on_answered(struct shard_op *op)
{
    *(bool *)op->context = op->status == STATUS_OK;
}

/* Returns true if the pull is answered while its own block is not durable. */
static bool is_answered_early(uint64_t offset, uint64_t commit_offset)
{
    static struct shard_pull pull;
    bool is_answered = false;

    pull = (struct shard_pull){ .topic = { 7 },
        .offset = offset,
        .message_max = 1,
        .mode = SHARD_PULL_SHARED,
        .group = { 3 },
        .has_commit = true,
        .commit_offset = commit_offset,
        .head = { .done = on_answered, .context = &is_answered } };
    shard_pull_submit(scene.shard, &pull);
    uint64_t position = shard_core_position(&scene.shard->core);
    cr_assert(env_sim_run_while_not(scene.world, &is_answered, 1000000000));
    cr_assert_eq(pull.message_count, 1);
    return scene.shard->log.durable <= position;
}

Test(shard_linger, a_backlog_is_pulled_without_waiting_for_storage)
{
    uint64_t position = scene.shard->core.next_position;

    cr_assert_not(is_answered_early(2, 2), "the owner has no recent proof");
    for (uint64_t offset = 3; offset < MESSAGE_COUNT; offset++) {
        cr_assert(is_answered_early(offset, offset));
        run_ms(&scene, SHARD_LINGER_MS / 10);
    }
    cr_assert_leq(scene.shard->core.next_position, position + 6);
}

Test(shard_linger, early_answers_end_with_the_proof)
{
    cr_assert_not(is_answered_early(2, 2));
    cr_assert(is_answered_early(3, 3));
    run_ms(&scene, SHARD_PROOF_MS);
    cr_assert_not(is_answered_early(4, 4));
}

Test(shard_linger, a_step_back_or_a_message_that_is_not_durable_is_not_answered_early)
{
    static struct one_send send;

    cr_assert_not(is_answered_early(3, 3));
    cr_assert_not(is_answered_early(1, 1));
    send_one(&scene, &send);
    cr_assert_not(is_answered_early(MESSAGE_COUNT, 2));
    cr_assert(is_answered_early(3, 3));
}

/* ---- patient acknowledgements ---------------------------------------------------------------- */

static void receive_all(uint64_t client)
{
    static struct shard_receive receive;

    for (uint32_t count = 0; count < MESSAGE_COUNT; count += receive.message_count) {
        bool is_answered = false;

        receive = (struct shard_receive){ .group = { 4 },
            .topic = { 7 },
            .queue_count = 1,
            .queue_step = 1,
            .message_max = 8,
            .invisible_ms = 60000,
            .client = client,
            .renew_ms_max = client == 0 ? 0 : 600000,
            .head = { .done = on_answered, .context = &is_answered } };
        shard_receive_submit(scene.shard, &receive);
        cr_assert(env_sim_run_while_not(scene.world, &is_answered, 1000000000));
    }
}

/* Returns true if the acknowledgement has waited for other records. */
static bool ack_waits(uint64_t offset)
{
    static struct shard_ack ack;
    bool is_answered = false;

    ack = (struct shard_ack){ .group = { 4 },
        .topic = { 7 },
        .offset = offset,
        .attempt = 1,
        .head = { .done = on_answered, .context = &is_answered } };
    shard_ack_submit(scene.shard, &ack);
    uint64_t position = shard_core_position(&scene.shard->core);
    run_ms(&scene, SHARD_ACK_PATIENCE_MS / 2);
    bool waits = scene.shard->core.open != NULL;
    cr_assert(env_sim_run_while_not(scene.world, &is_answered, 1000000000));
    cr_assert_gt(scene.shard->log.durable, position);
    return waits;
}

Test(shard_linger, only_the_last_acknowledgement_of_a_push_consumer_waits)
{
    receive_all(5);
    for (uint64_t offset = 0; offset < MESSAGE_COUNT; offset++)
        cr_assert_eq(ack_waits(offset), offset == MESSAGE_COUNT - 1);
}

Test(shard_linger, no_acknowledgement_of_a_simple_consumer_waits)
{
    receive_all(0);
    for (uint64_t offset = 0; offset < MESSAGE_COUNT; offset++)
        cr_assert_not(ack_waits(offset));
}
