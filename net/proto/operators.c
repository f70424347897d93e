/* See operators.h. */
#include "net/proto/operators.h"

#include "base/checksum.h"

void operators_encode(struct writer *out, const struct operators_entry *entry)
{
    writer_copy(out, entry->uuid.bytes, sizeof(entry->uuid.bytes));
    writer_u64_le(out, entry->first_ms);
    writer_u64_le(out, entry->seen_ms);
    writer_u64_le(out, entry->revoked_ms);
    writer_blob(out, entry->name);
}

enum status operators_decode(struct reader *in, struct operators_entry *out)
{
    struct operators_entry entry;

    TRY(reader_copy(in, entry.uuid.bytes, sizeof(entry.uuid.bytes)));
    TRY(reader_u64_le(in, &entry.first_ms));
    TRY(reader_u64_le(in, &entry.seen_ms));
    TRY(reader_u64_le(in, &entry.revoked_ms));
    TRY(reader_blob(in, OPERATORS_NAME_BYTES_MAX, &entry.name));
    *out = entry;
    return STATUS_OK;
}

uint64_t operators_key(struct uuid uuid)
{
    return checksum_xxh3_seeded(bytes_make(uuid.bytes, sizeof(uuid.bytes)), 0) >> 2;
}

bool operators_is_present(const struct operators_entry *entry, uint64_t now_ms)
{
    return entry->revoked_ms == 0 &&
           (now_ms < entry->seen_ms || now_ms - entry->seen_ms < OPERATORS_AWAY_MS);
}
