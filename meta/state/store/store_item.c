/* The store's table of items, by kind and key. It holds the bill, the events, the tokens and other
 * state that nodes do not watch. The table is created with its first item. */
#include "base/checksum.h"
#include "meta/state/store/store_private.h"

static const char ledger_schema[] =
    "CREATE TABLE IF NOT EXISTS ledger(kind INTEGER NOT NULL, key INTEGER NOT NULL,"
    " row BLOB NOT NULL, PRIMARY KEY(kind, key)) STRICT, WITHOUT ROWID;";

static uint64_t hash_ledger(uint64_t kind, uint64_t key, struct bytes row)
{
    uint64_t keys[] = { kind, key };

    return checksum_xxh3_seeded(row, checksum_xxh3_seeded(bytes_make(keys, sizeof(keys)), 5));
}

enum status store_item_load(struct store *store, uint64_t *sum)
{
    struct sql *sql = store->sql;
    struct sql_stmt *stmt =
        sql_prepare(sql, "SELECT 1 FROM sqlite_schema WHERE name = 'ledger' ORDER BY 1");
    enum status status = sql_step(stmt);

    sql_reset(stmt);
    store->has_ledger = status == STATUS_OK;
    if (store->has_ledger) {
        TRY(sql_schema(sql, ledger_schema));
        stmt = sql_prepare(sql, "SELECT kind, key, row FROM ledger ORDER BY kind, key");
        while ((status = sql_step(stmt)) == STATUS_OK)
            *sum += hash_ledger(
                sql_column_u64(stmt, 0), sql_column_u64(stmt, 1), sql_column_bytes(stmt, 2));
        sql_reset(stmt);
    }
    return status == STATUS_END ? STATUS_OK : status;
}

enum status store_item_each(struct store *store, const struct bill_keys *keys,
    bool (*visit)(void *context, uint64_t key, struct bytes row), void *context)
{
    enum status status;

    if (!store->has_ledger)
        return STATUS_OK;
    struct sql_stmt *stmt = sql_prepare(store->sql,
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

static struct sql_stmt *ledger_find(struct store *store, uint64_t kind, uint64_t key)
{
    struct sql_stmt *stmt = sql_prepare(
        store->sql, "SELECT row FROM ledger WHERE kind = ? AND key = ? ORDER BY kind, key");

    sql_bind_u64(stmt, 0, kind);
    sql_bind_u64(stmt, 1, key);
    return stmt;
}

enum status store_item_get(
    struct store *store, struct arena *arena, uint64_t kind, uint64_t key, struct bytes *out)
{
    return store->has_ledger ? store_take(ledger_find(store, kind, key), arena, out)
                             : STATUS_NOT_FOUND;
}

enum status store_item_put(struct store *store, uint64_t kind, uint64_t key, struct bytes row)
{
    if (!store->has_ledger)
        TRY(sql_exec(store->sql, ledger_schema));
    store->has_ledger = true;
    struct sql_stmt *stmt = ledger_find(store, kind, key);
    enum status status = sql_step(stmt);
    if (status == STATUS_OK)
        store->hash -= hash_ledger(kind, key, sql_column_bytes(stmt, 0));
    sql_reset(stmt);
    if (status != STATUS_OK && status != STATUS_END)
        return status;
    if (row.size_bytes == 0) {
        stmt = sql_prepare(store->sql, "DELETE FROM ledger WHERE kind = ? AND key = ?");
    } else {
        stmt = sql_prepare(store->sql, "INSERT INTO ledger(kind, key, row) VALUES(?, ?, ?)"
                                       " ON CONFLICT(kind, key) DO UPDATE SET row = excluded.row");
        sql_bind_bytes(stmt, 2, row);
        store->hash += hash_ledger(kind, key, row);
    }
    sql_bind_u64(stmt, 0, kind);
    sql_bind_u64(stmt, 1, key);
    return sql_run(stmt);
}
