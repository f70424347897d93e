/* Goal: a shard answers nothing that a crash can take away, whatever its peers do. Method: the real
 * shard on the simulated backend with peers in memory; drawn delays, lost answers, crashes, full
 * disks, deposals; clients that check every answer; and single cases by table. */
#include "compute/shard/tests/shard_scene.h"

/* No faults any more: everything that was acknowledged comes, once it is visible, and is done. */
static void drain(struct scene *scene)
{
    scene->fake->lose_in_thousand = 0;
    scene->fake->is_full = false;
    scene->fake->is_meta_down = false;
    memset(scene->fake->is_node_down, 0, sizeof(scene->fake->is_node_down));
    scene->clients->only_drain = true;
    if (scene->env == NULL)
        start_node(scene);
    for (uint32_t i = 0; i < 200 && !clients_are_drained(scene->clients); i++) {
        if (scene->is_over) {
            crash_node(scene);
            start_node(scene);
        }
        run_ms(scene, 500);
    }
    clients_check_all_acked(scene->clients);
}

/* Returns how many acknowledgements were answered. */
static uint64_t crash_story(uint64_t seed, uint8_t replica_count)
{
    struct scene scene;

    scene_open(&scene, seed, replica_count);
    scene.clients = clients_create(scene.world, seed);
    scene.limits = (struct shard_limits){ .segment_bytes_max = 400u << 10,
        .checkpoint_bytes = 200u << 10,
        .cache_bytes_max = prng_chance(&scene.prng, 500) ? 300u << 10 : 0 };
    scene.fake->lose_in_thousand = (uint32_t)prng_below(&scene.prng, 30);
    start_node(&scene);
    for (uint32_t i = 0; i < 12; i++) {
        run_ms(&scene, prng_between(&scene.prng, 1, 900));
        if (prng_chance(&scene.prng, 150))
            scene.fake->is_full = !scene.fake->is_full;
        if (replica_count > 1) { /* a tail on one replica would have to be copied: no crash here */
            uint8_t node = (uint8_t)prng_below(&scene.prng, replica_count);
            memset(scene.fake->is_node_down, 0, sizeof(scene.fake->is_node_down));
            scene.fake->is_node_down[node] = prng_chance(&scene.prng, 700);
            continue;
        }
        if (prng_chance(&scene.prng, 100))
            fake_depose(scene.fake);
        if (scene.is_over || prng_chance(&scene.prng, 500)) {
            crash_node(&scene);
            start_node(&scene);
        }
    }
    drain(&scene);
    uint64_t acks_ok = scene.clients->acks_ok;
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
    return acks_ok;
}

Test(shard, crashes_lost_answers_full_disks_deposals, .timeout = 1000)
{
    uint64_t acks_ok = 0;

    for (uint64_t seed = 1; seed <= 40; seed++)
        acks_ok += crash_story(seed, 1);
    cr_expect_gt(acks_ok, 10000);
}

Test(shard, three_replicas_one_of_them_comes_and_goes, .timeout = 1000)
{
    uint64_t acks_ok = 0;

    for (uint64_t seed = 1000; seed <= 1010; seed++)
        acks_ok += crash_story(seed, 3);
    cr_expect_gt(acks_ok, 1000);
}

Test(shard, runs_by_itself_and_reaches_rolls_checkpoints_and_announcements)
{
    struct scene scene;

    scene_open(&scene, 7, 1);
    scene.clients = clients_create(scene.world, 7);
    scene.limits =
        (struct shard_limits){ .segment_bytes_max = 300u << 10, .checkpoint_bytes = 100u << 10 };
    scene.retention_ms = 4000;
    start_node(&scene);
    until_serving(&scene);
    cr_expect_lt(scene.serving_ns_max, SECOND_NS / 10);
    run_ms(&scene, 12000);
    struct shard_figures figures;
    shard_figures(scene.shard, &figures);
    cr_expect_str_eq(figures.state, "serving");
    cr_expect_gt(scene.fake->roll_count, 3);
    cr_expect_gt(scene.fake->trim_count, 0);
    scene.clients->only_drain = true;
    run_ms(&scene, 3000);
    cr_expect_gt(scene.fake->announce_count, 0, "an idle owner tells how far it is durable");
    scene.clients->only_drain = false;
    cr_expect_gt(scene.clients->received, 1000);
    crash_node(&scene);
    uint64_t received = scene.clients->received;
    start_node(&scene); /* from the checkpoint: what was trimmed is not asked for */
    until_serving(&scene);
    run_ms(&scene, 2000);
    cr_expect_gt(scene.clients->received, received + 100);
    scene_close(&scene);
}

