/* The lag of a lane, for given looks, cursors and clocks. */
#include <criterion/criterion.h>

#include "tools/mirror/core/mirror_lag.h"

#define WALL_MS UINT64_C(1000000000)

Test(mirror_lag, it_counts_from_the_last_look_that_the_cursor_has_passed)
{
    struct mirror_lag lag;

    mirror_lag_init(&lag, 1000, UINT64_MAX);
    mirror_lag_mark(&lag, 10, 1000);
    mirror_lag_mark(&lag, 20, 2000);
    mirror_lag_pass(&lag, 19);
    cr_assert_eq(mirror_lag_ms(&lag, 2500, WALL_MS, 1), 1500);
    mirror_lag_mark(&lag, 20, 3000); /* nothing has arrived since */
    mirror_lag_pass(&lag, 20);
    cr_assert_eq(mirror_lag_ms(&lag, 3100, WALL_MS, 1), 100);
    cr_assert_eq(mirror_lag_ms(&lag, 63000, WALL_MS, 1), 60000, "it grows without looks");
}

Test(mirror_lag, more_looks_than_marks_never_make_it_too_small)
{
    struct mirror_lag lag;

    mirror_lag_init(&lag, 0, 0);
    for (uint64_t i = 1; i <= 20; i++)
        mirror_lag_mark(&lag, i, i * 100);
    for (uint64_t next = 0; next <= 20; next++) {
        mirror_lag_pass(&lag, next);
        cr_assert_geq(mirror_lag_ms(&lag, 2000, WALL_MS, 0), 2000 - next * 100);
    }
    cr_assert_eq(mirror_lag_ms(&lag, 2000, WALL_MS, 0), 0);
}

Test(mirror_lag, a_backlog_is_as_old_as_its_last_copied_message)
{
    struct mirror_lag lag;

    mirror_lag_init(&lag, 10, UINT64_MAX);
    cr_assert_eq(mirror_lag_ms(&lag, 20, WALL_MS, WALL_MS - 86400000), 86400000);
    mirror_lag_init(&lag, 10, 600000);
    cr_assert_eq(mirror_lag_ms(&lag, 10, WALL_MS, WALL_MS - 86400000), 600000);
    cr_assert_eq(mirror_lag_ms(&lag, 10, WALL_MS, WALL_MS - 30000), 30000);
    cr_assert_eq(mirror_lag_ms(&lag, 10, WALL_MS, WALL_MS + 30000), MIRROR_LAG_COARSE_MS,
        "a source whose clock is ahead does not hide it");
}
