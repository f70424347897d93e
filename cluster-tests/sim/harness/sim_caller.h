/* A gRPC client for a program that blocks (sim_program.h). It makes one call at a time, repeats
 * none, and connects to another compute node after a failure. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_program.h"

#define SIM_CALLER_BATCH_MAX   8u
#define SIM_CALLER_ANSWERS_MAX (SIM_CALLER_BATCH_MAX + 4)

struct sim_caller {
    struct sim_world *world; /* in, borrowed: the cluster of the next connection */
    const char *access_key;  /* in, borrowed */

    /* private */
    struct sim_program *program;
    struct prng *prng;
    struct sim_connection *connection;
    struct arena arena;
    const ProtobufCMessageDescriptor *descriptor;
    ProtobufCMessage *answers[SIM_CALLER_ANSWERS_MAX];
    uint32_t answer_count;
    bool is_calling, has_failed;
};

/* The caller lives in the program's memory. `prng` is borrowed, and chooses the compute nodes. */
struct sim_caller *sim_caller_create(
    struct sim_program *program, struct sim_world *world, struct prng *prng);
/* Returns the public port of a random compute node. */
struct env_address sim_caller_gateway(struct sim_world *world, struct prng *prng);
/* Makes a call whose answer does not matter. The messages of the last receive stay valid. */
void sim_caller_call(struct sim_caller *caller, const char *method, const ProtobufCMessage *request,
    const ProtobufCMessageDescriptor *descriptor);
/* Sends a message whose body is its id. Returns true if the send was acknowledged. */
bool sim_caller_send(struct sim_caller *caller, char *topic, V2(SystemProperties) * system);
/* Returns the number of messages in `out`. They are valid until the next send or receive. */
uint32_t sim_caller_receive(struct sim_caller *caller, char *topic, char *group,
    const V2(Message) * out[SIM_CALLER_ANSWERS_MAX]);
