/* Commands on their way through the log; propose.c tells it step by step. It is the only author of
 * log entries besides barriers. */
#pragma once

#include "base/metrics.h"
#include "meta/cluster_time.h"
#include "meta/security/seal_keeper.h"
#include "meta/state/command.h"
#include "meta/state/fsm.h"
#include "meta/raft/raft_node.h"
#include "meta/upgrade.h"

struct metadata_node;
struct propose_request;

struct propose {
    struct env *env;
    struct raft_node *raft; /* borrowed; NULL while it is not open */
    struct store *store;    /* borrowed */
    struct seal_keeper *keeper; /* borrowed; NULL in tests: nothing is sealed */
    struct command_defaults defaults;
    struct cluster_clock clock;
    struct upgrade upgrade;
    uint32_t request_count;          /* commands that came by rpc and are not answered */
    struct propose_request *waiting; /* of those: applied, but the nodes have not seen them */
    struct env_timer wait_timer;
    uint64_t count, refused_count; /* metrics: commands proposed, requests refused */
    struct metric_histogram request_time;
};

struct propose_command;
typedef void (*propose_cb)(struct propose_command *op);

struct propose_command {
    struct meta_command command; /* in */
    propose_cb done;             /* in; never inside propose_submit() */
    void *context;               /* in */
    enum status status;          /* out: the answer's, or that it never came so far */
    uint64_t index;              /* out: where it was applied; 0 */
    uint8_t *answer;             /* out: a meta_answer, or NULL; freed after done */
    size_t answer_bytes;
    const char *why; /* out: the sentence of a refusal before it was proposed; NULL: see answer */

    /* private */
    struct propose *propose;
    uint32_t *count; /* of propose_create(); NULL: the memory is the caller's */
    struct raft_proposal proposal;
    struct command_scratch scratch;
    struct seal_row_scratch sealed;
    struct env_req deferred;
    uint8_t entry[META_COMMAND_BYTES_MAX];
};

/* `peer` NULL: the leader's own command. */
void propose_submit(
    struct propose *propose, const struct tls_peer *peer, struct propose_command *op);
/* Memory for a command of the leader's own: `size_bytes` that begin with a struct propose_command.
 * Fill it in and submit it. It counts in *count until `done` (may be NULL), and is freed after. */
void *propose_create(
    struct propose *propose, size_t size_bytes, uint32_t *count, propose_cb done, void *context);

/* The rpc_handler of META_COMMAND, and Raft's callbacks; the context is the metadata node. */
void propose_on_request(struct rpc_request *rpc, void *context);
MUST_USE enum status propose_apply_begin(void *context);
MUST_USE enum status propose_apply(void *context, uint64_t index, uint64_t term, struct bytes entry,
    struct raft_proposal *proposal);
MUST_USE enum status propose_apply_end(void *context, uint64_t index, uint64_t term);
/* A renewal came, or the node closes: answers may not have to wait any more. */
void propose_on_watched(struct metadata_node *node);
