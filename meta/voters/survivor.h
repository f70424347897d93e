/* `tidectl meta recover-quorum` at the *survivor*: the one metadata node that continues after a
 * majority of the voters is lost. The recovery itself is that of stale metadata (recover.h). This
 * module adds the guards, shuts out all other metadata nodes, and notices when one of them returns.
 *
 * The state remembers the recovery in counters, which every version can read:
 *
 *   survivor      the first index of the era that the last survivor began
 *   shut_out.ID   1 for each node that a survivor has shut out
 *
 * Invariant: the log of every member is blank, or is of that era or a later one. */
#pragma once

#include "meta/security/seal_keeper.h"
#include "meta/state/salvage/salvage.h"
#include "meta/voters/roll_call.h"

struct survivor_return { /* of a voter that was shut out */
    struct uuid node;
    uint64_t at_ns; /* 0: this slot is free */
};

struct survivor {
    /* in: all is borrowed */
    struct env *env;
    const struct lifecycle *life;
    const struct node_identity *identity;
    struct store *store;
    struct raft_node *raft;
    struct seal_keeper *keeper;
    struct witnesses *witnesses;
    const struct roll_call *roll_call;

    /* private */
    uint32_t leaderless_count;            /* ticks in a row */
    struct uuid refused[RAFT_VOTERS_MAX]; /* since the last tick */
    uint32_t refused_count;
    struct survivor_return returns[RAFT_VOTERS_MAX];
};

/* Call this at each tick of the witnesses. */
void survivor_look(struct survivor *survivor);
/* Returns OK if this node may continue alone. Otherwise `why` receives the reason, and the result
 * is OVERLOAD if the caller should ask again. */
MUST_USE enum status survivor_check(
    struct survivor *survivor, bool is_forced, char why[META_TEXT_BYTES_MAX]);
/* Shuts out all other metadata nodes, and adds them to the report. Call this after salvage_run():
 * it writes only if that call did. */
MUST_USE enum status survivor_shut_out(struct survivor *survivor, struct salvage *salvage);
/* Returns the first index of the era that the last survivor began, or 0 if there was none. */
uint64_t survivor_index(struct store *store);

/* The rpc_handler of WITNESS_REPORT; the context is the survivor. It refuses a voter from before
 * the recovery, and gives every other report to the witnesses. */
void survivor_on_report(struct rpc_request *request, void *context);
/* A port has refused the revoked certificate of this metadata node. This may be called while a
 * command is applied, so the state is read at the next tick. */
void survivor_on_revoked(struct survivor *survivor, struct uuid node);
/* The members have changed, so the operator has dealt with the voters that returned. */
void survivor_on_members(struct survivor *survivor);
/* Appends the PROBE_OLD_VOTER gauges. */
void survivor_put_returns(const struct survivor *survivor, struct writer *out);
