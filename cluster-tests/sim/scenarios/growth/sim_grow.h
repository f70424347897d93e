/* The instance grows amid the faults (--grow=1). An operator adds shards, queues and a topic, and
 * may consent to more queues for classic producers. The leader doubles topics with TOPIC_GROW, at
 * times that the seed draws, and the shipped code opens their queues. A second instance grows too,
 * so that the ids of their shards interleave. It is deleted after the heal.
 *
 * In runs that kill nodes, leaders also die between a growth and its opening. In runs that cut
 * links, a compute node also stops hearing the voters just before a growth.
 *
 * With --grow=2, the cluster begins before FORMAT_GROWTH, and is finalized amid the faults.
 *
 * The world's option `shards` follows the instance. sim_grow_model.h lists the checks. */
#pragma once

#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow_model.h"

#define SIM_GROW_UPGRADED   2u /* a value of --grow */
#define SIM_GROW_SHARDS_MAX 8u
#define SIM_GROW_QUEUES_MAX 16u /* only the autoscaler gives a topic more */

struct sim_grow;

void sim_grow_draw(struct sim_options *options);
void sim_grow_configure(const struct sim_options *options, struct meta_config *config);
/* Adapts the row with which a topic is created. */
void sim_grow_fill(const struct sim_options *options, uint32_t topic, struct meta_topic *row);
/* Returns true if the set-up leaves this topic out, because it is created amid the faults. */
bool sim_grow_is_late(const struct sim_options *options, uint32_t topic);

/* Draws the steps, and adds their faults to the nemesis. Returns NULL without the option, which
 * the functions below accept. Precondition: the instance does not exist yet. */
struct sim_grow *sim_grow_create(struct sim_operator *op, struct sim_nemesis *nemesis);
/* Precondition: the operator is closed. */
void sim_grow_destroy(struct sim_grow *grow);
/* Takes the steps that are due, and returns the time of the next call. */
uint64_t sim_grow_step(struct sim_grow *grow, uint64_t now_us);
/* After the heal: makes up for steps that the faults have prevented, and waits until the queues are
 * open and in use. Returns NULL, or what has made no progress. */
const char *sim_grow_end(struct sim_grow *grow);
