/* Goal: an hour's peak is its highest second of all shards together, and the cuts of the largest
 * instance go in parts that fit into commands. Method: all its shards say the same. */
#include <criterion/criterion.h>

#include "meta/billing/core/closing.h"

Test(closing, parts)
{
    /* Second 9 is before the hour. */
    static const uint8_t seconds[] = { BILL_SECOND, 3, 9, 0, 99, BILL_SECOND, 3, 10, 0, 2,
        BILL_SECOND, 3, 11, 0, 1 };
    static struct bill_cut cuts[SHARDS_PER_INSTANCE_MAX];
    uint32_t done_count = 0, count;
    struct bill_close head;
    struct mem mem;

    mem_init(&mem, 0);
    struct closing *closing = closing_create(&mem, 1, 1);
    for (uint64_t shard = 1; shard <= SHARDS_PER_INSTANCE_MAX; shard++) {
        struct bill_cut cut = { shard, UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX,
            UINT64_MAX };
        struct reader in = { bytes_make(seconds, sizeof(seconds)) },
                      torn = { bytes_make(seconds, sizeof(seconds) - 1) };

        closing_add_shard(closing, (struct bill_ask){ shard, 0, 10, 20, 0 });
        cr_assert_eq(
            closing_take(closing, closing_waits_for(closing, shard), &cut, &torn), STATUS_INVALID);
        cr_assert_eq(
            closing_take(closing, closing_waits_for(closing, shard), &cut, &in), STATUS_OK);
        cr_assert_null(closing_waits_for(closing, shard));
    }
    for (bool is_last = false; !is_last;) {
        struct bill_buffer out = { .mem = &mem };

        is_last = closing_command(closing, &done_count, &out);
        struct reader in = { bill_buffer_bytes(&out) };
        cr_assert_leq(out.used_bytes, BILL_COMMAND_BYTES_MAX);
        cr_assert_eq(BILL_TAKE(&in, BILL_CLOSE, head), STATUS_OK);
        cr_assert_eq(BILL_TAKE_ALL(&in, BILL_CUT, cuts, &count), STATUS_OK);
        cr_assert(
            cuts[0].shard == head.before_count + 1 && head.before_count + count == done_count);
        bill_buffer_free(&out);
    }
    cr_assert(done_count == SHARDS_PER_INSTANCE_MAX && head.peak == 2 * SHARDS_PER_INSTANCE_MAX);
    closing_destroy(closing);
    mem_deinit(&mem);
}
