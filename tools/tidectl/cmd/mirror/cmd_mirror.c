/* tidectl mirror: the table of its verbs. */
#include "tools/tidectl/cmd/mirror/cmd_mirror.h"

#include "tools/tidectl/cmd/cmd.h"

const struct tool_command tool_cmd_mirror[] = {
    { "mirror", "plan", "--from NAMESRV [--topic PATTERN]",
        "Show what a mirror would copy from another cluster, and what it cannot",
        "tidectl mirror plan --from namesrv-1:9876 --topic 'orders*'", cmd_mirror_plan_flags, 0, 0,
        NULL, cmd_mirror_plan },
    { 0 },
};
