/* Goal: a shard that cannot prove its log says why, and opens with all that is there once a person
 * has accepted the rest. Method: the real shard, whose peers in memory are lost between two owners.
 */
#include "base/tests/event_spy.h"
#include "base/text.h"
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

#define SENT 3u

static struct fake_segment *open_segment(struct scene *scene)
{
    return &scene->fake->segments[scene->fake->segment_count - 1];
}

/* Messages on three replicas, and the owner is gone. */
static void begin(struct scene *scene, uint64_t seed)
{
    scene_open(scene, seed, 3);
    start_node(scene);
    until_serving(scene);
    for (uint32_t i = 0; i < SENT; i++)
        send_ok(scene);
    run_ms(scene, 500);
    crash_node(scene);
}

/* What metadata keeps of a person's word. */
static void accept(struct scene *scene, uint64_t first, uint8_t without)
{
    struct meta_segment *row = &open_segment(scene)->row;

    row->lost_first = first;
    row->lost_end = META_LOST_ALL;
    row->lost_without = without;
}

static void expect_served_from(struct scene *scene, uint64_t position)
{
    struct shard_report report;

    shard_loss_report(scene->shard, &report);
    cr_expect_eq(report.state, SHARD_REPORT_SERVES);
    cr_expect_eq(scene->fake->segments[scene->fake->segment_count - 1].row.base, position);
}

Test(shard_loss, two_of_three_are_removed)
{
    struct scene scene;
    struct shard_report report;

    begin(&scene, 1);
    uint64_t stored = open_segment(&scene)->replicas[2]->stored;
    scene.fake->is_node_down[0] = scene.fake->is_node_down[1] = true;
    start_node(&scene);
    run_ms(&scene, 20000);
    cr_assert(!scene.is_serving);
    shard_loss_report(scene.shard, &report);
    cr_expect_eq(report.state, SHARD_REPORT_WAITS, "they may come back");
    cr_assert_eq(report.loss_count, 1);
    cr_expect(!report.losses[0].replicas[0].is_there);
    cr_expect_eq(report.losses[0].replicas[2].length, stored);

    scene.fake->is_node_removed[0] = scene.fake->is_node_removed[1] = true;
    run_ms(&scene, 20000);
    cr_assert(!scene.is_serving);
    shard_loss_report(scene.shard, &report);
    cr_expect_eq(report.state, SHARD_REPORT_LOST);
    cr_expect(report.losses[0].is_open);
    cr_expect_eq(report.losses[0].first, stored, "all that is there");
    cr_expect_eq(report.losses[0].end, stored, "nobody knows of more");

    accept(&scene, stored, 0);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    expect_served_from(&scene, stored);
    scene_close(&scene);
    EXPECT_EVENT("data.suspect");
    EXPECT_EVENT("data.given_up");
}

Test(shard_loss, a_node_that_is_down_may_be_given_up)
{
    struct scene scene;

    begin(&scene, 2);
    uint64_t stored = open_segment(&scene)->replicas[2]->stored;
    scene.fake->is_node_down[0] = scene.fake->is_node_down[1] = true;
    scene.fake->is_node_removed[0] = true;
    accept(&scene, stored, 1u << 0);
    start_node(&scene);
    run_ms(&scene, 20000);
    cr_assert(!scene.is_serving, "another one was given up");
    crash_node(&scene);
    accept(&scene, stored, 1u << 1);
    start_node(&scene);
    run_ms(&scene, 5000);
    cr_assert(!scene.is_serving, "it has a last chance to answer");
    until_serving(&scene);
    expect_served_from(&scene, stored);
    scene_close(&scene);
}

/* All answer, and less is there than was acknowledged. */
Test(shard_loss, what_was_acknowledged_is_gone)
{
    struct scene scene;
    struct shard_report report;

    begin(&scene, 3);
    uint64_t stored = open_segment(&scene)->replicas[0]->stored;
    for (uint8_t i = 0; i < 3; i++) {
        open_segment(&scene)->replicas[i]->lac = stored;
        fake_lose_last(open_segment(&scene)->replicas[i]);
    }
    start_node(&scene);
    run_ms(&scene, 1000);
    cr_assert(scene.is_over);
    cr_expect_eq(scene.reason, STATUS_CORRUPT);
    shard_loss_report(scene.shard, &report);
    cr_expect_eq(report.state, SHARD_REPORT_LOST);
    cr_assert_eq(report.loss_count, 1);
    cr_expect_eq(report.losses[0].first, stored - 1);
    cr_expect_eq(report.losses[0].end, stored);

    accept(&scene, stored - 1, 0);
    for (uint8_t i = 0; i < 3; i++)
        fake_lose_last(open_segment(&scene)->replicas[i]);
    crash_node(&scene);
    start_node(&scene);
    run_ms(&scene, 1000);
    cr_expect_eq(scene.reason, STATUS_CORRUPT, "this loss was not accepted");
    accept(&scene, stored - 2, 0);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    expect_served_from(&scene, stored - 2);
    send_ok(&scene);
    scene_close(&scene);
}

