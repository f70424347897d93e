/* Verbs of `tidectl instance` that have files of their own. */
#pragma once

#include "tools/tidectl/tool_meta.h"

extern const struct tool_flag cmd_instance_usage_flags[];

int cmd_instance_capacity(struct tool *tool, const struct tool_args *args);
int cmd_instance_usage(struct tool *tool, const struct tool_args *args);
int cmd_instance_delete(struct tool *tool, const struct tool_args *args);
int cmd_instance_endpoints(struct tool *tool, const struct tool_args *args);

int cmd_instance_wake(struct tool *tool, const struct tool_args *args);
/* Until meta->view, which has been taken, shows all its shards served. */
MUST_USE enum status cmd_instance_wake_up(
    struct tool_meta *meta, struct instance_id instance, uint64_t deadline_ns);
