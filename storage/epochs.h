/* The epochs that the metadata service has issued, as the watch tells them. A fence is never
 * lowered, so one invented epoch would close a shard for ever: a higher one is not believed.
 *
 * An owner may hear of its epoch before we do. Its request then waits here for the row, and those
 * that follow from the same node wait behind it, so their order stays.
 *
 * A silent metadata service stops no data path: while nothing is heard of it, an epoch may be
 * EPOCHS_AHEAD_MAX above the last one known. A shard gets over that by being acquired so often. */
#pragma once

#include "net/proto/meta_rpc.h"
#include "net/rpc/rpc_server.h"

#define EPOCHS_WAIT_MS    250u
#define EPOCHS_SILENCE_MS 1500u /* a watch says something twice a second */
#define EPOCHS_AHEAD_MAX  16u

struct epochs_waiter {
    struct rpc_request *request;                    /* in; its `context` and `on_cancel` are used */
    bool (*is_ready)(struct epochs_waiter *waiter); /* in: are its epochs issued? */
    void (*done)(struct epochs_waiter *waiter, bool is_ready); /* in: last touch */

    /* private */
    struct epochs *epochs;
    uint64_t until_ns;
    struct epochs_waiter *prev, *next;
};

struct epochs { /* zeroed, with `env` */
    struct env *env;

    /* private */
    struct epochs_shard *shards;
    struct epochs_waiter *waiters;
    uint64_t heard_ns;
    uint64_t refused_count;
    struct env_timer timer;
};

void epochs_deinit(struct epochs *epochs); /* nobody waits */
void epochs_on_row(struct epochs *epochs, const struct meta_row *row);
void epochs_on_index(struct epochs *epochs); /* after the rows of each item of the watch */
bool epochs_is_issued(struct epochs *epochs, struct shard_id shard, uint64_t epoch);
/* `done` comes at once where there is nothing to wait for. */
void epochs_admit(struct epochs *epochs, struct epochs_waiter *waiter);
