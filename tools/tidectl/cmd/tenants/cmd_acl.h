/* What `tidectl user` shares with `tidectl acl`. */
#pragma once

#include "net/proto/access_rule.h"
#include "tools/admin/admin_kind.h"
#include "tools/tidectl/tool_print.h"

/* Reads the flag --from. Without it, the list is empty. `out` borrows from `memory`. Returns an
 * enum admin_code. */
int cmd_acl_read_networks(
    const struct admin_args *args, struct networks *memory, struct bytes *out);
/* Returns an array of texts such as "10.0.0.0/8". */
struct json_value *cmd_acl_networks_json(struct bytes networks);
/* Shows an array of texts with commas between them. */
void cmd_acl_list_cell(struct tool_table *table, const struct json_value *row, const char *key);
