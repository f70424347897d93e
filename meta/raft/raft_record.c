/* See raft_record.h for the layouts. Bytes of a disk: checked and refused, never asserted. */
#include "meta/raft/raft_record.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/fields.h"

#define VERSION 1

static const struct fields_entry entry_fields[] = {
    FIXED_FIELD(raft_record_entry, index, 8),
    FIXED_FIELD(raft_record_entry, term, 8),
    FIXED_FIELD(raft_record_entry, type, 1),
    BLOB_FIELD(raft_record_entry, payload, RAFT_ENTRY_BYTES_MAX),
};

static const struct fields_entry state_fields[] = {
    FIXED_FIELD(raft_record_state, generation, 8),
    FIXED_FIELD(raft_record_state, term, 8),
    FIXED_FIELD(raft_record_state, vote, 8),
    FIXED_FIELD(raft_record_state, base_index, 8),
    FIXED_FIELD(raft_record_state, base_chain, 4),
    FIXED_FIELD(raft_record_state, last_index, 8),
    FIXED_FIELD(raft_record_state, last_chain, 4),
};

static const struct fields_entry snapshot_fields[] = {
    FIXED_FIELD(raft_record_snapshot, index, 8),
    FIXED_FIELD(raft_record_snapshot, term, 8),
    FIXED_FIELD(raft_record_snapshot, configuration_index, 8),
    BLOB_FIELD(raft_record_snapshot, configuration, RAFT_CONFIGURATION_BYTES),
};

void raft_record_entry_encode(
    struct writer *out, uint32_t chain_before, struct raft_record_entry *entry)
{
    size_t start = out->used_bytes;

    ASSERT(entry->payload.size_bytes <= RAFT_ENTRY_BYTES_MAX);
    fields_encode(out, FIELDS(entry_fields), entry);
    entry->chain = crc32c(chain_before, out->base + start, out->used_bytes - start);
    writer_u32_le(out, entry->chain);
}

enum status raft_record_entry_decode(
    struct bytes in, uint32_t chain_before, struct raft_record_entry *out)
{
    struct reader rest = { in };
    struct raft_record_entry entry;

    if (fields_decode(&rest, FIELDS(entry_fields), &entry) != STATUS_OK)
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

/* Version, fields, and the checksum of both. */
static void seal(
    struct writer *out, const struct fields_entry *table, size_t count, const void *value)
{
    size_t start = out->used_bytes;

    writer_u8(out, VERSION);
    fields_encode(out, table, count, value);
    if (!out->failed)
        writer_u32_le(out, crc32c(0, out->base + start, out->used_bytes - start));
}

static MUST_USE enum status unseal(
    struct bytes in, const struct fields_entry *table, size_t count, void *out)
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
    struct reader rest = { bytes_make(in.base + 1, in.size_bytes - 1) };
    bool is_whole = fields_decode(&rest, table, count, out) == STATUS_OK && reader_left(&rest) == 0;
    return is_whole ? STATUS_OK : STATUS_CORRUPT;
}

void raft_record_state_encode(struct writer *out, const struct raft_record_state *state)
{
    seal(out, FIELDS(state_fields), state);
}

enum status raft_record_state_decode(struct bytes in, struct raft_record_state *out)
{
    struct raft_record_state state;

    TRY(unseal(in, FIELDS(state_fields), &state));
    if (state.last_index < state.base_index)
        return STATUS_CORRUPT;
    *out = state;
    return STATUS_OK;
}

void raft_record_snapshot_encode(struct writer *out, const struct raft_record_snapshot *snapshot)
{
    ASSERT(snapshot->configuration.size_bytes <= RAFT_CONFIGURATION_BYTES);
    seal(out, FIELDS(snapshot_fields), snapshot);
}

enum status raft_record_snapshot_decode(struct bytes in, struct raft_record_snapshot *out)
{
    struct raft_record_snapshot snapshot;

    TRY(unseal(in, FIELDS(snapshot_fields), &snapshot));
    if (snapshot.index == 0 || snapshot.term == 0 || snapshot.configuration_index == 0 ||
        snapshot.configuration_index > snapshot.index)
        return STATUS_CORRUPT;
    *out = snapshot;
    return STATUS_OK;
}