/* ---- single cases -------------------------------------------------------------------- */

struct one_consume {
    struct shard_receive receive;
    struct shard_ack ack;
    struct shard *shard;
    bool is_done;
};

static void on_one_acked(struct shard_op *head)
{
    CONTAINER_OF(head, struct one_consume, ack.head)->is_done = true;
}

static void on_one_received(struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;
    struct one_consume *one = CONTAINER_OF(head, struct one_consume, receive.head);

    one->is_done = head->status != STATUS_OK;
    if (one->is_done)
        return;
    one->ack = (struct shard_ack){ .group = { 3 },
        .topic = { 7 },
        .offset = op->messages[0].offset,
        .attempt = op->messages[0].attempt,
        .head.done = on_one_acked };
    shard_ack_submit(one->shard, &one->ack);
}

static void consume_one(struct scene *scene, struct one_consume *one, uint64_t invisible_ms)
{
    *one = (struct one_consume){ .shard = scene->shard };
    one->receive = (struct shard_receive){ .group = { 3 },
        .topic = { 7 },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = 1,
        .invisible_ms = invisible_ms,
        .head.done = on_one_received };
    shard_receive_submit(scene->shard, &one->receive);
}

Test(shard, before_serving_and_after_the_end_nothing_happened)
{
    struct scene scene;
    struct one_send one;

    scene_open(&scene, 1, 1);
    start_node(&scene);
    send_one(&scene, &one);
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, SECOND_NS));
    cr_expect_eq(one.op.head.status, STATUS_NOT_OWNER);
    until_serving(&scene);
    send_one(&scene, &one);
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, SECOND_NS));
    cr_expect_eq(one.op.head.status, STATUS_OK);
    fake_depose(scene.fake);
    send_one(&scene, &one);
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, SECOND_NS));
    cr_expect_eq(one.op.head.status, STATUS_DEPOSED);
    cr_expect(scene.is_over);
    cr_expect_eq(scene.reason, STATUS_DEPOSED);
    send_one(&scene, &one);
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, SECOND_NS));
    cr_expect_eq(one.op.head.status, STATUS_NOT_OWNER);
    shard_close(scene.shard, false, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 10 * SECOND_NS));
    storage_link_destroy(scene.link);
    scene_close(&scene);
}

Test(shard, one_copy_of_three_is_not_durable)
{
    for (uint8_t alone = 0; alone < 3; alone++) {
        struct scene scene;
        struct one_send one;

        scene_open(&scene, 50u + alone, 3);
        start_node(&scene);
        until_serving(&scene);
        for (uint8_t node = 0; node < 3; node++)
            scene.fake->is_node_down[node] = node != alone;
        send_one(&scene, &one);
        run_ms(&scene, 2000);
        cr_assert_not(one.is_done, "answered with replica %u alone", alone);
        scene.fake->is_node_down[(alone + 1) % 3] = false;
        cr_assert(env_sim_run_while_not(scene.world, &one.is_done, 5 * SECOND_NS));
        cr_expect_eq(one.op.head.status, STATUS_OK);
        scene_close(&scene);
    }
}

