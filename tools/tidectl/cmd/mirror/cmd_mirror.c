/* tidectl mirror: the table of its verbs. */
#include "tools/tidectl/cmd/mirror/cmd_mirror.h"

#include "tools/tidectl/cmd/cmd.h"

const struct tool_command tool_cmd_mirror[] = {
    TOOL_COMMAND(cmd_mirror_plan, "mirror", "plan", "--from NAMESRV [--topic PATTERN]",
        "Show what a mirror would copy from another cluster, and what it cannot",
        "tidectl mirror plan --from namesrv-1:9876 --topic 'orders*'", cmd_mirror_plan_flags, 0, 0),
    TOOL_COMMAND(cmd_mirror_run, "mirror", "run",
        "--from NAMESRV [--topic PATTERN] [--until-caught-up]",
        "Copy topics, groups, messages and positions from another cluster, and follow it",
        "tidectl mirror run --from namesrv-1:9876 --rate 50MiB", cmd_mirror_run_flags, 0, 0,
        .is_unlimited = true,
        .no_dry_run = "`tidectl mirror plan` shows what would be copied and changes nothing"),
    TOOL_COMMAND(cmd_mirror_status, "mirror", "status", "[--from NAMESRV] [--verify | --drained]",
        "Show what is left to copy for each topic, and where each group runs",
        "tidectl mirror status --from namesrv-1:9876 --watch", cmd_mirror_status_flags, 0, 0,
        .is_view = true),
    TOOL_COMMAND(cmd_mirror_switch, "mirror", "switch",
        "TOPIC... | --all [--from NAMESRV] [--source-gone]",
        "Open mirrored topics to producers, if that is safe",
        "tidectl mirror switch orders --from namesrv-1:9876", cmd_mirror_switch_flags, 0,
        ADMIN_WORDS_MAX),
    { 0 },
};
