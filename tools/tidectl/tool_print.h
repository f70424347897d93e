/* What a command prints: JSON for machines, tables for people. A command makes its JSON once, and
 * a list of columns shows the same as a table. */
#pragma once

#include "meta/console/api_json.h"
#include "tools/tidectl/tool.h"

#define TOOL_COLUMNS_MAX 12

struct tool_column;

/* Cell by cell, for what no JSON has. An empty cell is a dash. Control characters are escaped. */
struct tool_table {
    struct tool *tool;
    unsigned column_count;
    char **cells; /* row by row; the heads first */
    unsigned cell_count, cell_limit;
};
void tool_table_init(
    struct tool_table *table, struct tool *tool, const struct tool_column *columns);
/* One cell after the other, a row when column_count are there. */
void tool_table_cell(struct tool_table *table, const char *format, ...) PRINTF_LIKE(2, 3);
void tool_table_print(struct tool_table *table); /* and frees */

struct tool_column {
    const char *head; /* NULL closes a list */
    const char *key;  /* of a member that each row has */
    /* Adds the one cell. NULL: the member as it is, and a dash for null. */
    void (*cell)(struct tool_table *table, const struct json_value *row, const char *key);
};
/* A number whose 0 is "none": a dash. */
void tool_cell_limit(struct tool_table *table, const struct json_value *row, const char *key);
/* `rows`: an array of objects, or one object. */
void tool_print_table(
    struct tool *tool, const struct tool_column *columns, const struct json_value *rows);

/* Ends a dry run with "would be: WHAT DONE", or with the same as JSON. It gives TOOL_DONE. */
int tool_print_dry_run(struct tool *tool, const char *what, const char *done);
/* These two end a command: they release `value` and give TOOL_DONE. */
int tool_print_json(struct tool *tool, struct json_value *value);
/* As -o says: all of `value`, or a table of its member `rows_key` (NULL: of itself). */
int tool_print(struct tool *tool, const struct tool_column *columns, struct json_value *value,
    const char *rows_key);
