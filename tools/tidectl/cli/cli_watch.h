/* --watch: runs a view again and again.
 *
 * Each refresh runs in a child process. Commands free nothing and leave their connections open,
 * because the process ends with them. A child for each refresh keeps that true: the watching
 * process does not grow, and a cluster that was away is found again as by a new command. */
#pragma once

#include "tools/tidectl/tool.h"

#define CLI_WATCH_INTERVAL_MS     2000u
#define CLI_WATCH_INTERVAL_MS_MIN 100u
#define CLI_WATCH_INTERVAL_MS_MAX 86400000u

typedef int (*cli_watch_view)(
    struct admin *admin, const struct tool_command *command, const struct admin_args *args);

/* Ends the process at SIGINT or SIGTERM with 0, and at --timeout with the exit code of the last
 * refresh. Returns an enum admin_code if the watch cannot go on.
 * Precondition: the process has no event loop yet, and so no threads. */
int cli_watch_run(struct admin *admin, const struct tool_command *command,
    const struct admin_args *args, cli_watch_view view);
