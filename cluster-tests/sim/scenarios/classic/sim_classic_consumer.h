/* A group of classic push consumers in clustering mode. Each draws one of the official clients
 * (sim_classic_kind.h), and works like it with shorter periods: it sends heartbeats, divides the
 * queues evenly, and consumes its share (sim_classic_queue.h).
 *
 * Concurrent consumers fail some messages and send them back. Orderly consumers lock their queues,
 * and sometimes ask for all of them, as a client with a stale list of members does. The first
 * member of a group leaves now and then, and returns with a new client id. With --twins=1, the
 * concurrent group has a third member, which has the client id of the second.
 *
 * The model leaves out three cases in which no server could keep the promises:
 *   - Orderly consumers never share a client id. A lock names only that id, so both would hold it.
 *   - The members of a group have one rule for their start, and each rule includes all messages:
 *     the queues are young, and the timestamp is before the run. Any other start skips on purpose.
 *   - C++ never starts at a timestamp, because with that rule it does not take a new queue. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_queue.h"

#define SIM_CLASSIC_MEMBERS 3u /* at most */

struct sim_classic_consumers;

enum sim_classic_start { SIM_CLASSIC_FROM_LAST, SIM_CLASSIC_FROM_FIRST, SIM_CLASSIC_FROM_TIME };

struct sim_classic_member {
    struct sim_classic_link link;
    struct sim_classic_consumers *group;
    char id[32];
    uint32_t life_count;
    bool is_joining, is_listing, is_locking, wants_locks, is_unregistering;
    uint32_t route_counts[2]; /* queues of the topic, and of the retries; 0: it has no route */
    uint64_t route_ms, heartbeat_ms, rebalance_ms, commit_ms, leave_ms; /* when each is due */
    /* Of this connection, or 0: when its first heartbeat was confirmed, when its last confirmed one
     * was sent, and when a list of members has lacked it. */
    uint64_t joined_ms, heard_ms, missed_ms;
    struct sim_classic_queue queues[2 * SIM_CLASSIC_QUEUES_MAX]; /* those of the topic come first */
};

struct sim_classic_consumers {
    enum sim_classic_group kind;
    const char *name;
    enum sim_classic_start start;
    uint32_t queue_count, member_count;
    uint64_t listen_ms_max; /* for the messages of one pull; slow listeners leave a backlog */
    uint64_t ends[2 * SIM_CLASSIC_QUEUES_MAX]; /* the first offset that no member has handled */
    struct sim_classic_member members[SIM_CLASSIC_MEMBERS];
};

/* The members' links get the numbers from `first_number` on. */
void sim_classic_consumer_start(struct sim_classic_consumers *group,
    struct sim_classic_ledger *ledger, enum sim_classic_group kind, uint32_t first_number);
