/* Metadata goes back in time, amid the other faults (--stale).
 *
 * One voter's disk is saved while a second voter is down. Shards fail over and a topic is made.
 * Then the first voter gets its old disk back and the second one returns, while the third, which
 * alone has all commands, stays down. A sole voter only gets its old disk back. In some seeds all
 * machines lose power at that moment, and in some a storage node goes back in time as well.
 *
 *   1  The third voter returns, and the cluster has to recover by itself.
 *   2  The operator runs `meta recover`. The third voter returns only afterwards.
 *      Meanwhile a tenant creates and grows instances and topics (sim_tenant.h).
 *   3  As 2 without the tenant, but the storage nodes' marks are corrupt too. Only their segments
 *      show what happened.
 *
 * The history is judged as ever, so no acknowledged message may be lost. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_nemesis;
struct sim_tenant;

struct sim_stale {
    struct sim_operator *op;
    struct prng prng;
    uint32_t step;
    uint64_t next_us;
    struct sim_node *restored, *lagging, *current; /* the last two are NULL beside a sole voter */
    bool restores_storage;
    uint64_t saved_journal; /* the copy of the storage node has no later commit */
    struct meta_client_call call;
    bool is_calling;
    uint64_t topic; /* the id of the topic that was made; 0: none was acknowledged */
    bool has_gone_back;
    bool has_joined_histories; /* in the log of some voter */
    struct sim_tenant *tenant; /* or NULL */
    char wrong[200];
};

/* Turns off the options that do not go with it. */
void sim_stale_configure(struct sim_options *options);
void sim_stale_begin(struct sim_stale *stale, struct sim_operator *op);
/* Does what is due, and returns when it wants to be called again. */
uint64_t sim_stale_step(struct sim_nemesis *nemesis, uint64_t now_us);
/* After the heal: the operator's part. Returns what is wrong, or NULL. */
const char *sim_stale_end(struct sim_nemesis *nemesis);
/* True if this ERROR of a node follows from the stale metadata. */
bool sim_stale_explains(const struct sim_stale *stale, struct bytes line);
