/* A cell that the tables of groups share with other tables. */
#pragma once

#include "tools/tidectl/tool_print.h"

/* Shows a time in milliseconds, such as 3m05s. */
void cmd_group_cell_age(struct tool_table *table, const struct json_value *row, const char *key);
/* Prints a text that a client has chosen. */
void cmd_group_cell_told(struct tool_table *table, const struct json_value *row, const char *key);
