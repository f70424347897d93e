/* The invariant that health is never ok while an application suffers. It holds in every run.
 *
 * Clients suffer if the cluster refuses them for a minute, with at most ten seconds between two
 * refusals. Quotas and caps do not count. An error of the node counts only while no send succeeds,
 * because unrelated faults follow each other in a long run. The shipped health check must then
 * name their instance, with a cause and a remedy. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "meta/health/core/health.h"

#define SIM_SUFFERING_MS 60000u

/* `instance` is borrowed. */
struct sim_suffering *sim_suffering_create(struct sim_clients *clients, const char *instance);
void sim_suffering_destroy(struct sim_suffering *suffering);
/* A call has got a message, or has ended with that code of gRPC. */
void sim_suffering_on_message(struct sim_process *process, struct bytes message);
void sim_suffering_on_end(struct sim_process *process, int code);
/* Returns NULL, or how the invariant was broken. */
const char *sim_suffering_verdict(const struct sim_suffering *suffering);
/* Returns how often the invariant was checked. */
uint32_t sim_suffering_check_count(const struct sim_suffering *suffering);

/* Runs the health check to its end, and returns its report, which lasts until the next call. */
const struct health_report *sim_suffering_look(struct sim_suffering *suffering);
/* Returns true if a warning of that kind names the instance, and has a remedy. HEALTH_KIND_COUNT
 * stands for any kind. */
bool sim_suffering_names(
    const struct health_report *report, enum health_kind kind, const char *instance);
