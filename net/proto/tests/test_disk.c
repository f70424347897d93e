/* Goal: what is written is read back, and what is cut short or out of range is refused. */
#include "net/proto/disk.h"

#include <criterion/criterion.h>

Test(disk, a_pull_has_limits)
{
    const struct disk_pull pulls[] = { { { { { 1 }, 2, 3 }, 4, DISK_PULL_BYTES_MAX },
                                           DISK_PULL_RATE_MIN },
        { { { { 1 }, 2, 3 }, 4, DISK_PULL_BYTES_MAX + 1 }, DISK_PULL_RATE_MIN },
        { { { { 1 }, 2, 3 }, 4, 1 }, 0 } };

    for (size_t i = 0; i < ARRAY_COUNT(pulls); i++) {
        uint8_t bytes[DISK_REQUEST_BYTES];
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct disk_pull got = { .rate = 0 };

        disk_pull_encode(&out, &pulls[i]);
        cr_assert_not(out.failed);
        cr_assert_neq(disk_pull_decode(bytes_make(bytes, out.used_bytes - 1), &got), STATUS_OK);
        cr_assert_eq(
            disk_pull_decode(writer_slice(&out), &got), i == 0 ? STATUS_OK : STATUS_INVALID);
        cr_assert_eq(got.read.index, i == 0 ? 4 : 0);
    }
}

Test(disk, an_item_is_a_part_of_its_whole)
{
    const uint32_t totals[] = { 3, 2, BLOCK_BYTES_MAX + 1 };

    for (size_t i = 0; i < ARRAY_COUNT(totals); i++) {
        uint8_t bytes[DISK_PULL_ITEM_BYTES + 3];
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct disk_pull_item got = { .sent_ns = 0 };

        disk_pull_item_encode(&out, &(struct disk_pull_item){ totals[i], 7, BYTES_LITERAL("abc") });
        cr_assert_eq(out.used_bytes, sizeof(bytes));
        cr_assert_eq(
            disk_pull_item_decode(writer_slice(&out), &got), i == 0 ? STATUS_OK : STATUS_INVALID);
        cr_assert_eq(got.sent_ns, i == 0 ? 7 : 0);
    }
}

Test(disk, a_state_may_grow_and_an_action_may_not)
{
    const struct disk_state state = { 1, 2, 3, 4, { 5, 6, 7, 8, 9, 10, 11, 12, 1 },
        { 13, 14, 15, 16, 17, 18, 19, 20, 0 } };
    uint8_t bytes[DISK_STATE_BYTES] = { 0 };
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct disk_state got;
    struct disk_scrub scrub;

    disk_state_encode(&out, &state);
    cr_assert_neq(disk_state_decode(bytes_make(bytes, out.used_bytes - 1), &got), STATUS_OK);
    cr_assert_eq(disk_state_decode(bytes_make(bytes, out.used_bytes + 8), &got), STATUS_OK);
    cr_assert_arr_eq(&got, &state, sizeof(state));
    out = writer_make(bytes, sizeof(bytes));
    disk_scrub_encode(&out, &(struct disk_scrub){ DISK_INJECT, { { 1 }, 2, 3 }, 4 });
    cr_assert_eq(disk_scrub_decode(writer_slice(&out), &scrub), STATUS_OK);
    cr_assert_eq(scrub.index, 4);
    bytes[0]++;
    cr_assert_eq(disk_scrub_decode(writer_slice(&out), &scrub), STATUS_INVALID);
}

Test(disk, lacks_are_read_until_one_is_cut_short)
{
    uint8_t bytes[2 * sizeof(struct disk_lack)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct disk_lack got;

    disk_lack_encode(&out, &(struct disk_lack){ { { 1 }, 2, 3 }, 4 });
    disk_lack_encode(&out, &(struct disk_lack){ { { 5 }, 6, 7 }, 8 });
    cr_assert_not(out.failed);
    struct reader in = { bytes_make(bytes, out.used_bytes - 1) };
    cr_assert_eq(disk_lack_decode(&in, &got), STATUS_OK);
    cr_assert_neq(disk_lack_decode(&in, &got), STATUS_OK);
    cr_assert(segment_equal(got.segment, (struct segment_id){ { 1 }, 2, 3 }));
    cr_assert_eq(got.index, 4);
}
