/* A tour asks a newly connected producer about the parked transactions of its topic or producer
 * group, shard by shard. The producer may be the repaired application, so it should not wait for
 * the slow checks. A tour holds only its place: each gateway sends the requests and the checks. */
#pragma once

#include "compute/router/ask_all.h"
#include "net/proto/transaction.h"

/* It starts zeroed but for the topic, the client, the group and the count of `greeting`. */
struct transaction_tour {
    struct transaction_greeting greeting;
    uint32_t shard; /* its number; the tour is over behind the instance's last one */
    bool is_busy;   /* for the gateway */

    /* private */
    uint64_t patient_until_ns; /* 0: it has not waited yet */
    uint32_t failure_count;
};

/* Writes the request for `tour->shard`. `out` has TRANSACTION_GREETING_BYTES. */
struct bytes transaction_tour_request(struct transaction_tour *tour, uint64_t now_ns, uint8_t *out);
/* Takes the outcome of that request. Returns false if the next one should wait for a period. */
bool transaction_tour_take(struct transaction_tour *tour, const struct ask_all *ask,
    uint64_t interval_ms, uint64_t now_ns);
void transaction_tour_skip_shard(struct transaction_tour *tour);
