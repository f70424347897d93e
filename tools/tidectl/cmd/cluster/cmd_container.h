/* The commands with which a cluster of containers runs by itself: `cluster prepare`, `token keep`
 * and `upgrade pods`. ADR 0031 says why. */
#pragma once

#include "tools/tidectl/tool_meta.h"

extern const struct tool_flag cmd_container_prepare_flags[], cmd_container_keep_flags[];
extern const struct tool_flag cmd_container_upgrade_flags[];
int cmd_container_prepare(struct tool *tool, const struct tool_args *args);
int cmd_container_keep(struct tool *tool, const struct tool_args *args);
int cmd_container_upgrade(struct tool *tool, const struct tool_args *args);

/* A container's first process ignores the signals that it does not handle. */
void cmd_container_end_on_signal(struct tool *tool, enum tool_exit code);
