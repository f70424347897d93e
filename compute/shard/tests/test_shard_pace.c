/* Goal: answers to a group that catches up leave a few at a time while there are sends, and none is
 * lost or changed for it. Method: a shard whose messages have all left its cache. */
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

#define POLLS     12u
#define SPAN_MS   16u
#define POLLS_MAX (3 * SHARD_PACE_WAITERS_MAX)

static struct scene scene;
static struct shard_receive polls[POLLS_MAX];
static unsigned poll_count, told_count, told_messages;

static void on_told(struct shard_op *op)
{
    told_messages += ((struct shard_receive *)op)->message_count;
    told_count++;
}

static void begin(void)
{
    scene_open(&scene, 1, 1);
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, POLLS * RECEIVE_MESSAGES_MAX);
    run_ms(&scene, 2000);
    shard_cache(scene.shard, 0);
    shard_cache(scene.shard, SHARD_CACHE_BYTES_DEFAULT);
    told_count = 0;
}

static void poll_groups(unsigned count, uint32_t message_max, unsigned group_count)
{
    poll_count = count;
    for (unsigned i = 0; i < count; i++) {
        polls[i] = (struct shard_receive){ .group = { 3 + i * group_count / count },
            .topic = { 7 },
            .queue_count = 1,
            .queue_step = 1,
            .message_max = message_max,
            .invisible_ms = 60000,
            .head.done = on_told };
        shard_receive_submit(scene.shard, &polls[i]);
    }
}

static void poll_all(unsigned count, uint32_t message_max)
{
    poll_groups(count, message_max, 1);
}

/* A send each millisecond until so many answers wait. */
static void send_until_paced(struct one_send *sends, unsigned count_max)
{
    for (unsigned i = 0; scene.pace.paced_count < told_count + 4; i++) {
        cr_assert_lt(i, count_max, "no answer has waited");
        send_one(&scene, &sends[i]);
        run_ms(&scene, 1);
    }
}

static void all_are_told(void)
{
    run_ms(&scene, 1000);
    cr_assert_eq(told_count, poll_count);
    cr_assert_null(scene.pace.waiters);
}

Test(shard_pace, without_sends_nothing_waits)
{
    begin();
    poll_all(POLLS, RECEIVE_MESSAGES_MAX);
    all_are_told();
    cr_expect_eq(scene.pace.paced_count, 0);
    scene_close(&scene);
}

/* The messages that leave in SPAN_MS, with a send each millisecond. */
static unsigned messages_beside_sends(uint64_t rate, unsigned group_count)
{
    static struct one_send sends[1000], more[SPAN_MS];
    unsigned message_count = 0;

    begin();
    scene.pace.rate = rate;
    poll_groups(POLLS * group_count, RECEIVE_MESSAGES_MAX, group_count);
    send_until_paced(sends, ARRAY_COUNT(sends));
    unsigned before = told_messages;
    for (unsigned i = 0; i < SPAN_MS; i++) {
        send_one(&scene, &more[i]);
        run_ms(&scene, 1);
    }
    message_count = told_messages - before;
    cr_assert_not_null(scene.pace.waiters, "the backlog was too short");
    all_are_told();
    for (unsigned i = 0; i < poll_count; i++)
        cr_assert_eq(polls[i].head.status, STATUS_OK);
    scene_close(&scene);
    return message_count;
}

Test(shard_pace, beside_sends_answers_leave_at_the_rate_and_faster_for_each_group)
{
    static const struct {
        unsigned rate, group_count;
    } rows[] = { { 4000, 1 }, { 12000, 1 }, { 4000, 8 } };

    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        unsigned due = SPAN_MS * (rows[i].rate / 1000 + 2 * rows[i].group_count);
        unsigned count = messages_beside_sends(rows[i].rate, rows[i].group_count);

        cr_expect(count >= due * 6 / 10 &&
                      count <= due + (1 + rows[i].group_count) * RECEIVE_MESSAGES_MAX,
            "row %u: %u of %u", i, count, due);
    }
}

/* Some polls wait for their turn, and nothing else is under way. */
static void begin_paced(void)
{
    static struct one_send sends[1000];

    begin();
    scene.pace.rate = 4000;
    poll_all(POLLS, RECEIVE_MESSAGES_MAX);
    send_until_paced(sends, ARRAY_COUNT(sends));
    while (scene.shard->ops.waiters[WAITER_APPENDED] != NULL)
        run_ms(&scene, 1);
    shard_pace_sent(scene.shard, 1); /* as to another shard, which refused it */
}

static struct shard_receive *poll_more(uint64_t group, uint64_t topic, uint32_t message_max)
{
    struct shard_receive *poll = &polls[poll_count++];

    *poll = (struct shard_receive){ .group = { group },
        .topic = { topic },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = message_max,
        .invisible_ms = 60000,
        .head.done = on_told };
    shard_receive_submit(scene.shard, poll);
    return poll;
}

Test(shard_pace, single_messages_outrun_the_sends_whatever_waits_before_them)
{
    enum { COUNT = 40 };
    static struct one_send send;

    begin_paced();
    struct shard_receive *first = &polls[poll_count];
    for (unsigned i = 0; i < COUNT; i++)
        (void)poll_more(99, 7, 1);
    while (scene.shard->ops.waiters[WAITER_APPENDED] != NULL) {
        shard_pace_sent(scene.shard, 0);
        run_ms(&scene, 1);
    }
    cr_assert_eq(first[COUNT - 1].head.wait.state, WAITER_PACED);
    shard_pace_sent(scene.shard, COUNT / 2 - 1);
    send_one(&scene, &send);
    run_ms(&scene, 1); /* less than its timer: they leave behind the send's block */
    cr_expect_eq(first[COUNT - 1].message_count, 1);
    cr_expect_not_null(scene.pace.waiters, "the other group's older answers still wait");
    all_are_told();
    scene_close(&scene);
}

