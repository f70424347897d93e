/* Goal: without faults quotas are exact, bursts within them are free, and thresholds move to the
 * second. Method: simulated clusters of 16 shards whose compute nodes are given sends and receives
 * directly, at a steady rate or in bursts. What they admit is read from their stamps, and every
 * test ends with the judgement of C16 and of the thresholds. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/window.h"
#include "cluster-tests/sim/harness/sim_operator.h"
#include "cluster-tests/sim/scenarios/tenants/sim_threshold.h"
#include "compute/broker/consume/consume.h"
#include "compute/ownership.h"
#include "compute/broker/produce/produce.h"

#define MS          UINT64_C(1000000)
#define SHARD_COUNT 16u
#define UNIT_BYTES  16u
#define LIMIT       1000u
#define PATIENCE_MS 60000u
#define NODES_MAX   8u
#define SPREAD      0u /* in the place of a node's number: all that live, in turn */

struct send {
    struct rig *rig;
    struct compute_node *node;
    struct env_timer timer;
    struct produce_op produce;
    struct record_message message;
    char id[20];
    bool is_done;
    struct send *next;
};

struct consumer {
    struct rig *rig;
    struct compute_node *node;
    struct env_timer timer;
    struct consume_op consume;
};

struct rig {
    struct sim_world world;
    struct sim_operator op;
    struct sim_quota_check check;
    struct sim_threshold threshold;
    struct send *sends; /* kept to the end: a node that is killed does not answer */
    struct consumer consumers[NODES_MAX];
    uint32_t turn, send_count;
    uint32_t retry_ms;                  /* that the last large send was told */
    uint64_t stored, refused, received; /* messages, as clients were told */
    uint8_t body[3 * LIMIT * UNIT_BYTES];
};

static const struct capacity fixed = { .mode = CAPACITY_CUMULATIVE, .max_tps = 2 * LIMIT };

/* ---- the cluster ----------------------------------------------------------------------------- */

static uint64_t now_ms(const struct rig *rig)
{
    return sim_world_now_ms(&rig->world);
}

static void run_ms(struct rig *rig, uint64_t ms)
{
    sim_world_run_until(&rig->world, env_sim_now_ns(rig->world.sim) + ms * MS);
}

static void command(struct rig *rig, struct meta_row row, enum meta_command_type type)
{
    cr_assert_eq(sim_operator_command(&rig->op, &row, type), STATUS_OK, "%s", rig->op.text);
}

static void specify(struct rig *rig, struct capacity capacity)
{
    command(rig,
        (struct meta_row){ .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("default"), .capacity = capacity } },
        META_INSTANCE_UPDATE);
    run_ms(rig, 100);
}

static bool is_even(struct rig *rig)
{
    for (uint32_t i = 1; i <= rig->world.options.compute; i++) {
        const struct compute_node *node = sim_world_node(&rig->world, SIM_COMPUTE, i)->compute;

        if (ownership_serving_count(node->ownership) != SHARD_COUNT / rig->world.options.compute)
            return false;
    }
    return true;
}

static struct rig *rig_create(uint32_t voter_count, uint32_t node_count, uint64_t speed)
{
    struct rig *rig = (struct rig *)calloc(1, sizeof(*rig));
    const struct sim_options options = { .seed = 1,
        .meta = voter_count,
        .storage = 1,
        .compute = node_count,
        .replicas = 1,
        .quorum = 1,
        .shards = SHARD_COUNT,
        .topics = 1,
        .queues = SHARD_COUNT,
        .groups = 1,
        .attempts = 16,
        .segment_kib = 4096,
        .checkpoint_kib = 1024,
        .cache_kib = 4096,
        .volume_kib = 4096,
        .snapshot = 512,
        .disk_us = 500,
        .net_us = 500,
        .trouble_ms = 30000 };

