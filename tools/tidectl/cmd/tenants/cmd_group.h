/* What the output of groups shares with that of other commands. */
#pragma once

#include "tools/tidectl/tool_print.h"

/* Shows a time in milliseconds, such as 3m05s. */
void cmd_group_cell_age(struct tool_table *table, const struct json_value *row, const char *key);
/* Prints a line that says whose cap a topic or a group has, if it has one. `key` is the cap's. */
void cmd_group_print_cap(const struct json_value *object, const char *key);
/* Prints a text that a client has chosen. */
void cmd_group_cell_told(struct tool_table *table, const struct json_value *row, const char *key);
