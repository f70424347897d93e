/* The leader's duties for capacity. It answers the compute nodes' reports with their shares, sums
 * the usage in them, and once a second gives each instance's need to the rules (elastic.h); what
 * they decide becomes a command. Where a provisioner brings nodes (autoscaler.h), a threshold rises
 * once they serve. All that it knows besides the rows begins anew with each term. */
#pragma once

#include "meta/capacity/core/shortage.h"
#include "meta/propose.h"
#include "meta/reconcile.h"
#include "net/rpc/rpc_server.h"

struct meta_config;
struct scaler;

struct capacity_rules scaler_rules(const struct meta_config *config);

/* It works while `reconcile` leads. All is borrowed. */
struct scaler *scaler_create(struct env *env, struct propose *propose, struct reconcile *reconcile,
    const struct meta_config *config);
void scaler_stop(struct scaler *scaler);
void scaler_destroy(struct scaler *scaler); /* stopped, no command in flight */

/* META_SHARES and META_USAGE. OK: it is answered; else that is left to the caller. */
MUST_USE enum status scaler_on_report(struct scaler *scaler, struct rpc_request *request);
MUST_USE enum status scaler_on_usage(struct scaler *scaler, struct rpc_request *request);
/* NULL: we do not lead. */
const struct usage *scaler_usage(struct scaler *scaler);
/* Returns how many compute nodes serve, or can be started. */
uint32_t scaler_node_limit(struct scaler *scaler);
/* A follower knows of no shortage. */
void scaler_shortages(struct scaler *scaler, struct shortages *out);
/* Compute nodes that a provisioner should have brought have not come. */
bool scaler_is_late(const struct scaler *scaler);
