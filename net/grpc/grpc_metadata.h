/* The values of the request headers that a server's handlers ask for. A client sends the same ones
 * with most of its calls, so those calls share one copy. */
#pragma once

#include "net/grpc/h2.h"

#define GRPC_METADATA_MAX 8

struct grpc_metadata {
    size_t size_bytes;                      /* of all of it */
    struct bytes values[GRPC_METADATA_MAX]; /* base NULL: there was no such header */

    /* private */
    uint32_t refs;
};

/* A reference to a copy of `values`, or NULL: no memory. *last is the connection's own reference to
 * its newest, or NULL. */
struct grpc_metadata *grpc_metadata_take(
    struct mem *mem, struct grpc_metadata **last, const struct bytes *values, unsigned count);
void grpc_metadata_drop(struct mem *mem, struct grpc_metadata *metadata); /* NULL is fine */
