/* One metadata node: opens its directory, the state machine, Raft (where it is a voter) and the
 * service, keeps house, closes. Everything goes through the env; the program adds the event loop
 * and the admin pages. How the cluster's state changes is told in propose.c. */
#pragma once

#include "base/env.h"
#include "meta/meta_config.h"
#include "meta/raft/raft_node.h"
#include "net/tls_context.h"
#include "net/proto/enrol.h"

struct metadata_node;
struct seal_keeper;

struct metadata_node_options {
    struct env *env;
    const struct meta_config *config; /* borrowed while the node lives */
    struct tls_context *tls;          /* borrowed; NULL: clear, tests only */
    struct uuid cluster;              /* zero: drawn at bootstrap, else what the directory says */
    struct uuid node;                 /* zero: drawn at bootstrap, else what the directory says */
    /* Borrowed; without a key: none. The CA of a new cluster, not sealed: see authority_duty.c. */
    struct enrol_authority founding;
    void (*on_founded)(void *context); /* the state has it */
    uint32_t first_format; /* of a cluster that it makes; 0: the last. For tests of upgrades */
    /* Once: OK, it serves; or not, with a sentence for a person. */
    void (*on_open)(void *context, enum status status, const char *reason);
    /* Once, after on_open(OK): the disk failed; close it. */
    void (*on_failed)(void *context, const char *reason);
    void *context;
};

struct metadata_node_status {
    struct raft_node_status raft;
    uint64_t leads; /* 0 or 1 */
    uint64_t state_hash;
    uint64_t durable_index; /* of state.db */
    uint64_t watch_count;
    uint64_t lacks_seal_key; /* 0 or 1 */
};

/* Begins to open at once. */
struct metadata_node *metadata_node_create(const struct metadata_node_options *options);
/* Before an orderly close, once: a leader hands its lead to a fit voter, and waits until another
 * leads, for one election timeout at most. Any other node calls `left` inside this call. */
void metadata_node_leave(struct metadata_node *node, void (*left)(void *context));
/* At any time after create; `closed` fires once and the node is gone. */
void metadata_node_close(struct metadata_node *node, void (*closed)(void *context));
void metadata_node_status(const struct metadata_node *node, struct metadata_node_status *out);
/* NULL: it serves; else why not, static text. */
const char *metadata_node_not_ready(const struct metadata_node *node);
/* NULL: its start is over. That needs no quorum, or voters could not be started one by one. */
const char *metadata_node_waits_for(const struct metadata_node *node);
/* It has failed because the cluster has removed it: starting it again is in vain. */
bool metadata_node_is_removed(const struct metadata_node *node);
/* Its state, to be read; NULL while it does not serve. A follower's may be behind. */
struct store *metadata_node_store(const struct metadata_node *node);
/* Returns the part that decrypts the secrets in rows. Precondition: the node is serving. */
struct seal_keeper *metadata_node_keeper(const struct metadata_node *node);
/* Renews this voter's own certificate: see authority_certify_own(). */
MUST_USE enum status metadata_node_certify(
    struct metadata_node *node, struct bytes request, struct writer *out, const char **why);
/* "host:port" of the leader's rpc; false: nobody is known to lead. Only while it serves. */
bool leader_lookup_address(struct metadata_node *node, char *out, size_t out_bytes);
void metadata_node_on_scrape(struct metadata_node *node); /* refreshes gauges */
