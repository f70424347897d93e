/* Prints messages for a person. */
#pragma once

#include "tools/tidectl/tool_print.h"

/* Cells of tables. What a client wrote has no control character there. */
void message_cell_text(struct tool_table *table, const struct json_value *row, const char *key);
void message_cell_keys(struct tool_table *table, const struct json_value *row, const char *key);
void message_cell_body(struct tool_table *table, const struct json_value *row, const char *key);
void message_print_text(const char *text);
