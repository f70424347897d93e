/* Advice for a command that succeeds but leaves something unusable. Each line names the remedy. The
 * command does not fail, because scripts may add the missing part next. */
#pragma once

#include "tools/admin/admin_meta.h"

#define ADMIN_USABLE_BYTES 768

/* Returns true if `tidectl dev up` has created the cluster. */
bool admin_usable_is_dev(const struct admin_meta *meta);
/* Writes why the storage nodes cannot carry the instance, and returns false if they can. `leaving`
 * is a node that counts as removed already; it may be zero. `out` has ADMIN_USABLE_BYTES. */
bool admin_usable_storage_flaw(const struct admin_view *view, const struct meta_instance *instance,
    struct uuid leaving, bool is_dev, char *out);
/* Advises if the instance lacks storage nodes, or if no compute node serves. */
void admin_usable_instance(const struct admin_meta *meta, const struct meta_instance *instance);
/* Advises on what the cluster lacks without that storage or compute node. */
void admin_usable_without(const struct admin_meta *meta, const struct meta_node *leaving);
/* The row of the user that the context's client.json names; NULL if there is none. */
const struct meta_row *admin_usable_client_user(const struct admin_meta *meta);
/* Advises that client.json is stale, because that user was deleted or has a new secret. */
void admin_usable_say_client(const struct admin_meta *meta, bool is_deleted);
