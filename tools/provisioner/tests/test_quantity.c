/* Goal: a size means the same in every form that the chart or the API server writes. Method: a
 * table. */
#include <criterion/criterion.h>

#include "base/bytes.h"
#include "tools/provisioner/core/quantity.h"

Test(quantity, sizes_are_read_and_other_texts_give_zero)
{
    static const struct {
        const char *text;
        uint64_t size_bytes;
    } cases[] = { { "100Gi", 107374182400 }, { "1.5Gi", 1610612736 }, { "1536Mi", 1610612736 },
        { "1.1Gi", 1181116006 }, { "1181116006400m", 1181116006 }, { "2T", 2000000000000 },
        { "12e9", 12000000000 }, { "1E+3", 1000 }, { "1E", 1000000000000000000 }, { "5k", 5000 },
        { "4096", 4096 }, { "", 0 }, { "Gi", 0 }, { "-1Gi", 0 }, { "1GB", 0 }, { "1 Gi", 0 },
        { "1.2.3", 0 }, { "8Ei", 0 }, { "1e999999999", 0 }, { "1Gi\"", 0 } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_eq(quantity_bytes(cases[i].text), cases[i].size_bytes, "%s", cases[i].text);
}
