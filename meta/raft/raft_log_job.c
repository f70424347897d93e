/* See raft_log_job.h. */
#include "meta/raft/raft_log_job.h"

#include "base/sql.h"
#include "base/text.h"

#define CACHE_KIB 2048
/* Above what the largest knobs let a log grow to: between two snapshots, below them, and until the
 * state is durable, 1,048,576 each. */
#define LOAD_ENTRIES_MAX (1u << 22)

static MUST_USE enum status job_put_record(
    struct sql *sql, struct bytes name, const void *base, size_t size_bytes)
{
    struct sql_stmt *stmt = sql_prepare(sql, "INSERT INTO record(name, row) VALUES(?, ?)"
                                             " ON CONFLICT(name) DO UPDATE SET row = excluded.row");

    sql_bind_text(stmt, 0, name);
    sql_bind_bytes(stmt, 1, bytes_make(base, size_bytes));
    return sql_run(stmt);
}

static MUST_USE enum status job_delete(struct sql *sql, const char *text, uint64_t index)
{
    struct sql_stmt *stmt = sql_prepare(sql, text);

    sql_bind_u64(stmt, 0, index);
    return sql_run(stmt);
}

static MUST_USE enum status job_write_rows(struct sql *sql, const struct raft_log_batch *batch)
{
    uint8_t record[RAFT_RECORD_BYTES_MAX];
    struct writer out = writer_make(record, sizeof(record));

    if (batch->cut > 0)
        TRY(job_delete(sql, "DELETE FROM entry WHERE idx >= ?", batch->cut));
    for (uint32_t i = 0; i < batch->row_count; i++) {
        struct sql_stmt *stmt = sql_prepare(sql, "INSERT INTO entry(idx, row) VALUES(?, ?)");

        sql_bind_u64(stmt, 0, batch->first_index + i);
        sql_bind_bytes(stmt, 1, batch->rows[i]);
        TRY(sql_run(stmt));
    }
    if (batch->trim > 0)
        TRY(job_delete(sql, "DELETE FROM entry WHERE idx <= ?", batch->trim));
    if (batch->snapshot_bytes > 0)
        TRY(job_put_record(sql, BYTES_LITERAL("snapshot"), batch->snapshot, batch->snapshot_bytes));
    raft_record_state_encode(&out, &batch->state);
    TRY(writer_done(&out));
    return job_put_record(sql, BYTES_LITERAL("state"), record, out.used_bytes);
}

void raft_log_job_write(void *argument)
{
    struct raft_log_batch *batch = (struct raft_log_batch *)argument;
    struct sql *sql = batch->log->sql;

    batch->status = sql_exec(sql, "BEGIN IMMEDIATE");
    if (batch->status == STATUS_OK)
        batch->status = job_write_rows(sql, batch);
    if (batch->status == STATUS_OK)
        batch->status = sql_exec(sql, "COMMIT");
    if (batch->status != STATUS_OK)
        (void)text_format(batch->reason, sizeof(batch->reason), "raft.db: %s", sql_error_text(sql));
}

struct raft_log_entry *raft_log_entry_make(
    struct mem *mem, const struct raft_record_entry *record, struct bytes row)
{
    struct raft_log_entry *entry =
        (struct raft_log_entry *)mem_alloc(mem, sizeof(*entry) + row.size_bytes);
    uint8_t *copy = (uint8_t *)(entry + 1);

    memcpy(copy, row.base, row.size_bytes);
    entry->index = record->index;
    entry->term = record->term;
    entry->type = record->type;
    entry->chain = record->chain;
    entry->row = bytes_make(copy, row.size_bytes);
    /* The payload is the last thing before the chain. */
    entry->payload = bytes_make(
        copy + row.size_bytes - 4 - record->payload.size_bytes, record->payload.size_bytes);
    return entry;
}

static void job_load_keep(struct raft_log_batch *batch, struct raft_log_entry *entry)
{
    struct mem *mem = batch->log->env->mem;

    if (batch->entry_count == batch->entry_capacity) {
        batch->entry_capacity = batch->entry_capacity == 0 ? 256 : batch->entry_capacity * 2;
        batch->entries = (struct raft_log_entry **)mem_realloc(
            mem, batch->entries, batch->entry_capacity * sizeof(struct raft_log_entry *));
    }
    batch->entries[batch->entry_count++] = entry;
}

