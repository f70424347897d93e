/* Events and audit (--audit=1). Amid the faults an operator makes users, one by one. In the end
 * each voter's records are compared with its rows: a user is there if and only if the audit has
 * its creation, once; and a node is lost if and only if that is the last event of its life.
 * Within ten seconds each voter has every user whose creation was answered. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

#define SIM_AUDIT_USERS_MAX 512u

struct sim_audit {
    struct sim_operator *op; /* borrowed */
    struct meta_client_call call;
    struct env_timer timer;
    bool is_calling, is_stopped;
    uint32_t count;
    bool is_answered[SIM_AUDIT_USERS_MAX];
    char name[16];
    char why[200];
};

void sim_audit_start(struct sim_audit *audit, struct sim_operator *op);
void sim_audit_stop(struct sim_audit *audit);
/* With the cluster settled. NULL, or what is wrong. */
const char *sim_audit_judge(struct sim_audit *audit);
