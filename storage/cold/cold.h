/* Cold segments: a storage node's use of the cluster's bucket. Without a bucket, nothing here runs.
 *
 *   cold_upload.c   one replica uploads a sealed segment, reads it back, and commits the upload
 *   cold_drop.c     each replica drops its blocks later, and fetches them again for a detach
 *   cold_read.c     any replica answers reads from the bucket
 *   cold_audit.c    finds damaged objects
 *   cold_sweep.c    one node deletes obsolete objects
 *   cold_point.c    stores the manifests of restore points, and cold_tail.c their newest blocks
 *
 * Invariants:
 *  1. A replica drops blocks only after the upload is committed, its locator is durable, and
 *     segment_store_cold_judge() has its proof that the objects are intact.
 *  2. Objects never change, and a missing row alone deletes nothing.
 *  3. No answer of the bucket makes a reader skip a block, until an operator accepts that loss. */
#pragma once

#include "net/rpc/rpc_server.h"
#include "storage/segments/segment_store.h"

struct cold;
struct storage_config;
struct storage_meta_client;

/* All arguments here are borrowed until cold_close(). */
struct cold *cold_create(struct segment_store *store, const struct storage_config *config);
void cold_on_row(struct cold *cold, const struct meta_row *row);
/* Precondition: the store serves. */
void cold_start(struct cold *cold, struct storage_meta_client *meta, struct rpc_server *server);
/* Reads all objects of this node's segments, except those that another replica reads first. */
void cold_audit_all(struct cold *cold);
bool cold_is_failing(const struct cold *cold);
void cold_metrics(const struct cold *cold, struct storage_metrics *out);
void cold_close(struct cold *cold, void (*closed)(void *context), void *context);
/* Precondition: it is closed, and so are the store, the server and the metadata client. */
void cold_destroy(struct cold *cold);
