/* Collects the rows of a list, keeps those whose name matches a pattern, and sorts them. Numbers in
 * names count as numbers, so compute-2 comes before compute-10. Rows with the same name keep their
 * order. */
#pragma once

#include "net/json.h"
#include "tools/admin/admin_command.h"

/* Set the first three members, and leave the rest zero. */
struct admin_list {
    struct mem *mem;
    const char *key;     /* of the member that holds a row's name; null counts as "" */
    const char *pattern; /* with * and ?, as in the shell; NULL keeps all rows */

    /* private */
    struct admin_list_row *rows;
    size_t count, capacity;
};

/* Takes ownership of `row`. */
void admin_list_add(struct admin_list *list, struct json_value *row);
/* Returns the rows as a JSON array, and frees the list. */
struct json_value *admin_list_finish(struct admin_list *list);
/* Runs the verb `list` for nodes or shards. The command's first
 * word is the pattern. */
int admin_list_kind(struct admin *admin, const struct admin_args *args, struct json_value **out);
