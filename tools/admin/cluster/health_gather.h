/* Collects the facts that health.h judges: the rows, the voters, and each node's gauges. What
 * does not answer is a fact too, so it never fails. */
#pragma once

#include "meta/health/core/health.h"
#include "tools/admin/admin_meta.h"

/* How long the check waits for a leader. An election fits into this time. */
#define HEALTH_LEADER_MS 4000u

/* `meta` is open. What *out points to lives as long as the run. */
void health_gather(struct admin_meta *meta, struct health_facts *out);
