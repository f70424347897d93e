/* Goal: only names that a provisioner would give have an ordinal. */
#include "net/proto/pool.h"

#include <criterion/criterion.h>

Test(pool, ordinals)
{
    static const char *const others[] = { "", "compute-", "compute-0", "compute-01", "compute-257",
        "compute-1a", "compute--1", "Compute-1", "storage-1", "compute-4294967297" };
    struct pool_names names = { 0 };
    char name[POOL_NAME_BYTES];

    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        cr_assert_eq(pool_ordinal(bytes_from_text(others[i])), 0, "%s", others[i]);
    for (uint32_t ordinal = 1; ordinal <= POOL_NODES_MAX; ordinal++) {
        pool_name(ordinal, name);
        cr_assert_eq(pool_ordinal(bytes_from_text(name)), ordinal);
        cr_assert_not(pool_names_has(&names, ordinal));
        pool_names_add(&names, ordinal);
        cr_assert(pool_names_has(&names, ordinal));
    }
    cr_assert(!pool_names_has(&names, 0) && !pool_names_has(&names, POOL_NODES_MAX + 1));
}
