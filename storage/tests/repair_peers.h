/* Stands in for net/rpc/rpc_peers.c: the other replicas, 8 and 9, answer with blocks made by
 * hand. */
#pragma once

#include "storage/tests/segment_store_fixture.h"

#define PEERS_CALLS_MAX 8

struct peers_call {
    struct env_timer timer;
    struct rpc_call *call; /* NULL: free */
    struct storage_read_request request;
    uint32_t peer;
};

struct repair_peers {
    const struct fixture_append *what; /* all segments have such blocks */
    bool is_up[2];
    enum status status[2];
    bool is_other[2];   /* it gives blocks that are not ours */
    int total_error[2]; /* of the size that its items name */
    uint64_t answer_ms;
    uint32_t call_count, asked_count[2], most_at_once;

    /* private */
    struct env *env;
    struct peers_call calls[PEERS_CALLS_MAX];
    struct env_timer timer;
    void (*closed)(void *context);
    void *closed_context;
};

extern struct repair_peers peers;
