/* A topic is deleted amid the faults (--deletions=1). Such a run has a story of its own.
 *
 * Two topics are filled one after the other, and the storage limit is set below what they take. The
 * larger one is deleted. By the seed it lies at the beginning of the logs or behind the other, and
 * is smaller or larger than the limit. With --sleep_ms the instance sleeps meanwhile.
 *
 * Within a minute of the heal, and again after a power cut of all nodes:
 *
 * - the limit and the bill count the other topic, plus the deleted bytes beyond one limit;
 * - the disks have let the deleted topic go, if it lay at the beginning;
 * - the metrics show the other topic's lag exactly once, also while the instance sleeps.
 *
 * At the end an auditor reads every acknowledged message of the other topic.
 *
 * With --deletions=2 the topic is purged instead. At the end it gets new messages, and the same
 * request comes once more, which must remove none of them. With --deletions=3 the topic gets a
 * retention of one minute. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"

/* Sets the options that the story needs. */
void sim_space_draw(struct sim_options *options);
/* The whole story. False: `why` says what is wrong. */
bool sim_space_run(struct sim_operator *op, struct sim_nemesis *nemesis,
    struct sim_clients *clients, char *why, size_t why_bytes);
