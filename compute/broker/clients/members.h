/* Lists the consumers of a group that have a session at this node. */
#pragma once

#include "base/writer.h"
#include "compute/broker/clients/session.h"

/* Writes the answer to GROUP_MEMBERS (net/proto/group.h). If some members do not fit, the answer
 * says that it is truncated. Precondition: `out` is empty. */
void members_list(struct env *env, struct session_table *sessions, struct instance_id instance,
    struct group_id group, struct writer *out);
