/* TLS of a simulated run: one CA, a certificate for each life of a node, and OpenSSL's generator
 * taken from the seed, so that a handshake is a function of it. In a clear run all of it is NULL.
 */
#pragma once

#include "cluster-tests/sim/harness/sim_world.h"

bool sim_tls_is_on(const struct sim_world *world);
void sim_tls_open(struct sim_world *world);
void sim_tls_close(struct sim_world *world);
/* From the memory of the node's life. */
struct tls_context *sim_tls_internal(struct sim_node *node);
struct tls_context *sim_tls_public(struct sim_node *node);
/* An operator's identity for a program on `env`; NULL without TLS. */
struct tls_context *sim_tls_operator(struct sim_world *world, struct env *env);
/* One more identity on the operator's machine; NULL without TLS. */
struct tls_context *sim_tls_other(struct sim_world *world, enum tls_role role, struct uuid uuid);
