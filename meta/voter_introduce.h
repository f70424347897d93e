/* A voter among several makes itself known as every node does: it registers with whoever leads,
 * says that it serves, and renews; it does so again when it was given up meanwhile. A life that is
 * over, or another disk under this name, is refused by the state machine and ends the voter. */
#pragma once

#include "meta/raft/raft_voters.h"
#include "net/proto/meta_rpc.h"
#include "net/meta_client.h"

struct voter_introduce;

struct voter_introduce_options {
    struct env *env;
    struct tls_context *tls; /* borrowed */
    struct uuid cluster;
    const struct raft_voters *voters; /* where they are; all of them answer; borrowed until create
                                       * returns */
    struct meta_node row;             /* ours; its texts are borrowed */
    uint64_t (*watch_index)(void *context);
    bool (*leads)(void *context); /* a leader counts its own clock itself */
    /* The cluster knows us and will not have us; `reason` is a sentence. Once. */
    void (*on_refused)(void *context, enum status status, const char *reason);
    void *context;
};

struct voter_introduce *voter_introduce_create(const struct voter_introduce_options *options);
bool voter_introduce_is_known(
    const struct voter_introduce *introduce); /* registered, and serving */
void voter_introduce_close(struct voter_introduce *introduce, void (*closed)(void *context));
