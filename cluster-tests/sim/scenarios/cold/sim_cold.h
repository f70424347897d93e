/* With --bucket=1, segments are small and move to a simulated bucket during the usual faults.
 *
 * The bucket stops, refuses, slows down and answers wrongly. It corrupts some uploads, and deletes,
 * corrupts or archives stored objects. Its credentials rotate. An operator runs the shipped `bucket
 * set` and `bucket detach`, and may be killed in them. sim_cold_ledger.h, sim_cold_copies.c and
 * sim_cold_points.c have the invariants of each moment.
 *
 * All functions accept NULL. Those that return a text return NULL, or what is wrong. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_ledger.h"

struct sim_cold;

void sim_cold_draw(struct sim_options *options);
void sim_cold_configure(const struct sim_options *options, struct storage_config *config);
/* Returns NULL without --bucket. */
struct sim_cold *sim_cold_create(struct sim_operator *op);
/* Stops the nodes, because they point to the bucket. */
void sim_cold_destroy(struct sim_cold *cold, struct sim_cold_figures *out);
void sim_cold_on_start(struct sim_cold *cold, struct sim_node *node);
void sim_cold_look(struct sim_cold *cold);

/* Injects the faults that are due. Returns when the next one is. */
uint64_t sim_cold_step(struct sim_cold *cold, uint64_t now_us);
void sim_cold_heal(struct sim_cold *cold);
/* Returns true if stale metadata has forgotten a bucket that has the only copy of some blocks. */
bool sim_cold_is_forgotten(const struct sim_cold *cold);
/* Starts `bucket set` for such a bucket, as the runbook advises, and does not wait. */
void sim_cold_set_again(struct sim_cold *cold);
/* The operator follows the runbook: it sets the bucket again, and puts reported objects back. */
void sim_cold_mend(struct sim_cold *cold);
/* Damage must be found, and be repaired where a copy exists. Uploads and drops must catch up. All
 * shards must then fail over while the bucket is down. Some runs end with a detach. */
const char *sim_cold_settle(struct sim_cold *cold);
/* In some runs, every GET fails with 404 for a while. Readers must wait, and skip nothing. */
void sim_cold_hide(struct sim_cold *cold);
/* Long after the retention, no object may be left. */
const char *sim_cold_expired(struct sim_cold *cold);
/* Deletes the instance. Its objects must stay while the marker is foreign, and must go later. */
const char *sim_cold_end(struct sim_cold *cold);
