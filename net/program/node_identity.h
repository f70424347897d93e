/* Who a data directory belongs to: DIR/node.id. Written by rename, so that it is the old one or the
 * new one after a power cut; incarnation 0 says that the directory was being made and is not
 * finished.
 *
 *    0 magic        8 bytes "TIDENODE"
 *    8 version      u32 = 1, little endian as all numbers
 *   12 role         u8, enum meta_role
 *   13 cluster      16 bytes
 *   29 node         16 bytes
 *   45 disk         16 bytes
 *   61 incarnation  u64
 *   69 crc          u32, CRC-32C of the 69 bytes before
 *
 * A later version of the same size must keep the crc there, or it is taken for damage. */
#pragma once

#include "base/env.h"
#include "net/proto/ids.h"

#define NODE_IDENTITY_BYTES   73
#define NODE_IDENTITY_VERSION 1u

struct node_identity {
    uint8_t role; /* enum meta_role */
    struct uuid cluster;
    struct uuid node;
    struct uuid disk;
    uint64_t incarnation; /* counts starts */
};

void node_identity_encode(const struct node_identity *identity, uint8_t out[NODE_IDENTITY_BYTES]);
/* CORRUPT, VERSION. */
MUST_USE enum status node_identity_decode(struct bytes in, struct node_identity *out);

struct node_identity_op;
typedef void (*node_identity_cb)(struct node_identity_op *op, enum status status);

/* Zeroed before the first use; one at a time. */
struct node_identity_op {
    struct node_identity identity; /* in for write, out of read */
    void *context;                 /* the caller's */

    /* private */
    struct env *env;
    const char *directory; /* borrowed until done */
    struct env_file *file;
    struct env_req req;
    enum status status;
    bool is_in_place;
    uint8_t bytes[NODE_IDENTITY_BYTES + 1];
    char path[ENV_PATH_BYTES_MAX];
    char path_new[ENV_PATH_BYTES_MAX];
    node_identity_cb done;
};

/* NOT_FOUND, CORRUPT, VERSION, DENIED, IO. */
void node_identity_read(
    struct node_identity_op *op, struct env *env, const char *directory, node_identity_cb done);
/* Durable when done(OK). FULL, DENIED, IO. */
void node_identity_write(
    struct node_identity_op *op, struct env *env, const char *directory, node_identity_cb done);
