/* Verbs of `tidectl instance` that have files of their own. */
#pragma once

#include "tools/tidectl/tool.h"

extern const struct tool_flag cmd_instance_usage_flags[];

int cmd_instance_capacity(struct tool *tool, const struct tool_args *args);
int cmd_instance_usage(struct tool *tool, const struct tool_args *args);
int cmd_instance_delete(struct tool *tool, const struct tool_args *args);
int cmd_instance_endpoints(struct tool *tool, const struct tool_args *args);
