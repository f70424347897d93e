/* What raft_node.c and the files around it share: the node itself. */
#pragma once

#include "meta/raft/raft_check.h"
#include "meta/raft/raft_log.h"
#include "meta/raft/raft_node.h"
#include "meta/raft/raft_private.h"

#define RAFT_NODE_INFLIGHT_MAX 256

/* libraft asks for a snapshot to be sent after each heartbeat that the voter rejects. If the leader
 * takes a newer snapshot in between, it ignores those rejections until this timeout. A duplicate
 * does not disturb a running installation, so the timeout can be short. */
#define RAFT_NODE_INSTALL_MS 1000

enum raft_node_phase {
    OPENING,
    PREPARING,     /* a sole voter's term and vote, or a first entry, is on its way to disk */
    OPEN,          /* told; waits for raft_node_start() */
    BOOTSTRAPPING, /* a blank voter learns who is there (raft_bootstrap.c), a newcomer its id */
    RUNNING,
    FAILED,
    CLOSING,
};

struct raft_bootstrap; /* raft_bootstrap.c */
struct raft_snapshots; /* raft_snapshot.c */

struct raft_node {
    struct raft_node_options options;
    struct env *env;
    struct raft_heap heap;
    struct raft raft;
    bool is_init; /* raft_init() was called */
    struct raft_check check;
    struct raft_log log;
    enum raft_node_phase phase;
    bool is_opened; /* on_open was told */
    bool is_ready_told;
    bool is_sole_voter; /* and there is no other member */
    bool starts_again;  /* the core, when its new term is durable */
    uint64_t incarnation;
    bool is_leader;
    bool is_voting;            /* term or vote is on its way to disk: events wait */
    struct raft_voters voters; /* of the newest configuration in the log; empty: blank */
    uint64_t voters_index;     /* of that entry */
    struct {
        uint64_t id, term; /* term 0: none, or it is committed */
    } second_voter;        /* that we promoted as the sole one */
    struct {
        uint64_t id; /* who is to lead; 0: nobody */
        uint64_t until_ms;
        bool is_told;   /* the core */
        bool is_urgent; /* proposals under way are not waited for */
    } transfer;
    struct raft_peers *peers;         /* NULL: alone */
    struct raft_bootstrap *bootstrap; /* while BOOTSTRAPPING */
    struct raft_received *received;   /* not fed yet */
    uint32_t received_count;
    size_t received_bytes;
    struct raft_snapshots *snapshot;         /* NULL: alone */
    struct raft_install *install;            /* as well */
    uint64_t receiving_from;                 /* who sent the message that is being fed */
    uint32_t forgot_counts[RAFT_VOTERS_MAX]; /* answers of each voter that forgot something */
    bool is_installing;                      /* a snapshot is being fetched: apply nothing */
    uint64_t install_count;
    struct raft_node_guard guard;
    bool is_held;
    uint64_t forked_term;  /* of the last leader that contradicted applied entries; 0: none */
    uint64_t forgot_ns;    /* when a follower last lacked acknowledged entries; 0: never */
    bool has_snapshot_row; /* it is durable, the core was not told */
    bool has_turn;         /* the deferred turn is submitted */
    uint64_t applied_index;
    bool is_snapshotting; /* the snapshot's row is on its way */
    uint64_t conf_seen;   /* entries up to here were looked at for configurations */
    uint64_t conf_index;  /* of the configuration applied last */
    uint8_t conf[RAFT_CONFIGURATION_BYTES];
    size_t conf_bytes;
    struct raft_proposal *staged;  /* not submitted yet */
    struct raft_proposal *waiting; /* by index */
    uint32_t proposal_count;
    struct env_req turn;
    struct env_timer timer;
    bool is_closing; /* lines and log are being closed */
    void (*closed)(void *context);
};

/* Ten to a timeout. A short timeout gets five: more would be work for nothing. */
static inline uint32_t raft_node_heartbeat_ms(const struct raft_node *node)
{
    uint32_t election_ms = node->options.election_ms;

    return u32_max(election_ms / 10, (uint32_t)u64_min(election_ms / 5, 50));
}

