/* `mirror status --verify`: reads the topics and dead letters on both sides, and compares them. */
#pragma once

#include "tools/tidectl/mirror/mirror_picture.h"

/* Puts the member "verify" into `status`, unless it cannot begin. It refreshes the bounds in the
 * picture's catalog. Returns an enum tool_exit: TOOL_CHECK_FAILED if the sides differ, and another
 * failure if something could not be read. Only a failure to begin was said. */
int mirror_verify_run(
    struct mirror_picture *picture, struct mirror_target *target, struct json_value *status);
/* Prints that member for people. */
void mirror_verify_print(struct tool *tool, const struct json_value *verify);
