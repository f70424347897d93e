/* Flags that the parser accepts but a command could not follow. They are refused before the command
 * runs, so that no input is ignored or replaced by a default. */
#pragma once

#include "tools/tidectl/tool.h"

/* An enum tool_exit; a refusal has been printed. */
int tool_rules_check(const struct tool_command *command, const struct tool_args *args);
/* Returns true for a command that shows a state, and so takes --watch. */
bool tool_rules_is_view(const struct tool_command *command);
/* Checks --watch and --interval. Precondition: `args` has tool_commands_shared_flags(). */
int tool_rules_check_watch(const struct tool_command *command, const struct tool_args *args);
/* False for the commands in which --timeout limits single waits (docs/reference/cli.md lists
 * them). */
bool tool_rules_is_limited(const struct tool_command *command);
