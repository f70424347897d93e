/* The identity and the status of this compute node, which several of its parts read. */
#pragma once

#include "base/env.h"
#include "net/proto/ids.h"

struct compute_self {
    struct uuid cluster, uuid;
    uint64_t incarnation; /* assigned by the metadata service at registration */
    bool is_registered, is_stopping;
    bool has_buffered_sends; /* a graceful shutdown waits for these one-way sends */
    /* The time of the last send, receive or acknowledgement, from a client or from another node. A
     * node that shuts down waits until it is idle by this time. Heartbeats and route queries do not
     * count, because they never end at a node that a client's configuration names. */
    uint64_t used_ns;
    /* Addresses as "host:port": for clients, for other nodes, and for monitoring. */
    char advertise[ENV_HOST_BYTES_MAX + 8];
    char rpc[ENV_HOST_BYTES_MAX + 8];
    char http_address[ENV_HOST_BYTES_MAX + 8];
};
