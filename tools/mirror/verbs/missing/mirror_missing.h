/* The second half of `mirror status --verify`: finds all that the source has and the target lacks.
 *
 * Under traffic something is always on its way. So the first look fixes what the target has to
 * get, and later looks check only that. The search ends when all of it has arrived, or when waiting
 * no longer helps. It changes nothing on either side. */
#pragma once

#include "tools/mirror/mirror_picture.h"
#include "tools/mirror/tidemq/tidemq_waiting.h"

/* The search gives up when no mirror was seen for so long. A mirror is seen only by its leases, and
 * one without a lane needs up to five seconds to find a new topic. */
#define MIRROR_MISSING_ALONE_MS 7000u
#define MIRROR_MISSING_STALL_MS 15000u /* or when nothing has arrived for so long */
#define MIRROR_MISSING_WAIT_MS  60000u /* or after so long */

struct mirror_missing_sides {
    struct mirror_source *source;
    struct mirror_target *target;
    const struct mirror_selection *selection;
    /* These two are used only with a TideMQ source. `copy` is the target, opened as a source. */
    struct mirror_source *copy;
    bool (*list_waiting)(struct mirror_source *source, const struct mirror_catalog *catalog,
        struct mirror_buffer *out, struct mirror_problem *problem);
};

/* Sets *out to an array of objects with "subject", "why" and "hint". Returns ADMIN_DONE if it is
 * empty, ADMIN_UNREACHABLE if a side did not answer, and else ADMIN_FAILED. It sets no error. */
int mirror_missing_find(const struct mirror_missing_sides *sides, struct json_value **out);
