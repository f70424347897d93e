/* What `tidectl cluster` shares with `dev up`. */
#pragma once

#include "tools/tidectl/tool_meta.h"

/* The command that names the region; it borrows `name`. An enum tool_exit. */
int cmd_cluster_region_command(const char *name, struct meta_command *out);
