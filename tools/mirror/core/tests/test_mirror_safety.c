/* Tables of facts, and what the rules of a cut-over make of them. */
#include <criterion/criterion.h>

#include "base/base.h"
#include "tools/mirror/core/mirror_safety.h"

Test(mirror_safety, places_a_group_and_says_whether_it_prevents_a_switch)
{
    static const struct {
        struct mirror_safety_group group; /* seen, members there and here, moved, behind */
        unsigned reasons;
        const char *place;
    } rows[] = {
        { { true, 2, 0, 0, 0 }, MIRROR_SAFETY_GROUP_AT_SOURCE, "at-source" },
        { { false, 2, 0, 0, 0 }, MIRROR_SAFETY_GROUP_AT_SOURCE, "at-source" },
        { { true, 2, 0, 4, 0 }, MIRROR_SAFETY_GROUP_AT_SOURCE, "at-source" }, /* it went back */
        { { true, 1, 1, 0, 0 }, MIRROR_SAFETY_GROUP_AT_SOURCE, "both" },
        { { true, 0, 0, 0, 1 }, MIRROR_SAFETY_GROUP_BEHIND, "waiting" },
        { { false, 0, 0, 0, 0 }, MIRROR_SAFETY_GROUP_UNSEEN, "waiting" },
        { { true, 0, 0, 0, 0 }, 0, "ready" },
        { { true, 0, 3, 0, 0 }, 0, "moved" },
        { { true, 0, 0, 4, 0 }, 0, "moved" },
        { { true, 0, 1, 3, 1 }, MIRROR_SAFETY_GROUP_BEHIND, "moved" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        cr_expect_str_eq(mirror_safety_place_name(mirror_safety_place_of(&rows[i].group)),
            rows[i].place, "row %zu", i);
        cr_expect_eq(mirror_safety_check_group(&rows[i].group), rows[i].reasons, "row %zu", i);
    }
}

#define BEGUN .is_seen = true, .has_every_lane = true

Test(mirror_safety, checks_a_topic)
{
    static const struct {
        struct mirror_safety_topic topic;
        unsigned reasons;
    } rows[] = {
        { { BEGUN, .lag_ms = 3600000 }, 0 }, /* a finished copy needs no runner */
        { { BEGUN, .left_count = 1 }, MIRROR_SAFETY_NO_RUNNER },
        { { BEGUN, .has_runner = true, .is_growing = true, .left_count = 900,
              .lag_ms = MIRROR_SAFETY_LAG_MS_MAX },
            0 },
        { { BEGUN, .has_runner = true, .left_count = 1, .lag_ms = MIRROR_SAFETY_LAG_MS_MAX + 1 },
            MIRROR_SAFETY_FAR_BEHIND },
        { { BEGUN, .is_ordered = true }, 0 },
        { { BEGUN, .is_ordered = true, .has_runner = true, .left_count = 1 },
            MIRROR_SAFETY_ORDERED_LEFT },
        { { BEGUN, .is_ordered = true, .left_count = 1 }, MIRROR_SAFETY_NO_RUNNER },
        { { BEGUN, .is_ordered = true, .has_runner = true, .is_growing = true },
            MIRROR_SAFETY_ORDERED_GROWING },
        { { BEGUN, .has_runner = true, .is_stuck = true }, MIRROR_SAFETY_STUCK },
        { { .is_seen = true, .has_runner = true }, MIRROR_SAFETY_NOT_BEGUN },
        { { .has_every_lane = true }, MIRROR_SAFETY_UNSEEN },
        { { .has_every_lane = true, .left_count = 1 },
            MIRROR_SAFETY_UNSEEN | MIRROR_SAFETY_NO_RUNNER },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_expect_eq(mirror_safety_check_topic(&rows[i].topic), rows[i].reasons, "row %zu", i);
}
