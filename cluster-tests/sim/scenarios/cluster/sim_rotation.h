/* Two operators rotate one user's secret at the same time, and each keeps the previous secret. Some
 * of their commands are dry runs. What must hold:
 *  - each rotation keeps the secret that it has replaced, so no two keep the same one
 *  - a dry run's secret never becomes valid
 *  - compute nodes end with the two secrets of the last rotation */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

#define SIM_ROTATION_COUNT_MAX 128
#define SIM_ROTATION_BYTES     32

struct sim_rotator {
    struct sim_rotation *rotation;
    struct env_timer timer;
    struct meta_client_call call;
    bool is_calling;
    char given[SIM_ROTATION_BYTES];
};

struct sim_rotation {
    struct sim_operator *op; /* borrowed; NULL: it has not begun */
    struct prng prng;
    struct sim_rotator rotators[2];
    bool is_stopped, has_user;
    uint32_t serial, kept_count;
    char kept[SIM_ROTATION_COUNT_MAX][SIM_ROTATION_BYTES];
    uint64_t last_ms; /* of the last rotation, whose secrets follow */
    char current[SIM_ROTATION_BYTES], old[SIM_ROTATION_BYTES];
    const char *why; /* NULL, or what is wrong */
};

void sim_rotation_begin(struct sim_rotation *rotation, struct sim_operator *op);
/* Begins no further command. Returns true when all are answered. */
bool sim_rotation_stop(struct sim_rotation *rotation);
void sim_rotation_check_view(struct sim_rotation *rotation, const struct sim_node *node);
void sim_rotation_end(struct sim_rotation *rotation);
