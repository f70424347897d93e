/* The state that the metadata client's calls (meta_client.c) and its watch (meta_client_watch.c)
 * share. */
#pragma once

#include "net/rpc/meta_client_scope.h"

#define PLACES_MAX META_CLIENT_PLACES_MAX

/* Where a metadata node is, or is said to be. */
struct place {
    struct rpc_client *client; /* NULL: this one is free */
    struct env_address address;
    struct uuid node; /* whose row has this address; zero: nobody's that we know */
    bool is_given;    /* in the options */
    bool is_down;     /* refused, or lost and not back yet */
    bool is_retired;  /* not asked any more; freed when no call is there */
};

struct meta_client_watcher {
    const struct meta_client_watch_handlers *handlers;   /* borrowed; NULL: no watch */
    void (*on_revoked)(struct bytes why, void *context); /* or NULL */
    bool with_secrets;
    struct meta_scope scope;
    bool asking;          /* `call` is in flight */
    bool in_snapshot;     /* between BEGIN and END */
    uint64_t index;       /* reached; 0: nothing yet */
    uint64_t history;     /* of it */
    uint64_t whole_index; /* the last that was reached, also while a snapshot is broken off */
    uint32_t target;
    uint32_t refused_count; /* streams in a row that could not be read */
    enum status said;       /* why, as logged last */
    uint64_t said_at_ns;
    struct rpc_call call;
    struct env_timer timer; /* asking: silence; else: when to ask again */
};

struct meta_client {
    struct env *env;
    struct meta_client_options options;
    struct place places[PLACES_MAX];
    uint32_t client_count; /* not closed yet */
    uint32_t leader;       /* the place that is asked first */
    bool has_news;         /* the watch has changed places since on_addresses was told */
    uint64_t copied_ns;    /* when the other voters were sent a renewal last */
    struct env_timer sweep;
    struct meta_client_call *calls;
    struct meta_client_watcher watch;
    bool closing;
    void (*closed)(void *context);
    void *closed_context;
};

static inline bool place_is_asked(const struct place *place)
{
    return place->client != NULL && !place->is_retired;
}

/* Returns the index of the place to ask after `asked`, preferring one that is not down. */
uint32_t meta_client_address_after(const struct meta_client *meta, uint32_t asked);
/* Adds or retires a place according to a node's row. */
void meta_client_places_on_node(struct meta_client *meta, const struct meta_node *node);
/* Reports the current addresses to the callback on_addresses. */
void meta_client_places_tell(struct meta_client *meta);
/* Restarts the watch at the next address after a back-off.
 * Precondition: the watch has no call in flight. */
void meta_client_watch_retry(struct meta_client *meta);