    sim_world_create(&rig->world, &options, false);
    for (uint32_t i = 0; i < voter_count; i++) {
        struct sim_node *voter = &rig->world.nodes[i];

        sim_world_stop(voter, false);
        voter->meta_config.unit_bytes = UNIT_BYTES;
        voter->meta_config.elastic_speed = speed;
        sim_world_start(voter);
    }
    sim_quota_check_init(&rig->check, &rig->world);
    sim_threshold_open(&rig->threshold, &rig->check);
    sim_operator_open(&rig->op, &rig->world);
    cr_assert(sim_operator_setup(&rig->op), "%s", rig->op.text);
    while (!is_even(rig) && now_ms(rig) < PATIENCE_MS)
        run_ms(rig, 100);
    cr_assert(is_even(rig));
    return rig;
}

/* The nodes go first: they hold the requests. */
static void rig_destroy(struct rig *rig)
{
    cr_expect(sim_quota_check_judge(&rig->check), "%s", rig->check.why);
    cr_expect_eq(rig->check.figures.refusals_excused, 0);
    cr_expect_eq(env_sim_log_errors(rig->world.sim), 0);
    sim_threshold_close(&rig->threshold);
    sim_operator_close(&rig->op);
    sim_quota_check_deinit(&rig->check);
    sim_world_destroy(&rig->world);
    for (struct send *send = rig->sends, *next; send != NULL; send = next) {
        next = send->next;
        free(send);
    }
    free(rig);
}

static void kill_for_good(struct sim_node *node)
{
    node->is_held = true;
    sim_world_stop(node, false);
}

/* ---- clients --------------------------------------------------------------------------------- */

static void send_on_done(struct produce_op *produce)
{
    struct send *send = (struct send *)produce->context;
    struct rig *rig = send->rig;

    send->is_done = true;
    rig->stored += produce->status == STATUS_OK;
    rig->refused += produce->status == STATUS_THROTTLED;
}

static void send_on_timer(struct env_timer *timer)
{
    struct send *send = CONTAINER_OF(timer, struct send, timer);

    send->produce = (struct produce_op){ .instance = send->rig->op.instance,
        .topic = { send->rig->op.topics[0].id },
        .messages = &send->message,
        .message_count = 1,
        .deadline_ns = env_now_ns(send->node->env) + PATIENCE_MS * MS,
        .done = send_on_done,
        .context = send };
    produce_submit(&send->node->broker, &send->produce);
}

/* It begins in the node's next turn. */
static void send_units(struct rig *rig, uint32_t number, uint32_t units)
{
    struct send *send = (struct send *)calloc(1, sizeof(*send));
    struct sim_node *node = sim_world_node(&rig->world, SIM_COMPUTE, number);

    while (node == NULL || node->env == NULL)
        node = sim_world_node(
            &rig->world, SIM_COMPUTE, 1 + rig->turn++ % (uint32_t)rig->world.options.compute);
    (void)text_format(send->id, sizeof(send->id), "%016X", rig->send_count++);
    send->rig = rig;
    send->node = node->compute;
    send->message = (struct record_message){ .message_id = bytes_from_text(send->id),
        .body = bytes_make(rig->body, (size_t)units * UNIT_BYTES) };
    send->next = rig->sends;
    rig->sends = send;
    env_timer_after_ms(node->env, &send->timer, 0, send_on_timer);
}

/* Steadily, over all nodes, in messages of so many units. */
static void offer(struct rig *rig, uint64_t tps, uint32_t units, uint64_t ms)
{
    for (uint64_t passed_ms = 0, sent = 0; passed_ms < ms; passed_ms++) {
        for (; sent * 1000 < tps * (passed_ms + 1); sent += units)
            send_units(rig, SPREAD, units);
        run_ms(rig, 1);
    }
}

static void consumer_on_timer(struct env_timer *timer);

/* Nothing is acknowledged: a test is over before a message is visible again. */
static void consumer_on_done(struct consume_op *consume)
{
    struct consumer *consumer = (struct consumer *)consume->context;

    cr_assert(consume->status == STATUS_OK || consume->status == STATUS_NOT_FOUND,
        "a receive failed: %s", status_name(consume->status));
    consumer->rig->received += consume->status == STATUS_OK ? consume->message_count : 0;
    env_timer_after_ms(consumer->node->env, &consumer->timer, 1, consumer_on_timer);
}

