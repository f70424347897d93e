/* A classic producer with one send at a time: single messages, the same message twice, batches,
 * ordered messages and transactions. It retries as Java does, and answers transaction checks.
 *
 * Some sends follow a burst of one-way sends. A later confirmation for the same queue and
 * connection proves that the node has read the burst, so it must be stored, and in order. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

enum sim_classic_send {
    SIM_CLASSIC_SINGLE,
    SIM_CLASSIC_TWICE,
    SIM_CLASSIC_BATCH,
    SIM_CLASSIC_ORDERED,
    SIM_CLASSIC_TRANSACTION,
    SIM_CLASSIC_BEHIND_BURST,
    SIM_CLASSIC_SEND_COUNT,
};

#define SIM_CLASSIC_BURSTS 16u

struct sim_classic_burst {
    uint64_t first_value; /* 0: there is none */
    uint64_t until_ms;    /* a confirmation proves it until then */
    uint64_t end_offset;  /* of the confirmed send */
    bool is_proven;
};

struct sim_classic_producer {
    struct sim_classic_link link;
    uint32_t group; /* one of two producer groups */
    enum sim_classic_send kind;
    bool is_busy;
    uint32_t queue, message_count, attempts_left;
    uint64_t serial;      /* of the send's first message; it determines the id and the body */
    uint64_t first_value; /* of the attempt in flight */
    uint64_t invoked_us, send_ms, heartbeat_ms;
    bool is_accepted; /* a send has succeeded on this connection */
    struct sim_classic_burst bursts[SIM_CLASSIC_BURSTS]; /* the latest */
    uint32_t burst_count;
};

void sim_classic_producer_start(
    struct sim_classic_producer *producer, struct sim_classic_ledger *ledger, uint32_t number);
