/* The answering end of DISK_PULL (net/proto/disk.h). A block may have megabytes, and an append's
 * answer would wait behind it on the link: so blocks leave in small items, evenly. */
#pragma once

#include "net/rpc/rpc_server.h"
#include "storage/segments/segment_store.h"

struct pull;

struct pull_service {
    struct env *env;             /* in */
    struct segment_store *store; /* in: borrowed */
    uint64_t rate;               /* in: bytes a second, to all callers together */
    uint64_t sent_bytes;         /* out */

    /* private */
    struct pull *pulls; /* that have their blocks, the oldest first */
    uint32_t count;     /* with those that are being read */
    uint64_t next_ns;
    struct env_timer timer;
};

/* Until the server is closed and the store, too. */
void pull_service_attach(struct pull_service *service, struct rpc_server *server);
