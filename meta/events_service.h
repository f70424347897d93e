/* A voter's part in the events and the audit besides applying (state/fsm_events.c): it answers who
 * reads them, and as the leader it has noted what no entry of the log would show. A note is an
 * entry of its own, so a leader that ends at that moment loses it. No change depends on one. */
#pragma once

#include "meta/reconcile.h"
#include "net/proto/events.h"
#include "net/proto/meta_rpc.h"
#include "net/rpc/rpc_server.h"

struct events_service {
    /* in: all is borrowed */
    struct env *env;
    struct store *store;
    struct propose *propose;
    const struct reconcile *reconcile;
    const char *name; /* of this voter */

    /* private */
    uint64_t noted_term; /* that this voter leads in it is noted, or about to be */
    uint32_t inflight_count;
};

/* The rpc_handler of EVENTS_READ; the context is the events_service. */
void events_service_on_read(struct rpc_request *request, void *context);
/* Now and then: a new leader says so. */
void events_service_look(struct events_service *events);
/* The leader has requested storage nodes. */
void events_service_storage_scaled(
    struct events_service *events, uint32_t from_count, uint32_t to_count, const char *reason);
/* For the audit: an operator takes a backup. */
void events_service_backup(
    struct events_service *events, struct uuid caller, uint32_t secret_count);
/* For the audit: a command with a caller ended before it reached the log. */
void events_service_refused(
    struct events_service *events, const struct meta_command *command, enum status status);
/* For the audit: an operator's call that is no command (enum events_action) has its outcome. */
void events_service_operated(struct events_service *events, const struct tls_peer *peer,
    uint16_t action, struct uuid subject, enum status status);
