/* The verbs about the deliveries that consumers hold, from FORMAT_CUSTODY on. Numbers are u64 and
 * little endian.
 *
 *   ASK_GROUP_TRIAL  a struct trial_request, and then its receivers. The shard reserves the client
 *                    for trials (compute/shard/core/custody/core_trial.h).
 *                    Answer: a struct trial_counts. CONFLICT: another run has reserved the client.
 *                    IN_USE: too many clients are reserved.
 *   ASK_GROUP_STALE  group. Answer: a struct stale_row for each receiver that holds up message
 *                    groups with deliveries from before a reset.
 *
 * A receiver is the number by which a delivery names its consumer. */
#pragma once

#include "base/checksum.h"
#include "net/proto/ask.h"

#define TRIAL_LEASE_MS      3000u /* a reservation ends this long after the last request */
#define TRIAL_RECEIVERS_MAX 1025u
#define TRIAL_NO_SHARD      UINT64_MAX
#define STALE_ROWS_MAX      256u /* of one shard; the last row also counts all further receivers */

struct trial_request {
    struct group_id group;
    struct topic_id topic; /* of the suspects */
    uint64_t lite_client;  /* as in struct filter */
    uint64_t attempt_max;  /* of the group */
    uint64_t token;        /* of the run; of two runs for one client, the lower token wins */
    uint64_t permitted;    /* the number of the shard that may begin trials, or TRIAL_NO_SHARD */
    uint64_t is_disturbed; /* 1: the client may have got other messages beside its trial */
    uint64_t is_release;   /* 1: the reservation ends */
};

struct trial_counts {
    uint64_t held;     /* ordinary deliveries that the client has, of any topic and group */
    uint64_t alone;    /* trials that it has */
    uint64_t suspects; /* messages of the topic that wait for a trial */
};

struct stale_row {
    uint64_t receiver; /* 0: a consumer that names none, such as a simple consumer */
    uint64_t count;    /* of message groups */
    uint64_t left_ms;  /* until the last of them continues, unless its delivery is renewed */
};

static_assert(sizeof(struct trial_request) == 8 * sizeof(uint64_t), "a part of the format");
static_assert(sizeof(struct trial_counts) == 3 * sizeof(uint64_t), "a part of the format");
static_assert(sizeof(struct stale_row) == 3 * sizeof(uint64_t), "a part of the format");

/* Returns the number by which shards know a client. It is never 0. */
static inline uint64_t custody_client(struct instance_id instance, struct bytes client_id)
{
    return u64_max(checksum_xxh3_seeded(client_id, instance.value), 1);
}

/* A client that acknowledges only at the node where it has received is named by its number XOR this
 * number of the node's advertised address. */
static inline uint64_t custody_place(struct bytes address)
{
    return checksum_xxh3_seeded(address, 0);
}
