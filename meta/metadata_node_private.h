/* What the files of the metadata node share: the node itself. */
#pragma once

#include "base/sm.h"
#include "meta/service.h"
#include "meta/state/store_copy.h"
#include "meta/metadata_node.h"
#include "net/meta_client.h"
#include "net/node_identity.h"

#define NODE_REASON_BYTES 1024

enum metadata_node_state {
    NODE_MAKING_DIR,
    NODE_LOCKING,
    NODE_MEASURING,
    NODE_READING_ID,
    NODE_LISTING,
    NODE_WRITING_NEW_ID,
    NODE_WIPING,
    NODE_SYNCING_FOUND,
    NODE_OPENING_RAFT,
    NODE_SYNCING_DIR,
    NODE_SYNCING_PARENT,
    NODE_WRITING_ID,
    NODE_STARTING_RAFT, /* one of several: until it knows who they are */
    NODE_REGISTERING,   /* alone; one of several does it while it serves */
    NODE_SERVING,
    NODE_FAILED, /* told; waits to be closed */
    NODE_CLOSING,
    NODE_STATE_COUNT,
};

enum registration_step { REGISTRATION_REGISTER, REGISTRATION_ACTIVATE, REGISTRATION_RENEW };

struct registration {
    struct propose_command own; /* a sole voter's */
    bool has_own;
    struct meta_client *client; /* one of several; NULL: not yet, or closed */
    struct meta_client_call call;
    struct env_timer timer;
    enum registration_step step; /* RENEW: the cluster knows that it serves */
};

struct leader_duties {
    bool is_leader;
    bool is_busy;       /* the barrier or the command is in flight */
    bool wants_barrier; /* a new leadership began meanwhile, or the log was too busy */
    struct raft_proposal barrier;
    struct propose_command command;
};

struct metadata_node {
    struct metadata_node_options options;
    const struct meta_config *config;
    struct env *env;
    struct sm sm;
    bool has_begun;
    bool is_open_told;
    bool is_fresh; /* the directory is being made */
    bool has_req;  /* a request of the opening is in flight */
    struct env_req req;
    struct env_file *lock;
    struct env_space space;
    struct env_dir_list list;
    struct node_identity_op id;
    uint32_t wiped;
    struct raft_voters voters; /* of --voters */

    struct store *store;
    struct store_copy *copy; /* being made for a voter that is behind */
    struct fsm *fsm;
    struct raft_node *raft;
    struct propose propose;
    struct reconcile reconcile;
    bool has_reconcile;
    struct scaler *scaler; /* with it */
    struct biller *biller; /* as well */
    struct sleep *sleep;   /* as well */
    struct leader_duties duties;
    struct registration registration;
    struct watch *watch;
    struct service *service;
    struct rpc_server *server;
    struct env_address address;

    struct env_timer timer; /* housekeeping */
    struct env_req space_req;
    bool has_space_req;
    uint64_t checkpoint_at_ns;
    uint32_t leaderless_count;
    bool is_raft_closed;
    void (*closed)(void *context);
    char reason[NODE_REASON_BYTES];
    struct metadata_node_status gauges;
};

void metadata_node_fail(struct metadata_node *node, enum status status, const char *format, ...)
    PRINTF_LIKE(3, 4);
void metadata_node_serve(struct metadata_node *node); /* opened: house is kept, on_open is told */
void metadata_node_close_step(
    struct metadata_node *node); /* something that closing waits for is over */
MUST_USE enum status metadata_node_apply_begin(void *context);
MUST_USE enum status metadata_node_apply(void *context, uint64_t index, uint64_t term,
    struct bytes command, struct raft_proposal *proposal);
MUST_USE enum status metadata_node_apply_end(void *context, uint64_t index, uint64_t term);
/* The command that makes the cluster's row. */
struct meta_command metadata_node_cluster_init(const struct metadata_node *node);

static inline bool metadata_node_is_several(const struct metadata_node *node)
{
    return node->voters.count > 1;
}

/* leader_lookup.c. "host:port" of the leader's rpc, by the rows we have; false: not known. */
bool leader_lookup_rpc(void *context, char *out, size_t out_bytes);
bool leader_lookup_leads(void *context); /* so that its state has all that was ever answered */
/* Now and then: who follows us goes elsewhere when nobody leads for a while. */
void leader_lookup_look(struct metadata_node *node);
bool leader_lookup_is_missing(const struct metadata_node *node); /* for a while */
bool leader_lookup_is_alone(void *context);                      /* the same, and now */
/* raft_node_options.why_not. */
const char *leader_lookup_why_not(
    void *context, const struct tls_peer *peer, const struct raft_envelope *envelope);
void metadata_node_on_raft_failed(void *context, enum status status, const char *reason);

/* metadata_node_copy.c: the state as a file, see raft_node_options. */
MUST_USE enum status metadata_node_copy_begin(void *context, const char *path);
MUST_USE enum status metadata_node_copy_step(
    void *context, bool *is_done, struct raft_node_copy *out);
void metadata_node_copy_end(void *context);
MUST_USE enum status metadata_node_copy_verify(
    void *context, const char *path, struct raft_node_copy *out);
MUST_USE enum status metadata_node_copy_restore(void *context, const char *path, uint64_t index);

/* metadata_node_metrics.c */
void metadata_node_metrics_register(struct metadata_node *node);

/* metadata_node_register.c. Alone: the cluster's row and ours, then a step of opening. */
void metadata_node_register_alone(struct metadata_node *node);
void metadata_node_register_begin(struct metadata_node *node);

/* leader_duties.c */
bool leader_duties_start(struct metadata_node *node); /* false: the node has failed */
void leader_duties_on_state(void *context, bool is_leader, uint64_t term);

/* metadata_node_open.c */
void metadata_node_open_begin(struct metadata_node *node); /* from the loop, a little later */
void metadata_node_open_step(struct metadata_node *node, enum status status);
