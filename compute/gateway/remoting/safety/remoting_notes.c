/* See remoting_notes.h. A key has a set of slots, and replaces the oldest note in that set. */
#include "compute/gateway/remoting/safety/remoting_notes.h"

#include "base/checksum.h"

#define SET_COUNT     2048u
#define SLOTS_PER_SET 8u

struct remoting_note {
    uint64_t key; /* 0: the slot is free */
    uint64_t time_ms;
};

uint64_t remoting_notes_key(
    const struct remoting_op *op, uint64_t scope, const char *const fields[])
{
    uint64_t key = checksum_xxh3(bytes_make(&scope, sizeof(scope)));

    for (size_t i = 0; fields[i] != NULL; i++)
        key = checksum_xxh3_seeded(remoting_op_field(op, fields[i]), key);
    return u64_max(key, 1);
}

/* Returns the key's slot, or else the slot that the key would replace. */
static struct remoting_note *slot_of(const struct remoting *remoting, uint64_t key)
{
    struct remoting_note *set = &remoting->notes[key % SET_COUNT * SLOTS_PER_SET], *oldest = set;

    ASSERT(key != 0);
    for (struct remoting_note *note = set; note < set + SLOTS_PER_SET; note++) {
        if (note->key == key)
            return note;
        if (note->time_ms < oldest->time_ms)
            oldest = note;
    }
    return oldest;
}

void remoting_notes_put(struct remoting *remoting, uint64_t key)
{
    if (remoting->notes == NULL)
        remoting->notes = (struct remoting_note *)mem_alloc(
            remoting->env->mem, sizeof(*remoting->notes) * SET_COUNT * SLOTS_PER_SET);
    *slot_of(remoting, key) = (struct remoting_note){ key, env_now_ms(remoting->env) };
}

void remoting_notes_drop(struct remoting *remoting, uint64_t key)
{
    if (remoting_notes_age_ms(remoting, key) != REMOTING_NO_NOTE)
        *slot_of(remoting, key) = (struct remoting_note){ 0 };
}

uint64_t remoting_notes_age_ms(const struct remoting *remoting, uint64_t key)
{
    const struct remoting_note *note = remoting->notes == NULL ? NULL : slot_of(remoting, key);

    return note == NULL || note->key != key ? REMOTING_NO_NOTE
                                            : env_now_ms(remoting->env) - note->time_ms;
}
