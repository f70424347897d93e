/* See raft_record.h for the layouts. Bytes of a disk: checked and refused, never asserted. */
#include "meta/raft/raft_record.h"

#include "base/assert.h"
#include "base/checksum.h"

#define VERSION 1

size_t raft_record_entry_bytes(size_t payload_bytes)
{
    return 8 + 8 + 1 + 10 + payload_bytes + 4;
}

void raft_record_entry_encode(
    struct writer *out, uint32_t chain_before, struct raft_record_entry *entry)
{
    size_t start = out->used_bytes;

    ASSERT(entry->payload.size_bytes <= RAFT_ENTRY_BYTES_MAX);
    writer_u64_le(out, entry->index);
    writer_u64_le(out, entry->term);
    writer_u8(out, entry->type);
    writer_blob(out, entry->payload);
    entry->chain = crc32c(chain_before, out->base + start, out->used_bytes - start);
    writer_u32_le(out, entry->chain);
}

enum status raft_record_entry_decode(
    struct bytes in, uint32_t chain_before, struct raft_record_entry *out)
{
    struct reader rest = { in };
    struct raft_record_entry entry;

    if (reader_u64_le(&rest, &entry.index) != STATUS_OK ||
        reader_u64_le(&rest, &entry.term) != STATUS_OK ||
        reader_u8(&rest, &entry.type) != STATUS_OK ||
        reader_blob(&rest, RAFT_ENTRY_BYTES_MAX, &entry.payload) != STATUS_OK)
        return STATUS_CORRUPT;
    uint32_t chain = crc32c(chain_before, in.base, in.size_bytes - reader_left(&rest));
    if (reader_u32_le(&rest, &entry.chain) != STATUS_OK || reader_left(&rest) != 0)
        return STATUS_CORRUPT;
    if (entry.chain != chain)
        return STATUS_CORRUPT;
    if (entry.type < RAFT_RECORD_COMMAND || entry.type > RAFT_RECORD_CHANGE || entry.term == 0)
        return STATUS_CORRUPT;
    *out = entry;
    return STATUS_OK;
}

/* Puts the checksum behind what was written since `start`. */
static void seal(struct writer *out, size_t start)
{
    if (!out->failed)
        writer_u32_le(out, crc32c(0, out->base + start, out->used_bytes - start));
}

/* Takes the checksum off the end and proves the rest. */
static MUST_USE enum status unseal(struct bytes in, struct reader *out)
{
    uint32_t crc;

    if (in.size_bytes < sizeof(crc) + 1)
        return STATUS_CORRUPT;
    memcpy(&crc, in.base + in.size_bytes - sizeof(crc), sizeof(crc));
    in.size_bytes -= sizeof(crc);
    if (crc32c(0, in.base, in.size_bytes) != crc)
        return STATUS_CORRUPT;
    if (in.base[0] != VERSION)
        return STATUS_VERSION;
    out->rest = bytes_make(in.base + 1, in.size_bytes - 1);
    return STATUS_OK;
}

void raft_record_state_encode(struct writer *out, const struct raft_record_state *state)
{
    size_t start = out->used_bytes;

    writer_u8(out, VERSION);
    writer_u64_le(out, state->generation);
    writer_u64_le(out, state->term);
    writer_u64_le(out, state->vote);
    writer_u64_le(out, state->base_index);
    writer_u32_le(out, state->base_chain);
    writer_u64_le(out, state->last_index);
    writer_u32_le(out, state->last_chain);
    seal(out, start);
}

enum status raft_record_state_decode(struct bytes in, struct raft_record_state *out)
{
    struct reader rest;
    struct raft_record_state state;

    TRY(unseal(in, &rest));
    if (reader_u64_le(&rest, &state.generation) != STATUS_OK ||
        reader_u64_le(&rest, &state.term) != STATUS_OK ||
        reader_u64_le(&rest, &state.vote) != STATUS_OK ||
        reader_u64_le(&rest, &state.base_index) != STATUS_OK ||
        reader_u32_le(&rest, &state.base_chain) != STATUS_OK ||
        reader_u64_le(&rest, &state.last_index) != STATUS_OK ||
        reader_u32_le(&rest, &state.last_chain) != STATUS_OK || reader_left(&rest) != 0)
        return STATUS_CORRUPT;
    if (state.last_index < state.base_index)
        return STATUS_CORRUPT;
    *out = state;
    return STATUS_OK;
}

void raft_record_snapshot_encode(struct writer *out, const struct raft_record_snapshot *snapshot)
{
    size_t start = out->used_bytes;

    ASSERT(snapshot->configuration.size_bytes <= RAFT_CONFIGURATION_BYTES);
    writer_u8(out, VERSION);
    writer_u64_le(out, snapshot->index);
    writer_u64_le(out, snapshot->term);
    writer_u64_le(out, snapshot->configuration_index);
    writer_blob(out, snapshot->configuration);
    seal(out, start);
}

enum status raft_record_snapshot_decode(struct bytes in, struct raft_record_snapshot *out)
{
    struct reader rest;
    struct raft_record_snapshot snapshot;

    TRY(unseal(in, &rest));
    if (reader_u64_le(&rest, &snapshot.index) != STATUS_OK ||
        reader_u64_le(&rest, &snapshot.term) != STATUS_OK ||
        reader_u64_le(&rest, &snapshot.configuration_index) != STATUS_OK ||
        reader_blob(&rest, RAFT_CONFIGURATION_BYTES, &snapshot.configuration) != STATUS_OK ||
        reader_left(&rest) != 0)
        return STATUS_CORRUPT;
    if (snapshot.index == 0 || snapshot.term == 0 || snapshot.configuration_index == 0 ||
        snapshot.configuration_index > snapshot.index)
        return STATUS_CORRUPT;
    *out = snapshot;
    return STATUS_OK;
}
