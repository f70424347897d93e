/* Drives libraft by raft_step() alone: events in, consequences out in order. Owns the log, its head
 * file and the lines to the other voters; knows the commands that wait for (index, term), and read
 * barriers. A sole voter makes term + 1 and its own vote durable before it starts (T3), then leads
 * at once; several elect. A newcomer waits for its id, and is then sent the log like any member.
 *
 * Invariants
 *  - term and vote are durable before anything else of that or a later update leaves
 *  - entries are applied up to min(commit index, durable here), in order, once
 *  - a proposal's done() comes exactly once, never inside raft_node_propose(); OK only after apply
 *  - after a failed write the node takes nothing more; who waits is told DEPOSED: outcome unknown
 *
 *   OPENING -> (PREPARING) -> OPEN -> (BOOTSTRAPPING) -> RUNNING -> CLOSING
 *   any -> FAILED -> CLOSING */
#pragma once

#include "meta/raft/raft_peers.h"
#include "net/proto/witness.h"

struct raft_node;
struct raft_proposal;

struct raft_node_copy { /* what a copy of the state holds */
    uint64_t index;
    uint64_t hash;
};

struct raft_node_options {
    struct env *env;
    const char *directory;     /* borrowed until on_open */
    uint64_t id;               /* of a first voter, > 0; a log that is there says it itself */
    const char *address;       /* "host:port" for the peers; borrowed while the node lives */
    const char *advertised;    /* the same, where they reach it if that is another; or NULL */
    struct raft_voters voters; /* the first ones (fewer than two: this one), and where they are */
    bool joins;                /* if the log does not name it: it waits for raft_node_join() */
    uint32_t election_ms;
    struct uuid cluster;
    struct uuid disk;          /* the one that its votes are kept on */
    struct tls_context *tls;   /* borrowed; NULL: clear, tests only */
    bool bootstrap;            /* write the first entry: the directory is new */
    uint64_t applied_index;    /* what the state machine holds */
    uint64_t applied_term;     /* of that entry */
    uint64_t survivor_index;   /* of the last era that a voter began alone; 0: none */
    uint32_t waiting_limit;    /* proposals; above it OVERLOAD */
    uint64_t trailing_entries; /* kept below a snapshot; > 256 */

    /* OK: what is on disk is whole, and nothing was said to anybody yet. Else `reason` is one
     * sentence. */
    void (*on_open)(void *context, enum status status, const char *reason);
    /* After raft_node_start(): a sole voter leads and has applied all; one of several takes part;
     * a newcomer has applied the entry that names it. */
    void (*on_ready)(void *context);
    /* The state machine: a group of entries between begin and end. A failure stops the node. */
    enum status (*apply_begin)(void *context);
    enum status (*apply)(void *context, uint64_t index, uint64_t term, struct bytes command,
        struct raft_proposal *proposal);
    enum status (*apply_end)(void *context, uint64_t index, uint64_t term);
    void (*on_state)(void *context, bool is_leader, uint64_t term);
    /* A configuration came into the log, left it, or was committed. Nothing may be changed from in
     * there. May be NULL. */
    void (*on_members)(void *context);
    /* The state as a file, between groups of entries: made in steps, proven, put in place of ours
     * (durable when it returns). One of several voters has them. */
    enum status (*copy_begin)(void *context, const char *path);
    enum status (*copy_step)(void *context, bool *is_done, struct raft_node_copy *out);
    void (*copy_end)(void *context);
    enum status (*copy_verify)(void *context, const char *path, struct raft_node_copy *out);
    enum status (*copy_restore)(void *context, const char *path, uint64_t index);
    /* NULL: this node may speak for that disk, in this life; else why not. May be NULL itself. */
    const char *(*why_not)(
        void *context, const struct tls_peer *peer, const struct raft_envelope *envelope);
    /* Once, after on_open(OK): nothing more is accepted; close it. */
    void (*on_failed)(void *context, enum status status, const char *reason);
    void *context;
};

struct raft_proposal {
    struct bytes command; /* in, borrowed until done; empty: a read barrier */
    void (*done)(struct raft_proposal *proposal); /* in */
    void *context;                                /* in */
    /* out: OK; NOT_LEADER, OVERLOAD, TOO_LARGE (nothing happened); DEPOSED (outcome unknown) */
    enum status status;
    uint64_t index; /* out, once submitted */
    uint64_t term;

    /* private */
    struct raft_proposal *prev, *next;
};

struct raft_node_status {
    uint64_t id;        /* 0: a newcomer has none yet */
    uint64_t leader_id; /* 0: none */
    uint64_t term;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t first_index; /* of the log */
    uint64_t last_index;
    uint64_t snapshot_index;
    uint64_t batch_count; /* transactions of raft.db */
    uint64_t batch_ns;    /* what they took */
    bool is_snapshotting; /* snapshot_index is not durable yet */
    bool is_writing;      /* a batch is on its way to disk */
    bool is_leader;
    bool is_forked;              /* a leader has contradicted entries that were applied here */
    bool has_forgetful_follower; /* it leads, and a follower lacks entries that it acknowledged */
    struct raft_peers_counts peers;
    uint64_t install_count; /* snapshots of others put in place, since the start */
};

