/* See recent_sends.h. No slot is ever freed, so a search can stop at the first free one. */
#include "compute/broker/clients/recent_sends.h"

#include "base/assert.h"

/* Returns the index of the key's entry, or else of a free slot, or else of the oldest entry. */
static uint32_t place_of(const struct recent_sends *sends, uint64_t key)
{
    uint32_t home = recent_sends_home(key), oldest = home;

    ASSERT(home < RECENT_SENDS_SLOTS);
    for (uint32_t i = 0; i < RECENT_SENDS_PROBES; i++) {
        uint32_t index = (home + i) % RECENT_SENDS_SLOTS;

        if (sends->slots[index].key == key || sends->slots[index].key == 0)
            return index;
        if (sends->slots[index].sent_ns < sends->slots[oldest].sent_ns)
            oldest = index;
    }
    return oldest;
}

void recent_sends_put(struct recent_sends *sends, uint64_t key, uint64_t sent_ns)
{
    struct recent_send *slot = &sends->slots[place_of(sends, key)];

    if (slot->key != key) {
        sends->evicted_ns = u64_max(sends->evicted_ns, slot->sent_ns);
        *slot = (struct recent_send){ .key = key };
    }
    slot->sent_ns = u64_max(slot->sent_ns, sent_ns);
}

const struct recent_send *recent_sends_find(const struct recent_sends *sends, uint64_t key)
{
    const struct recent_send *slot = &sends->slots[place_of(sends, key)];

    return slot->key == key ? slot : NULL;
}

bool recent_sends_is_complete(const struct recent_sends *sends, uint64_t now_ns)
{
    return sends->evicted_ns == 0 || now_ns >= sends->evicted_ns + RECENT_SENDS_SURE_NS;
}