/* ---- blocks that no replica has any more ----------------------------------------------------- */

#define MANY 80u

/* One that is no resend of the last. */
static void send_new(struct scene *scene, uint32_t id)
{
    struct one_send one = { 0 };
    char text[16];

    (void)text_format(text, sizeof(text), "m%u", id);
    one.message = (struct record_message){ .message_id = bytes_from_text(text),
        .body = BYTES_LITERAL("body") };
    one.op = (struct shard_send){
        .topic = { 7 }, .messages = &one.message, .message_count = 1, .head.done = on_one
    };
    shard_send_submit(scene->shard, &one.op);
    cr_assert(env_sim_run_while_not(scene->world, &one.is_done, 5 * SECOND_NS));
    cr_assert_eq(one.op.head.status, STATUS_OK);
}

struct drain {
    struct shard_receive receive;
    struct shard_ack ack;
    struct shard *shard;
    bool is_over;
    uint32_t left; /* of the answer's, to be acknowledged */
    uint32_t count;
    uint64_t offsets[2 * MANY];
};

static void drain_more(struct drain *drain);

static void on_drained(struct shard_op *head)
{
    struct drain *drain = CONTAINER_OF(head, struct drain, ack.head);

    cr_assert_eq(head->status, STATUS_OK);
    drain_more(drain);
}

static void on_drain(struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;
    struct drain *drain = CONTAINER_OF(head, struct drain, receive.head);

    drain->is_over = head->status != STATUS_OK;
    if (drain->is_over)
        return;
    cr_assert_lt(drain->count, ARRAY_COUNT(drain->offsets));
    drain->offsets[drain->count++] = op->messages[0].offset;
    drain->ack = (struct shard_ack){ .group = { 3 },
        .topic = { 7 },
        .offset = op->messages[0].offset,
        .attempt = op->messages[0].attempt,
        .head.done = on_drained };
    shard_ack_submit(drain->shard, &drain->ack);
}

static void drain_more(struct drain *drain)
{
    drain->receive = (struct shard_receive){ .group = { 3 },
        .topic = { 7 },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = 1,
        .invisible_ms = 60000,
        .head.done = on_drain };
    shard_receive_submit(drain->shard, &drain->receive);
}

/* Receives all there is, until nothing comes. */
static enum status drain_all(struct scene *scene, struct drain *drain)
{
    drain->shard = scene->shard;
    drain->is_over = false;
    drain_more(drain);
    cr_assert(env_sim_run_while_not(scene->world, &drain->is_over, 60 * SECOND_NS));
    return drain->receive.head.status;
}

static struct fake_segment *segment_at(struct scene *scene, uint64_t position)
{
    uint32_t i = scene->fake->segment_count - 1;

    while (scene->fake->segments[i].row.base > position)
        i--; /* the first one begins at 0 */
    return &scene->fake->segments[i];
}

static void rot(struct scene *scene, uint64_t position)
{
    struct fake_segment *segment = segment_at(scene, position);

    for (uint8_t i = 0; i < 3; i++)
        segment->replicas[i]->blocks[position - segment->row.base].frame[BLOCK_HEADER_BYTES] ^= 1;
}

/* As the metadata service does. */
static void accept_report(struct scene *scene, const struct shard_report *report)
{
    for (uint8_t i = 0; i < report->loss_count; i++) {
        const struct shard_report_loss *loss = &report->losses[i];
        struct meta_segment *row = &segment_at(scene, loss->base)->row;

        cr_assert(segment_equal(row->id, loss->segment));
        cr_assert_lt(loss->first, loss->end);
        row->lost_first = row->lost_end == 0 ? loss->first : u64_min(row->lost_first, loss->first);
        row->lost_end = u64_max(row->lost_end, loss->end);
    }
}

/* A log of some segments and checkpoints, a part of it consumed. Returns its length. */
static uint64_t write_log(
    struct scene *scene, struct drain *drain, uint64_t seed, uint64_t checkpoint_bytes)
{
    scene_open(scene, seed, 3);
    scene->limits = (struct shard_limits){ .segment_bytes_max = 4u << 10,
        .checkpoint_bytes = checkpoint_bytes };
    start_node(scene);
    until_serving(scene);
    for (uint32_t i = 0; i < MANY; i++) {
        send_new(scene, i);
        if (i == MANY / 3)
            (void)drain_all(scene, drain);
        run_ms(scene, 50);
    }
    run_ms(scene, 2000);
    uint64_t end = open_segment(scene)->row.base + open_segment(scene)->replicas[0]->stored;
    cr_assert_gt(scene->fake->segment_count, 1);
    crash_node(scene);
    return end;
}

