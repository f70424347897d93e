/* Goal: an ordered group gets each message group's messages in order, one batch at a time, and one
 * that is stuck costs the others nothing. Method: a core with its log in memory; single cases
 * first, then random steps against a model, with small caches and changes of owner. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/text.h"
#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/order/core_order.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC  5
#define GROUP  9
#define HIDDEN 10000u
#define PUSH   (SHARD_ORDERED | SHARD_ORDER_ONE_LANE)

static const uint32_t format = FORMAT_TYPES;
static struct harness h;

/* The last answer. */
static struct {
    uint32_t count;
    uint64_t offsets[RECEIVE_MESSAGES_MAX];
    uint32_t queues[RECEIVE_MESSAGES_MAX], attempts[RECEIVE_MESSAGES_MAX];
    uint32_t lanes[RECEIVE_MESSAGES_MAX];
} got;

static void begin(struct shard_limits limits)
{
    harness_init(&h, &limits);
    h.core.format = &format;
}

static void take_over(void)
{
    harness_flush(&h);
    uint64_t hash = shard_state_hash(&h.core.state);
    harness_take_over(&h);
    h.core.format = &format;
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
}

static void checkpoint(void)
{
    harness_flush(&h);
    while (!core_dispatch_checkpoint_step(&h.core))
        continue;
    h.checkpoint = 1 + h.core.checkpoint_begin;
    harness_flush(&h);
}

static uint64_t send_to(uint32_t queue, uint32_t lane, size_t body_bytes, const char *tag)
{
    static const uint8_t body[4096] = { 0 };
    const struct record_message message = { .has_message_group = true,
        .message_group = bytes_make(&lane, sizeof(lane)),
        .has_tag = tag != NULL,
        .tag = bytes_from_text(tag),
        .body = bytes_make(body, body_bytes),
        .message_type = META_TOPIC_FIFO };
    struct shard_send op = {
        .topic = { TOPIC }, .queue = queue, .messages = &message, .message_count = 1
    };

    shard_core_time(&h.core, h.now_ms);
    cr_assert_eq(core_send(&h.core, &op), STATUS_OK);
    if (h.core.pending_bytes > KIB(64))
        harness_flush(&h);
    return op.first_offset;
}

/* A message for each letter, of that message group. */
static void send_lanes(const char *lanes)
{
    for (; *lanes != 0; lanes++)
        (void)send_to(0, (uint32_t)*lanes, 1, NULL);
}

static struct shard_receive asking(uint8_t order, uint32_t max, uint64_t attempt_id)
{
    return (struct shard_receive){ .group = { GROUP },
        .topic = { TOPIC },
        .message_max = max,
        .invisible_ms = HIDDEN,
        .order = order,
        .attempt_id = attempt_id };
}

static uint32_t receive_by(struct shard_receive op)
{
    struct receive_work work;
    enum status status = harness_receive(&h, &work, &op);

    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND, "%s", status_text(status));
    got.count = status == STATUS_OK ? op.message_count : 0;
    for (uint32_t i = 0; i < got.count; i++) {
        got.offsets[i] = op.messages[i].offset;
        got.queues[i] = op.messages[i].queue;
        got.attempts[i] = op.messages[i].attempt;
        memcpy(&got.lanes[i], op.messages[i].message_group.base, sizeof(got.lanes[i]));
    }
    if (status == STATUS_OK && op.head.wait.load_position != SHARD_NO_POSITION)
        harness_load(&h, op.head.wait.load_position); /* as a shard does */
    core_receive_deinit(&work);
    return got.count;
}

/* The answer as "offset/attempt ...". */
static void expect_by(struct shard_receive op, const char *wanted)
{
    char text[512] = "";

    (void)receive_by(op);
    for (uint32_t i = 0; i < got.count; i++)
        (void)text_format(text + strlen(text), sizeof(text) - strlen(text), "%s%llu/%u",
            i == 0 ? "" : " ", (unsigned long long)got.offsets[i], got.attempts[i]);
    cr_assert_str_eq(text, wanted);
}

