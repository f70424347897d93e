/* A storage node's reports of its space to the metadata leader (net/proto/space.h), about one a
 * second. Nothing is kept for one that fails. */
#pragma once

#include "net/stub_meta.h"
#include "storage/depot.h"

struct stored_link {
    struct env *env;        /* in: borrowed, as all below */
    struct stub_meta *meta; /* in */
    struct depot *depot;    /* in */
    struct uuid node;       /* in */

    /* private */
    struct stub_meta_call call;
    uint8_t *report; /* in flight */
    uint64_t next_ms;
};

/* Often, while the node serves. A call in flight ends when the stub is closed: the link has to live
 * until then. `format`: the cluster's. */
void stored_link_step(struct stored_link *link, uint32_t format);
