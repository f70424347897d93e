/* `tidectl cluster backup` and `restore`, for the noun's table. */
#pragma once

#include "tools/tidectl/tool_print.h"

extern const struct admin_flag cmd_cluster_backup_flags[], cmd_cluster_restore_flags[];
extern const struct tool_column cmd_cluster_backup_columns[]; /* of a survey's instances */

int cmd_cluster_backup(struct admin *admin, const struct admin_args *args);
int cmd_cluster_restore(struct admin *admin, const struct admin_args *args);