static void expect(uint8_t order, uint32_t max, uint64_t attempt_id, const char *wanted)
{
    expect_by(asking(order, max, attempt_id), wanted);
}

static void ack(uint64_t offset, uint32_t attempt)
{
    cr_assert_eq(harness_ack(&h, GROUP, TOPIC, 0, offset, attempt), STATUS_OK);
}

static void ack_all(void)
{
    for (uint32_t i = 0; i < got.count; i++)
        cr_assert_eq(harness_ack(&h, GROUP, TOPIC, got.queues[i], got.offsets[i], got.attempts[i]),
            STATUS_OK);
}

static void hide(uint32_t queue, uint64_t offset, uint32_t attempt, uint64_t ms)
{
    struct shard_invisible op = { .group = { GROUP },
        .topic = { TOPIC },
        .queue = queue,
        .offset = offset,
        .attempt = attempt,
        .invisible_ms = ms };

    shard_core_time(&h.core, h.now_ms);
    cr_assert_eq(core_ack_invisible(&h.core, &op), STATUS_OK);
}

static struct consumption *group(void)
{
    return shard_state_consumption(
        &h.core.state, (struct group_id){ GROUP }, (struct topic_id){ TOPIC }, 0);
}

static uint64_t dead_count(void)
{
    const struct shard_queue *dead =
        shard_state_queue(&h.core.state, topic_dead((struct group_id){ GROUP }), 0);

    return dead == NULL ? 0 : dead->next_offset;
}

static void end(void)
{
    harness_deinit(&h);
}

Test(core_order, one_batch_of_a_message_group_at_a_time, .fini = end)
{
    begin((struct shard_limits){ 0 });
    send_lanes("abababc");
    expect(PUSH, 2, 0, "0/1 2/1");
    expect(PUSH, 32, 0, "1/1 3/1 5/1");
    expect(PUSH, 32, 0, "6/1");
    expect(PUSH, 32, 0, "");
    cr_assert_eq(consumption_waiting(group()), 1);
    ack(2, 1);
    expect(PUSH, 32, 0, "");
    ack(0, 1);
    ack(1, 1);
    ack(3, 1);
    cr_assert_eq(consumption_committed(group()), 4);
    expect(PUSH, 32, 0, "4/1");
}

Test(core_order, a_simple_consumer_gets_several_message_groups, .fini = end)
{
    begin((struct shard_limits){ 0 });
    send_lanes("ababc");
    expect(SHARD_ORDERED, 3, 0, "0/1 2/1 1/1");
    expect(SHARD_ORDERED, 32, 0, "4/1");
}

Test(core_order, a_batch_comes_again_when_all_of_it_is_visible, .fini = end)
{
    begin((struct shard_limits){ 0 });
    send_lanes("aaaa");
    expect(PUSH, 3, 0, "0/1 1/1 2/1");
    hide(0, 0, 1, 0);
    expect(PUSH, 32, 0, "");
    cr_assert(!core_ready_in_order(&h.core, group()));
    hide(0, 1, 1, 0);
    hide(0, 2, 1, 5);
    h.now_ms += 5;
    expect(PUSH, 2, 0, "0/2 1/2");
    expect(PUSH, 32, 0, "");
    ack(0, 2);
    ack(1, 2);
    expect(PUSH, 32, 0, "2/2");
}

Test(core_order, only_the_one_that_fails_becomes_a_dead_letter, .fini = end)
{
    struct shard_receive op = asking(PUSH, 32, 0);
    const char *const answers[] = { "0/1 1/1 2/1", "0/2 1/2 2/2", "0/3", "0/4", "1/3" };

    begin((struct shard_limits){ 0 });
    send_lanes("aaa");
    op.retry.attempt_max = 4;
    for (size_t i = 0; i < ARRAY_COUNT(answers); i++, h.now_ms += HIDDEN)
        expect_by(op, answers[i]);
    cr_assert_eq(dead_count(), 1);
}

Test(core_order, with_one_attempt_each_message_has_its_own, .fini = end)
{
    struct shard_receive op = asking(SHARD_ORDERED, 32, 0);

    begin((struct shard_limits){ 0 });
    send_lanes("aaab");
    op.retry.attempt_max = 1;
    expect_by(op, "0/1 3/1");
    ack(3, 1);
    h.now_ms += HIDDEN;
    expect_by(op, "1/1");
    cr_assert_eq(dead_count(), 1);
}

