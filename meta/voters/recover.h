/* `tidectl meta recover` at the voter whose state is kept. The voter adds to its state what the
 * storage nodes hold (state/salvage/salvage.h), and begins a new era with it (raft/raft_era.c).
 * This is the only change of the state that is no entry of the log: the other voters get it as
 * a snapshot. `tidectl meta recover-quorum` does the same, and also shuts out those voters
 * (survivor.h). */
#pragma once

#include "meta/events_service.h"
#include "meta/voters/survivor.h"
#include "net/rpc/rpc_server.h"

struct recover {
    /* in: all is borrowed */
    struct env *env;
    const char *directory;
    const struct lifecycle *life;
    const struct node_identity *identity;
    struct store *store;
    struct raft_node *raft;
    const struct cluster_clock *clock;
    struct reconcile *reconcile;
    struct witnesses *witnesses;
    struct survivor *survivor;
    struct events_service *events;
    enum status (*on_other_state)(void *context); /* the whole state was replaced */
    void *context;

    /* private */
    bool needs_audit; /* the audit is written by a command, so it waits until this voter leads */
    struct tls_peer caller;
};

/* The rpc_handler of WITNESS_RECOVER and WITNESS_SURVIVE; the context is the struct recover. */
void recover_on_request(struct rpc_request *request, void *context);
void recover_look(struct recover *recover);