static void consumer_on_timer(struct env_timer *timer)
{
    struct consumer *consumer = CONTAINER_OF(timer, struct consumer, timer);
    const struct sim_operator *op = &consumer->rig->op;

    consumer->consume = (struct consume_op){ .instance = op->instance,
        .topic = { op->topics[0].id },
        .group = { op->groups[0].id },
        .message_max = 16,
        .invisible_ms = PATIENCE_MS,
        .poll_until_ns = env_now_ns(consumer->node->env) + 2000 * MS,
        .done = consumer_on_done,
        .context = consumer };
    consume_submit(&consumer->node->broker, &consumer->consume);
}

static void consume_everywhere(struct rig *rig)
{
    for (uint32_t i = 0; i < rig->world.options.compute; i++) {
        struct sim_node *node = sim_world_node(&rig->world, SIM_COMPUTE, i + 1);

        rig->consumers[i] = (struct consumer){ .rig = rig, .node = node->compute };
        env_timer_after_ms(node->env, &rig->consumers[i].timer, 0, consumer_on_timer);
    }
}

/* ---- rates ----------------------------------------------------------------------------------- */

static uint64_t admitted(const struct rig *rig, enum quota_kind kind, uint64_t from_ms, uint64_t ms)
{
    return sim_quota_check_sum(
        &rig->check, kind, ADMISSION_ADMITTED, from_ms * 1000, (from_ms + ms) * 1000);
}

/* Each second from then until now, wherever it begins. What was admitted in a burst makes space for
 * another burst, a little more than a second later: a second that begins within one needs that
 * slack to reach the same place in the next. Whole seconds from the start get none. */
static void expect_exact(struct rig *rig, enum quota_kind kind, uint64_t from_ms, uint64_t slack_ms)
{
    cr_assert_geq(now_ms(rig), from_ms + 2000);
    for (uint64_t ms = 0; from_ms + ms + 1000 + slack_ms <= now_ms(rig); ms += 10) {
        uint64_t most = admitted(rig, kind, from_ms + ms, 1000);
        uint64_t least = ms % 1000 == 0 ? most : admitted(rig, kind, from_ms + ms, 1000 + slack_ms);

        cr_assert(least * 100 >= LIMIT * 98 && most * 100 <= LIMIT * 102,
            "%lu nodes admitted %lu (with slack %lu) of %u in the second from %lu ms on",
            rig->world.options.compute, most, least, LIMIT, ms);
    }
}

static const uint32_t node_counts[] = { 1, 2, NODES_MAX };

Test(quota, sends_above_it_are_admitted_exactly)
{
    for (size_t i = 0; i < ARRAY_COUNT(node_counts); i++) {
        struct rig *rig = rig_create(1, node_counts[i], 1);

        specify(rig, fixed);
        uint64_t from_ms = now_ms(rig);
        offer(rig, LIMIT * 3 / 2, 1, 5000);
        expect_exact(rig, QUOTA_INSTANCE_SEND, from_ms, 0);
        run_ms(rig, ADMISSION_HOLD_MS + 100);
        cr_expect_eq(rig->stored, admitted(rig, QUOTA_INSTANCE_SEND, 0, now_ms(rig)));
        cr_expect_eq(rig->stored + rig->refused, rig->send_count);
        rig_destroy(rig);
    }
}

Test(quota, the_share_of_a_killed_node_is_used_within_two_seconds)
{
    for (size_t i = 1; i < ARRAY_COUNT(node_counts); i++) {
        struct rig *rig = rig_create(1, node_counts[i], 1);

        specify(rig, fixed);
        offer(rig, LIMIT * 3 / 2, 1, 2300);
        kill_for_good(sim_world_node(&rig->world, SIM_COMPUTE, 1));
        uint64_t killed_ms = now_ms(rig);
        offer(rig, LIMIT * 3 / 2, 1, 4000);
        /* The first of these seconds ends 2 s after the kill. Sends that waited are a burst. */
        expect_exact(rig, QUOTA_INSTANCE_SEND, killed_ms + 1000, 2 * WINDOW_SLOT_MS);
        rig_destroy(rig);
    }
}

