/* Lists the clients of a group or of an instance that have a session at this node. */
#pragma once

#include "base/writer.h"
#include "compute/broker/clients/session.h"

/* Writes the answer to GROUP_MEMBERS (net/proto/group.h). If some members do not fit, the answer
 * says that it is truncated. Precondition: `out` is empty. */
void members_list(struct env *env, struct session_table *sessions, struct instance_id instance,
    struct group_id group, struct writer *out);
/* The same for the answer to MIRROR_CLIENTS (net/proto/mirror_read.h). */
void members_list_instance(struct env *env, struct session_table *sessions,
    struct instance_id instance, struct writer *out);
