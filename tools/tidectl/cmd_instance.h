/* Verbs of `tidectl instance` that have files of their own. */
#pragma once

#include "tools/tidectl/tool.h"

int cmd_instance_delete(struct tool *tool, const struct tool_args *args);
int cmd_instance_endpoints(struct tool *tool, const struct tool_args *args);
