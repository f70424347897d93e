/* The leader's duty that grows topics without a command. It finds the instances that have an
 * overloaded shard, a scale-out that their shards stop, or a shard that will fill. It shows their
 * topics' rates to the rules (meta/capacity/core/growth_plan.h), and proposes what those decide.
 * opener.h finishes each growth. All of its state begins anew with each term. */
#pragma once

#include "meta/capacity/core/growth_alarm.h"
#include "meta/elastic/scaler.h"
#include "meta/space.h"

struct grower;

/* It works while `reconcile` leads. All arguments are borrowed. */
struct grower *grower_create(struct reconcile *reconcile, struct scaler *scaler,
    struct space *space, const struct meta_config *config);
void grower_stop(struct grower *grower);
/* Precondition: it is stopped, and no command is in flight. */
void grower_destroy(struct grower *grower);

/* Handles TOPIC_RATES_REPORT. The caller answers if this fails. */
MUST_USE enum status grower_on_report(struct grower *grower, struct rpc_request *request);
/* A follower has no alarms. */
const struct growth_alarms *grower_alarms(struct grower *grower);
