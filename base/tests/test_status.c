/* Codes and classes. */
#include <criterion/criterion.h>

#include "base/status.h"

/* Goal: callers act on classes, so each code's class is pinned by hand here. */
Test(status, classes_names_and_texts)
{
    static const struct {
        enum status status;
        enum status_class expected;
        const char *name;
    } rows[] = {
        { STATUS_OK, STATUS_CLASS_OK, "OK" },
        { STATUS_FULL, STATUS_CLASS_RETRY, "FULL" },
        { STATUS_OVERLOAD, STATUS_CLASS_RETRY, "OVERLOAD" },
        { STATUS_UNAVAILABLE, STATUS_CLASS_RETRY, "UNAVAILABLE" },
        { STATUS_FENCED, STATUS_CLASS_REROUTE, "FENCED" },
        { STATUS_NOT_LEADER, STATUS_CLASS_REROUTE, "NOT_LEADER" },
        { STATUS_TIMEOUT, STATUS_CLASS_UNCERTAIN, "TIMEOUT" },
        { STATUS_DISCONNECTED, STATUS_CLASS_UNCERTAIN, "DISCONNECTED" },
        { STATUS_DEPOSED, STATUS_CLASS_UNCERTAIN, "DEPOSED" },
        { STATUS_NOT_FOUND, STATUS_CLASS_FINAL, "NOT_FOUND" },
        { STATUS_COLLISION, STATUS_CLASS_FINAL, "COLLISION" },
        { STATUS_IO, STATUS_CLASS_FATAL, "IO" },
        { STATUS_CORRUPT, STATUS_CLASS_FATAL, "CORRUPT" },
        { STATUS_NO_MEMORY, STATUS_CLASS_FATAL, "NO_MEMORY" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        cr_expect_eq(status_class(rows[i].status), rows[i].expected, "%s", rows[i].name);
        cr_expect_str_eq(status_name(rows[i].status), rows[i].name);
    }
    cr_expect_str_eq(status_text(STATUS_DEPOSED), "ownership was lost before the answer");
    cr_expect_str_eq(status_text(STATUS_COUNT), "corrupt");
}

/* Goal: a number from the wire that we do not know is corruption, never an index out of a table. */
Test(status, numbers_from_the_wire)
{
    for (uint32_t value = 0; value < STATUS_COUNT; value++)
        cr_expect_eq(status_from_u32(value), (enum status)value);
    cr_expect_eq(status_from_u32(STATUS_COUNT), STATUS_CORRUPT);
    cr_expect_eq(status_from_u32(UINT32_MAX), STATUS_CORRUPT);
}
