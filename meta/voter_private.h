/* What voter.c and voter_open.c share: the node itself. */
#pragma once

#include "base/sm.h"
#include "meta/voter_introduce.h"
#include "meta/voter_leading.h"
#include "meta/service.h"
#include "meta/state/store_copy.h"
#include "meta/voter.h"
#include "net/node_identity.h"

#define VOTER_REASON_BYTES 1024

enum voter_state {
    VOTER_MAKING_DIR,
    VOTER_LOCKING,
    VOTER_MEASURING,
    VOTER_READING_ID,
    VOTER_LISTING,
    VOTER_WRITING_NEW_ID,
    VOTER_WIPING,
    VOTER_SYNCING_FOUND,
    VOTER_OPENING_RAFT,
    VOTER_SYNCING_DIR,
    VOTER_SYNCING_PARENT,
    VOTER_WRITING_ID,
    VOTER_STARTING_RAFT, /* one of several: until it knows who they are */
    VOTER_INTRODUCING,   /* alone; one of several does it while it serves */
    VOTER_SERVING,
    VOTER_FAILED, /* told; waits to be closed */
    VOTER_CLOSING,
    VOTER_STATE_COUNT,
};

struct voter {
    struct voter_options options;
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
    uint32_t introduced;
    struct propose_command intro;
    bool has_intro;

    struct store *store;
    struct store_copy *copy; /* being made for a voter that is behind */
    struct fsm *fsm;
    struct raft_node *raft;
    struct propose propose;
    struct reconcile reconcile;
    bool has_reconcile;
    struct scaler *scaler;             /* with it */
    struct biller *biller;             /* as well */
    struct sleep *sleep;               /* as well */
    struct voter_leading leading;      /* one of several */
    struct voter_introduce *introduce; /* one of several; NULL: not yet, or closed */
    bool is_introduce_closing;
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
    char reason[VOTER_REASON_BYTES];
    struct voter_status gauges;
};

void voter_fail(struct voter *voter, enum status status, const char *format, ...) PRINTF_LIKE(3, 4);
void voter_serve(struct voter *voter);      /* opened: house is kept, on_open is told */
void voter_close_step(struct voter *voter); /* something that closing waits for is over */
MUST_USE enum status voter_apply_begin(void *context);
MUST_USE enum status voter_apply(void *context, uint64_t index, uint64_t term, struct bytes command,
    struct raft_proposal *proposal);
MUST_USE enum status voter_apply_end(void *context, uint64_t index, uint64_t term);
static inline bool voter_is_several(const struct voter *voter)
{
    return voter->voters.count > 1;
}

/* voter_leader.c. "host:port" of the leader's rpc, by the rows we have; false: not known. */
bool voter_leader_rpc(void *context, char *out, size_t out_bytes);
bool voter_leader_leads(void *context); /* so that its state has all that was ever answered */
/* Now and then: who follows us goes elsewhere when nobody leads for a while. */
void voter_leader_look(struct voter *voter);
bool voter_leader_is_missing(const struct voter *voter); /* for a while */
bool voter_leader_is_alone(void *context);               /* the same, and now */
/* raft_node_options.why_not. */
const char *voter_leader_why_not(
    void *context, const struct tls_peer *peer, const struct raft_envelope *envelope);
void voter_on_raft_state(void *context, bool is_leader, uint64_t term);
void voter_on_raft_failed(void *context, enum status status, const char *reason);

/* voter_copy.c: the state as a file, see raft_node_options. */
MUST_USE enum status voter_copy_begin(void *context, const char *path);
MUST_USE enum status voter_copy_step(void *context, bool *is_done, struct raft_node_copy *out);
void voter_copy_end(void *context);
MUST_USE enum status voter_copy_verify(void *context, const char *path, struct raft_node_copy *out);
MUST_USE enum status voter_copy_restore(void *context, const char *path, uint64_t index);

/* voter_instance_metrics.c */
void voter_instance_metrics(struct voter *voter);

/* voter_join.c */
void voter_join_alone(struct voter *voter); /* the cluster's row and ours, then a step of opening */
void voter_join_begin(struct voter *voter);

/* voter_open.c */
void voter_open_begin(struct voter *voter); /* from the loop, a little later */
void voter_open_step(struct voter *voter, enum status status);
