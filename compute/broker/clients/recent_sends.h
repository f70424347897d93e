/* Remembers when each client last sent to each topic, so that a topic can list its producers.
 *
 * The table is a cache of a fixed size with open addressing. It stores only a hash of the client
 * and the topic, so a send costs one comparison and one store. A list starts from the clients that
 * are connected, and looks each of them up. The entries of other clients need no cleanup: they are
 * never looked up, and a new entry replaces the oldest one near its slot. */
#pragma once

#include "net/proto/ids.h"

#define RECENT_SENDS_BITS   15u
#define RECENT_SENDS_SLOTS  (1u << RECENT_SENDS_BITS)
#define RECENT_SENDS_PROBES 16u /* slots in which an entry can be */
/* A list counts as complete unless it may lack a client that has sent within this time. */
#define RECENT_SENDS_SURE_NS UINT64_C(600000000000)

struct recent_send {
    uint64_t key;     /* 0: the slot is free */
    uint64_t sent_ns; /* 0: the client has only announced the topic */
};

/* A zeroed struct is an empty table. */
struct recent_sends {
    struct recent_send slots[RECENT_SENDS_SLOTS];
    uint64_t evicted_ns; /* the newest time among the replaced entries */
};

/* `client` is the number that the client's messages carry (struct record_message). It is a hash or
 * a random number already. */
static inline uint64_t recent_sends_key(uint64_t client, struct topic_id topic)
{
    return client + topic.value * UINT64_C(0x9e3779b97f4a7c15);
}

static inline uint32_t recent_sends_home(uint64_t key)
{
    return (uint32_t)(key >> (64 - RECENT_SENDS_BITS));
}

/* Finds or adds the entry. A time of 0 leaves the time of an existing entry unchanged. */
void recent_sends_put(struct recent_sends *sends, uint64_t key, uint64_t sent_ns);

static inline void recent_sends_note(struct recent_sends *sends, uint64_t key, uint64_t now_ns)
{
    struct recent_send *home = &sends->slots[recent_sends_home(key)];

    if (home->key == key)
        home->sent_ns = now_ns;
    else
        recent_sends_put(sends, key, now_ns);
}

/* Returns NULL if there is no such entry. */
const struct recent_send *recent_sends_find(const struct recent_sends *sends, uint64_t key);
bool recent_sends_is_complete(const struct recent_sends *sends, uint64_t now_ns);
