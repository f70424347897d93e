/* `mirror status --drained`: decides whether an Apache source can be switched off.
 *
 * The source is *drained* if no client uses it, and if every message that it holds is copied. What
 * cannot be checked counts against that. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/mirror/mirror_picture.h"

/* Adds the member "drained" to `status`. Returns an enum admin_code, which is ADMIN_CHECK_FAILED if
 * the source is not drained. Precondition: the picture has all topics and MIRROR_PICTURE_SURVEY. */
int mirror_drained_run(const struct mirror_picture *picture, struct mirror_target *target,
    const struct admin_args *args, struct json_value *status);
void mirror_drained_print(const struct json_value *drained);