/* The load of cluster-tests/e2e/tenancy/test_quotas.py, where a second's quota is 200 requests. */
Test(quota, few_requests_a_node_are_admitted_exactly_before_and_after_a_kill)
{
    for (size_t i = 0; i < ARRAY_COUNT(node_counts); i++) {
        struct rig *rig = rig_create(1, node_counts[i], 1);

        specify(rig, fixed);
        uint64_t from_ms = now_ms(rig);
        offer(rig, LIMIT * 3 / 2, LIMIT / 200, 10000);
        expect_exact(rig, QUOTA_INSTANCE_SEND, from_ms + 1000, 2 * WINDOW_SLOT_MS);
        if (node_counts[i] > 1) {
            kill_for_good(sim_world_node(&rig->world, SIM_COMPUTE, node_counts[i]));
            from_ms = now_ms(rig);
            offer(rig, LIMIT * 3 / 2, LIMIT / 200, 10000);
            expect_exact(rig, QUOTA_INSTANCE_SEND, from_ms + 1000, 2 * WINDOW_SLOT_MS);
        }
        rig_destroy(rig);
    }
}

Test(quota, receives_of_a_backlog_are_admitted_exactly)
{
    for (size_t i = 0; i < ARRAY_COUNT(node_counts); i++) {
        struct rig *rig = rig_create(1, node_counts[i], 1);

        offer(rig, 7 * LIMIT, 1, 1000);
        specify(rig, fixed);
        uint64_t from_ms = now_ms(rig);
        consume_everywhere(rig);
        run_ms(rig, 5000);
        /* The first second's messages are a burst. From then on they are paced. */
        cr_expect_geq(admitted(rig, QUOTA_INSTANCE_RECEIVE, from_ms, 1000), LIMIT * 98 / 100);
        cr_expect_geq(
            admitted(rig, QUOTA_INSTANCE_RECEIVE, from_ms + 1000, 1000), LIMIT * 98 / 100);
        expect_exact(rig, QUOTA_INSTANCE_RECEIVE, from_ms + 1100, 0);
        run_ms(rig, 4000);
        cr_expect_eq(rig->received, rig->send_count);
        rig_destroy(rig);
    }
}

enum burst { ON_ONE_NODE, ON_CHANGING_NODES, ON_ALL_NODES, STEADY };

Test(quota, four_fifths_of_it_are_never_refused)
{
    for (int burst = ON_ONE_NODE; burst <= STEADY; burst++) {
        struct rig *rig = rig_create(1, NODES_MAX, 1);

        specify(rig, fixed);
        for (uint32_t second = 0; second < 6; second++) {
            uint32_t number = burst == ON_ONE_NODE         ? 1
                              : burst == ON_CHANGING_NODES ? 1 + second
                                                           : SPREAD;

            for (uint32_t i = 0; burst != STEADY && i < LIMIT / 5; i++)
                send_units(rig, number, 4);
            offer(rig, burst == STEADY ? LIMIT * 4 / 5 : 0, 4, 1000);
        }
        run_ms(rig, 100);
        cr_expect_eq(rig->refused, 0, "pattern %d", burst);
        cr_expect_eq(rig->stored, rig->send_count, "pattern %d", burst);
        rig_destroy(rig);
    }
}

Test(quota, one_large_request_a_second_waits_no_longer_each_time)
{
    for (size_t i = 0; i < ARRAY_COUNT(node_counts); i++) {
        struct rig *rig = rig_create(1, node_counts[i], 1);

        specify(rig, fixed);
        for (uint32_t second = 0; second < 30; second++) {
            send_units(rig, 1, LIMIT * 3 / 5);
            run_ms(rig, 100);
            cr_assert_eq(
                rig->stored, rig->send_count, "%u nodes, second %u", node_counts[i], second);
            run_ms(rig, 900);
        }
        rig_destroy(rig);
    }
}

