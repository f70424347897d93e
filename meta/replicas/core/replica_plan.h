/* Core: which replica of a sealed segment should be replaced next, and by which node. It decides no
 * safety: whatever it says, the outgoing copy stays until the incoming one is whole.
 *
 * Moves come to an end. Each one takes a copy off a node that leaves, or adds a zone to the set, or
 * keeps the number of zones and lowers the sum of the squares of the nodes' used bytes. */
#pragma once

#include "net/proto/meta_rpc.h"

/* At one destination: two, so that the next copy is known when one ends; more while they are small,
 * for each costs two commands. */
#define REPLICA_CHANGES_MIN   2u
#define REPLICA_CHANGES_MAX   32u
#define REPLICA_CHANGES_BYTES MIB(64)

enum replica_node_state {
    REPLICA_SERVES,
    REPLICA_FULL,    /* it is there and takes nothing; or it has not told of its space yet */
    REPLICA_AWAY,    /* it may come back */
    REPLICA_OVERDUE, /* away for longer than `repair-after` */
    REPLICA_REMOVED,
};

struct replica_node {
    struct uuid uuid;
    uint64_t zone;
    enum replica_node_state state;
    bool is_drained;
    bool has_stalled;        /* lately: it is chosen only if no other node fits */
    struct uuid successor;   /* zero: none */
    uint64_t used_bytes;     /* as it will be when the changes under way are done */
    uint64_t free_bytes;     /* now */
    uint32_t incoming_count; /* changes under way to it */
    uint64_t incoming_bytes;
};

struct replica_plan {
    const struct replica_node *nodes; /* borrowed. One that is not among them was removed */
    uint32_t node_count;
    uint64_t slack_bytes; /* nodes may differ by so much and a tenth; 0: no rebalancing */
};

/* The most urgent first. */
enum replica_reason {
    REPLICA_LAST_COPY, /* repair, and one copy is left */
    REPLICA_REPAIR,
    REPLICA_DRAIN,
    REPLICA_ZONE,
    REPLICA_BALANCE,
};

enum replica_verdict {
    REPLICA_STAY,
    REPLICA_MOVE,
    REPLICA_WAIT,      /* its destination is busy */
    REPLICA_NO_PLACE,  /* it should move, and no node can take it */
    REPLICA_NO_SOURCE, /* a move is due, but no replica and no bucket has the blocks */
};

struct replica_step {
    enum replica_verdict verdict;
    enum replica_reason reason; /* beside MOVE and WAIT */
    struct uuid outgoing;       /* the same */
    uint32_t incoming;          /* beside MOVE: index of a node */
    uint8_t there_count;        /* replicas on nodes that are there */
    uint8_t removed_count;
};

int replica_plan_find(const struct replica_plan *plan, struct uuid node); /* -1: none */
struct replica_step replica_plan_step(
    const struct replica_plan *plan, const struct meta_segment *segment, uint64_t size_bytes);
/* May it stay the incoming node of a change? One that is full may be so only for a moment. */
bool replica_plan_keeps(const struct replica_node *node);
/* Could a move for balance be worth it? Never while a node is away: it may come back. */
bool replica_plan_is_uneven(const struct replica_plan *plan);
