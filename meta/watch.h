/* Watch: each node follows the state by one stream: a snapshot, then what changed, with the applied
 * index. A bounded ring of recent changes serves all watchers; who falls out of it gets a snapshot
 * again, so nobody is queued for. The snapshot is read in pieces between turns: rows that change
 * meanwhile are in the ring and follow before SNAPSHOT_END. An index counts within the history of
 * one start: a node that was restored from a backup goes through old indexes again, with other
 * changes. Secrets go to compute nodes that ask. These get only the segments whose replicas have
 * changed. A watcher may limit its snapshot to one instance (net/proto/meta_scope.h). */
#pragma once

#include "meta/security/seal_row.h"
#include "meta/state/store/store.h"
#include "net/rpc/rpc_server.h"

#define WATCH_WATCHERS_MAX 1024

struct watch;

struct watch_options {
    struct env *env;
    struct store *store;                /* borrowed */
    uint64_t ring_bytes;                /* of recent changes */
    uint64_t (*time_ms)(void *context); /* cluster time */
    bool (*is_alone)(void *context);    /* this voter has heard of no leader for a while */
    /* False: the state may be older than one that a watcher has seen. May be NULL. */
    bool (*is_trusted)(void *context, bool has_state);
    /* Opens sealed secrets. Not OK: who wants them has to ask another voter. */
    enum status (*open)(void *context, struct meta_row *row, struct seal_row_scratch *scratch);
    void *context;
};

struct watch *watch_create(const struct watch_options *options);
void watch_destroy(struct watch *watch); /* no watcher is left */
/* Index of the last command that watchers are told of: entries that are no commands have none. */
uint64_t watch_index(const struct watch *watch);
/* What one command changed at `index` (rows may be 0); before the state machine commits. */
void watch_publish(struct watch *watch, uint64_t index, const struct store_changes *changes);
/* The store holds another state than what was published led to: all begin again. */
void watch_restart(struct watch *watch);
/* True if the request's sender has seen a higher index than this voter has published. */
bool watch_is_behind(const struct watch *watch, const struct rpc_request *request);
/* Takes the request: answers it when the watcher goes. A watcher that is ahead is refused, unless
 * `is_current` says that this voter has every committed command. */
void watch_begin(struct watch *watch, struct rpc_request *request, bool is_current);
void watch_stop(struct watch *watch); /* answers all, takes no more */
/* All go elsewhere: this voter hears of nothing new. */
void watch_send_away(struct watch *watch);
/* The same, and none is taken while it lasts: the state is not to be believed. */
void watch_suspend(struct watch *watch, bool is_suspended);
uint32_t watch_count(const struct watch *watch);
uint64_t watch_snapshot_count(const struct watch *watch);