struct met {
    uint32_t closed, unreadable, whole;
};

/* Goal: whichever blocks are lost, checkpoints, the newest and the first among them, the shard
 * opens without them once that is accepted, gives all other messages, and the next owner opens. */
static void lose_some(uint64_t seed, struct met *met)
{
    static struct drain drain;
    struct scene scene;
    struct shard_report report;
    uint64_t lost = 0;

    drain = (struct drain){ 0 };
    uint64_t end = write_log(&scene, &drain, seed, 3u << 10);
    uint64_t near = seed % 2 == 0 ? 12 : end; /* half of them among what is replayed */
    uint64_t first = end - 3 - prng_below(&scene.prng, near - 3);
    for (uint64_t position = first; position < first + 1 + seed % 3; position++, lost++)
        rot(&scene, position);
    for (;;) {
        start_node(&scene);
        run_ms(&scene, 3000);
        if (!scene.is_over) /* the loss lies before the checkpoint, or is accepted */
            break;
        cr_assert_eq(scene.reason, STATUS_CORRUPT);
        shard_loss_report(scene.shard, &report);
        cr_assert_eq(report.state, SHARD_REPORT_LOST, "seed %lu", seed);
        accept_report(&scene, &report);
        crash_node(&scene);
        met->closed++;
    }
    until_serving(&scene);
    met->whole += scene.shard->life.replay.is_whole;
    while (drain_all(&scene, &drain) == STATUS_CORRUPT) { /* messages are in it */
        shard_loss_report(scene.shard, &report);
        cr_assert_eq(report.state, SHARD_REPORT_LOST, "seed %lu", seed);
        accept_report(&scene, &report);
        crash_node(&scene);
        start_node(&scene);
        until_serving(&scene);
        met->unreadable++;
    }
    cr_expect_eq(drain.receive.head.status, STATUS_NOT_FOUND, "seed %lu", seed);
    uint64_t seen[MANY] = { 0 }, missing = MANY;
    for (uint32_t i = 0; i < drain.count; i++) {
        cr_assert_lt(drain.offsets[i], MANY);
        missing -= seen[drain.offsets[i]]++ == 0;
    }
    cr_expect_leq(missing, lost, "seed %lu: %lu are missing", seed, missing);
    send_new(&scene, MANY);
    run_ms(&scene, 2000);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    cr_assert_eq(drain_all(&scene, &drain), STATUS_NOT_FOUND);
    cr_expect_geq(drain.offsets[drain.count - 1], MANY - lost, "offsets go on");
    scene_close(&scene);
}

Test(shard_loss, blocks_that_no_replica_has, .timeout = 600)
{
    struct met met = { 0 };

    for (uint64_t seed = 1; seed <= 100; seed++)
        lose_some(seed, &met);
    cr_expect_gt(met.closed, 20);
    cr_expect_gt(met.unreadable, 20);
    cr_expect_gt(met.whole, 5, "a part of the newest checkpoint was in it");
    EXPECT_EVENT("log_read.failed");
}

/* Goal: where the only checkpoint is lost, and the log before it was trimmed, the rest opens. */
Test(shard_loss, the_only_checkpoint)
{
    static struct drain drain;
    struct scene scene;
    struct shard_report report;
    struct block_header last;

    (void)write_log(&scene, &drain, 7, 3u << 10);
    const struct fake_replica *replica = open_segment(&scene)->replicas[0];
    cr_assert_eq(block_header_decode(bytes_make(replica->blocks[replica->stored - 1].frame,
                                         replica->blocks[replica->stored - 1].size_bytes),
                     &last),
        STATUS_OK);
    cr_assert_gt(last.checkpoint, 0);
    scene.fake->shard.trim = segment_at(&scene, last.checkpoint - 1)->row.base;
    cr_assert_gt(scene.fake->shard.trim, 0);
    rot(&scene, last.checkpoint - 1);
    start_node(&scene);
    run_ms(&scene, 3000);
    cr_assert(scene.is_over);
    shard_loss_report(scene.shard, &report);
    cr_assert_eq(report.loss_count, 1);
    accept_report(&scene, &report);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    send_new(&scene, MANY);
    drain = (struct drain){ 0 };
    cr_assert_eq(drain_all(&scene, &drain), STATUS_NOT_FOUND);
    cr_expect_eq(drain.offsets[drain.count - 1], MANY, "offsets go on");
    scene_close(&scene);
}

