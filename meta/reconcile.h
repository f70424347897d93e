/* The leader's duties: nodes that are silent are lost, shards whose node is not there or is unfit
 * (fitness.h) get another, and when all shards are where they should be, some move to nodes that
 * have fewer (placement.h). It looks at what is (rows, renewals) and proposes commands; it never
 * waits for one to go on. */
#pragma once

#include "meta/elastic/core/loads.h"
#include "meta/elastic/core/saturation.h"
#include "meta/lease.h"
#include "meta/propose.h"

#define RECONCILE_STANDBY_MS 2000u /* a hand-over waits for a standby so long at most */

struct reconcile {
    struct lease lease; /* out: liveness, for who wants to know */
    struct loads loads; /* in: as owners report them */
    uint64_t load_tps;  /* out: their sum */
    bool packs; /* in: by them. Only where nodes spread sends: else load stays where clients are */
    /* in: true while silent nodes are not to be called lost, see succession.h */
    bool (*distrusts_silence)(void *context);
    void *context;

    /* private */
    struct env *env;
    struct propose *propose; /* borrowed */
    struct store *store;     /* borrowed */
    struct saturation saturation;
    uint64_t silence_ns;
    bool is_leading;
    bool is_dirty;     /* shards have to be looked at */
    bool is_disk_full; /* what can wait is not written */
    bool is_disk_low;  /* the ledger stands still: what is left is for failovers */
    bool is_sweeping;  /* deleted instances have left rows */
    bool is_numbering; /* some topics or groups may have no number yet */
    uint64_t looked_ns;
    uint64_t next_plan_ns;     /* the shards are not planned again before this time */
    uint32_t loaded_seconds;   /* with loads that matter, since shards were looked at */
    uint64_t standby_until_ns; /* for all standbys that there are; 0: there are none */
    struct raft_proposal barrier;
    bool is_barrier_out, wants_barrier;
    uint32_t inflight_count;
    uint64_t lost_count;
    uint64_t unfit_count; /* compute nodes that may own no shard now */
    uint64_t assigned_count;
    uint64_t moved_count; /* of them, to even the load out */
    struct env_timer timer;
};

void reconcile_init(struct reconcile *reconcile, struct propose *propose, uint64_t silence_ms);
void reconcile_deinit(struct reconcile *reconcile); /* stopped, nothing in flight */
/* Reads the nodes that are there, then begins; a new leader gives everybody a fresh time. */
MUST_USE enum status reconcile_start(struct reconcile *reconcile);
void reconcile_stop(struct reconcile *reconcile);
/* The term in which we do the leader's duties, and for which they remember; 0: we do not. */
uint64_t reconcile_term(const struct reconcile *reconcile);
/* A row changed. */
void reconcile_on_row(struct reconcile *reconcile, const struct meta_row *row);
/* Followers learn of a commit with the next entry or heartbeat, and so do their watchers. This
 * appends an empty entry, for a change that a compute node or a provisioner has to act on. */
void reconcile_tell_followers(struct reconcile *reconcile);
/* A second has passed: now and then shards are packed by their loads. */
void reconcile_on_second(struct reconcile *reconcile);
/* Returns what one compute node carries: node-tps, or less if nodes saturate earlier. */
uint32_t reconcile_node_tps(const struct reconcile *reconcile);
/* A node's sign of life; false: it has to register again. */
bool reconcile_renew(struct reconcile *reconcile, const struct meta_renew *renew);