Test(core_order, what_is_given_up_late_is_moved_once, .fini = end)
{
    struct shard_dead op = { .group = { GROUP }, .topic = { TOPIC }, .attempt = 1 };

    begin((struct shard_limits){ 0 });
    send_lanes("aa");
    expect(PUSH, 1, 0, "0/1");
    shard_core_time(&h.core, h.now_ms += HIDDEN);
    h.core.is_full = true;
    cr_assert_eq(core_dead(&h.core, &op), STATUS_FULL);
    cr_assert_null(h.core.open, "a refusal changes nothing");
    h.core.is_full = false;
    cr_assert_eq(core_dead(&h.core, &op), STATUS_OK);
    cr_assert_eq(core_dead(&h.core, &op), STATUS_EXPIRED);
    cr_assert_eq(dead_count(), 1);
    expect(PUSH, 1, 0, "1/1");
}

Test(core_order, the_same_attempt_id_gets_the_same_batch, .fini = end)
{
    begin((struct shard_limits){ 0 });
    send_lanes("aab");
    expect(PUSH | SHARD_ORDER_REPEAT_ONLY, 32, 7, "");
    expect(PUSH, 32, 7, "0/1 1/1");
    send_lanes("a");
    expect(PUSH, 32, 7, "0/1 1/1");
    take_over();
    expect(PUSH | SHARD_ORDER_REPEAT_ONLY, 32, 7, "0/1 1/1");
    checkpoint();
    take_over();
    h.now_ms += HIDDEN - 1;
    expect(PUSH, 32, 7, "0/1 1/1");
    h.now_ms += HIDDEN - 1; /* from the last answer on */
    expect(PUSH, 32, 8, "2/1");
    expect(PUSH, 1, 7, "0/1");
    expect(PUSH, 32, 9, "");
    ack(0, 1);
    expect(PUSH, 32, 7, "1/2"); /* nobody had it; and the id is used up */
}

Test(core_order, a_repeated_batch_may_be_larger_than_the_cache, .fini = end)
{
    begin((struct shard_limits){ 0 });
    for (uint32_t i = 0; i < 32; i++) {
        (void)send_to(0, 1, 4096, NULL);
        harness_flush(&h);
    }
    cr_assert_eq(receive_by(asking(PUSH, 32, 7)), 32);
    h.core.limits.cache_bytes_max = 4096;
    take_over();
    cr_assert_eq(receive_by(asking(PUSH, 32, 7)), 32);
    cr_assert_eq(got.attempts[31], 1);
}

/* The first receive is cancelled when the second has its answer already. */
Test(core_order, a_cancel_does_not_take_what_a_repetition_has, .fini = end)
{
    struct shard_receive op = asking(PUSH, 32, 7);
    struct receive_work work;

    begin((struct shard_limits){ 0 });
    send_lanes("a");
    op.client = op.receive = 1;
    cr_assert_eq(harness_receive(&h, &work, &op), STATUS_OK);
    struct shard_receive second = asking(PUSH, 32, 7);
    second.client = 1;
    second.receive = 2;
    expect_by(second, "0/1");
    core_receive_give_back(&h.core, &work);
    core_receive_deinit(&work);
    h.now_ms += HIDDEN - 1;
    expect(PUSH, 32, 8, "");
}

Test(core_order, retries_at_the_client_are_inside_the_renewal, .fini = end)
{
    struct shard_receive op = asking(PUSH, 32, 0);

    begin((struct shard_limits){ 0 });
    send_lanes("aa");
    op.client = 1;
    op.renew_ms_max = 1000;
    op.retry =
        (struct shard_retry){ .kind = META_RETRY_FIXED, .fixed_ms = 600000, .attempt_max = 17 };
    expect_by(op, "0/1 1/1");
    cr_assert_eq(consumption_find(group(), 1)->renew_until_ms, h.now_ms + 1000 + 2 * 16 * 600000);
}