static MUST_USE enum status job_load_entries(struct raft_log_batch *batch, struct sql *sql)
{
    struct sql_stmt *stmt = sql_prepare(sql, "SELECT row FROM entry ORDER BY idx");
    const struct raft_record_state *state = &batch->state;
    uint64_t index = state->base_index;
    uint32_t chain = state->base_chain;
    enum status status;

    while ((status = sql_step(stmt)) == STATUS_OK) {
        struct raft_record_entry entry;
        struct bytes row = sql_column_bytes(stmt, 0);

        status = raft_record_entry_decode(row, chain, &entry);
        if (status != STATUS_OK || entry.index != index + 1 || index == state->last_index ||
            batch->entry_count == LOAD_ENTRIES_MAX) {
            (void)text_format(batch->reason, sizeof(batch->reason),
                "raft.db: entry %llu is damaged", (unsigned long long)(index + 1));
            return STATUS_CORRUPT;
        }
        job_load_keep(batch, raft_log_entry_make(batch->log->env->mem, &entry, row));
        index++;
        chain = entry.chain;
    }
    if (status != STATUS_END)
        return status;
    sql_reset(stmt);
    if (index != state->last_index || chain != state->last_chain) {
        (void)text_format(batch->reason, sizeof(batch->reason),
            "raft.db: entries end at %llu, its state says %llu", (unsigned long long)index,
            (unsigned long long)state->last_index);
        return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

/* The record's bytes, copied into `buffer`. The statement ends here: one that is left open is a
 * reader, and while it reads the WAL cannot begin anew and grows without end. NOT_FOUND. */
static MUST_USE enum status job_get_record(
    struct sql *sql, struct bytes name, uint8_t buffer[RAFT_RECORD_BYTES_MAX], struct bytes *out)
{
    struct sql_stmt *stmt = sql_prepare(sql, "SELECT row FROM record WHERE name = ? ORDER BY name");

    sql_bind_text(stmt, 0, name);
    enum status status = sql_step(stmt);
    if (status == STATUS_END) {
        status = STATUS_NOT_FOUND;
    } else if (status == STATUS_OK) {
        struct bytes row = sql_column_bytes(stmt, 0);

        if (row.size_bytes <= RAFT_RECORD_BYTES_MAX) {
            memcpy(buffer, row.base, row.size_bytes);
            *out = bytes_make(buffer, row.size_bytes);
        } else {
            status = STATUS_CORRUPT;
        }
    }
    sql_reset(stmt);
    return status;
}

static MUST_USE enum status job_load_snapshot(struct raft_log_batch *batch, struct sql *sql)
{
    uint8_t buffer[RAFT_RECORD_BYTES_MAX];
    struct bytes row;
    struct raft_record_snapshot snapshot;
    enum status status = job_get_record(sql, BYTES_LITERAL("snapshot"), buffer, &row);

    if (status == STATUS_NOT_FOUND)
        return batch->state.base_index == 0 ? STATUS_OK : STATUS_CORRUPT;
    TRY(status);
    TRY(raft_record_snapshot_decode(row, &snapshot));
    if (snapshot.index < batch->state.base_index || snapshot.index > batch->state.last_index)
        return STATUS_CORRUPT;
    memcpy(batch->loaded_configuration, snapshot.configuration.base,
        snapshot.configuration.size_bytes);
    batch->loaded_snapshot = snapshot;
    batch->loaded_snapshot.configuration =
        bytes_make(batch->loaded_configuration, snapshot.configuration.size_bytes);
    return STATUS_OK;
}

static MUST_USE enum status job_load_all(struct raft_log_batch *batch)
{
    struct raft_log *log = batch->log;
    struct sql_options options = {
        .vfs = env_sql_vfs(log->env), .sync = SQL_SYNC_FULL, .cache_kib = CACHE_KIB
    };
    uint8_t buffer[RAFT_RECORD_BYTES_MAX];
    struct bytes row;

    TRY(sql_open(log->env->mem, log->path, &options, &log->sql));
    TRY(sql_schema(log->sql, RAFT_RECORD_SCHEMA));
    TRY(job_get_record(log->sql, BYTES_LITERAL("state"), buffer, &row));
    TRY(raft_record_state_decode(row, &batch->state));
    TRY(job_load_snapshot(batch, log->sql));
    TRY(job_load_entries(batch, log->sql));
    /* Free pages too: a damaged list of them gives away used ones. */
    enum status status = sql_verify(log->sql);
    if (status == STATUS_CORRUPT)
        (void)text_format(batch->reason, sizeof(batch->reason), "raft.db is damaged");
    return status;
}

void raft_log_job_load(void *argument)
{
    struct raft_log_batch *batch = (struct raft_log_batch *)argument;

    batch->status = job_load_all(batch);
    if (batch->status != STATUS_OK && batch->reason[0] == 0)
        (void)text_format(batch->reason, sizeof(batch->reason), "raft.db %s",
            batch->status == STATUS_VERSION
                ? "is of a later version: start that version here. If none has run here, the file "
                  "is damaged"
                : "is damaged");
}

void raft_log_job_close(void *argument)
{
    struct raft_log *log = (struct raft_log *)argument;

    sql_close(log->sql);
    log->sql = NULL;
}
