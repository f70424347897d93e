/* Prints help on standard output. All of it is made from the table of commands. */
#pragma once

#include "tools/tidectl/tool.h"

void cli_help_all(void);
/* `commands` are those of one noun. */
void cli_help_noun(const struct tool_command *commands);
void cli_help_command(const struct admin_command *command);
void cli_help_mqadmin(void);
