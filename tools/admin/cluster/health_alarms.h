/* Asks the compute nodes for the details of their alarms: which groups lose messages or are about
 * to (net/proto/loss.h), and which instances hit a ceiling (net/proto/ceiling.h). */
#pragma once

#include "meta/health/core/health.h"
#include "tools/admin/admin_meta.h"

/* Sets facts->losses, which live as long as the view. It asks only the nodes whose gauges show an
 * alarm, and waits at most `limit_ms` for each. Precondition: the nodes have been probed. */
void health_losses_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts);
/* The same for facts->ceilings. */
void health_ceilings_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts);
