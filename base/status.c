/* The table behind the codes, made from STATUS_LIST. */
#include "base/status.h"

const struct status_row status_rows[STATUS_COUNT] = {
#define STATUS_ROW(name, class, text) { #name, text, STATUS_CLASS_##class },
    STATUS_LIST(STATUS_ROW)
#undef STATUS_ROW
};

const char *status_name(enum status status)
{
    return status_rows[status_from_u32((uint32_t)status)].name;
}

const char *status_text(enum status status)
{
    return status_rows[status_from_u32((uint32_t)status)].text;
}
