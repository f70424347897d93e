/* How the voters come to have one key (seal.h), and every secret to be sealed under it.
 *
 *   1  the leader of a cluster of format 9 takes the key of its file, or draws and stores one
 *   2  it announces the fingerprint by a command
 *   3  each voter that lacks this key asks the others for it, and adds it to its file
 *   4  the leader asks who has it. With a majority, a command puts it in force
 *   5  the leader seals the secrets that are older, some with each command
 *
 * Invariants
 *  - a voter uses a key, or gives it to another, only when it is durable on its own disk
 *  - no key leaves a file, so a majority that has one keeps it whatever is announced later
 *  - from format 9 on no command carries an open secret: until step 4 such a command has to wait
 *  - a key in force is given up only on an operator's word, which names it (--seal-key-lost)
 *
 * A leader that cannot get a key which is only announced begins again with its own. */
#pragma once

#include "meta/lifecycle.h"
#include "meta/meta_config.h"
#include "meta/reconcile.h"
#include "meta/security/seal_row.h"
#include "net/rpc/rpc_server.h"

struct seal_keeper;

/* The key in force, to seal and open with. NULL: there is none yet, or this voter lacks it; that
 * passes, so answer AGAIN. Valid until the node closes. */
const struct seal_key *seal_keeper_key(struct seal_keeper *keeper);
/* A key is in force, and this voter lacks it. */
bool seal_keeper_is_missing(struct seal_keeper *keeper);
/* Opens a row of the state. UNAVAILABLE: not here, not now. A row that was tampered with comes out
 * without secrets, a user disabled. */
MUST_USE enum status seal_keeper_open(
    struct seal_keeper *keeper, struct meta_row *row, struct seal_row_scratch *scratch);
/* Opens the key that encrypts the secrets of restore points. NOT_FOUND: there is none. */
MUST_USE enum status seal_keeper_point_key(struct seal_keeper *keeper, struct seal_salted *out);

/* ---- for the rest of the node ---------------------------------------------------------------- */

struct seal_keeper_options { /* all is borrowed */
    struct env *env;
    const struct meta_config *config;
    const struct lifecycle *life;
    struct store *store;
    struct raft_node *raft;
    struct propose *propose;
    const struct reconcile *reconcile;
    void (*on_awaited)(void *context); /* see seal_keeper_await() */
    void *context;
};

/* Begins to read the key file. */
struct seal_keeper *seal_keeper_create(const struct seal_keeper_options *options);
/* A sole voter does not serve before it has the key: on_awaited follows, or the node fails. */
void seal_keeper_await(struct seal_keeper *keeper);
/* Of a node that closes: if true, lifecycle_on_idle() follows. */
bool seal_keeper_is_busy(const struct seal_keeper *keeper);
void seal_keeper_destroy(struct seal_keeper *keeper);
/* Step 3 of propose.c. The context is the keeper. AGAIN with *why, or NOT_LEADER. */
MUST_USE enum status seal_keeper_prepare(void *context, struct meta_command *command,
    struct seal_row_scratch *scratch, const char **why);
/* Answers a command, with the secret that it has made open. */
void seal_keeper_answer(
    struct seal_keeper *keeper, struct rpc_request *rpc, enum status status, struct bytes answer);
/* META_SEAL_KEY: a fingerprint u64; the answer is the key, or NOT_FOUND. The context is the
 * keeper. */
void seal_keeper_on_request(struct rpc_request *request, void *context);
