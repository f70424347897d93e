/* What the files of `tidectl mirror` share. */
#pragma once

#include "tools/mirror/verbs/mirror_verbs.h"
#include "tools/tidectl/tool_print.h"

extern const struct admin_flag cmd_mirror_run_flags[];

/* Returns a struct mirror_from with what this process has for a source. */
struct mirror_from cmd_mirror_from(void);
int cmd_mirror_run(struct admin *admin, const struct admin_args *args);

void mirror_print_plan(
    struct admin *admin, const struct admin_args *args, const struct json_value *plan);
void mirror_print_status(
    struct admin *admin, const struct admin_args *args, const struct json_value *status);
void mirror_print_switch(
    struct admin *admin, const struct admin_args *args, const struct json_value *report);
