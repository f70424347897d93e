/* Core. The members of classic groups and their queue locks, as MEMBER and LOCK records tell them.
 * Both are claims of a client that end unless they are renewed. core_member.h decides when.
 *
 * Claims are no objects of a checkpoint. The owner writes their records again between a
 * checkpoint's BEGIN and its END, and the fold of such a record is idempotent. */
#pragma once

#include "net/proto/member.h"
#include "net/proto/record.h"

/* A connection through which a member is present. Not of the log. */
struct member_set_seat {
    struct uuid node;
    uint64_t first_ms, named_ms; /* on the set's clock */
    uint64_t active_until_ms;    /* it counts as active until then; 0: it has never been active */
    uint8_t turn_count;          /* how often in a row it was active again after another seat */
    bool is_overtaken;           /* another seat was active since this one was */
    bool is_twin;                /* it has taken turns with another seat (core_member.h) */
    uint8_t address_bytes;
    uint8_t address[MEMBER_ADDRESS_BYTES_MAX];
};

/* A member, or with a topic the lock of a queue. */
struct member_claim {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    struct bytes client, encoded;          /* point into `texts` */
    struct member_description description; /* of a member: `encoded`, decoded */
    uint64_t hash;                         /* of the client and the description */

    /* Not of the log. */
    bool is_own;            /* this owner has made it, so it knows all renewals */
    bool is_closing;        /* the client has closed a seat, and no other was named since */
    bool is_differ_told;    /* a gateway was told that the group's subscriptions differ */
    bool is_namespace_told; /* a gateway was told that the group's namespaces differ */
    bool is_duplicate_told; /* a gateway was told that several consumers use this id */
    uint64_t renewed_ms;    /* of a lock, on the set's clock */
    uint64_t asked_ms;      /* of a lock: the cluster time of the newest request for it */
    uint64_t stated_in;     /* the set's `checkpoint_count` at its last record */
    uint32_t seat_count;
    struct member_set_seat *seats; /* of a member: MEMBER_SEATS_MAX, the last named first */

    /* private */
    uint8_t *texts;
};

/* Zeroed: empty. */
struct member_set {
    /* Owned, and sorted by group, topic, queue and client: a group's members precede its locks. */
    struct member_claim **at;
    uint32_t count, capacity;
    uint64_t memory_bytes;

    /* Not of the log. */
    uint64_t clock_ms; /* for how long this owner has been able to hear renewals */
    uint64_t swept_ms; /* the log's time at the last sweep; 0: never */
    uint64_t checkpoint_count;
    bool is_restating;
};

void member_set_deinit(struct member_set *set, struct mem *mem);
/* Returns the index of the first claim that is not before `key`. A lock's client is no part of its
 * key. */
uint32_t member_set_index(const struct member_set *set, const struct record_claim *key);
struct member_claim *member_set_find(const struct member_set *set, const struct record_claim *key);
/* Returns the memory that the claim of such a record takes. */
size_t member_set_claim_bytes(const struct record_claim *record);
/* Returns CORRUPT if a description cannot be decoded. */
MUST_USE enum status member_set_fold(
    struct member_set *set, struct mem *mem, const struct record_claim *record);

static inline bool member_set_is_lock(const struct member_claim *claim)
{
    return claim->topic.value != 0;
}

/* Returns the record that states the claim as it is. It points into the claim. */
static inline struct record_claim member_set_record(const struct member_claim *claim)
{
    return (struct record_claim){ claim->group, claim->topic, claim->queue, claim->client,
        claim->encoded };
}
