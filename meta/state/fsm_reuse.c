/* Finds out whether a new topic or group has the name of an earlier one. Classic consumers keep
 * their offsets by name, so compute nodes check the offsets for such a row
 * (compute/shard/core/classic/core_reader.h).
 *
 * Each instance has one item with a u64 hash of each recently deleted name, oldest first. */
#include "base/checksum.h"
#include "meta/state/fsm_call.h"

#define NAMES_MAX 4096u
/* A backup lacks the rows that were created after it. For this long after a restore, each new row
 * may be one of them. */
#define AFTER_RESTORE_MS 3600000u

static uint64_t hash_of(const struct meta_row *row)
{
    return checksum_xxh3_seeded(
        row->table == META_TABLE_TOPIC ? row->topic.name : row->group.name, row->table);
}

static MUST_USE enum status names_load(
    struct fsm_call *call, const struct meta_row *row, struct bytes *out)
{
    enum status status = store_item_get(
        call->store, call->arena, STORE_KIND_DELETED_NAMES, meta_row_instance(row).value, out);

    if (status != STATUS_NOT_FOUND)
        return status;
    *out = BYTES_NONE;
    return STATUS_OK;
}

enum status fsm_reuse_remember(struct fsm_call *call, const struct meta_row *row)
{
    struct bytes names;

    if (call->format < FORMAT_CLIENTS)
        return STATUS_OK;
    TRY(names_load(call, row, &names));
    if (names.size_bytes >= NAMES_MAX * sizeof(uint64_t))
        names = bytes_after(names, sizeof(uint64_t));
    size_t size_bytes = names.size_bytes + sizeof(uint64_t);
    void *bytes = arena_alloc(call->arena, size_bytes);
    if (bytes == NULL)
        return STATUS_NO_MEMORY;
    struct writer out = writer_make(bytes, size_bytes);
    writer_bytes(&out, names);
    writer_u64_le(&out, hash_of(row));
    return store_item_put(
        call->store, STORE_KIND_DELETED_NAMES, meta_row_instance(row).value, writer_slice(&out));
}

void fsm_reuse_mark(const struct fsm_call *call, struct meta_row *row, bool is_reused)
{
    uint64_t *reused_ms =
        row->table == META_TABLE_TOPIC ? &row->topic.reused_ms : &row->group.reused_ms;

    *reused_ms = is_reused && call->format >= FORMAT_CLIENTS ? call->command->time_ms : 0;
}

enum status fsm_reuse_detect(
    struct fsm_call *call, const struct meta_instance *instance, struct meta_row *row)
{
    bool is_reused = instance->restored_ms != 0 &&
                     call->command->time_ms < instance->restored_ms + AFTER_RESTORE_MS;
    /* A mirrored topic has the offsets of its source, so those of its consumers are valid. */
    bool is_mirrored = row->table == META_TABLE_TOPIC && row->topic.mirror != META_MIRROR_NONE;
    uint64_t own = hash_of(row), hash;
    struct reader in;

    TRY(names_load(call, row, &in.rest));
    while (!is_reused && reader_u64_le(&in, &hash) == STATUS_OK)
        is_reused = hash == own;
    fsm_reuse_mark(call, row, is_reused && !is_mirrored);
    return STATUS_OK;
}

enum status fsm_reuse_forget(struct fsm_call *call, struct instance_id instance)
{
    if (call->format < FORMAT_CLIENTS)
        return STATUS_OK;
    return store_item_put(call->store, STORE_KIND_DELETED_NAMES, instance.value, BYTES_NONE);
}
