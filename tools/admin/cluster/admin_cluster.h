/* The cluster as a whole: its status, its health, its format and its region. */
#pragma once

#include "tools/admin/admin_kind.h"

extern const struct admin_command admin_cluster_status;
/* A problem in the cluster is a finding of this operation, and not a failure. */
extern const struct admin_command admin_cluster_health;
extern const struct admin_kind admin_cluster_nodes; /* for a command that needs only a view */

/* Returns the metadata node with that id, or NULL. */
const struct meta_node *admin_cluster_voter(const struct admin_view *view, uint32_t id);
/* Makes the command that names the region. It borrows `name`. */
int admin_cluster_region_command(struct admin *admin, const char *name, struct meta_command *out);
