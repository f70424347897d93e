/* How several voters begin, and why an emptied disk cannot pass for one. A voter without a log asks
 * all that --voters names:
 *
 *   hello   version u8 = 1, from id u64, from disk 16, to id u64, digest of --voters u64
 *   answer  version u8 = 1, id u64, disk 16, configuration blob (empty: blank, too), payload of
 *           entry 1 blob (empty: not there any more)
 *
 * A member answers with the configuration: if it names us with our disk, we take entry 1 from it
 * (or wait to be sent a snapshot); if it names us with another disk, this disk was emptied or
 * exchanged and has no vote: the node stops. If all are blank, the voter with the lowest id (and no
 * other) writes entry 1, which names all disks, once it has heard from everybody. So there is one
 * author of entry 1 on one disk, and nobody counts on a voter whose disk it does not know. */
#pragma once

#include "meta/raft/raft_node_private.h"

void raft_bootstrap_begin(struct raft_node *node); /* phase BOOTSTRAPPING */
void raft_bootstrap_stop(struct raft_node *node);  /* safe at any time */
/* rpc_handler of RAFT_METHOD_HELLO; the context is the node. */
void raft_bootstrap_on_hello(struct rpc_request *request, void *context);
