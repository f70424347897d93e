/* A run with --quota=1: the instance has a quota near what its producers offer, sometimes a topic
 * and a group have a cap, and an operator changes the specification while faults go on. Without the
 * option nothing here does anything. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "cluster-tests/sim/scenarios/tenants/sim_threshold.h"

struct sim_quota {
    struct sim_world *world; /* NULL: the run has no quota */
    struct sim_quota_check check;
    struct sim_threshold threshold;
    struct prng prng;
    uint32_t offered_tps; /* by all producers, on average */
    uint32_t usual_tps;   /* specifications are drawn around this lossless threshold */
    uint32_t ratio;
    uint8_t policy;
    uint64_t begun_us; /* the phase under faults */
    struct env_timer timer;
    struct meta_client_call call;
    bool is_changing; /* the operator goes on */
};

/* Before the world has run: the voters start again, with other settings. */
void sim_quota_open(struct sim_quota *quota, struct sim_world *world);
void sim_quota_close(struct sim_quota *quota);
/* Just before the faults. NULL, or what is wrong; as all below. */
const char *sim_quota_begin(struct sim_quota *quota, struct sim_operator *op);
/* A pause that is not the nemesis's begins. */
void sim_quota_paused(struct sim_quota *quota, const struct sim_node *node, uint64_t ms);
/* Before the drain: a last specification, under which any backlog is received in time. */
const char *sim_quota_end(struct sim_quota *quota, struct sim_operator *op);
const char *sim_quota_judge(struct sim_quota *quota, const struct sim_nemesis *nemesis,
    const struct sim_clients *clients, struct sim_quota_figures *out);

void sim_quota_add(struct sim_quota_figures *sum, const struct sim_quota_figures *figures);
void sim_quota_print(const struct sim_quota_figures *figures, FILE *out);
