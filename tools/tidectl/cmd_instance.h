/* What `tidectl instance` shares with commands that have to ask the owners of its shards. */
#pragma once

#include "tools/tidectl/tool_meta.h"

/* Until meta->view, which has been taken, shows all its shards served. */
MUST_USE enum status cmd_instance_wake_up(
    struct tool_meta *meta, struct instance_id instance, uint64_t deadline_ns);
