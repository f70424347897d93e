/* The consumers of a group that this node knows, as GROUP_MEMBERS answers (net/proto/group.h).
 * Where a client is and what it is, each of its calls says. Its subscriptions are in its settings,
 * which stay with its Telemetry stream: some clients open none for minutes after a node
 * restarted. */
#pragma once

#include "base/writer.h"
#include "compute/compute_node.h"

/* Those that do not fit are left out, and the answer says so. */
void grpc_members_list(struct compute_node *node, struct instance_id instance,
    struct group_id group, struct writer *out);
