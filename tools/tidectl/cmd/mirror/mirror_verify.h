/* `mirror status --verify`: reads the topics and dead letters on both sides, and compares them. */
#pragma once

#include "tools/mirror/mirror_picture.h"

/* Puts the member "verify" into `status`, unless it cannot begin. It refreshes the bounds in the
 * picture's catalog. Returns an enum admin_code: ADMIN_CHECK_FAILED if the sides differ, and
 * another failure if something could not be read. Only a failure to begin was said. */
int mirror_verify_run(
    struct mirror_picture *picture, struct mirror_target *target, struct json_value *status);
/* Prints that member for people. */
void mirror_verify_print(struct admin *admin, const struct json_value *verify);
