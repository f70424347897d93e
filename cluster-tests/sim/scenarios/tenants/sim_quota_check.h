/* C16, judged on the stamps of all compute nodes (admission_observe), in true time:
 *
 *  - What a quota admitted in any second is within its limit and max(2 %, the largest request).
 *  - No send is refused unless more than 80 % of the limit were offered in the last second, or in
 *    the second before it came if it has waited its longest. While a loan may be unpaid, a fifth of
 *    the limit does not count.
 *  - A request above the limit is paid off before the next one is admitted.
 *  - Requests above the limit are not refused again and again while no loan stands in their way.
 *
 * Limits come from the metadata's rows and excuses from the faults of the run: what a node believes
 * counts for nothing. A node that died, was kept from the leader, or had to take its first share
 * without one is judged by itself, against the whole limit; the others still share one limit.
 * Two seconds into a leader's absence they may have taken their shards' parts: one limit more. */
#pragma once

#include "cluster-tests/sim/harness/sim_world.h"
#include "compute/quota/admission.h"

#define SIM_QUOTA_LEADER UINT32_MAX /* in the place of a node: there may be no leader */
#define SIM_QUOTA_WHY    240

struct sim_quota_stamp {
    uint64_t at_us;
    struct quota_key key;
    uint32_t units, life;
    enum admission_event event;
    uint64_t alone_until_us; /* so long its node may have a share that no leader gave it */
};

/* Of a compute node, from a start to its end. */
struct sim_quota_life {
    struct sim_quota_check *check;
    uint32_t number, node; /* the node's index in the world */
    uint64_t ended_us;     /* UINT64_MAX: it lives, or has left in order */
    uint64_t gone_us;      /* its debt has lapsed then; UINT64_MAX: it lives */
};

struct sim_quota_limit {
    uint64_t from_us;
    struct quota_key key;
    uint32_t limit;
};

struct sim_quota_trouble {
    uint32_t node;
    uint64_t from_us, until_us;
};

struct sim_quota_figures {
    uint64_t windows;         /* one ends with each admission */
    uint64_t windows_full;    /* more than 80 % of the limit were admitted */
    uint64_t windows_raised;  /* a fault or a changed limit raised the bound */
    uint64_t windows_excused; /* and that was needed */
    uint64_t refusals;
    uint64_t refusals_calm;    /* no fault could have excused them */
    uint64_t refusals_excused; /* at most 80 % were offered */
    uint64_t loans;
    uint64_t loans_judged;   /* of those above the limit: no fault came before the next one */
    uint64_t changes;        /* of thresholds */
    uint64_t changes_unseen; /* their rows were missed: only the history's chain is judged */
};

struct sim_quota_check {
    struct sim_world *world;
    struct sim_quota_stamp *stamps;
    struct sim_quota_life **lives;
    struct sim_quota_limit *limits;
    struct sim_quota_trouble *troubles;
    uint32_t stamp_count, life_count, limit_count, trouble_count;
    uint64_t down_us[SIM_NODES_OF_CLUSTER]; /* of a voter: since when; 0: it is up */
    struct sim_quota_figures figures;
    char why[SIM_QUOTA_WHY]; /* the first breach */
};

/* It follows the starts and ends of the world's nodes from now on. */
void sim_quota_check_init(struct sim_quota_check *check, struct sim_world *world);
void sim_quota_check_deinit(struct sim_quota_check *check);
uint64_t sim_quota_check_now_us(const struct sim_quota_check *check);
/* A row has said so, now. */
void sim_quota_check_limit(struct sim_quota_check *check, struct quota_key key, uint32_t limit);
/* A fault kept the node from the leader. The time to find it again is added here. */
void sim_quota_check_trouble(
    struct sim_quota_check *check, uint32_t node, uint64_t from_us, uint64_t until_us);
/* Units of such stamps in (from, until]. */
uint64_t sim_quota_check_sum(const struct sim_quota_check *check, enum quota_kind kind,
    enum admission_event event, uint64_t from_us, uint64_t until_us);
/* Once, at the end. False: `why` says what is wrong. */
bool sim_quota_check_judge(struct sim_quota_check *check);
