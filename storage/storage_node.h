/* One storage node: its directory, the segment store in it, its server and its client of meta.
 * Everything goes through the env; the program adds the event loop and the admin pages. It boots:
 *
 *   lock -> node.id, incarnation + 1 -> recover the journal -> what meta knows
 *        -> start the journal -> listen -> register -> activate -> serving
 *
 * A missing or damaged node.id is written after the journal is read, which names the disk. */
#pragma once

#include "net/program/node_identity.h"
#include "net/rpc/rpc_server.h"
#include "storage/storage_meta_client.h"
#include "storage/storage_service.h"

#define CONFIG_NAME storage_config
#define CONFIG_DEF  "storage/config.def"
#include "base/config/config_table.h"

struct storage_node;

struct storage_node_options {
    struct env *env;
    const struct storage_config *config; /* borrowed while the node lives */
    struct tls_context *tls;             /* borrowed; NULL: clear, tests only */
    struct uuid cluster, node;           /* of the certificate */
    /* Once, the last: OK after storage_node_stop(), else why, in a sentence for a person. */
    void (*on_stopped)(void *context, enum status status, const char *reason);
    void *context;
    /* May be NULL. The metadata nodes are others now: what --meta should say at the next start. */
    void (*on_meta)(void *meta_context, const char *addresses);
    void *meta_context;
};

/* Begins to boot at once. */
struct storage_node *storage_node_create(const struct storage_node_options *options);
/* In order: what is queued is committed and answered. At any time. */
void storage_node_stop(struct storage_node *node);
/* After on_stopped. */
void storage_node_destroy(struct storage_node *node);
/* NULL: it serves; else why not, static text. */
const char *storage_node_not_ready(const struct storage_node *node);
/* As that, but a node that is full, or whose disk has failed, has started: it serves reads. */
const char *storage_node_waits_for(const struct storage_node *node);
void storage_node_on_scrape(struct storage_node *node);
struct segment_store *storage_node_store(struct storage_node *node);
/* Returns the index of the metadata that this node has seen, or 0. */
uint64_t storage_node_watch_index(const struct storage_node *node);
