/* A voter's part in the events and the audit besides applying (state/fsm_events.c): it answers who
 * reads them, and as the leader it has noted what no entry of the log would show. A note is an
 * entry of its own, so a leader that ends at that moment loses it. No change depends on one. */
#pragma once

#include "net/proto/events.h"
#include "net/proto/meta_rpc.h"
#include "net/rpc/rpc_server.h"

struct metadata_node;

struct events_service {
    uint64_t noted_term; /* that this voter leads in it is noted, or about to be */
    uint32_t inflight_count;
};

/* The rpc_handler of EVENTS_READ; the context is the metadata node. */
void events_service_on_read(struct rpc_request *request, void *context);
/* Now and then: a new leader says so. */
void events_service_look(struct metadata_node *node);
/* For the audit: an operator takes a backup. */
void events_service_backup(struct metadata_node *node, struct uuid caller, uint32_t secret_count);
/* For the audit: a command with a caller ended before it reached the log. */
void events_service_refused(
    struct metadata_node *node, const struct meta_command *command, enum status status);
/* For the audit: an operator's call that is no command (enum events_action) has its outcome. */
void events_service_operated(struct metadata_node *node, const struct tls_peer *peer,
    uint16_t action, struct uuid subject, enum status status);
