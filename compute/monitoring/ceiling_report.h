/* Tells the operator which instances hit a ceiling at this node (compute/quota/ceilings.h): by
 * metrics, and by the report that `tidectl cluster health` reads. */
#pragma once

#include "compute/compute_metrics.h"
#include "compute/monitoring/monitoring_sources.h"
#include "compute/quota/ceilings.h"
#include "net/rpc/rpc_server.h"

/* Both pointers are borrowed. */
struct ceiling_report {
    const struct monitoring_sources *sources;
    struct ceilings *ceilings;
};

void ceiling_report_register(struct ceiling_report *report);
void ceiling_report_serve(struct ceiling_report *report, struct rpc_server *server);
/* Asks the shards for starved groups. The node calls it every few seconds. */
void ceiling_report_sweep(struct ceiling_report *report);
/* Sets the gauges for a scrape or a probe. */
void ceiling_report_show(const struct ceiling_report *report, struct compute_metrics *metrics);
/* Adds the marks to an answer of PROBE_GAUGES. */
void ceiling_report_put(const struct ceiling_report *report, struct writer *out);
