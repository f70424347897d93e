/* A kind of row (topics, users, nodes) says once how it looks; listing, finding and changing are
 * the same for all. Each function gives an enum tool_exit, and has said what is wrong. */
#pragma once

#include "tools/tidectl/tool_meta.h"

struct tool_kind {
    const char *name; /* in sentences: "topic" */
    enum meta_table table;
    bool is_of_instance; /* its commands have TOOL_FLAG_INSTANCE */
    /* NULL: the row is left out of a list. */
    struct json_value *(*json)(const struct tool_view *view, const struct meta_row *row);
    const struct tool_column *columns;
};

#define TOOL_FLAG_INSTANCE                                                                         \
    { "instance", 0, TOOL_FLAG_TEXT, "NAME", "name of the instance (default: default)" }
extern const struct tool_flag tool_kind_flags[];         /* that one alone */
extern const struct tool_flag tool_kind_figures_flags[]; /* and --settings */

/* Makes tool->service and takes a view. Its instance is the one that the command names: by
 * --instance if the kind is of one, by its first word if the kind is the instances. */
int tool_kind_begin(struct tool *tool, const struct tool_args *args, const struct tool_kind *kind);
/* The row of the command's kind that its first word names. */
int tool_kind_find(struct tool *tool, const struct tool_args *args, struct meta_row *out);
/* The rows of one table in meta->instance whose names match `pattern` (NULL: all), sorted by name.
 * NULL ends the array. The caller frees it, and it is valid until the view changes. */
const struct meta_row **tool_kind_sorted(
    const struct tool_meta *meta, enum meta_table table, const char *pattern);
/* The verb `list`. If the command takes a word, that is a pattern, and the list is sorted. */
int tool_kind_list(struct tool *tool, const struct tool_args *args);
/* Sends a command about the row called `name`, and prints "topic orders created" by `done`, or the
 * answer's row as JSON. That row then replaces command->row. With --dry-run nothing is sent. */
int tool_kind_change(struct tool_meta *meta, const struct tool_kind *kind,
    struct meta_command *command, const char *name, const char *done);
