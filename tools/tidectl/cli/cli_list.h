/* Collects the rows of a list, keeps those whose name matches a pattern, and sorts them. Numbers in
 * names count as numbers, so compute-2 comes before compute-10. Rows with the same name keep their
 * order. */
#pragma once

#include "net/json.h"
#include "tools/tidectl/tool.h"

/* Set the first three members, and leave the rest zero. */
struct cli_list {
    struct mem *mem;
    const char *key;     /* of the member that holds a row's name; null counts as "" */
    const char *pattern; /* with * and ?, as in the shell; NULL keeps all rows */

    /* private */
    struct cli_list_row *rows;
    size_t count, capacity;
};

/* Takes ownership of `row`. */
void cli_list_add(struct cli_list *list, struct json_value *row);
/* Returns the rows as a JSON array, and frees the list. */
struct json_value *cli_list_finish(struct cli_list *list);
/* Runs the verb `list` for a kind whose names are those in its first column. The command's first
 * word is the pattern. */
int cli_list_kind(struct tool *tool, const struct tool_args *args);
