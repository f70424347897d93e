/* The two commands with which a cluster of containers comes up by itself: `cluster prepare` and
 * `token keep`. docs/adr/0031-packages-and-containers.md says why. */
#pragma once

#include "tools/tidectl/tool_meta.h"

extern const struct tool_flag cmd_container_prepare_flags[], cmd_container_keep_flags[];
int cmd_container_prepare(struct tool *tool, const struct tool_args *args);
int cmd_container_keep(struct tool *tool, const struct tool_args *args);

/* A container's first process ignores the signals that it does not handle. */
void cmd_container_end_on_signal(struct tool *tool, enum tool_exit code);
