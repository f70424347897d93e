/* Secrets amid the faults (option `secrets`). Users are made and given new secrets all the time.
 * With 2 the cluster begins at format 8 and is finalized, and while its secrets are being sealed
 * voters lose their power and their lines. What must hold:
 *  - when a key is in force, it is durable on a majority of the voters
 *  - a secret that was given under format 9 is in no file of a voter, and no secret at all is in
 *    the rows or remembered answers at the end
 *  - an answer shows the secret that was given, and compute nodes end with each user's last one
 *  - a revoked certificate is refused at every port, also after a restart (needs TLS)
 * An invented epoch is sent to all storage nodes, too; the other checks would see a shard close. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"
#include "cluster-tests/sim/scenarios/cluster/sim_rotation.h"

#define SIM_SECRETS_USERS 96 /* more than one command seals */
#define SIM_SECRETS_BYTES 24

struct sim_secrets {
    struct sim_operator *op; /* borrowed; NULL: the option is off */
    struct prng prng;
    struct env_timer timer;
    struct meta_client_call call;
    bool is_calling, is_stopped, is_sealing; /* the last: the cluster has format 9 */
    uint32_t user, serial;
    char name[SIM_SECRETS_BYTES], given[SIM_SECRETS_BYTES]; /* of the call */
    char secrets[SIM_SECRETS_USERS][SIM_SECRETS_BYTES];     /* answered; empty: no such user */
    struct sim_rotation rotation;
    uint64_t checked_fingerprint;
    struct tls_context *thief_tls;
    struct rpc_client *thief[SIM_NODES_OF_CLUSTER];
    char why[200];
};

/* Each gives NULL, or what is wrong. Before the faults; when all has settled after them; after the
 * power cut of everything. */
const char *sim_secrets_begin(struct sim_secrets *secrets, struct sim_operator *op);
const char *sim_secrets_settle(struct sim_secrets *secrets);
const char *sim_secrets_end(struct sim_secrets *secrets);
