/* The verbs of `tidectl mirror`. Each has a file of its own, with its flags. */
#pragma once

#include "tools/tidectl/cmd/mirror/mirror_from.h"

extern const struct admin_flag cmd_mirror_plan_flags[], cmd_mirror_run_flags[],
    cmd_mirror_status_flags[], cmd_mirror_switch_flags[];

int cmd_mirror_plan(struct admin *admin, const struct admin_args *args);
int cmd_mirror_run(struct admin *admin, const struct admin_args *args);
int cmd_mirror_status(struct admin *admin, const struct admin_args *args);
int cmd_mirror_switch(struct admin *admin, const struct admin_args *args);
