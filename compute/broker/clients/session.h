/* Clients of this node by (instance, client id): what they are, and who is alive. Settings, a
 * heartbeat or a receive makes a session: most clients send their settings again minutes after a
 * node restarted, some never. A client lives 120 s after its last word, and for as long as its
 * telemetry is open: one that was paused goes on with the stream that it has. */
#pragma once

#include "base/env.h"
#include "compute/broker/clients/session_filters.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

struct session_table;

enum session_kind { SESSION_UNKNOWN, SESSION_PRODUCER, SESSION_PUSH, SESSION_SIMPLE };
enum session_lite { SESSION_PERHAPS_LITE, SESSION_LITE, SESSION_NOT_LITE };

/* One connection of the gateway. */
struct session_connection {
    struct session *sessions; /* borrowed: those whose last call came over it */
    bool is_proxied;          /* an HTTP/2 proxy keeps it open after its clients have gone */
};

/* The part of a client's settings that operators see. */
struct session_profile {
    uint8_t *memory;
    struct bytes hostname, subscriptions; /* in `memory`; as in struct group_member */
    size_t subscription_count;
};

struct session {
    struct instance_id instance;
    char client_id[NAME_BYTES_MAX + 1];
    enum session_kind kind;
    enum session_lite lite;      /* once it has named its type */
    bool is_told_concurrent;     /* clients choose how to consume only when they start */
    struct group_id group;       /* consumers; 0 if none */
    uint64_t request_timeout_ms; /* from settings; 3,000 */
    uint64_t seen_ns;
    bool has_sent_half;    /* it has begun a transaction at this node */
    bool has_set_offset;   /* of `group`, as a gRPC pull consumer does */
    uint64_t number;       /* never given twice: tells a session from a later one of its client */
    uint32_t poll_count;   /* receives that wait now */
    struct receive *polls; /* those receives */
    uint32_t held_count;   /* messages that a push consumer has */
    uint64_t held_ns;      /* when a part of them was last forgotten */
    struct session_filters filters;
    uint64_t busy_until_ns; /* a simple consumer may work on its last messages until then */
    /* The gateway's, for operators: of its last call's connection. */
    uint64_t connection;
    char address[56], language[16], version[24];
    void *telemetry; /* the gateway's streams of this client, newest first, or NULL */

    const struct session_profile *profile;  /* of the newest stream, or NULL */
    struct transaction_producer *producers; /* the streams that take transaction checks */

    /* private */
    struct session_connection *open; /* borrowed: that connection; NULL: it is closed */
    struct session *open_prev, *open_next;
};

/* A session outlives its client's connections, in case the client comes back. */
static inline bool session_is_connected(const struct session *session)
{
    return session->open != NULL || session->telemetry != NULL || session->poll_count > 0;
}

struct session_table *session_table_create(struct env *env, uint32_t limit);
void session_table_destroy(struct session_table *table);
/* Finds or makes; NULL when the table is full (OVERLOAD). Marks it seen. */
struct session *session_touch(
    struct session_table *table, struct instance_id instance, struct bytes client_id);
struct session *session_find(
    struct session_table *table, struct instance_id instance, struct bytes client_id);
void session_remove(struct session_table *table, struct session *session);
/* The session's last call came over this connection. */
void session_attach(struct session *session, struct session_connection *connection);
void session_connection_close(struct session_connection *connection);
/* Called each 5 s. Drops the sessions that were silent for 120 s and have no telemetry. Behind a
 * proxy, a client that has missed a heartbeat no longer counts as connected. */
void session_sweep(struct session_table *table);
/* Removes the oldest session that has no connection and holds nothing, of the taker or of an
 * instance with more sessions. Returns false if it finds none. */
bool session_drop_idle(struct session_table *table, struct instance_id taker);
void session_each(struct session_table *table,
    void (*visit)(struct session *session, void *context), void *context);
uint32_t session_count(const struct session_table *table);
uint32_t session_count_of(struct session_table *table, struct instance_id instance);