/* libraft's heap is process-wide: this node's, for the calls between. */
void raft_node_heap_enter(struct raft_node *node);
void raft_node_heap_leave(void);
/* A configuration that counts, for the next snapshot. false: it cannot be read, the node failed. */
MUST_USE bool raft_node_remember(
    struct raft_node *node, uint64_t index, struct bytes configuration);
/* Into memory of the core, after raft_check_configuration(). false: as above. */
MUST_USE bool raft_node_decode(
    struct raft_node *node, struct bytes configuration, struct raft_configuration *out);
MUST_USE bool raft_node_metadata(struct raft_node *node,
    const struct raft_record_snapshot *snapshot, struct raft_snapshot_metadata *out);
/* Tells the core that the configuration at `index` is committed. */
void raft_node_commit_change(struct raft_node *node, uint64_t index);
/* Stops the node; on_open or on_failed tells. */
void raft_node_fail(struct raft_node *node, enum status status, const char *reason);
/* One event in, its consequences out: libraft's code of a refusal, 0: done. */
int raft_node_step_code(struct raft_node *node, struct raft_event *event);
/* The same; a refusal fails the node. */
void raft_node_step(struct raft_node *node, struct raft_event *event);
/* The core begins again with what is on disk: an install was given up. */
void raft_node_restart(struct raft_node *node);
void raft_node_turn(struct raft_node *node); /* at the end of this turn: apply, submit */

/* raft_start.c. The log was opened: verify, bootstrap, make term + 1 and our vote durable (T3). */
void raft_start_on_open(void *context, enum status status);
void raft_start_on_written(struct raft_node *node); /* what PREPARING or BOOTSTRAPPING waits for */
void raft_start_run(struct raft_node *node);        /* RAFT_START with what is on disk */

/* raft_bootstrap.c. Entry 1 names these voters; NULL: us alone. */
void raft_bootstrap_stage(struct raft_node *node, const struct raft_voters *voters);
void raft_bootstrap_begin(struct raft_node *node);                        /* phase BOOTSTRAPPING */
void raft_bootstrap_stop(struct raft_node *node);                         /* safe at any time */
void raft_bootstrap_on_hello(struct rpc_request *request, void *context); /* the node */

/* raft_members.c. The configuration that counts at `index` (>= the snapshot's); empty: none. */
struct bytes raft_members_at(const struct raft_node *node, uint64_t index, uint64_t *out_index);
MUST_USE enum status raft_members_read(struct raft_node *node); /* node->voters from the log */
void raft_members_place(struct raft_node *node);                /* the peers from node->voters */
/* Both, after the log has changed. false: the node has failed. */
MUST_USE bool raft_members_follow(struct raft_node *node);
void raft_members_on_committed(struct raft_node *node, uint64_t index);
struct raft_buffer raft_members_encode(struct raft_node *node, const struct raft_voters *voters);
void raft_members_free(struct raft_node *node, struct raft_buffer bytes);
bool raft_members_transfer_step(struct raft_node *node); /* true: proposals are held */
/* 0: the core gets the timeout. Else it does not: look again after so many ms. */
uint64_t raft_members_on_timeout(struct raft_node *node);
void raft_members_step_vote(struct raft_node *node, struct raft_event *event);

/* Gives these entries to the state machine in one transaction, and answers their proposals. */
MUST_USE enum status raft_node_apply_group(struct raft_node *node, uint64_t first, uint64_t last);

/* raft_guard.c */
bool raft_guard_admits(struct raft_node *node, const struct raft_received *received);
bool raft_guard_may_campaign(struct raft_node *node);

/* raft_era.c. True: the state has begun an era and the log has not; the rest is now staged. */
bool raft_era_finish(struct raft_node *node);

/* raft_receive.c */
bool raft_receive_on_message(void *context, struct raft_received *received); /* the node */
void raft_receive_some(struct raft_node *node);
void raft_receive_clear(struct raft_node *node);