/* Goal: a replica that never got the end of a sealed segment does not keep the shard waiting once
 * the others are removed; before that it waits for them. */
Test(shard_loss, the_only_replica_lacks_the_end_of_a_segment)
{
    static struct drain drain;
    struct scene scene;
    struct shard_report report;

    (void)write_log(&scene, &drain, 8, 0); /* no checkpoint: all is replayed */
    struct fake_segment *sealed = &scene.fake->segments[scene.fake->segment_count - 2];
    uint64_t length = sealed->row.length;
    fake_lose_last(sealed->replicas[2]);
    fake_lose_last(sealed->replicas[2]);
    scene.fake->is_node_down[0] = scene.fake->is_node_down[1] = true;
    scene.fake->is_node_removed[0] = scene.fake->is_node_removed[1] = true;
    accept(&scene, open_segment(&scene)->replicas[2]->stored, 0);
    start_node(&scene);
    scene.fake->is_node_removed[1] = false; /* it was only down, for this part of the log */
    run_ms(&scene, 1000);
    cr_assert(!scene.is_over);
    scene.fake->is_node_removed[1] = true;
    run_ms(&scene, 20000);
    cr_assert(scene.is_over);
    shard_loss_report(scene.shard, &report);
    cr_assert_eq(report.state, SHARD_REPORT_LOST);
    cr_assert_eq(report.loss_count, 1);
    cr_expect(!report.losses[0].is_open);
    cr_expect_eq(report.losses[0].first, length - 2);
    cr_expect_eq(report.losses[0].end, length);
    accept_report(&scene, &report);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    scene_close(&scene);
}

/* Goal: what a replica that is down has of a sealed segment is waited for, and can be given up. */
Test(shard_loss, a_sealed_segment_waits_for_who_is_down)
{
    static struct drain drain;
    struct scene scene;
    struct shard_report report;

    (void)write_log(&scene, &drain, 9, 0);
    struct fake_segment *sealed = &scene.fake->segments[scene.fake->segment_count - 2];
    fake_lose_last(sealed->replicas[1]);
    fake_lose_last(sealed->replicas[2]);
    scene.fake->is_node_down[0] = true;
    start_node(&scene);
    run_ms(&scene, 20000);
    cr_assert(!scene.is_serving);
    cr_assert(!scene.is_over);
    shard_loss_report(scene.shard, &report);
    cr_assert_eq(report.state, SHARD_REPORT_WAITS);
    cr_assert_eq(report.loss_count, 1);
    cr_expect(!report.losses[0].replicas[0].is_there);
    cr_expect(report.losses[0].replicas[1].is_there);
    accept_report(&scene, &report);
    sealed->row.lost_without = 1u << 0;
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    scene_close(&scene);
}

/* Who reads it a moment late finds it on no replica: nothing is lost, and nobody is called. */
Test(shard_loss, what_retention_took_is_no_loss)
{
    struct shard_report report;
    struct scene scene;

    scene_open(&scene, 9, 3);
    start_node(&scene);
    until_serving(&scene);
    for (uint32_t id = 1; id <= 5; id++)
        send_new(&scene, id);
    scene.shard->core.state.trim = 3;
    shard_load_fail(scene.shard, 2, STATUS_CORRUPT);
    shard_loss_report(scene.shard, &report);
    cr_expect_eq(report.state, SHARD_REPORT_SERVES);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    shard_load_fail(scene.shard, 3, STATUS_CORRUPT);
    cr_expect_eq(env_sim_log_errors(scene.world), 1);
    scene_close(&scene);
}

/* What keeps a shard closed may do so for days, and it is tried again every few seconds: that does
 * not fill the disk with lines that say the same. */
Test(shard_loss, what_lasts_is_told_now_and_then)
{
    for (unsigned i = 0; i < 2; i++) {
        struct scene scene;

        scene_open(&scene, 640 + i, 3);
        start_node(&scene);
        until_serving(&scene);
        send_ok(&scene);
        crash_node(&scene);
        scene.fake->is_cut = i == 0; /* one may have more, and is away */
        scene.fake->is_node_down[2] = i == 0;
        for (unsigned k = 0; k < 3 && i == 1; k++)
            scene.fake->segments[0].replicas[k]->blocks[0].frame[60] ^= 1;
        start_node(&scene);
        while (scene.alike_count < 64) {
            cr_assert(env_sim_run_while_not(scene.world, &scene.is_over, 30 * SECOND_NS));
            shard_close(scene.shard, false, on_closed, &scene);
            cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
            scene.alike_count++;
            start_shard(&scene);
        }
        uint64_t errors = env_sim_log_errors(scene.world);
        cr_expect(errors >= 2 && errors <= 20, "case %u: %lu", i, errors);
        scene_close(&scene);
    }
}
