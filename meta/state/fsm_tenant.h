/* Enforces what a tenant may change (net/proto/access_tenant.h), whichever protocol it has used,
 * and keeps track of who owns a cap.
 *
 * From FORMAT_TENANTS on, the state machine checks each command. Before, the effect of a command
 * must not change, so the leader makes the same check before it proposes the command. */
#pragma once

#include "meta/state/fsm_call.h"
#include "net/proto/access_tenant.h"

/* Returns true if a tenant has sent this command about a topic or a group. */
bool fsm_tenant_is_sender(const struct meta_command *command);
/* Returns DENIED, with a sentence in `why`, if a tenant's command needs more than its user has. Any
 * other failure is one of the store. `why` has META_TEXT_BYTES_MAX. */
MUST_USE enum status fsm_tenant_check(
    struct store *store, struct arena *arena, const struct meta_command *command, char *why);

/* `row` has the cap that the command asks for, and gets the cap that results. */
void fsm_tenant_update_cap(
    const struct fsm_call *call, struct access_tenant_cap before, struct meta_row *row);
/* Does the same for a new row, which inherits the operator's cap of a row that a tenant has
 * deleted. It may refuse, and writes nothing. */
MUST_USE enum status fsm_tenant_create_cap(struct fsm_call *call, struct meta_row *row);
/* Returns true if a repeated creation agrees with the stored cap. A tenant need not name the
 * operator's cap. */
bool fsm_tenant_repeats_cap(
    const struct fsm_call *call, const struct meta_row *stored, uint32_t wanted_tps);
/* Remembers the operator's cap of a row that a tenant deletes. It may refuse before it writes. */
MUST_USE enum status fsm_tenant_remember_cap(struct fsm_call *call, const struct meta_row *row);
/* These two forget such caps: that of a row which exists again, and all of an instance. */
MUST_USE enum status fsm_tenant_forget_cap(struct fsm_call *call, const struct meta_row *row);
MUST_USE enum status fsm_tenant_forget_caps(struct fsm_call *call, struct instance_id instance);