static void on_acked(UNUSED struct shard_op *op)
{
}

/* Whether the block with this record closes without a send. */
static bool leaves_alone(enum shard_op_kind kind, bool is_behind)
{
    static struct shard_ack ack;

    begin_paced();
    send_body(&scene, 8, 0, BYTES_LITERAL("at the tail"));
    struct shard_op *op = &poll_more(99, is_behind ? 7 : 8, 1)->head;
    if (kind == SHARD_OP_ACK) {
        while (scene.shard->ops.waiters[WAITER_APPENDED] != NULL) {
            shard_pace_sent(scene.shard, 0);
            run_ms(&scene, 1);
        }
        ack = (struct shard_ack){ .group = { is_behind ? 3 : 99 },
            .topic = { is_behind ? 7 : 8 },
            .attempt = 1,
            .head.done = on_acked };
        shard_ack_submit(scene.shard, &ack);
        op = &ack.head;
    }
    shard_pace_sent(scene.shard, 0);
    cr_assert_eq(op->wait.state, WAITER_APPENDED);
    cr_assert_not_null(scene.pace.waiters);
    run_ms(&scene, 1);
    bool has_left = scene.shard->core.open == NULL;
    run_ms(&scene, APPEND_PATIENCE_NS / 1000000);
    cr_assert_null(scene.shard->core.open, "patience has no end");
    all_are_told();
    scene_close(&scene);
    return has_left;
}

Test(shard_pace, a_backlog_begins_no_commit_beside_sends_and_the_tail_does)
{
    cr_expect_not(leaves_alone(SHARD_OP_RECEIVE, true));
    cr_expect_not(leaves_alone(SHARD_OP_ACK, true));
    cr_expect(leaves_alone(SHARD_OP_RECEIVE, false));
    cr_expect(leaves_alone(SHARD_OP_ACK, false));
}

Test(shard_pace, a_shard_that_closes_tells_what_is_durable)
{
    static struct one_send sends[1000];

    begin();
    poll_all(POLLS, RECEIVE_MESSAGES_MAX);
    send_until_paced(sends, ARRAY_COUNT(sends));
    const struct shard_op *last = CONTAINER_OF(scene.pace.waiters->prev, struct shard_op, wait);
    shard_close(scene.shard, false, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 10 * SECOND_NS));
    all_are_told();
    cr_expect_eq(last->status, STATUS_OK);
    scene_close(&scene);
}

Test(shard_pace, so_many_wait_and_no_more)
{
    static struct one_send sends[1000];

    begin();
    poll_all(POLLS_MAX, 1);
    for (unsigned i = 0; i < ARRAY_COUNT(sends) && told_count < POLLS_MAX; i++) {
        send_one(&scene, &sends[i]);
        run_ms(&scene, 1);
        cr_assert_leq(scene.pace.paced_count, told_count + SHARD_PACE_WAITERS_MAX);
    }
    cr_expect_gt(scene.pace.paced_count, SHARD_PACE_WAITERS_MAX);
    all_are_told();
    scene_close(&scene);
}

/* The size of a load that begins just after a send. */
static uint32_t load_beside_sends(void)
{
    shard_pace_sent(scene.shard, 1);
    return shard_pace_load_bytes(scene.shard);
}

#define GROWN_BYTES KIB(24)

static void grow_log(void)
{
    static uint8_t body[GROWN_BYTES];
    struct one_send one = { .message = { .message_id = BYTES_LITERAL("large"),
                                .body = bytes_make(body, sizeof(body)) } };
    struct prng prng;

    prng_init(&prng, env_sim_now_ns(scene.world));
    prng_fill(&prng, body, sizeof(body)); /* so that it does not shrink */
    one.op = (struct shard_send){
        .topic = { 7 }, .messages = &one.message, .message_count = 1, .head.done = on_one
    };
    shard_send_submit(scene.shard, &one.op);
    cr_assert(env_sim_run_while_not(scene.world, &one.is_done, 5 * SECOND_NS));
}

Test(shard_pace, loads_are_small_beside_sends_and_grow_faster_than_the_log)
{
    begin();
    uint32_t full_bytes = shard_pace_load_bytes(scene.shard);
    uint32_t small_bytes = load_beside_sends();
    cr_expect_lt(small_bytes, full_bytes / 4);
    grow_log();
    cr_expect_geq(load_beside_sends(), small_bytes + 2 * GROWN_BYTES);
    cr_expect_eq(load_beside_sends(), small_bytes);
    for (unsigned i = 0; i < 100; i++)
        (void)load_beside_sends();
    run_ms(&scene, 40);
    cr_expect_eq(shard_pace_load_bytes(scene.shard), small_bytes, "a busy producer stalls");
    run_ms(&scene, 10);
    cr_expect_eq(shard_pace_load_bytes(scene.shard), full_bytes, "the sends have ended");
    scene_close(&scene);
}

Test(shard_pace, loads_grow_for_each_group_that_waits)
{
    for (unsigned group_count = 1; group_count <= 3; group_count++) {
        begin();
        (void)load_beside_sends(); /* growth counts from here */
        uint32_t small_bytes = load_beside_sends();
        grow_log();
        uint64_t before_bytes = scene.shard->pacing.load_log_bytes;
        poll_groups(6, RECEIVE_MESSAGES_MAX, group_count);
        scene.shard->pacing.load_log_bytes = before_bytes; /* the first poll has begun a load */
        uint32_t more_bytes = load_beside_sends() - small_bytes;
        cr_expect_eq(more_bytes / (2 * GROWN_BYTES), group_count);
        all_are_told();
        scene_close(&scene);
    }
}