static const struct {
    const char *name;
    enum status append;
    enum status want;   /* of the send */
    enum status reason; /* of the shard's end; OK: it goes on */
} answers[] = {
    { "fenced", STATUS_FENCED, STATUS_DEPOSED, STATUS_DEPOSED },
    { "collision", STATUS_COLLISION, STATUS_DEPOSED, STATUS_DEPOSED },
    { "conflict", STATUS_CONFLICT, STATUS_DEPOSED, STATUS_DEPOSED },
    { "sealed", STATUS_SEALED, STATUS_DEPOSED, STATUS_DEPOSED },
    { "io", STATUS_IO, STATUS_DEPOSED, STATUS_IO },
    { "gap", STATUS_GAP, STATUS_OK, STATUS_OK },
    { "full", STATUS_FULL, STATUS_OK, STATUS_OK },
    { "overload", STATUS_OVERLOAD, STATUS_OK, STATUS_OK },
    { "cancelled", STATUS_CANCELLED, STATUS_OK, STATUS_OK },
};

Test(shard, what_storage_says_to_an_append)
{
    for (size_t i = 0; i < ARRAY_COUNT(answers); i++) {
        struct scene scene;
        struct one_send one;

        scene_open(&scene, 100 + i, 1);
        start_node(&scene);
        until_serving(&scene);
        scene.fake->next_append = answers[i].append;
        send_one(&scene, &one);
        cr_assert(env_sim_run_while_not(scene.world, &one.is_done, 5 * SECOND_NS));
        cr_expect_eq(one.op.head.status, answers[i].want, "%s", answers[i].name);
        cr_expect_eq(scene.is_over, answers[i].reason != STATUS_OK, "%s", answers[i].name);
        if (scene.is_over)
            cr_expect_eq(scene.reason, answers[i].reason, "%s", answers[i].name);
        scene_close(&scene);
    }
}

struct one_poll {
    struct shard_receive op;
    bool is_done;
    uint32_t attempt; /* of its first message */
};

static void on_polled(struct shard_op *head)
{
    struct one_poll *one = CONTAINER_OF(head, struct one_poll, op.head);

    one->is_done = true;
    one->attempt = one->op.message_count > 0 ? one->op.messages[0].attempt : 0;
}

static void poll_once(struct scene *scene, struct one_poll *one)
{
    *one = (struct one_poll){ .op = { .group = { 3 },
                                  .topic = { 7 },
                                  .queue_count = 1,
                                  .queue_step = 1,
                                  .message_max = 1,
                                  .invisible_ms = 60000,
                                  .head.done = on_polled } };
    shard_receive_submit(scene->shard, &one->op);
}

/* Storage is away for half a minute, and consumers poll and give up again and again. Only the first
 * of them takes the message, so it is far from being a dead letter afterwards. */
Test(shard, a_stalled_log_uses_up_one_attempt_at_most)
{
    static struct one_poll vain[15];
    struct one_poll last;
    struct scene scene;

    scene_open(&scene, 5, 3);
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    scene.fake->is_node_down[0] = scene.fake->is_node_down[1] = true;
    for (size_t i = 0; i < ARRAY_COUNT(vain); i++) {
        poll_once(&scene, &vain[i]);
        run_ms(&scene, 900);
        shard_receive_cancel(&vain[i].op);
        run_ms(&scene, 1100);
    }
    scene.fake->is_node_down[0] = scene.fake->is_node_down[1] = false;
    run_ms(&scene, 2000);
    for (size_t i = 0; i < ARRAY_COUNT(vain); i++)
        cr_expect(vain[i].is_done);
    poll_once(&scene, &last);
    cr_assert(env_sim_run_while_not(scene.world, &last.is_done, 5 * SECOND_NS));
    cr_expect_eq(last.attempt, 2);
    scene_close(&scene);
}

