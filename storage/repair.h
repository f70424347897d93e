/* Copies that are short, or have a bad block, are made whole from the other replicas, in the
 * background: one piece at a time, with a pause between two. */
#pragma once

#include "net/proto/meta_rpc.h"
#include "net/tls_context.h"
#include "storage/segment_store.h"

struct repair;

struct repair_options {
    struct env *env;
    struct tls_context *tls;
    struct uuid cluster, node;
    struct segment_store *store; /* borrowed */
};

struct repair *repair_create(const struct repair_options *options);
/* A row of Watch: where another storage node is. */
void repair_on_node(struct repair *repair, const struct meta_node *row);
void repair_close(struct repair *repair, void (*closed)(void *context), void *context);