Test(core_order, a_stuck_message_group_delays_no_other_and_takes_no_space, .fini = end)
{
    const uint32_t count = 100000;

    begin((struct shard_limits){ .cache_bytes_max = KIB(512) });
    for (uint32_t i = 0; i < count; i++)
        (void)send_to(0, 1, 1, NULL);
    send_lanes("b");
    expect(PUSH, 1, 0, "0/1");
    expect(PUSH, 32, 0, "100000/1");
    ack_all();
    cr_assert_eq(consumption_waiting(group()), count - 1);
    cr_assert_lt(consumption_bytes(group()), 200);
    cr_assert_lt(order_memory(group()->order), KIB(32));
    ack(0, 1);
    for (uint64_t next = 1; next < count; ack_all()) {
        if (next == 321) { /* while it catches up, others take turns with it */
            send_lanes("c");
            cr_assert_gt(receive_by(asking(PUSH, 32, 0)), 0);
            next += got.count;
            ack_all();
            expect(PUSH, 32, 0, "100001/1");
            ack_all();
        }
        cr_assert_gt(receive_by(asking(PUSH, 32, 0)), 0);
        for (uint32_t i = 0; i < got.count; i++)
            cr_assert_eq(got.offsets[i], next++);
    }
    cr_assert_eq(group()->order->lanes.count, 0);
}

Test(core_order, stuck_batches_leave_deliveries_for_others, .fini = end)
{
    uint32_t lanes = 0;

    begin((struct shard_limits){ .unacked_max = 128 });
    for (uint32_t i = 0; i < 100 * 32; i++)
        (void)send_to(0, i / 32, 1, NULL);
    while (receive_by(asking(PUSH, 32, 0)) > 0)
        lanes++;
    cr_assert_eq(lanes, 2 + 64);
    cr_assert(!core_ready_in_order(&h.core, group()));
}

/* Also a new owner, which has no hints, reads the queue a few times and not once for each lane. */
Test(core_order, batches_of_interleaved_message_groups_are_full, .fini = end)
{
    const uint32_t lanes = 500;
    uint32_t answers = 0;

    begin((struct shard_limits){ 0 });
    for (uint32_t i = 0; i < lanes * 64; i++)
        (void)send_to(0, i % lanes, 1, NULL);
    for (; receive_by(asking(PUSH, 32, 0)) > 0; answers++) {
        ack_all();
        if (answers != 10)
            continue;
        checkpoint();
        take_over();
    }
    cr_assert_lt(answers, lanes * 4);
    cr_assert_leq(h.load_count, h.block_count);
    cr_assert_eq(consumption_committed(group()), lanes * 64);
}

/* A round of all message groups is an eighth of the cache; the backlog is three caches. */
Test(core_order, a_backlog_of_interleaved_message_groups_is_loaded_once, .fini = end)
{
    const uint32_t lanes = 500, count = lanes * 24;
    uint32_t answers = 0;

    /* This test loads one block at a time, so each flush has to stay one block. */
    begin((struct shard_limits){ .cache_bytes_max = KIB(4096), .block_cut_bytes = KIB(128) });
    for (uint32_t i = 0; i < count; i++)
        (void)send_to(i % 2, i % lanes, 1000, NULL);
    harness_flush(&h);
    uint64_t block_count = h.block_count;
    for (; receive_by(asking(PUSH, 32, 0)) > 0; answers++)
        ack_all();
    cr_assert_eq(h.core.ack_count, count);
    cr_assert_lt(answers, count / 3);
    cr_assert_lt(h.load_count, block_count + block_count / 4);
}

Test(core_order, a_trim_and_a_reset_take_what_waits, .fini = end)
{
    struct shard_offset_set set = { .group = { GROUP }, .topic = { TOPIC } };

    begin((struct shard_limits){ 0 });
    send_lanes("aaab");
    harness_flush(&h);
    send_lanes("aa");
    expect(PUSH, 1, 0, "0/1");
    shard_core_trim(&h.core, 1);
    h.now_ms += HIDDEN;
    expect(SHARD_ORDERED, 32, 0, "4/1 5/1");
    cr_assert_eq(consumption_waiting(group()), 0);
    cr_assert_eq(core_read_set(&h.core, &set), STATUS_OK);
    cr_assert_eq(group()->order->lanes.count, 0);
    expect(PUSH, 32, 0, "4/1 5/1");
}

