/* The verbs of `tidectl mirror`. Each has a file of its own, with its flags. */
#pragma once

#include "tools/tidectl/cmd/mirror/mirror_from.h"

extern const struct tool_flag cmd_mirror_plan_flags[], cmd_mirror_run_flags[],
    cmd_mirror_status_flags[], cmd_mirror_switch_flags[];

int cmd_mirror_plan(struct tool *tool, const struct tool_args *args);
int cmd_mirror_run(struct tool *tool, const struct tool_args *args);
int cmd_mirror_status(struct tool *tool, const struct tool_args *args);
int cmd_mirror_switch(struct tool *tool, const struct tool_args *args);