Test(shard, full_refuses_sends_and_comes_back_by_itself)
{
    struct scene scene;
    struct one_send first, second;

    scene_open(&scene, 3, 1);
    start_node(&scene);
    until_serving(&scene);
    scene.fake->is_full = true;
    send_one(&scene, &first);
    run_ms(&scene, 500);
    cr_expect(!first.is_done, "it is in a block that waits for space");
    send_one(&scene, &second);
    cr_assert(env_sim_run_while_not(scene.world, &second.is_done, SECOND_NS));
    cr_expect_eq(second.op.head.status, STATUS_FULL);
    scene.fake->is_full = false;
    cr_assert(env_sim_run_while_not(scene.world, &first.is_done, 2 * SECOND_NS));
    cr_expect_eq(first.op.head.status, STATUS_OK);
    send_one(&scene, &second);
    cr_assert(env_sim_run_while_not(scene.world, &second.is_done, SECOND_NS));
    cr_expect_eq(second.op.head.status, STATUS_OK);
    scene_close(&scene);
}

/* What a consumer does is small and lets messages go: it has what is left of the disk. */
Test(shard, nearly_full_takes_no_messages_and_gives_them)
{
    struct scene scene;
    struct one_send first, second;
    struct one_consume consume = { 0 };

    scene_open(&scene, 4, 1);
    start_node(&scene);
    until_serving(&scene);
    scene.fake->is_nearly_full = true;
    send_one(&scene, &first);
    cr_assert(env_sim_run_while_not(scene.world, &first.is_done, SECOND_NS));
    cr_expect_eq(first.op.head.status, STATUS_OK, "it was on its way");
    send_one(&scene, &second);
    cr_assert(env_sim_run_while_not(scene.world, &second.is_done, SECOND_NS));
    cr_expect_eq(second.op.head.status, STATUS_FULL);
    consume_one(&scene, &consume, 1000);
    cr_assert(env_sim_run_while_not(scene.world, &consume.is_done, SECOND_NS));
    cr_expect_eq(consume.receive.head.status, STATUS_OK);
    cr_expect_eq(consume.ack.head.status, STATUS_OK);
    run_ms(&scene, 2000);
    uint32_t questions = scene.fake->announce_count;
    run_ms(&scene, 2000);
    cr_expect_lt(scene.fake->announce_count - questions, 12, "an idle owner asks now and then");
    send_one(&scene, &second);
    cr_assert(env_sim_run_while_not(scene.world, &second.is_done, SECOND_NS));
    cr_expect_eq(second.op.head.status, STATUS_FULL);
    scene.fake->is_nearly_full = false;
    run_ms(&scene, 500);
    send_one(&scene, &second);
    cr_assert(env_sim_run_while_not(scene.world, &second.is_done, SECOND_NS));
    cr_expect_eq(second.op.head.status, STATUS_OK, "it came back by itself");
    scene_close(&scene);
}

Test(shard, a_delivery_that_is_durable_too_late_is_not_answered)
{
    struct scene scene;
    struct one_send first;
    struct one_consume late = { 0 }, next = { 0 };

    scene_open(&scene, 5, 1);
    start_node(&scene);
    until_serving(&scene);
    send_one(&scene, &first);
    cr_assert(env_sim_run_while_not(scene.world, &first.is_done, SECOND_NS));
    scene.fake->is_full = true;
    consume_one(&scene, &late, 300);
    run_ms(&scene, 1000);
    cr_assert(!late.is_done);
    scene.fake->is_full = false;
    cr_assert(env_sim_run_while_not(scene.world, &late.is_done, 2 * SECOND_NS));
    cr_expect_eq(late.receive.head.status, STATUS_NOT_FOUND, "its receipt would have expired");
    consume_one(&scene, &next, 1000);
    cr_assert(env_sim_run_while_not(scene.world, &next.is_done, SECOND_NS));
    cr_expect_eq(next.receive.head.status, STATUS_OK);
    cr_expect_eq(next.ack.attempt, 2);
    cr_expect_eq(next.ack.head.status, STATUS_OK);
    scene_close(&scene);
}

/* What the fence says decides whether the shard may open at all. */
static const struct {
    const char *name;
    bool is_cut;
    uint8_t health;
    uint64_t lose;      /* blocks that the replica lost */
    enum status reason; /* OK: it serves */
} fences[] = {
    { "clean", false, STORAGE_CLEAN, 0, STATUS_OK },
    { "cut, and all that was acknowledged is there", true, STORAGE_CLEAN, 0, STATUS_OK },
    { "cut below what was acknowledged", true, STORAGE_CLEAN, 2, STATUS_CORRUPT },
    { "limbo, the only copy", false, STORAGE_LIMBO, 0, STATUS_OK },
};