static void keep_lag(UNUSED struct group_id id, const struct group_queue *queue,
    UNUSED uint64_t buried_count, void *context)
{
    *(uint64_t *)context = group_queue_lag(queue);
}

Test(core_order, after_a_trim_the_lag_is_no_more_than_the_queue_has, .fini = end)
{
    uint64_t lag;

    begin((struct shard_limits){ 0 });
    for (int i = 0; i < 3; i++) {
        send_lanes("abcdabcdabcdabcd");
        harness_flush(&h);
    }
    for (int i = 0; i < 5; i++)
        cr_assert_eq(receive_by(asking(PUSH, 1, 0)), i < 4);
    core_group_each(&h.core, keep_lag, &lag);
    cr_assert_eq(lag, 48);
    shard_core_trim(&h.core, 2);
    cr_assert_eq(group()->queue->min_offset, 16);
    core_group_each(&h.core, keep_lag, &lag);
    cr_assert_eq(lag, 32);
    expect(PUSH, 2, 0, "32/1 36/1");
    core_group_each(&h.core, keep_lag, &lag);
    cr_assert_eq(lag, 32);
}

Test(core_order, a_trim_does_not_put_a_lane_into_a_sweep_that_passed_it, .fini = end)
{
    begin((struct shard_limits){ 0 });
    send_lanes("aabbbbbbbbbbbbbb");
    harness_flush(&h);
    send_lanes("b"); /* the index has this one, so a trim takes the queue up to it */
    harness_flush(&h);
    send_lanes("abab");
    expect(PUSH, 1, 0, "0/1");
    take_over();
    uint32_t count = 0;
    for (; receive_by(asking(PUSH, 32, 0)) > 0; count += got.count)
        ack_all();
    cr_assert_eq(count, 17);
    shard_core_trim(&h.core, 2);
    expect(PUSH, 32, 0, "17/1 19/1");
}

static void on_ready(struct shard_interest *interest)
{
    (void)interest;
}

Test(core_order, the_last_acknowledgement_wakes_a_poll, .fini = end)
{
    struct shard_interest interest = { .group = { GROUP }, .topic = { TOPIC }, .ready = on_ready };

    begin((struct shard_limits){ 0 });
    send_lanes("aaa");
    expect(PUSH, 2, 0, "0/1 1/1");
    core_interest_add(&h.core, &interest);
    ack(0, 1);
    cr_assert_null(core_interest_take(&h.core));
    ack(1, 1);
    cr_assert_eq(core_interest_take(&h.core), &interest);
}

/* ---- against a model ------------------------------------------------------------------------- */

#define MODEL_LANES 12
#define MODEL_SENDS 6000

static struct model_lane {
    uint64_t offsets[MODEL_SENDS], visible_ms[MODEL_SENDS];
    uint32_t attempts[MODEL_SENDS];
    uint32_t sent, given, done; /* messages are acknowledged in order */
} model[MODEL_LANES];

static bool model_is_free(const struct model_lane *lane)
{
    for (uint32_t i = lane->done; i < lane->given; i++) {
        if (lane->visible_ms[i] > h.now_ms)
            return false;
    }
    return lane->done < lane->sent;
}

static void model_receive(struct prng *prng)
{
    uint8_t order = prng_chance(prng, 500) ? PUSH : SHARD_ORDERED;
    uint32_t at = 0;

    (void)receive_by(asking(order, (uint32_t)prng_between(prng, 1, 32), prng_next(prng)));
    for (uint32_t i = 0; got.count == 0 && i < MODEL_LANES; i++)
        cr_assert(!model_is_free(&model[i]), "lane %u was left", i);
    for (uint32_t i = 0; i < got.count; i++, at++) {
        struct model_lane *lane = &model[got.lanes[i]];

        if (i == 0 || got.lanes[i] != got.lanes[i - 1]) {
            cr_assert(model_is_free(lane));
            cr_assert(i == 0 || order != PUSH);
            at = lane->done;
        }
        cr_assert_eq(got.offsets[i], lane->offsets[at]);
        cr_assert_eq(got.attempts[i], ++lane->attempts[at]);
        lane->visible_ms[at] = h.now_ms + HIDDEN;
        lane->given = u32_max(lane->given, at + 1);
    }
}

