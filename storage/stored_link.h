/* A storage node's reports of its space to the metadata leader (net/proto/space.h), about one a
 * second. Nothing is kept for one that fails. And how much was copied to it from other nodes,
 * for its row: what it has not told when it ends is not counted. */
#pragma once

#include "net/meta_client.h"
#include "storage/segment_store.h"

struct stored_link {
    struct env *env;             /* in: borrowed, as all below */
    struct meta_client *meta;    /* in */
    struct segment_store *store; /* in */
    struct uuid node;            /* in */

    /* private */
    struct meta_client_call call;
    uint8_t *report; /* in flight */
    uint64_t next_ms;
    struct meta_client_call copied_call;
    uint64_t incarnation;                  /* 0: not registered */
    uint64_t moved_bytes, recovered_bytes; /* in earlier lives */
    uint64_t told_bytes;                   /* both, in all lives */
    uint64_t copied_next_ms;
    bool is_telling;
};

/* The answer to this life's first registration: no earlier life changes the row after it. */
void stored_link_registered(struct stored_link *link, const struct meta_node *row);
/* Often, while the node serves. A call in flight ends when the client is closed: the link has to
 * live until then. `format`: the cluster's. */
void stored_link_step(struct stored_link *link, uint32_t format);