Test(shard, what_the_fence_says)
{
    for (size_t i = 0; i < ARRAY_COUNT(fences); i++) {
        struct scene scene;
        struct one_send one;

        scene_open(&scene, 200 + i, 1);
        start_node(&scene);
        until_serving(&scene);
        for (uint32_t k = 0; k < 3; k++) {
            send_one(&scene, &one);
            cr_assert(env_sim_run_while_not(scene.world, &one.is_done, SECOND_NS));
            run_ms(&scene, 50); /* announced */
        }
        crash_node(&scene);
        struct fake_segment *open = &scene.fake->segments[scene.fake->segment_count - 1];
        for (uint64_t k = 0; k < fences[i].lose; k++)
            fake_lose_last(open->replicas[0]);
        scene.fake->is_cut = fences[i].is_cut;
        scene.fake->health = fences[i].health;
        start_node(&scene);
        run_ms(&scene, 300);
        scene.fake->health = STORAGE_CLEAN;
        run_ms(&scene, 300);
        cr_expect_eq(scene.is_serving, fences[i].reason == STATUS_OK, "%s", fences[i].name);
        cr_expect_eq(scene.is_over, fences[i].reason != STATUS_OK, "%s", fences[i].name);
        if (scene.is_over)
            cr_expect_eq(scene.reason, fences[i].reason, "%s", fences[i].name);
        scene_close(&scene);
    }
}

Test(shard, release_seals_and_gives_the_epoch_back)
{
    struct scene scene;
    struct one_send one;

    scene_open(&scene, 5, 1);
    start_node(&scene);
    until_serving(&scene);
    send_one(&scene, &one);
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
    cr_expect(one.is_done);
    cr_expect_eq(one.op.head.status, STATUS_OK, "what was accepted is answered first");
    cr_expect_eq(scene.fake->segments[0].row.state, META_SEGMENT_SEALED);
    cr_expect_eq(scene.fake->segments[0].row.length, 1);
    cr_expect(uuid_is_zero(scene.fake->shard.owner.node));
    start_shard(&scene);
    until_serving(&scene);
    struct shard_figures figures;
    shard_figures(scene.shard, &figures);
    cr_expect_eq(figures.lac, 1);
    /* With meta gone the release is given up in time, and the shard is closed all the same. */
    scene.fake->is_meta_down = true;
    scene.is_closed = false;
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 10 * SECOND_NS));
    storage_link_destroy(scene.link);
    scene_close(&scene);
}

struct one_ack {
    struct shard_ack op;
    bool is_done;
};

static void on_one_ack(struct shard_op *head)
{
    ((struct one_ack *)head->context)->is_done = true;
}

static enum status ack_unknown(struct scene *scene)
{
    struct one_ack ack = { .op = { .group = { 3 },
                               .topic = { 7 },
                               .attempt = 2,
                               .head = { .done = on_one_ack, .context = &ack } } };

    shard_ack_submit(scene->shard, &ack.op);
    cr_assert(env_sim_run_while_not(scene->world, &ack.is_done, SECOND_NS));
    return ack.op.head.status;
}

/* A receipt of a later owner's: who was replaced and does not know it has never heard of it.
 * Clients drop what is refused, so that has to come from who owns the shard. */
Test(shard, a_receipt_is_refused_by_its_owner_alone)
{
    struct scene scene;

    scene_open(&scene, 7, 3);
    start_node(&scene);
    until_serving(&scene);
    send_ok(&scene);
    cr_expect_eq(ack_unknown(&scene), STATUS_NOT_FOUND);
    fake_depose(scene.fake);
    cr_expect_eq(ack_unknown(&scene), STATUS_DEPOSED);
    scene_close(&scene);
}
