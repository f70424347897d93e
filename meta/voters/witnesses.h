/* Decides from the witnesses' reports (net/proto/witness.h) whether this voter's log is current.
 *
 * A voter cannot know by itself whether its directory was restored from an old copy. So after each
 * start it *waits*: it takes no part in Raft until enough other voters or storage nodes have
 * reported. A voter that lacks a reported entry is *stale* and does not campaign. An ordinary
 * follower is stale for a moment after each commit, which costs nothing.
 *
 * A leader can be stale, too: a sole voter, or one whose witnesses had forgotten as well. Such a
 * leader accepts no command. A sole voter that waits accepts none that changes a shard's log. */
#pragma once

#include "meta/lifecycle.h"
#include "meta/raft/raft_node.h"
#include "meta/reconcile.h"
#include "meta/watch.h"
#include "net/program/node_identity.h"

#define WITNESSES_STORAGE_MAX 1024u

struct witnesses_peer { /* another voter */
    struct witnesses *witnesses;
    uint64_t id;
    struct rpc_call call;
    bool is_asking;
    uint32_t silent_count; /* ticks since its last answer */
    uint64_t due_ns;
    uint64_t answered_ns; /* 0: never */
    struct witness_standing standing;
};

struct witnesses {
    /* in: all is borrowed */
    struct env *env;
    const char *directory;
    const struct lifecycle *life;
    const struct node_identity *identity;
    const bool *is_alone; /* this voter has been the only member since its start */
    struct store *store;
    struct raft_node *raft;
    struct reconcile *reconcile;
    const struct watch *watch;
    void (*on_tick)(void *context);       /* after each periodic judgement */
    bool (*resume_duties)(void *context); /* of the leader; false: the node has failed */
    void *context;

    /* out, or private */
    struct witness_mark floor; /* the latest mark that was reported */
    struct witness_mark fork;  /* a reported mark that contradicts what was applied here */
    uint64_t needed_era;       /* the highest that a storage node has asked for */
    bool is_verified;          /* this start needs no further witness */
    struct uuid storages[WITNESSES_STORAGE_MAX]; /* that have reported since the start */
    uint32_t storage_count;
    uint64_t first_report_ns;
    struct witnesses_peer peers[RAFT_VOTERS_MAX];
    struct witness_standing standing; /* this voter's */
    uint32_t troubled_count;          /* ticks in a row in which it did not vouch */
    uint32_t alarm_count;             /* ticks in a row in which the whole service was stale */
    bool has_stopped_duties;
    uint64_t started_ns;
    struct env_timer timer;
    uint64_t waiting, stale; /* gauges */
};

/* Precondition: the inputs are set, and Raft has not started. */
void witnesses_init(struct witnesses *witnesses);
void witnesses_start(struct witnesses *witnesses);
void witnesses_stop(struct witnesses *witnesses);
/* The rpc_handler of WITNESS_REPORT; the context is the witnesses. */
void witnesses_on_report(struct rpc_request *request, void *context);
/* This voter has begun a new era. */
void witnesses_on_era(struct witnesses *witnesses);

/* NULL if this voter may propose the command; otherwise the sentence of the refusal. */
const char *witnesses_refusal(
    const struct witnesses *witnesses, const struct meta_command *command);
/* False if a node that watches here could go back in time. `has_state`: it has watched before. */
bool witnesses_trust_state(const struct witnesses *witnesses, bool has_state);
/* True if this voter has been stale or waiting for seconds, so that an operator may recover it. */
bool witnesses_is_troubled(const struct witnesses *witnesses);
/* True if it has a leader and has not caught up for seconds: watchers should go elsewhere. */
bool witnesses_is_stuck(const struct witnesses *witnesses);
/* Appends a PROBE_LINK_CUT gauge for each other voter that has not answered for seconds. */
void witnesses_put_cuts(struct witnesses *witnesses, struct writer *out);