/* Beside a tenth of the limit in small sends. Returns whether it was stored. */
static bool send_large(struct rig *rig, uint32_t number, uint64_t ms)
{
    send_units(rig, number, 3 * LIMIT);
    const struct send *send = rig->sends;
    offer(rig, LIMIT / 10, 5, ms);
    cr_assert(send->is_done);
    rig->retry_ms = send->produce.throttled.retry_ms;
    return send->produce.status == STATUS_OK;
}

Test(quota, a_request_larger_than_the_limit_passes_beside_others_and_is_paid_off)
{
    for (size_t i = 0; i < ARRAY_COUNT(node_counts); i++) {
        struct rig *rig = rig_create(1, node_counts[i], 1);

        specify(rig, fixed);
        offer(rig, LIMIT / 10, 5, 1100);
        cr_assert(send_large(rig, 1, 100), "%u nodes", node_counts[i]);
        cr_assert_not(send_large(rig, node_counts[i], 100), "%u nodes", node_counts[i]);
        cr_assert(rig->retry_ms > 3100 && rig->retry_ms < 3800, "%u ms", rig->retry_ms);
        offer(rig, LIMIT / 10, 5, rig->retry_ms - 100);
        cr_assert(send_large(rig, node_counts[i], 100), "%u nodes", node_counts[i]);
        cr_expect_eq(rig->refused, 1, "%u nodes: no small send is refused", node_counts[i]);
        rig_destroy(rig);
    }
}

Test(quota, a_request_larger_than_the_limit_needs_no_leader)
{
    struct rig *rig = rig_create(1, 2, 1);

    specify(rig, fixed);
    offer(rig, LIMIT / 10, 5, 1100);
    kill_for_good(sim_world_node(&rig->world, SIM_META, 1));
    offer(rig, LIMIT / 10, 5, 2100);
    cr_assert(send_large(rig, 1, 200));
    cr_assert_not(send_large(rig, 1, 200));
    offer(rig, LIMIT / 10, 5, rig->retry_ms);
    cr_assert(send_large(rig, 1, 1100));
    rig_destroy(rig);
}

Test(quota, large_messages_are_received_beside_small_ones_and_paid_off)
{
    for (size_t i = 0; i < ARRAY_COUNT(node_counts); i++) {
        struct rig *rig = rig_create(1, node_counts[i], 1);

        send_units(rig, 1, 3 * LIMIT);
        send_units(rig, node_counts[i], 3 * LIMIT);
        run_ms(rig, 100);
        specify(rig, fixed);
        uint64_t from_ms = now_ms(rig);
        consume_everywhere(rig);
        offer(rig, LIMIT / 10, 5, 2900);
        uint64_t units = admitted(rig, QUOTA_INSTANCE_RECEIVE, from_ms, 2900);
        cr_expect(units > 3 * LIMIT && units < 4 * LIMIT, "%u nodes: %lu", node_counts[i], units);
        offer(rig, LIMIT / 10, 5, 1500);
        run_ms(rig, 300);
        cr_expect_eq(rig->received, rig->send_count, "%u nodes", node_counts[i]);
        rig_destroy(rig);
    }
}

/* ---- thresholds ------------------------------------------------------------------------------ */

#define RESERVED 1000u /* lossless 3,000, a step 1,000; half of a threshold is for sends */
#define LOAD     50u   /* units of a message */

static uint64_t cluster_ms(struct rig *rig)
{
    return cluster_view_time_ms(sim_world_node(&rig->world, SIM_COMPUTE, 1)->compute->view);
}

static uint64_t await_second(struct rig *rig)
{
    run_ms(rig, 1010 - cluster_ms(rig) % 1000);
    return cluster_ms(rig) / 1000 * 1000;
}

/* Offers the load until the history has another entry. That was decided for the end of that second,
 * and is known within the next one. */
