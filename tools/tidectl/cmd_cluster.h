/* What the verbs of `tidectl cluster` share. */
#pragma once

#include "tools/tidectl/tool_meta.h"

/* The node with that id, if it is a metadata node; NULL: none. */
const struct meta_row *cmd_cluster_voter(const struct tool_view *view, uint32_t id);
int cmd_cluster_time(struct tool *tool, const struct tool_args *args);
int cmd_cluster_region(struct tool *tool, const struct tool_args *args);
struct bytes cmd_cluster_region_of(const struct tool_view *view);
/* The command that names the region; it borrows `name`. An enum tool_exit. */
int cmd_cluster_region_command(const char *name, struct meta_command *out);
