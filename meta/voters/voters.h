/* A metadata node among the others. Every member asks every other one each second how it is, and
 * compares their states' hashes (voters_probe.c). The leader adds, promotes and removes members
 * (voters_change.c). voters.c has the timer of both, the list for an operator, and the hand-over of
 * a leader that stops. */
#pragma once

#include "meta/events_service.h"
#include "meta/security/seal_keeper.h"
#include "meta/voters/succession.h"
#include "meta/voters/voters_rule.h"
#include "meta/voters/witnesses.h"
#include "net/proto/voters.h"

static_assert(VOTERS_RULE_MAX == RAFT_VOTERS_MAX, "the rules see all members");

struct voters_probe { /* of one other member */
    struct voters *voters;
    uint64_t id; /* 0: this one is free */
    struct rpc_call call;
    bool is_asking;
    uint64_t asked_ns, answered_ns; /* 0: never */
    struct voters_state told;       /* by its last answer */
    struct voters_state uncompared; /* an answer that was ahead of us; index 0: none */
    enum voters_hash hash;
    struct voters_state compared; /* the answer that `hash` is about */
    bool agrees[RAFT_VOTERS_MAX]; /* with that probe's member, against us; true if both say so */
    uint64_t trip_ns, trip_count; /* since the last look at the times */
};

struct voters {
    /* in: all is borrowed */
    struct env *env;
    const struct meta_config *config;
    const struct lifecycle *life;
    const struct node_identity *identity;
    uint32_t election_ms;
    struct store *store;
    struct raft_node *raft;
    struct propose *propose;
    const struct reconcile *reconcile;
    struct watch *watch;
    struct seal_keeper *keeper;
    const struct witnesses *witnesses;
    struct events_service *events;
    void (*on_turn)(void *context, bool has_new_members); /* also before the node serves */
    void (*renew_alone)(void *context);                   /* records a sole voter's own heartbeat */
    /* Prepares a sole voter for a second member. On failure, `why` receives the reason. */
    enum status (*grow)(void *context, char *why, size_t why_bytes);
    void (*snapshot)(void *context); /* makes the state durable and takes a snapshot */
    /* Responds with NOT_LEADER and the leader's address. */
    void (*redirect)(void *context, struct rpc_request *request);
    void *context;

    /* voters.c */
    struct env_timer timer;
    bool is_stopped;
    bool has_new_members; /* since the last turn */
    struct {
        struct env_timer timer;
        uint64_t until_ns;
        uint64_t successor; /* 0: none was asked yet */
        void (*left)(void *context);
        void *context;
    } leave;

    struct succession succession;

    /* voters_probe.c */
    struct voters_probe probes[RAFT_VOTERS_MAX];
    struct voters_rule_history history;
    bool is_outvoted;
    uint64_t differing_count, outvoted; /* metrics, as the next four */
    uint64_t voter_count, non_voter_count;
    uint64_t write_us, trip_us;
    uint64_t timed_ns, batch_count, batch_ns; /* at the last look at the times */
    bool is_too_slow;

    /* voters_change.c */
    uint32_t command_count;   /* in flight */
    uint64_t swept_term;      /* rows of former members were looked for; 0: they have to be */
    struct {                  /* that members are well: they have stored an entry made for it */
        uint64_t term, index; /* term 0: none is asked for */
        uint64_t begun_ns, asked_ns;
        struct raft_proposal entry;
        bool has_entry;
    } proof;
};

/* voters.c. The context of each rpc_handler below is the struct voters. */
void voters_start(struct voters *voters); /* Raft has started */
void voters_stop(struct voters *voters);
/* Hands the lead over, if this voter has it, and then calls `left`. */
void voters_leave(struct voters *voters, void (*left)(void *context), void *context);
void voters_on_members(struct voters *voters); /* the Raft configuration has changed */
void voters_on_list(struct rpc_request *request, void *context); /* VOTERS_LIST */
/* The row of the metadata node with this disk. Its slices live until the store's scratch is used
 * again. NOT_FOUND. */
MUST_USE enum status voters_row(struct voters *voters, struct uuid disk, struct meta_row *out);
/* A sole voter's first entry names none. */
struct uuid voters_disk(const struct voters *voters, const struct raft_voter *member);
/* As the leader sees them: who lacks the entry at `index` is not fit. */
struct voters_rule voters_look(struct voters *voters, uint64_t index);

/* voters_probe.c */
void voters_probe_turn(struct voters *voters);
const struct voters_probe *voters_probe_of(const struct voters *voters, uint64_t id); /* or NULL */
void voters_probe_on_request(struct rpc_request *request, void *context); /* VOTERS_PROBE */
struct voters_state voters_probe_own(const struct voters *voters);
void voters_probe_on_state(struct voters *voters); /* it was opened or replaced */

/* voters_change.c */
void voters_change_turn(struct voters *voters);
void voters_change_on_request(struct rpc_request *request, void *context); /* JOIN, CHANGE */
