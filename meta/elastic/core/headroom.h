/* Core. Computes how many compute nodes a pool needs for one of the limits that each node has, such
 * as connection-limit. The use of all nodes is added up, as if it could be spread evenly.
 *
 * More nodes do not always help: a gRPC client connects to every node in its routes, so the sum may
 * grow with each new node. The need therefore stays within a bound until the average use has really
 * fallen. A single full node among idle ones asks for nothing either. */
#pragma once

#include "net/proto/pool.h"

#define HEADROOM_SECONDS        10u  /* for which a use must last */
#define HEADROOM_HIGH           700u /* thousandths: a higher average use adds nodes */
#define HEADROOM_LOW            600u /* a node leaves only if the average stays at or below this */
#define HEADROOM_RELIEF_SECONDS 90u  /* until clients have found a new node */

/* It starts zeroed. */
struct headroom {
    uint32_t sums[HEADROOM_SECONDS]; /* a ring */
    uint64_t second_count;
    uint32_t node_count;       /* of the last second */
    uint32_t relieved_seconds; /* in a row with an average use of at most HEADROOM_HIGH */
    uint32_t base_count;       /* the nodes that last sufficed; 0: none has served yet */
};

/* `sum` is the use of the `node_count` serving nodes, in thousandths of one node's limit. */
void headroom_second(struct headroom *headroom, uint32_t sum, uint32_t node_count);
/* Returns the number of nodes that the use asks for. */
uint32_t headroom_need(const struct headroom *headroom);
/* Returns the number of nodes that a scale-in must leave. */
uint32_t headroom_keep(const struct headroom *headroom);
