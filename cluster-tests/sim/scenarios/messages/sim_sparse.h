/* Readers that want a small part of the log (--sparse=1). The first topic is busy, and the others
 * are quiet. Tags are rare (sim_filter.h), the cache is small and runs are short. The cluster
 * begins below FORMAT_READS, and is finalized amid the faults.
 *
 * The gRPC consumers work only now and then, so they read from storage, and the history checker
 * judges them and the searches. Classic clients pull each queue from random offsets with random tag
 * filters. Their answers must equal a full scan of the replicas.
 *
 * A run fails unless readers have used each kind of hint. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

struct sim_sparse;

/* Sets the options that the scenario needs. */
void sim_sparse_draw(struct sim_options *options);
/* Returns a producer's average pause between two sends. */
uint64_t sim_sparse_think_ms(const struct sim_process *producer);
/* Returns true if a consumer lets its backlog grow. Its timer is set then. */
bool sim_sparse_rests(struct sim_process *consumer);

/* Returns NULL without the option. The other functions accept that, and return NULL or what is
 * wrong. That text is valid until the destroy. */
struct sim_sparse *sim_sparse_start(struct sim_operator *op, struct sim_clients *clients);
/* After the heal: runs until each kind of hint was used, and each classic client has made more
 * progress. Then it stops these clients. */
const char *sim_sparse_end(struct sim_sparse *sparse);
/* Precondition: the history has the messages of the replicas. */
const char *sim_sparse_judge(struct sim_sparse *sparse);
void sim_sparse_destroy(struct sim_sparse *sparse);
