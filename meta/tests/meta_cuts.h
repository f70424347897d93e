/* A metadata node under faults, and the model that judges it: a second state machine that applies
 * what the node's log says. After each start:
 *  - every acknowledged command stands in the log where its answer said, with its request id
 *  - entries seen before are the same (chains), the log has no gap, the term rose
 *  - the node's state has the hash of the model at the same applied index
 * Commands whose answer a stop took are repeated by the client with their request id: they must not
 * happen twice (a second life of one request id would differ from its first answer). */
#pragma once

#include "base/prng.h"
#include "meta/raft/raft_node_private.h"
#include "meta/tests/meta_fixture.h"

#define CUTS_PER_WORLD    12
#define CUTS_OPS_MAX      2048
#define CUTS_INFLIGHT_MAX 6
#define CUTS_LOG_MAX      16384
#define CUTS_TRAILING     257 /* entries that a log keeps behind a snapshot */

struct cut_op {
    struct meta_client_call call;
    struct cuts *cuts;
    bool is_used;
    bool is_done;
    bool is_checked;
    uint64_t index;
    char name[24];
};

struct cuts_model {
    struct env_sim_node *node;
    struct env *env;
    struct store *store;
    struct fsm *fsm;
    uint64_t index; /* applied */
    uint32_t chains[CUTS_LOG_MAX];
    uint8_t requests[CUTS_LOG_MAX][16];
    bool is_command[CUTS_LOG_MAX];
};

struct cuts {
    struct meta_fixture fixture;
    struct prng prng;
    struct cuts_model model;
    struct cut_op ops[CUTS_OPS_MAX];
    uint32_t op_count;
    uint32_t inflight;
    uint64_t term;
    unsigned acked, refused, uncertain, trimmed, unfinished_starts;
    unsigned failures; /* of the disk, told with a sentence */
};

struct cuts_tally {
    unsigned stops, acked, refused, uncertain, trimmed, unfinished, failures, damage_refused;
};

struct cuts *cuts_create(uint64_t seed);
void cuts_destroy(struct cuts *cuts, struct cuts_tally *tally);
void cuts_issue(struct cuts *cuts); /* a drawn command */
void cuts_check_after_start(struct cuts *cuts);
/* Nothing that was answered is missing, and the node goes on to answer. */
void cuts_check_at_end(struct cuts *cuts);
/* Commands until the power goes, by itself or because `budget` of them were issued. */
void cuts_run_until_cut(struct cuts *cuts, uint32_t budget);
/* One line: what was run. */
void cuts_tally_print(const char *what, unsigned part, const struct cuts_tally *tally);
unsigned cuts_wanted(void); /* TIDE_CUTS of the environment, or 2,000 */
