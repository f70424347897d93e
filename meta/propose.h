/* One command's way: prepared by the leader (command.h), stamped with cluster time, proposed,
 * applied, and its answer brought back. The only author of log entries besides barriers. */
#pragma once

#include "meta/cluster_time.h"
#include "meta/state/command.h"
#include "meta/state/fsm.h"
#include "meta/raft/raft_node.h"

struct propose {
    struct env *env;
    struct raft_node *raft; /* borrowed; NULL while it is not open */
    struct store *store;    /* borrowed */
    struct fsm *fsm;        /* borrowed */
    struct command_defaults defaults;
    uint64_t time_ms;          /* the latest that was told or stamped while we lead */
    bool is_leading;           /* else our clock says nothing */
    struct cluster_time clock; /* while we lead */
    bool is_setting;           /* a person sets it: nobody hears of it before it is so */
    uint64_t count;            /* commands proposed */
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
    struct raft_proposal proposal;
    struct command_scratch scratch;
    struct env_req deferred;
    uint8_t entry[META_COMMAND_BYTES_MAX];
};

/* Cluster time (cluster_time.h), and never before the last command's stamp. Who does not lead knows
 * that stamp alone; 0: he has applied nothing yet. */
uint64_t propose_time_ms(struct propose *propose);
/* Does he know it, so that nodes may go by it? */
bool propose_knows_time(const struct propose *propose);
/* `peer` NULL: the leader's own command. */
void propose_submit(
    struct propose *propose, const struct tls_peer *peer, struct propose_command *op);
/* The state machine's side: apply one committed entry; `proposal` is who waits for it, or NULL. */
MUST_USE enum status propose_apply(
    struct propose *propose, uint64_t index, struct bytes entry, struct raft_proposal *proposal);
