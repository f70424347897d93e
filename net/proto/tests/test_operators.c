/* Goal: an operator's entry keeps its bytes, and a cut one is refused. Method: fixed bytes. */
#include "net/proto/operators.h"

#include <criterion/criterion.h>

Test(operators, an_entry_keeps_its_bytes)
{
    const struct operators_entry entry = { { { 9 } }, 1, 2, 3, BYTES_LITERAL("ann") };
    const uint8_t wanted[] = { 9, [16] = 1, [24] = 2, [32] = 3, [40] = 3, 'a', 'n', 'n' };
    uint8_t bytes[OPERATORS_ENTRY_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct operators_entry read;

    operators_encode(&out, &entry);
    cr_assert(bytes_equal(writer_slice(&out), bytes_make(wanted, sizeof(wanted))));
    cr_assert_eq(operators_decode(&(struct reader){ writer_slice(&out) }, &read), STATUS_OK);
    cr_assert(read.seen_ms == 2 && read.revoked_ms == 3 && bytes_equal(read.name, entry.name));
    for (size_t size_bytes = 0; size_bytes < sizeof(wanted); size_bytes++)
        cr_assert_neq(
            operators_decode(&(struct reader){ bytes_make(bytes, size_bytes) }, &read), STATUS_OK);
}
