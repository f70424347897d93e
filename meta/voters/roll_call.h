/* Finds out whether the cluster has continued without this voter.
 *
 * After `tidectl meta recover-quorum`, the old voters are still a majority of their own
 * configuration, and no node calls them any more. So a voter that does not hear from every member
 * asks the silent members and some storage nodes. Each of those refuses a voter that was removed,
 * and this node then stops. After a start, the voter neither campaigns nor registers until it has
 * asked once. */
#pragma once

#include "meta/voters/witnesses.h"

#define ROLL_CALL_STORAGE_MAX 3u /* in one round; the next round asks the next ones */

struct roll_call_question {
    struct roll_call *roll_call; /* NULL: the slot is free, because its client has closed */
    struct rpc_client *client;   /* NULL: the question is not in flight */
    struct uuid node;
    struct rpc_call call;
};

struct roll_call {
    /* in: all is borrowed */
    struct env *env;
    const struct lifecycle *life;
    const struct node_identity *identity;
    struct tls_context *tls;
    struct store *store;
    struct raft_node *raft;
    const struct witnesses *witnesses;
    void (*on_removed)(void *context, struct bytes why); /* has to stop the node */
    void *context;

    bool has_ended; /* out: since the start, a round has ended or was not needed */

    /* private */
    /* A connect to a dead host lasts for up to three rounds. */
    struct roll_call_question questions[RAFT_VOTERS_MAX + 3 * ROLL_CALL_STORAGE_MAX];
    uint32_t asking_count; /* questions in flight */
    uint32_t open_count;   /* clients that are not closed yet, also those of earlier rounds */
    uint32_t missed_count; /* ticks in a row in which an answer was missing */
    uint32_t round_count;
    uint32_t storage_skip; /* storage nodes that earlier rounds have asked */
    uint64_t due_ns;       /* of the next round */
};

/* Precondition: the inputs are set, and Raft has not started. */
void roll_call_init(struct roll_call *roll_call);
/* Call this at each tick of the witnesses. */
void roll_call_look(struct roll_call *roll_call);
/* Returns the last answer of another member, or NULL if that member does not answer now. */
const struct witness_standing *roll_call_answer(const struct roll_call *roll_call, uint64_t id);
/* While `open_count` is above 0 after this call, lifecycle_on_idle() follows. */
void roll_call_stop(struct roll_call *roll_call);
