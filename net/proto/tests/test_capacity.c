/* Goal: traffic is counted by the published rules; T1 to T13 check those of
 * docs/operating/quotas.md (T11 is the throttle's). And the largest instance row fits where rows
 * go. */
#include <criterion/criterion.h>

#include "net/proto/meta_rpc.h"

static uint32_t tps(uint32_t count, size_t body_bytes, enum meta_topic_type type)
{
    const struct capacity plain = { 0 };

    return count * capacity_units(capacity_unit_bytes(&plain), body_bytes) *
           capacity_weight(&plain, (uint8_t)type);
}

Test(capacity, t5_to_t10_and_t13_units_by_size)
{
    static const uint32_t cases[][2] = { { 1, 1 }, { 4096, 1 }, { 4097, 2 }, { 16384, 4 },
        { 18432, 5 }, { 4194304, 1024 }, { 0, 1 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_eq(tps(1, cases[i][0], META_TOPIC_NORMAL), cases[i][1], "%u bytes", cases[i][0]);
}

Test(capacity, t1_t2_t12_weights)
{
    cr_assert_eq(tps(5000 + 5000, 16384, META_TOPIC_NORMAL), 40000);
    cr_assert_eq(tps(10, 4096, META_TOPIC_TRANSACTION), 50);
    cr_assert_eq(tps(100, 8192, META_TOPIC_FIFO), 1000);
    cr_assert_eq(tps(1, 1, META_TOPIC_DELAY), 5);
    cr_assert_eq(tps(1, 1, META_TOPIC_PRIORITY) + tps(1, 1, META_TOPIC_LITE), 2);
}

Test(capacity, t3_t4_the_ratio_divides_the_threshold)
{
    static const uint32_t cases[][4] = { { 1000, 800, 800, 200 }, { 1000, 0, 500, 500 },
        { 3, 50, 1, 2 }, { 0, 800, 0, 0 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct capacity capacity = { .threshold = cases[i][0], .ratio = cases[i][1] };

        cr_expect_eq(capacity_send_tps(&capacity), cases[i][2], "case %u", i);
        cr_expect_eq(capacity_receive_tps(&capacity), cases[i][3], "case %u", i);
    }
}

Test(capacity, the_largest_row_and_its_rules_travel)
{
    static const uint8_t filler[CAPACITY_HISTORY_BYTES + 1] = { 1 };
    struct meta_command back, command = { .type = META_INSTANCE_CREATE,
        .rules = CAPACITY_RULES_PUBLISHED,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = bytes_make(filler, NAME_BYTES_MAX),
                .capacity = { .mode = CAPACITY_DEDICATED, .ready_ms = 5, .revision = 6 },
                .history = bytes_make(filler, CAPACITY_HISTORY_BYTES) } } };
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_command_encode(&out, &command);
    cr_assert_not(out.failed);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_OK);
    cr_assert_arr_eq(&back.rules, &command.rules, sizeof(back.rules));
    cr_assert_eq(back.row.instance.capacity.revision, 6);
    cr_assert(bytes_equal(back.row.instance.history, command.row.instance.history));

    command.rules.cumulative_step = 0;
    out = writer_make(bytes, sizeof(bytes));
    meta_command_encode(&out, &command);
    in.rest = writer_slice(&out);
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_INVALID);
}
