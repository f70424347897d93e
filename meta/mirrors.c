/* See mirrors.h. */
#include "meta/mirrors.h"

#include "base/assert.h"

struct reading {
    struct arena *arena;
    struct mirror_states states;
};

static bool item_visit(void *context, uint64_t key, struct bytes item)
{
    struct reading *reading = (struct reading *)context;
    struct mirror_states *states = &reading->states;

    if (states->instance.value != 0 && states->instance.value != key / MIRROR_STATES_MAX)
        return false;
    ASSERT(states->count < MIRROR_STATES_MAX);
    states->instance.value = key / MIRROR_STATES_MAX;
    states->count +=
        mirror_state_decode(item, reading->arena, &states->all[states->count]) == STATUS_OK;
    return true;
}

static bool is_replaced(const struct mirror_states *states, const struct mirror_state *state)
{
    for (const struct mirror_state *other = states->all; other < states->all + states->count;
        other++) {
        if (other->head.written_ms > state->head.written_ms && other->selection.size_bytes == 0 &&
            bytes_equal(other->source, state->source))
            return true;
    }
    return false;
}

static MUST_USE enum status activity_decide(
    struct store *store, const struct mirror_states *states, struct mirror_state *state)
{
    struct meta_row row;

    state->is_active = state->topic_count == 0 && !is_replaced(states, state);
    for (uint32_t i = 0; i < state->topic_count && !state->is_active; i++) {
        struct topic_id id = state->topics[i].id;

        if (mirror_states_find(states, id) != state)
            continue;
        enum status status =
            store_get(store, store_scratch(store), META_TABLE_TOPIC, id.value, 0, &row);
        TRY(status == STATUS_NOT_FOUND ? STATUS_OK : status);
        state->is_active = status == STATUS_OK && row.topic.mirror == META_MIRROR_FOLLOWING;
    }
    return STATUS_OK;
}

/* Removes the entries about topics that a newer state lists, whose mirror knows them better. */
static MUST_USE enum status outdated_remove(struct store *store, struct arena *arena,
    const struct mirror_states *states, struct mirror_state *state)
{
    struct mirror_state kept = *state;
    uint8_t encoded[MIRROR_STATE_BYTES_MAX];
    struct meta_row row;

    kept.entry_count = 0;
    for (uint32_t i = 0; i < state->entry_count; i++) {
        const struct mirror_state_entry entry = state->entries[i];
        enum status status = store_find(store, store_scratch(store), META_TABLE_TOPIC,
            states->instance.value, mirror_state_topic_name(&entry), &row);

        TRY(status == STATUS_NOT_FOUND ? STATUS_OK : status);
        const struct mirror_state *newest =
            status == STATUS_OK ? mirror_states_find(states, row.topic.id) : NULL;

        kept.head.gap_count -= entry.kind == MIRROR_STATE_GAP && kept.head.gap_count > 0;
        if (newest == NULL || newest->head.written_ms <= state->head.written_ms ||
            !bytes_equal(newest->source, state->source))
            kept.entries[kept.entry_count++] = entry;
    }
    return kept.entry_count == state->entry_count
               ? STATUS_OK
               : mirror_state_decode(mirror_state_encode(arena->mem, &kept, encoded), arena, state);
}

enum status mirrors_read(struct store *store, struct arena *arena, struct instance_id first,
    uint64_t now_ms, struct mirror_states *out)
{
    const struct bill_keys keys = { STORE_KIND_MIRROR,
        u64_min(first.value, UINT64_MAX / MIRROR_STATES_MAX) * MIRROR_STATES_MAX, UINT64_MAX };
    struct reading reading = { arena, { .now_ms = now_ms } };

    reading.states.all =
        (struct mirror_state *)arena_alloc(arena, MIRROR_STATES_MAX * sizeof(struct mirror_state));
    if (reading.states.all == NULL)
        return STATUS_NO_MEMORY;
    TRY(store_item_each(store, &keys, item_visit, &reading));
    for (uint32_t i = 0; reading.states.count > 1 && i < reading.states.count; i++)
        TRY(outdated_remove(store, arena, &reading.states, &reading.states.all[i]));
    for (uint32_t i = 0; i < reading.states.count; i++)
        TRY(activity_decide(store, &reading.states, &reading.states.all[i]));
    *out = reading.states;
    return STATUS_OK;
}
