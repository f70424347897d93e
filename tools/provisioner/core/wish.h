/* Core: what the cluster wants of a provisioner, gathered from the rows of a watch. */
#pragma once

#include "net/proto/meta_rpc.h"

#define WISH_NODES_MAX 1024u

struct wish {
    bool is_whole;       /* a snapshot has ended: nothing is done by half of one */
    uint8_t provisioner; /* enum pool_provisioner */
    struct uuid cluster;
    struct pool_names desired;
    /* Nodes that serve, or forward for their clients. A name may have had several rows. */
    struct {
        uint32_t id, ordinal;
    } running[WISH_NODES_MAX];
    uint32_t running_count;
    uint32_t storage_count; /* see wish_storage_count() */
};

/* True: the row concerns a provisioner. */
bool wish_take(struct wish *wish, const struct meta_row *row);
/* How many pods a StatefulSet needs whose ordinals start at 1. It can only cut from the end, so a
 * node that is not wanted keeps its pod while a higher one is needed. 0: the cluster names none. */
uint32_t wish_replicas(const struct wish *wish);

/* Takes the outcome of a call of META_STORAGE_WISH. A failed call leaves no wish. */
void wish_take_storage(struct wish *wish, enum status status, struct bytes answer);
/* The total number of storage nodes that the leader wants, or 0 for no wish. The wish ends when the
 * nodes have joined, and a new leader may not renew it. So it is never a reason to stop a node. */
uint32_t wish_storage_count(const struct wish *wish);

/* A container's template for one node: ${name}, ${token} and ${port:P} (P + 100 (ordinal - 1), as
 * nodes on one host count) are put in. NULL, or what is wrong with it. */
const char *wish_expand(struct bytes text, uint32_t ordinal, const char *token, struct writer *out);
