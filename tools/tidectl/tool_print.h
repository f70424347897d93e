/* What a command prints: JSON for machines, tables for people. A command makes its JSON once, and
 * a list of columns shows the same as a table. */
#pragma once

#include "tools/admin/admin_kind.h"
#include "tools/tidectl/tool.h"

#define TOOL_COLUMNS_MAX 12

enum tool_format { TOOL_TEXT, TOOL_JSON, TOOL_JSON_LINES };

void tool_print_choose(enum tool_format format); /* it is TOOL_TEXT until then */
bool tool_is_json(void);

/* Cell by cell, for what no JSON has. An empty cell is a dash. Control characters are escaped. */
struct tool_table {
    struct admin *admin;
    unsigned column_count;
    char **cells; /* row by row; the heads first */
    unsigned cell_count, cell_limit;
};
void tool_table_init(
    struct tool_table *table, struct admin *admin, const struct tool_column *columns);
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
void tool_cell_rate(struct tool_table *table, const struct json_value *row, const char *key);
void tool_cell_size(struct tool_table *table, const struct json_value *row, const char *key);
/* `rows`: an array of objects, or one object. */
void tool_print_table(
    struct admin *admin, const struct tool_column *columns, const struct json_value *rows);

/* Ends a dry run with "would be: WHAT DONE", or with the same as JSON. It gives ADMIN_DONE. */
int tool_print_dry_run(struct admin *admin, const char *what, const char *done);
/* These two end a command: they release `value` and give ADMIN_DONE. */
int tool_print_json(struct admin *admin, struct json_value *value);
/* As -o says: all of `value`, or a table of its member `rows_key` (NULL: of itself). */
int tool_print(struct admin *admin, const struct tool_column *columns, struct json_value *value,
    const char *rows_key);
/* As tool_print() of one object, with its "history" as a second table. */
int tool_print_with_history(
    struct admin *admin, const struct tool_column *columns, struct json_value *object);

/* Ends a command whose operation has returned `code` and `result`, which may be NULL. Prints the
 * result as JSON or by `print`, releases it, and returns `code`. */
int tool_print_result(struct admin *admin, const struct admin_args *args, int code,
    struct json_value *result, tool_printer print);
/* Prints a result of admin_kind_change(): "topic orders created". */
void tool_print_outcome(
    struct admin *admin, const struct admin_args *args, const struct json_value *result);
/* Calls admin_kind_change(), and prints its result. */
int tool_print_change(struct admin_meta *meta, const struct admin_kind *kind,
    struct meta_command *command, const char *name, const char *done);
