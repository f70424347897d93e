/* OPERATOR_SEND (net/proto/operator_message.h): a send with a cluster certificate. This is a small
 * gateway. The messages are validated, charged to the quota and billed like those of a client. The
 * send is written into the audit first, and a failure adds a second record. */
#pragma once

#include "compute/broker/broker.h"
#include "net/rpc/rpc_server.h"

#define SEND_SERVICE_NOTES_MAX 64u

/* The caller fills in the pointer, which is borrowed, and zeroes the rest. */
struct send_service {
    struct broker *broker;

    /* private */
    uint32_t open_count, note_count;
    uint64_t notes[SEND_SERVICE_NOTES_MAX]; /* hashes of the last audit records of sends */
};

void send_service_serve(struct send_service *service, struct rpc_server *server);