static void expect_change(
    struct rig *rig, uint64_t tps, enum capacity_reason reason, uint32_t to, uint64_t at_ms)
{
    const struct capacity_change *last = &rig->threshold.last;
    uint64_t count = rig->check.figures.changes;

    while (rig->check.figures.changes == count && cluster_ms(rig) < at_ms + 1000)
        offer(rig, tps, LOAD, 100);
    cr_assert_eq(rig->check.figures.changes, count + 1, "no change to %u", to);
    cr_assert_eq(
        last->reason, reason, "%u to %u for reason %u", last->from, last->to, last->reason);
    cr_assert_eq(last->to, to, "%u, not %u", last->to, to);
    cr_assert_eq(last->at_ms, at_ms, "to %u: %ld ms late", to, (long)(last->at_ms - at_ms));
    cr_assert_geq(cluster_ms(rig), at_ms);
}

static void kill_leader(struct rig *rig)
{
    for (uint32_t i = 0; i < rig->world.options.meta; i++) {
        struct metadata_node_status status;

        metadata_node_status(rig->world.nodes[i].voter, &status);
        if (status.leads != 0) {
            kill_for_good(&rig->world.nodes[i]);
            return;
        }
    }
    cr_assert_fail("nobody leads");
}

/* Twenty times as fast: a scale-out takes 181 s / 20, and lands with the next whole second. */
Test(quota, policy_standard_keeps_its_times_across_leaders)
{
    struct rig *rig = rig_create(3, 2, 20);

    specify(
        rig, (struct capacity){
                 .mode = CAPACITY_RESERVED, .policy = CAPACITY_STANDARD, .reserved = RESERVED });
    uint64_t zero_ms = await_second(rig);
    expect_change(rig, 2500, CAPACITY_OUT_BEGUN, 4000, zero_ms + 1000);
    offer(rig, 2500, LOAD, 3000);
    kill_leader(rig);
    expect_change(rig, 2500, CAPACITY_OUT_COMPLETED, 4000, zero_ms + 11000);
    expect_change(rig, 2500, CAPACITY_OUT_BEGUN, 5000, zero_ms + 12000);
    expect_change(rig, 0, CAPACITY_OUT_COMPLETED, 5000, zero_ms + 22000);
    expect_change(rig, 0, CAPACITY_IN, 4000, zero_ms + 52000);
    expect_change(rig, 0, CAPACITY_IN, 3000, zero_ms + 82000);
    run_ms(rig, 32000);
    cr_expect_eq(rig->threshold.now.threshold, 3000);
    rig_destroy(rig);
}

Test(quota, policy_instant_rises_at_once_and_falls_by_steps_across_leaders)
{
    struct rig *rig = rig_create(3, 2, 1);

    specify(rig, (struct capacity){ .mode = CAPACITY_RESERVED, .reserved = RESERVED });
    uint64_t zero_ms = await_second(rig);
    expect_change(rig, 2400, CAPACITY_OUT_AT_ONCE, 5000, zero_ms + 1000);
    offer(rig, 2000, LOAD, 1500);
    uint64_t refused = rig->refused;
    cr_expect_gt(refused, 0);
    offer(rig, 2000, LOAD, 2000);
    cr_expect_eq(rig->refused, refused);

    /* More is needed, and the leader dies before it can decide: the next one does. */
    offer(rig, 3250, LOAD, 300);
    kill_leader(rig);
    offer(rig, 3250, LOAD, 5000);
    cr_assert_eq(rig->threshold.now.threshold, 7000);
    offer(rig, 3250, LOAD, 1000 - cluster_ms(rig) % 1000);
    zero_ms = (cluster_ms(rig) + 500) / 1000 * 1000;
    for (uint32_t step = 1; step <= 4; step++)
        expect_change(
            rig, 0, CAPACITY_IN, 7000 - step * RESERVED, zero_ms + step * UINT64_C(10000));
    run_ms(rig, 12000);
    cr_expect_eq(rig->threshold.now.threshold, 3000);
    rig_destroy(rig);
}
