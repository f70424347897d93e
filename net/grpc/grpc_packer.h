/* The protobuf messages of an answer as bytes, each behind its gRPC prefix: the bytes that
 * protobuf-c writes, with one walk over the fields where it needs two. */
#pragma once

#include "net/grpc/grpc.h"

#define GRPC_PACKER_SCRATCH_BYTES (32 * 1024)
#define GRPC_PACKER_LARGE_MAX     128u

/* A value that is copied only once, to its place in the answer. */
struct grpc_packer_large {
    const uint8_t *before; /* what follows it in the scratch */
    struct bytes value;
};

/* Too large for the stack. It borrows the messages until they are written. */
struct grpc_packer {
    const struct ProtobufCMessage *const *messages;
    unsigned count;
    bool is_plain; /* false: the library writes all */
    uint8_t *at;   /* the scratch is filled from its end down to here */
    size_t large_bytes;
    unsigned large_count;
    struct grpc_packer_large large[GRPC_PACKER_LARGE_MAX]; /* the last one first */
    uint8_t scratch[GRPC_PACKER_SCRATCH_BYTES];
};

/* The result is the size of all, with prefixes. */
size_t grpc_packer_prepare(
    struct grpc_packer *packer, const struct ProtobufCMessage *const *messages, unsigned count);
/* `out` has that size. */
void grpc_packer_write(const struct grpc_packer *packer, uint8_t *out);
