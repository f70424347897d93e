/* See store_ledger.h. */
#include "meta/state/store_ledger.h"

#include "base/checksum.h"

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS ledger(kind INTEGER NOT NULL, key INTEGER NOT NULL,"
    " row BLOB NOT NULL, PRIMARY KEY(kind, key)) STRICT, WITHOUT ROWID;";

static uint64_t hash_row(uint64_t kind, uint64_t key, struct bytes row)
{
    uint64_t keys[] = { kind, key };

    return checksum_xxh3_seeded(row, checksum_xxh3_seeded(bytes_make(keys, sizeof(keys)), 5));
}

void store_ledger_init(struct store_ledger *ledger, struct sql *sql, uint64_t *hash)
{
    *ledger = (struct store_ledger){ sql, hash, false };
}

enum status store_ledger_load(struct store_ledger *ledger, uint64_t *sum)
{
    struct sql *sql = ledger->sql;
    struct sql_stmt *stmt =
        sql_prepare(sql, "SELECT 1 FROM sqlite_schema WHERE name = 'ledger' ORDER BY 1");
    enum status status = sql_step(stmt);

    sql_reset(stmt);
    ledger->is_there = status == STATUS_OK;
    if (ledger->is_there) {
        TRY(sql_schema(sql, schema));
        stmt = sql_prepare(sql, "SELECT kind, key, row FROM ledger ORDER BY kind, key");
        while ((status = sql_step(stmt)) == STATUS_OK)
            *sum += hash_row(
                sql_column_u64(stmt, 0), sql_column_u64(stmt, 1), sql_column_bytes(stmt, 2));
        sql_reset(stmt);
    }
    return status == STATUS_END ? STATUS_OK : status;
}

enum status store_ledger_each(struct store_ledger *ledger, const struct bill_keys *keys,
    bool (*visit)(void *context, uint64_t key, struct bytes row), void *context)
{
    enum status status;

    if (!ledger->is_there)
        return STATUS_OK;
    struct sql_stmt *stmt = sql_prepare(ledger->sql,
        "SELECT key, row FROM ledger WHERE kind = ? AND key >= ? AND key < ? ORDER BY kind, key");
    sql_bind_u64(stmt, 0, keys->kind);
    sql_bind_u64(stmt, 1, u64_min(keys->first, INT64_MAX));
    sql_bind_u64(stmt, 2, u64_min(keys->end, INT64_MAX));
    do
        status = sql_step(stmt);
    while (
        status == STATUS_OK && visit(context, sql_column_u64(stmt, 0), sql_column_bytes(stmt, 1)));
    sql_reset(stmt);
    return status == STATUS_END ? STATUS_OK : status;
}

/* At its row, with OK; the caller resets it. */
static struct sql_stmt *find(
    struct store_ledger *ledger, uint64_t kind, uint64_t key, enum status *status)
{
    struct sql_stmt *stmt = sql_prepare(
        ledger->sql, "SELECT row FROM ledger WHERE kind = ? AND key = ? ORDER BY kind, key");

    sql_bind_u64(stmt, 0, kind);
    sql_bind_u64(stmt, 1, key);
    *status = sql_step(stmt);
    return stmt;
}

enum status store_ledger_get(struct store_ledger *ledger, struct arena *arena, uint64_t kind,
    uint64_t key, struct bytes *out)
{
    enum status status;

    if (!ledger->is_there)
        return STATUS_NOT_FOUND;
    struct sql_stmt *stmt = find(ledger, kind, key, &status);
    if (status == STATUS_OK) {
        *out = arena_copy(arena, sql_column_bytes(stmt, 0));
        status = out->base == NULL ? STATUS_NO_MEMORY : STATUS_OK;
    }
    sql_reset(stmt);
    return status == STATUS_END ? STATUS_NOT_FOUND : status;
}

enum status store_ledger_put(
    struct store_ledger *ledger, uint64_t kind, uint64_t key, struct bytes row)
{
    enum status status;

    if (!ledger->is_there)
        TRY(sql_exec(ledger->sql, schema));
    ledger->is_there = true;
    struct sql_stmt *stmt = find(ledger, kind, key, &status);
    if (status == STATUS_OK)
        *ledger->hash -= hash_row(kind, key, sql_column_bytes(stmt, 0));
    sql_reset(stmt);
    if (status != STATUS_OK && status != STATUS_END)
        return status;
    if (row.size_bytes == 0) {
        stmt = sql_prepare(ledger->sql, "DELETE FROM ledger WHERE kind = ? AND key = ?");
    } else {
        stmt = sql_prepare(ledger->sql, "INSERT INTO ledger(kind, key, row) VALUES(?, ?, ?)"
                                        " ON CONFLICT(kind, key) DO UPDATE SET row = excluded.row");
        sql_bind_bytes(stmt, 2, row);
        *ledger->hash += hash_row(kind, key, row);
    }
    sql_bind_u64(stmt, 0, kind);
    sql_bind_u64(stmt, 1, key);
    return sql_run(stmt);
}