struct raft_node *raft_node_create(const struct raft_node_options *options);
void raft_node_open(struct raft_node *node);
/* After on_open(OK). `incarnation`: of this start, durable by now. IN_USE (holder), DENIED,
 * INVALID: the address cannot be listened at. */
MUST_USE enum status raft_node_start(
    struct raft_node *node, uint64_t incarnation, uint32_t *holder_pid);
/* A sole voter has no port until it needs one: before a member is added. Fails as above. */
MUST_USE enum status raft_node_listen(struct raft_node *node, uint32_t *holder_pid);
/* A newcomer's id, once the entry that gives it is committed. */
void raft_node_join(struct raft_node *node, uint64_t id);
/* What the voters' port answers besides; NULL: there is none yet. */
struct rpc_server *raft_node_server(struct raft_node *node);
/* false: no such voter, or its disk is not known. */
bool raft_node_voter_disk(struct raft_node *node, uint64_t id, struct uuid *out);
/* The lines to the other voters, for calls of other methods in this turn; NULL where there is none.
 * Returns how many other voters there are. */
uint32_t raft_node_others(struct raft_node *node, struct rpc_client *out[RAFT_VOTERS_MAX]);
void raft_node_propose(struct raft_node *node, struct raft_proposal *proposal);
/* The state machine is durable up to `index` (<= applied): the log below it may go. */
void raft_node_snapshot(struct raft_node *node, uint64_t index);
struct raft_node_status raft_node_status(struct raft_node *node);
/* Waiting proposals end DEPOSED; the node is freed when `closed` fires. */
void raft_node_close(struct raft_node *node, void (*closed)(void *context));

/* ---- members (raft_members.c) ---------------------------------------------------------------- */

struct raft_node_member {
    const char *address;       /* where it is looked for; borrowed for this turn, as is */
    struct rpc_client *client; /* the connection to it; NULL: it is us */
    uint64_t heard_ns;         /* its last message; 0: none */
    uint64_t match_index;      /* a leader knows that it has the log up to here */
    bool has_configuration;    /* ... and so the newest one */
};

/* By the newest configuration in the log, committed or not. */
const struct raft_voters *raft_node_members(const struct raft_node *node);
struct raft_node_member raft_node_member(struct raft_node *node, uint64_t id); /* one of them */
const char *raft_node_own_address(struct raft_node *node);
/* We lead, have committed in this term, and no change or transfer is under way. Only then one of
 * the four below may be called. None tells how it went: the members, or who leads, show that. */
bool raft_node_may_change(struct raft_node *node);
/* As a standby; its id is above all others. */
void raft_node_add(struct raft_node *node, const struct raft_voter *newcomer);
void raft_node_promote(struct raft_node *node, uint64_t id);
void raft_node_remove(struct raft_node *node, uint64_t id); /* not us */
/* To a voter. Proposals are held meanwhile, for two election timeouts at most. */
void raft_node_transfer(struct raft_node *node, uint64_t id);
/* The same for a leader that cannot go on: it does not wait for its own disk, so the outcome of
 * proposals under way is unknown. It may be called at any time, and does nothing if this node does
 * not lead or hands over already. */
void raft_node_abdicate(struct raft_node *node, uint64_t id);

/* ---- stale logs (raft_guard.c) --------------------------------------------------------------- */

struct raft_node_guard {
    bool is_waiting;           /* take no part at all */
    bool is_stale;             /* do not campaign */
    struct witness_mark floor; /* a candidate needs a log that is at least this late */
};

enum raft_node_match {
    RAFT_NODE_HAS,
    RAFT_NODE_LACKS, /* a leader can still send the entry */
    RAFT_NODE_FORKS, /* this voter has applied another entry in its place */
};

void raft_node_guard(struct raft_node *node, const struct raft_node_guard *guard);
/* While it is held, the voter does not campaign, whatever its guard says. */
void raft_node_hold(struct raft_node *node, bool is_held);
/* The mark is all zero if the entry is not in the log. */
struct witness_mark raft_node_mark(const struct raft_node *node, uint64_t index);
enum raft_node_match raft_node_match(const struct raft_node *node, struct witness_mark mark);

/* ---- a new era (raft_era.c): call these three in this order, in one turn --------------------- */

/* Applies the log up to `last`, committed or not. AGAIN: the node is busy and applied nothing. */
MUST_USE enum status raft_node_apply_up_to(struct raft_node *node, uint64_t last);
/* The index and term at which the caller has to commit its state. Both are above `known`. */
struct witness_mark raft_node_next_era(struct raft_node *node, struct witness_mark known);
/* The state is durable at `start`. With `is_alone`, this node becomes the only member.
 * Precondition for that: it is a member. */
void raft_node_begin_era(struct raft_node *node, struct witness_mark start, bool is_alone);
