/* A group of classic push consumers in clustering mode. They work as Java's do, with shorter
 * periods: they send heartbeats, divide the queues evenly, pull, and commit.
 *
 * Concurrent consumers fail some messages and send them back. Orderly consumers lock their queues,
 * and sometimes ask for all of them, as a client with a stale list of members does. The first
 * member of a group leaves now and then, and returns with a new client id. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

#define SIM_CLASSIC_MEMBERS 2u

struct sim_classic_consumers;

/* One member's state for a queue of the topic or of the retries. */
struct sim_classic_queue {
    bool is_assigned, is_busy, has_offset;
    bool may_hold; /* the server may count this member as the holder of the lock */
    uint64_t offset, pull_ms;
    uint64_t held_until_ms, lock_from_ms;
    struct sim_classic_message failed; /* it is being sent back */
};

struct sim_classic_member {
    struct sim_classic_link link;
    struct sim_classic_consumers *group;
    char id[32];
    uint32_t life_count;
    bool is_joining, is_listing, is_locking, wants_locks, is_unregistering;
    uint64_t heartbeat_ms, rebalance_ms, commit_ms, leave_ms; /* when each is due */
    /* Of this connection, or 0: when its first heartbeat was confirmed, when its last confirmed one
     * was sent, and when a list of members has lacked it. */
    uint64_t joined_ms, heard_ms, missed_ms;
    struct sim_classic_queue queues[2 * SIM_CLASSIC_QUEUES_MAX]; /* those of the topic come first */
};

struct sim_classic_consumers {
    enum sim_classic_group kind;
    const char *name;
    uint32_t queue_count;
    uint64_t ends[2 * SIM_CLASSIC_QUEUES_MAX]; /* the first offset that no member has handled */
    struct sim_classic_member members[SIM_CLASSIC_MEMBERS];
};

/* The members' links get the numbers from `first_number` on. */
void sim_classic_consumer_start(struct sim_classic_consumers *group,
    struct sim_classic_ledger *ledger, enum sim_classic_group kind, uint32_t first_number);
