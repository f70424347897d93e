/* A storage node's line to meta: follows the Watch (seals, trims, tombstones; at boot also epochs),
 * registers this life of the node, tells every 100 ms that it lives. A meta that is silent later
 * stops nothing here. */
#pragma once

#include "net/meta_client.h"
#include "net/tls_context.h"
#include "storage/segment_store.h"

struct meta_link;

struct meta_link_options {
    struct env *env;
    const char *addresses; /* "host:port[,host:port]" */
    struct tls_context *tls;
    struct uuid cluster, node, disk;
    const char *name; /* borrowed while it lives, like all texts here */
    struct segment_store *store;
    uint64_t renew_ms;
    void (*on_snapshot)(void *context); /* once: the segment store knows what meta knows */
    void (*on_serving)(void *context);  /* registered and active, each time */
    /* Another process has this identity, or meta does not want this node. */
    void (*on_refused)(void *context, enum status status, const char *text);
    void *context;
};

/* INVALID: the addresses. Watching begins at once. */
MUST_USE enum status meta_link_create(
    const struct meta_link_options *options, struct meta_link **out);
/* Calls no callback any more; `closed` is the last. */
void meta_link_close(struct meta_link *link, void (*closed)(void *context), void *context);
/* Meta's record of this node's life: 0 if it knows none. Valid after on_snapshot. */
uint64_t meta_link_known_incarnation(const struct meta_link *link);
/* How far the node's journal had come, by the same record; 0: not told. */
uint64_t meta_link_known_journal(const struct meta_link *link);
/* From here on, for as long as it lives. `rpc`, `http` as others reach them. */
void meta_link_register(
    struct meta_link *link, uint64_t incarnation, const char *rpc, const char *http);
bool meta_link_is_active(const struct meta_link *link);
