/* `tidectl meta recover` at the voter whose state is kept. The voter adds to its state what the
 * storage nodes hold (state/salvage.h), and begins a new era with it (raft/raft_era.c). This is the
 * only change of the state that is no entry of the log: the other voters get it as a snapshot. */
#pragma once

#include "net/rpc/rpc_server.h"

struct metadata_node;

struct recover {
    bool needs_audit; /* the audit is written by a command, so it waits until this voter leads */
    struct tls_peer caller;
};

/* The rpc_handler of WITNESS_RECOVER; the context is the metadata node. */
void recover_on_request(struct rpc_request *request, void *context);
void recover_look(struct metadata_node *node);
