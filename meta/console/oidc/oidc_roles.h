/* Core. Maps an issuer's groups to roles, by the setting oidc-roles:
 *
 *   platform=administrator,on-call=viewer,team-shop=shop:owner,mq-*-readers=*:viewer
 *
 * An entry ends only behind a valid role, so the name of a group may have commas and equal signs,
 * as those of LDAP do. */
#pragma once

#include "net/proto/access_rule.h"
#include "net/proto/api_key.h"

struct oidc_grant {
    enum cluster_role cluster_role; /* NONE: it is a role in `instance` */
    enum access_role role;
    struct bytes instance; /* borrowed from the mapping or from the group */
};

/* Returns NULL if the mapping is valid, or the rest of it from its first invalid entry on. */
const char *oidc_roles_fault(const char *mapping);
/* Calls `visit` for each entry that matches the group. */
void oidc_roles_each(const char *mapping, const char *group,
    void (*visit)(const struct oidc_grant *grant, void *context), void *context);
