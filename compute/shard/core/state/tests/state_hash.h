/* Lets tests and fuzzers compare two states of a shard. */
#pragma once

#include "base/assert.h"
#include "base/checksum.h"
#include "compute/shard/core/state/checkpoint.h"
#include "compute/shard/core/state/slice.h"

static inline uint64_t slices_hash(
    const struct shard_state *state, const struct shard_queue *queue, uint64_t hash)
{
    for (uint64_t slice = 0; (slice = half_slice_from(queue->halves, slice + 1)) != 0;) {
        size_t size_bytes = checkpoint_slice_bytes(queue, slice);
        struct writer out = writer_make(mem_alloc(state->mem, size_bytes), size_bytes);

        checkpoint_slice_encode(&out, queue, slice, false);
        ASSERT(!out.failed);
        hash = checksum_xxh3_seeded(writer_slice(&out), hash);
        mem_free(state->mem, out.base);
    }
    return hash;
}

static inline uint64_t large_hash(
    const struct shard_state *state, const struct consumption *group, uint64_t hash)
{
    size_t size_bytes = slice_bytes(group, SLICE_ITEMS_MAX);
    void *buffer = mem_realloc(state->mem, NULL, size_bytes);

    for (struct consumption_slice cursor = { CONSUMPTION_DELIVERIES, 0 };
        cursor.kind != CONSUMPTION_NO_SLICE;) {
        struct writer out = writer_make(buffer, size_bytes);

        slice_encode(&out, group, SLICE_ITEMS_MAX, &cursor);
        ASSERT(!out.failed);
        hash = checksum_xxh3_seeded(writer_slice(&out), hash);
    }
    mem_free(state->mem, buffer);
    return hash;
}

/* Of all objects and counters, in key order: equal for equal logs. */
static inline uint64_t shard_state_hash(const struct shard_state *state)
{
    uint64_t head[] = { state->time_ms, state->raw_bytes, state->trim, state->message_count,
        state->delivery_count, state->queue_count, state->checkpoint_raw_bytes,
        state->checkpoint_bytes, state->checkpoint_ids_bytes };
    uint64_t hash = checksum_xxh3(bytes_make(head, sizeof(head)));
    size_t buffer_bytes = sent_ids_bytes(&state->ids) + meter_bytes(&state->meter);
    uint8_t *buffer = (uint8_t *)mem_alloc(state->mem, buffer_bytes);
    struct writer ids = writer_make(buffer, buffer_bytes);

    sent_ids_encode(&ids, &state->ids);
    if (state->meter.block != 0)
        meter_encode(&ids, &state->meter);
    ASSERT(!ids.failed);
    hash = checksum_xxh3_seeded(writer_slice(&ids), hash);
    hash = log_index_hash(&state->index, hash);
    hash = run_directory_hash(&state->runs, hash);
    hash = account_hash(&state->accounts, hash);

    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        for (uint32_t group = 0; group <= queue->group_count; group++) {
            const struct consumption *consumption = group == 0 ? NULL : queue->groups[group - 1];
            size_t need = checkpoint_object_bytes(queue, consumption);

            if (need > buffer_bytes) {
                buffer_bytes = 2 * need;
                buffer = (uint8_t *)mem_realloc(state->mem, buffer, buffer_bytes);
            }
            struct writer out = writer_make(buffer, buffer_bytes);
            checkpoint_object_encode(&out, queue, consumption);
            ASSERT(!out.failed);
            hash = checksum_xxh3_seeded(writer_slice(&out), hash);
            if (consumption != NULL && consumption->is_large)
                hash = large_hash(state, consumption, hash);
        }
        if (queue->halves != NULL && half_set_is_sliced(queue->halves))
            hash = slices_hash(state, queue, hash);
    }
    mem_free(state->mem, buffer);
    return hash;
}
