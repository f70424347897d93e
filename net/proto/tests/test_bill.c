/* Goal: groups come back as they were put, may grow at their end, and bad bytes are refused.
 * Method: a tally, cut at every length, and read as a shorter and as a longer struct. */
#include <criterion/criterion.h>

#include "net/proto/bill.h"

Test(bill, groups)
{
    struct bill_tally tally = { UINT64_MAX, 300, 0 }, back, two[2];
    struct bill_cut longer;
    struct mem mem;
    uint64_t shorter;
    uint32_t count;

    mem_init(&mem, 0);
    struct bill_buffer out = { .mem = &mem };
    BILL_PUT(&out, BILL_SECOND, tally);
    cr_assert_eq(out.used_bytes, 14, "the zero at its end is left out");
    for (size_t size_bytes = 1; size_bytes < out.used_bytes; size_bytes++) {
        struct reader cut = { bytes_make(out.base, size_bytes) };

        cr_assert_eq(BILL_TAKE(&cut, BILL_SECOND, back), STATUS_INVALID);
    }
    BILL_PUT(&out, BILL_SECOND, tally);
    BILL_PUT(&out, BILL_SECOND, tally);
    struct reader in = { bill_buffer_bytes(&out) }, all = in;
    cr_assert_eq(BILL_TAKE_ALL(&all, BILL_SECOND, two, &count), STATUS_INVALID, "three");
    cr_assert_eq(BILL_TAKE(&in, BILL_CUT, longer), STATUS_END);
    cr_assert_eq(BILL_TAKE(&in, BILL_SECOND, shorter), STATUS_VERSION);
    cr_assert_eq(BILL_TAKE(&in, BILL_SECOND, longer), STATUS_OK);
    cr_assert(longer.epoch == 300 && longer.peak_from == 0);
    cr_assert_eq(BILL_TAKE_ALL(&in, BILL_SECOND, two, &count), STATUS_OK);
    cr_assert(count == 2 && memcmp(&two[1], &tally, sizeof(tally)) == 0);
    bill_buffer_free(&out);
    mem_deinit(&mem);
}