static void model_step(struct prng *prng)
{
    uint32_t number = (uint32_t)prng_below(prng, MODEL_LANES), queue = number % 2;
    struct model_lane *lane = &model[number];
    uint64_t lot = prng_below(prng, 1000);

    if (lot < 300) {
        for (uint64_t n = lot < 2 ? 1200 : 1; n > 0 && lane->sent < MODEL_SENDS; n--)
            lane->offsets[lane->sent++] = send_to(queue, number, prng_below(prng, 200), NULL);
    } else if (lot < 550) {
        model_receive(prng);
    } else if (lot < 950) {
        for (uint64_t n = prng_below(prng, 40);
            n > 0 && lane->done < lane->given && lane->visible_ms[lane->done] > h.now_ms;
            n--, lane->done++)
            cr_assert_eq(harness_ack(&h, GROUP, TOPIC, queue, lane->offsets[lane->done],
                             lane->attempts[lane->done]),
                STATUS_OK);
    } else if (lot < 990) {
        h.now_ms += prng_below(prng, HIDDEN / 2);
    } else if (lot < 995) {
        checkpoint();
    } else {
        take_over();
    }
}

Test(core_order, random_steps_keep_each_order_and_leave_nothing)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct prng prng;

        prng_init(&prng, seed);
        memset(model, 0, sizeof(model));
        begin((struct shard_limits){ .cache_bytes_max = seed % 3 == 0 ? 0 : UINT64_C(4096) << seed,
            .checkpoint_part_bytes = 256 });
        for (uint32_t i = 0; i < 5000; i++)
            model_step(&prng);
        uint64_t waiting = 0;
        for (uint32_t i = 0; i < MODEL_LANES; i += 2)
            waiting += model[i].sent - model[i].given;
        cr_assert_eq(
            consumption_waiting(group()) + group()->queue->next_offset - group()->next, waiting);
        end();
    }
}

/* Whatever block of decisions is lost, no message is: what was not acknowledged comes. */
Test(core_order, behind_a_gap_a_message_comes_twice_rather_than_never)
{
    for (uint64_t lost = 2; lost < 12; lost++) {
        uint64_t done = 0;

        begin((struct shard_limits){ 0 });
        send_lanes("ababababcc");
        harness_flush(&h);
        (void)shard_core_write(&h.core, &(struct record){ .type = RECORD_OFFSET,
                                            .offset = { { GROUP }, { TOPIC }, 0, 0, false } });
        harness_flush(&h);
        for (uint32_t round = 0; round < 5; round++, h.now_ms += HIDDEN) {
            (void)receive_by(asking(PUSH, 2, 1 + round));
            got.count = round % 2 == 0 ? got.count : 0;
            ack_all();
            for (uint32_t i = 0; i < got.count; i++)
                done |= UINT64_C(1) << got.offsets[i];
            (void)shard_core_barrier(&h.core);
            harness_flush(&h);
        }
        shard_state_deinit(&h.core.state);
        shard_state_init(&h.core.state, &h.mem, false);
        for (uint64_t i = 0; i < h.block_count; i++) {
            const struct harness_block *block = &h.blocks[i];

            h.core.state.has_gap |= i == lost;
            if (i != lost)
                cr_assert_eq(shard_state_fold(&h.core.state,
                                 bytes_make(block->raw, block->raw_bytes), block->record_count, i),
                    STATUS_OK);
        }
        for (; receive_by(asking(PUSH, 32, 0)) > 0; ack_all()) {
            for (uint32_t i = 0; i < got.count; i++)
                done |= UINT64_C(1) << got.offsets[i];
        }
        cr_assert_eq(done, 0x3ff, "block %llu", (unsigned long long)lost);
        end();
    }
}
