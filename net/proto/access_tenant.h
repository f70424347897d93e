/* What a tenant may change in a topic or a group that exists. One table in access_tenant.c lists
 * the changes that need more than the right `update`. The HTTP API and the classic gateway ask it,
 * because only they know the client's address. The metadata service asks it again when it applies
 * the command (meta/state/fsm_tenant.h), so a stale view cannot let a change through.
 *
 * A cap belongs to the operator unless the row has a `cap_ceiling`. A tenant's own cap always lies
 * below the operator's, which applies again when the tenant removes its own. */
#pragma once

#include "net/proto/meta_rpc.h"

struct access_tenant_cap {
    uint32_t tps;     /* the cap that applies; 0: none */
    uint32_t ceiling; /* as `cap_ceiling` in struct meta_topic */
};

/* The stored settings that the table looks at. A group has only the cap. */
struct access_tenant_settings {
    uint32_t format; /* the cluster's */
    uint64_t instance_retention_ms, retention_ms, lite_ttl_ms;
    struct access_tenant_cap cap;
};

enum access_tenant_need { ACCESS_TENANT_NEEDS_DELETE = 1, ACCESS_TENANT_NEEDS_OPERATOR = 2 };

/* Returns the needs of the command, as bits. If there is one, *why is a clause that explains it. An
 * operator's need is explained first. */
unsigned access_tenant_needs(const struct access_tenant_settings *stored,
    const struct meta_command *command, const char **why);
/* Precondition for these three: the row is a topic or a group. */
struct access_tenant_settings access_tenant_settings_of(
    const struct meta_row *row, const struct meta_instance *instance, uint32_t format);
struct access_tenant_cap access_tenant_cap_of(const struct meta_row *row);
void access_tenant_cap_put(struct meta_row *row, struct access_tenant_cap cap);

/* Returns the operator's cap, or 0 if there is none. */
uint32_t access_tenant_operator_tps(struct access_tenant_cap cap);
/* Returns the cap after a tenant has asked for `wanted_tps`, where 0 removes its own cap. The
 * result is never above the operator's cap. */
struct access_tenant_cap access_tenant_cap_set(struct access_tenant_cap cap, uint32_t wanted_tps);
bool access_tenant_cap_is_valid(struct access_tenant_cap cap);
