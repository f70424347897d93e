/* A watcher that chooses its voter, and reads only the first item of each stream. It shows whether
 * a voter offers an older state than the one that the watcher has seen. */
#pragma once

#include "meta/tests/voters_fixture.h"

struct voters_watch {
    struct voters_fixture *fixture;
    struct rpc_client *client;
    struct rpc_call call;
    uint64_t from_index;
    bool is_asking, is_closed;
    unsigned served_count, refused_count;
    unsigned older_count; /* of the served ones */
};

void voters_watch_open(struct voters_watch *watch, struct voters_fixture *fixture, unsigned number);
void voters_watch_close(struct voters_watch *watch);
/* Does nothing while an earlier request waits for its answer. */
void voters_watch_ask(struct voters_watch *watch, uint64_t from_index);
