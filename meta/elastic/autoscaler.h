/* The leader's duty for compute nodes: it shows the nodes to the rules (pools.h), and what they
 * decide becomes commands. It starts nothing: the cluster's row names the nodes that should run,
 * for a provisioner, and what exists is what registers. The scaler (scaler.h) drives it. */
#pragma once

#include "meta/elastic/core/pools.h"
#include "meta/propose.h"
#include "meta/reconcile.h"

struct meta_config;
struct autoscaler;

/* A sentence on settings that cannot be; NULL: they can. */
const char *autoscaler_check(const struct meta_config *config);

/* All is borrowed. */
struct autoscaler *autoscaler_create(struct env *env, struct propose *propose,
    struct reconcile *reconcile, const struct meta_config *config);
void autoscaler_destroy(struct autoscaler *autoscaler); /* no command in flight */
/* Of this term, or NULL: the cluster's format has no autoscaler yet. */
struct pools *autoscaler_pools(struct autoscaler *autoscaler);
/* Adds the serving nodes to the pools' current second. Precondition: the pools exist. */
void autoscaler_add_nodes(struct autoscaler *autoscaler);
void autoscaler_term_end(struct autoscaler *autoscaler);
/* Looks at the nodes, while we lead. */
void autoscaler_tick(struct autoscaler *autoscaler);
bool autoscaler_is_late(const struct autoscaler *autoscaler); /* as of the last look */
