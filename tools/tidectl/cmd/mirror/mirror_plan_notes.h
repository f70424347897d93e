/* Finds what `mirror plan` has to warn of: all that is not carried over, and the target's limits
 * that are too small for the source. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/mirror/mirror_picture.h"

/* Returns an array of objects with "code", "subject" and "text". `size_bytes` is what is left to
 * copy. Precondition: the picture has MIRROR_PICTURE_GROUPS and MIRROR_PICTURE_SURVEY. */
struct json_value *mirror_plan_notes(const struct mirror_picture *picture,
    const struct mirror_target *target, const struct admin_args *args, uint64_t size_bytes);
