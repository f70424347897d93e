/* Commands on their way through the log; propose.c tells it step by step. It is the only author of
 * log entries besides barriers. */
#pragma once

#include "meta/cluster_time.h"
#include "meta/elastic/core/loads.h"
#include "meta/security/seal_row.h"
#include "meta/state/command.h"
#include "meta/state/fsm.h"
#include "meta/raft/raft_node.h"
#include "meta/upgrade.h"

struct propose {
    struct env *env;
    struct raft_node *raft; /* borrowed; NULL while it is not open */
    struct store *store;    /* borrowed */
    /* Encrypts the secrets of a command: see seal_keeper_prepare(). May be NULL in tests. */
    enum status (*seal)(void *context, struct meta_command *command,
        struct seal_row_scratch *scratch, const char **why);
    void *seal_context;
    struct command_defaults defaults;
    const struct loads *loads; /* borrowed; may be NULL in tests */
    struct cluster_clock clock;
    struct upgrade upgrade;
    uint64_t count; /* a metric: commands proposed */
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
/* Only makes the entry, in op->entry, for a dry run. Not OK: it is refused, with op->why. */
MUST_USE enum status propose_prepare(struct propose *propose, const struct tls_peer *peer,
    struct propose_command *op, struct bytes *out);
/* Memory for a command of the leader's own: `size_bytes` that begin with a struct propose_command.
 * Fill it in and submit it. It counts in *count until `done` (may be NULL), and is freed after. */
void *propose_create(
    struct propose *propose, size_t size_bytes, uint32_t *count, propose_cb done, void *context);
/* Stores the state machine's result in the command that waits with `proposal`. */
void propose_on_applied(
    struct raft_proposal *proposal, uint64_t index, const struct fsm_answer *result);
