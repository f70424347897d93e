/* The operations on the access rules of users (net/proto/access_rule.h). */
#pragma once

#include "net/proto/access_rule.h"
#include "tools/admin/admin_kind.h"

#define ADMIN_ACL_ACTION_WORDS "pub, sub, get, create, update and delete"
#define ADMIN_ACL_CHANGE_BYTES (ACCESS_CHANGE_TEXT_BYTES + 32)

extern const struct admin_command admin_acl_grant, admin_acl_revoke, admin_acl_list;

/* Writes what the running grant or revocation changes to `out` (ADMIN_ACL_CHANGE_BYTES).
 * Precondition: the operation has accepted `args`. */
void admin_acl_describe(struct admin *admin, const struct admin_args *args, char *out);
/* Reads the flag --from. Without it, the list is empty. `out` borrows from `memory`. Returns an
 * enum admin_code. */
int admin_acl_read_networks(
    struct admin *admin, const struct admin_args *args, struct networks *memory, struct bytes *out);
/* These two return an array of texts, such as "10.0.0.0/8" or "pub". */
struct json_value *admin_acl_networks_json(struct bytes networks);
struct json_value *admin_acl_actions_json(const struct access_rule *rule);
