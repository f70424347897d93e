/* Goal: a receipt counts while its delivery is the newest and its time runs; answers for the others
 * by table. */
#include <criterion/criterion.h>

#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC 7
#define GROUP 1

static void deliver(struct harness *harness)
{
    struct receive_work work;
    struct shard_receive op = {
        .group = { GROUP }, .topic = { TOPIC }, .message_max = 1, .invisible_ms = 1000
    };

    cr_assert_eq(harness_receive(harness, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
}

static enum status change(struct harness *harness, uint32_t attempt, uint64_t invisible_ms)
{
    struct shard_invisible op = {
        .group = { GROUP }, .topic = { TOPIC }, .attempt = attempt, .invisible_ms = invisible_ms
    };

    shard_core_time(&harness->core, harness->now_ms);
    return core_ack_invisible(&harness->core, &op);
}

static const struct {
    const char *name;
    uint32_t deliveries;
    uint64_t wait_ms; /* after the last one */
    bool is_acked;
    uint64_t group, offset;
    uint32_t attempt;
    enum status ack, change;
} cases[] = {
    { "live", 1, 0, false, GROUP, 0, 1, STATUS_OK, STATUS_OK },
    { "live, the last moment", 1, 999, false, GROUP, 0, 1, STATUS_OK, STATUS_OK },
    { "its time ran out", 1, 1000, false, GROUP, 0, 1, STATUS_EXPIRED, STATUS_EXPIRED },
    { "delivered again", 2, 0, false, GROUP, 0, 1, STATUS_EXPIRED, STATUS_EXPIRED },
    { "the second delivery", 2, 0, false, GROUP, 0, 2, STATUS_OK, STATUS_OK },
    { "an attempt that never was", 1, 0, false, GROUP, 0, 2, STATUS_NOT_FOUND, STATUS_NOT_FOUND },
    { "attempt 0", 1, 0, false, GROUP, 0, 0, STATUS_NOT_FOUND, STATUS_NOT_FOUND },
    { "never delivered", 1, 0, false, GROUP, 1, 1, STATUS_NOT_FOUND, STATUS_NOT_FOUND },
    { "another group", 1, 0, false, 99, 0, 1, STATUS_NOT_FOUND, STATUS_NOT_FOUND },
    { "acknowledged before", 1, 0, true, GROUP, 0, 1, STATUS_OK, STATUS_EXPIRED },
    { "acknowledged before, late", 1, 5000, true, GROUP, 0, 1, STATUS_OK, STATUS_EXPIRED },
};

static void prepare(struct harness *harness, size_t i)
{
    struct shard_limits limits = { 0 };

    harness_init(harness, &limits);
    (void)harness_send(harness, TOPIC, 0, "a", NULL);
    (void)harness_send(harness, TOPIC, 0, "b", NULL);
    for (uint32_t k = 0; k < cases[i].deliveries; k++) {
        harness->now_ms += k > 0 ? 1000 : 0;
        deliver(harness);
    }
    if (cases[i].is_acked)
        cr_assert_eq(harness_ack(harness, GROUP, TOPIC, 0, 0, 1), STATUS_OK);
    harness->now_ms += cases[i].wait_ms;
    shard_core_time(&harness->core, harness->now_ms);
}

Test(core_ack, receipts_by_table)
{
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct harness harness;

        prepare(&harness, i);
        cr_expect_eq(
            harness_ack(&harness, cases[i].group, TOPIC, 0, cases[i].offset, cases[i].attempt),
            cases[i].ack, "ack: %s", cases[i].name);
        harness_deinit(&harness);
        prepare(&harness, i);
        struct shard_invisible op = { .group = { cases[i].group },
            .topic = { TOPIC },
            .offset = cases[i].offset,
            .attempt = cases[i].attempt,
            .invisible_ms = 10 };
        cr_expect_eq(
            core_ack_invisible(&harness.core, &op), cases[i].change, "change: %s", cases[i].name);
        harness_deinit(&harness);
    }
}

Test(core_ack, a_change_moves_the_deadline_both_ways)
{
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "a", NULL);
    deliver(&harness);
    harness.now_ms += 900;
    cr_expect_eq(change(&harness, 1, 1000), STATUS_OK);
    harness.now_ms += 999; /* beyond the first deadline */
    cr_expect_eq(change(&harness, 1, 0), STATUS_OK, "visible at once");
    cr_expect_eq(harness_ack(&harness, GROUP, TOPIC, 0, 0, 1), STATUS_EXPIRED);
    deliver(&harness);
    cr_expect_eq(harness_ack(&harness, GROUP, TOPIC, 0, 0, 2), STATUS_OK);
    harness_deinit(&harness);
}
