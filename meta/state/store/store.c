/* See store.h. Tables of rows are alike: (a, b) is the key, (scope, name) a second unique one where
 * the kind has a name. */
#include "meta/state/store/store.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "meta/state/store/store_private.h"
#include "net/proto/fields.h"

#define CACHE_KIB      8192
#define STATE_BYTES 48
#define SCRATCH_BYTES  (4u << 20)

/* ---- tables and keys ------------------------------------------------------------------------- */

struct key {
    uint64_t a, b; /* unique; b only for segments: their seq */
    bool has_name;
    uint64_t scope;    /* (scope, name) is unique where there is a name */
    struct bytes name; /* borrowed from the row */
};

struct texts {
    const char *all, *get, *find, *from, *put, *remove;
};

#define TEXTS(table)                                                                               \
    {                                                                                              \
        .all = "SELECT row FROM " table " ORDER BY a, b",                                          \
        .get = "SELECT row FROM " table " WHERE a = ? AND b = ? ORDER BY a, b",                    \
        .find = "SELECT row FROM " table " WHERE scope = ? AND name = ? ORDER BY scope, name",     \
        .from = "SELECT row FROM " table " WHERE (a, b) >= (?, ?) ORDER BY a, b",                  \
        .put = "INSERT INTO " table "(a, b, scope, name, row) VALUES(?, ?, ?, ?, ?)"               \
               " ON CONFLICT(a, b) DO UPDATE SET"                                                  \
               " scope = excluded.scope, name = excluded.name, row = excluded.row",                \
        .remove = "DELETE FROM " table " WHERE a = ? AND b = ?",                                   \
    }

#define COLUMNS                                                                                    \
    "(a INTEGER NOT NULL, b INTEGER NOT NULL, scope INTEGER, name BLOB, row BLOB NOT NULL,"        \
    " PRIMARY KEY(a, b), UNIQUE(scope, name)) STRICT, WITHOUT ROWID;"

static const struct texts texts[] = {
    [META_TABLE_CLUSTER] = TEXTS("cluster"),
    [META_TABLE_NODE] = TEXTS("node"),
    [META_TABLE_INSTANCE] = TEXTS("instance"),
    [META_TABLE_SHARD] = TEXTS("shard"),
    [META_TABLE_SEGMENT] = TEXTS("segment"),
    [META_TABLE_TOPIC] = TEXTS("topic"),
    [META_TABLE_GROUP] = TEXTS("consumer_group"),
    [META_TABLE_USER] = TEXTS("user"),
};

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS cluster" COLUMNS "CREATE TABLE IF NOT EXISTS node" COLUMNS
    "CREATE TABLE IF NOT EXISTS instance" COLUMNS "CREATE TABLE IF NOT EXISTS shard" COLUMNS
    "CREATE TABLE IF NOT EXISTS segment" COLUMNS "CREATE TABLE IF NOT EXISTS topic" COLUMNS
    "CREATE TABLE IF NOT EXISTS consumer_group" COLUMNS "CREATE TABLE IF NOT EXISTS user" COLUMNS
    "CREATE TABLE IF NOT EXISTS counter(name BLOB PRIMARY KEY, value INTEGER NOT NULL)"
    " STRICT, WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS request(idx INTEGER PRIMARY KEY, id BLOB NOT NULL UNIQUE,"
    " answer BLOB NOT NULL) STRICT;"
    "CREATE TABLE IF NOT EXISTS state(id INTEGER PRIMARY KEY, row BLOB NOT NULL) STRICT;";

static struct key named(uint64_t a, uint64_t scope, struct bytes name)
{
    return (struct key){ .a = a, .has_name = true, .scope = scope, .name = name };
}

static struct key key_of(const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_CLUSTER:
        return (struct key){ .a = 1 };
    case META_TABLE_NODE:
        return named(row->node.id, 0, bytes_make(row->node.uuid.bytes, sizeof(struct uuid)));
    case META_TABLE_INSTANCE:
        return named(row->instance.id.value, 0, row->instance.name);
    case META_TABLE_SHARD:
        return (struct key){ .a = row->shard.id.value };
    case META_TABLE_SEGMENT:
        return (struct key){ .a = row->segment.id.shard.value, .b = row->segment.id.seq };
    case META_TABLE_TOPIC:
        return named(row->topic.id.value, row->topic.instance.value, row->topic.name);
    case META_TABLE_GROUP:
        return named(row->group.id.value, row->group.instance.value, row->group.name);
    case META_TABLE_USER:
        return named(row->user.id.value, 0, row->user.access_key);
    }
    ASSERT(false && "no such table");
    return (struct key){ 0 };
}

static const struct texts *texts_of(enum meta_table table)
{
    ASSERT((unsigned)table < ARRAY_COUNT(texts));
    ASSERT(texts[table].all != NULL);
    return &texts[table];
}

/* ---- the hash -------------------------------------------------------------------------------- */

static uint64_t hash_named(uint8_t kind, struct bytes name, struct bytes value)
{
    uint64_t seed = checksum_xxh3_seeded(name, kind);

    return checksum_xxh3_seeded(value, seed);
}

static uint64_t hash_row(struct bytes encoded)
{
    return checksum_xxh3_seeded(encoded, 1);
}

static uint64_t hash_counter(struct bytes name, uint64_t value)
{
    return hash_named(2, name, bytes_make(&value, sizeof(value)));
}

static uint64_t hash_request(struct bytes request, uint64_t index, struct bytes answer)
{
    return hash_named(3, request, bytes_make(&index, sizeof(index))) ^
           checksum_xxh3_seeded(answer, 4);
}

enum status store_take(struct sql_stmt *stmt, struct arena *arena, struct bytes *out)
{
    enum status status = sql_step(stmt);

    if (status == STATUS_OK) {
        *out = arena_copy(arena, sql_column_bytes(stmt, 0));
        status = out->base == NULL ? STATUS_NO_MEMORY : STATUS_OK;
    }
    sql_reset(stmt);
    return status == STATUS_END ? STATUS_NOT_FOUND : status;
}

/* ---- life ------------------------------------------------------------------------------------ */

/* The one row of `state`, followed by its crc u32. By the cluster's format an earlier version sees
 * that it cannot read the rest. */
static const struct fields_entry state_fields[] = {
    FIXED_FIELD(store, format, 4),
    FIXED_FIELD(store, applied_index, 8),
    FIXED_FIELD(store, applied_term, 8),
    FIXED_FIELD(store, hash, 8),
    FIXED_FIELD(store, time_ms, 8),
};

static MUST_USE enum status state_write(struct store *store)
{
    uint8_t bytes[STATE_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct sql_stmt *stmt = sql_prepare(store->sql,
        "INSERT INTO state(id, row) VALUES(1, ?) ON CONFLICT(id) DO UPDATE SET row = excluded.row");

    fields_encode(&out, FIELDS(state_fields), store);
    writer_u32_le(&out, crc32c(0, bytes, out.used_bytes));
    ASSERT(!out.failed);
    sql_bind_bytes(stmt, 0, writer_slice(&out));
    return sql_run(stmt);
}

static MUST_USE enum status state_decode(struct store *store, struct bytes row)
{
    struct reader in = { row };
    uint32_t crc;

    if (fields_decode(&in, FIELDS(state_fields), store) != STATUS_OK ||
        reader_u32_le(&in, &crc) != STATUS_OK || reader_left(&in) != 0)
        return STATUS_CORRUPT;
    if (crc32c(0, row.base, row.size_bytes - sizeof(crc)) != crc)
        return STATUS_CORRUPT;
    return store->format <= FORMAT_LAST ? STATUS_OK : STATUS_VERSION;
}

static MUST_USE enum status state_read(struct store *store)
{
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT row FROM state WHERE id = 1 ORDER BY id");
    enum status status = sql_step(stmt);

    if (status == STATUS_OK)
        status = state_decode(store, sql_column_bytes(stmt, 0));
    sql_reset(stmt);
    return status;
}

/* Reads everything once: what the file says must be what its hash says. The hash is of rows, and
 * names are found by indexes: those are verified before. */
static MUST_USE enum status hash_verify(struct store *store)
{
    uint64_t hash = 0;
    enum status status;

    TRY(sql_verify(store->sql));
    for (enum meta_table table = META_TABLE_CLUSTER; table <= META_TABLE_LAST;
         table = (enum meta_table)(table + 1)) {
        struct sql_stmt *stmt = sql_prepare(store->sql, texts_of(table)->all);

        while ((status = sql_step(stmt)) == STATUS_OK)
            hash += hash_row(sql_column_bytes(stmt, 0));
        sql_reset(stmt);
        if (status != STATUS_END)
            return status;
    }
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT name, value FROM counter ORDER BY name");
    while ((status = sql_step(stmt)) == STATUS_OK)
        hash += hash_counter(sql_column_bytes(stmt, 0), sql_column_u64(stmt, 1));
    sql_reset(stmt);
    if (status != STATUS_END)
        return status;
    stmt = sql_prepare(store->sql, "SELECT id, idx, answer FROM request ORDER BY idx");
    while ((status = sql_step(stmt)) == STATUS_OK) {
        hash += hash_request(
            sql_column_bytes(stmt, 0), sql_column_u64(stmt, 1), sql_column_bytes(stmt, 2));
        store->request_count++;
    }
    sql_reset(stmt);
    if (status != STATUS_END)
        return status;
    TRY(store_item_load(store, &hash));
    return hash == store->hash ? STATUS_OK : STATUS_CORRUPT;
}

static MUST_USE enum status set_up(struct store *store, bool read_only)
{
    TRY(sql_schema(store->sql, schema));
    enum status status = state_read(store);
    if (read_only)
        return status == STATUS_OK ? hash_verify(store) : status;
    if (status == STATUS_END)
        return state_write(store); /* a new file */
    TRY(status);
    TRY(hash_verify(store));
    return store_checkpoint(store);
}

enum status store_open(const struct store_options *options, struct store **out)
{
    struct sql_options sql = { .vfs = options->vfs,
        .sync = SQL_SYNC_NORMAL,
        .cache_kib = CACHE_KIB,
        .read_only = options->read_only };
    struct store *store = (struct store *)mem_alloc(options->mem, sizeof(*store));

    store->mem = options->mem;
    store->vfs = options->vfs;
    arena_init(&store->scratch, store->mem, SCRATCH_BYTES);
    store->format = FORMAT_FIRST;
    store->max_requests = options->max_requests == 0 ? STORE_REQUESTS_MAX : options->max_requests;
    enum status status = sql_open(options->mem, options->path, &sql, &store->sql);
    if (status == STATUS_OK)
        status = set_up(store, options->read_only);
    if (status != STATUS_OK) {
        store_close(store);
        return status;
    }
    *out = store;
    return STATUS_OK;
}

enum status store_reload(struct store *store)
{
    ASSERT(!store->in_transaction);
    store->request_count = 0;
    store_cache_clear(store);
    store_changes_reset(store);
    enum status status = state_read(store);
    if (status == STATUS_END)
        return STATUS_CORRUPT;
    TRY(status);
    TRY(hash_verify(store));
    return store_checkpoint(store);
}

void store_close(struct store *store)
{
    sql_close(store->sql);
    store_cache_clear(store);
    arena_deinit(&store->scratch);
    mem_free(store->mem, store->changes.bytes);
    mem_free(store->mem, store);
}

struct sql *store_database(struct store *store)
{
    return store->sql;
}

struct arena *store_scratch(struct store *store)
{
    arena_reset(&store->scratch);
    return &store->scratch;
}

uint64_t store_applied_index(const struct store *store)
{
    return store->applied_index;
}

uint64_t store_applied_term(const struct store *store)
{
    return store->applied_term;
}

uint64_t store_durable_index(const struct store *store)
{
    return store->durable_index;
}

uint64_t store_hash(const struct store *store)
{
    return store->hash;
}

uint64_t store_read_count(const struct store *store)
{
    return store->read_count;
}

uint32_t store_format(const struct store *store)
{
    return store->format;
}

uint64_t store_time_ms(const struct store *store)
{
    return store->time_ms;
}

void store_set_time_ms(struct store *store, uint64_t time_ms)
{
    store->time_ms = time_ms;
}

/* ---- transactions ---------------------------------------------------------------------------- */

enum status store_begin(struct store *store)
{
    ASSERT(!store->in_transaction);
    TRY(sql_exec(store->sql, "BEGIN IMMEDIATE"));
    store->in_transaction = true;
    return STATUS_OK;
}

enum status store_commit(struct store *store, uint64_t index, uint64_t term)
{
    ASSERT(store->in_transaction);
    ASSERT(index > store->applied_index);
    store->applied_index = index;
    store->applied_term = term;
    TRY(state_write(store));
    TRY(sql_exec(store->sql, "COMMIT"));
    store->in_transaction = false;
    return STATUS_OK;
}

enum status store_checkpoint(struct store *store)
{
    ASSERT(!store->in_transaction);
    TRY(sql_checkpoint(store->sql));
    store->durable_index = store->applied_index;
    return STATUS_OK;
}

/* ---- changes --------------------------------------------------------------------------------- */

struct store_changes *store_changes(struct store *store)
{
    return &store->changes;
}

void store_changes_reset(struct store *store)
{
    store->changes.used_bytes = 0;
    store->changes.row_count = 0;
}

static void changes_add(struct store *store, struct bytes encoded)
{
    struct store_changes *changes = &store->changes;
    size_t need = changes->used_bytes + encoded.size_bytes;

    if (need > changes->capacity_bytes) {
        changes->capacity_bytes = need * 2;
        changes->bytes =
            (uint8_t *)mem_realloc(store->mem, changes->bytes, changes->capacity_bytes);
    }
    memcpy(changes->bytes + changes->used_bytes, encoded.base, encoded.size_bytes);
    changes->used_bytes += encoded.size_bytes;
    changes->row_count++;
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* A statement whose first two parameters are the key. */
static struct sql_stmt *by_key(struct store *store, const char *text, uint64_t a, uint64_t b)
{
    struct sql_stmt *stmt = sql_prepare(store->sql, text);

    sql_bind_u64(stmt, 0, a);
    sql_bind_u64(stmt, 1, b);
    return stmt;
}

/* Takes the row with this key out of the hash and the cache; *was_there: there was one. */
static MUST_USE enum status hash_take_out(
    struct store *store, const struct key *key, const struct meta_row *row, bool *was_there)
{
    struct sql_stmt *stmt = by_key(store, texts_of(row->table)->get, key->a, key->b);
    enum status status = sql_step(stmt);

    *was_there = status == STATUS_OK;
    if (store->trial != NULL)
        store_trial_note(store, row, *was_there ? sql_column_bytes(stmt, 0) : BYTES_NONE);
    if (status == STATUS_OK) {
        store->hash -= hash_row(sql_column_bytes(stmt, 0));
        status = store_cache_take_out(store, row->table, sql_column_bytes(stmt, 0));
    }
    sql_reset(stmt);
    return status == STATUS_END ? STATUS_OK : status;
}

static MUST_USE enum status row_write(
    struct store *store, enum meta_table table, const struct key *key, struct bytes encoded)
{
    struct sql_stmt *stmt = by_key(store, texts_of(table)->put, key->a, key->b);

    if (key->has_name) {
        sql_bind_u64(stmt, 2, key->scope);
        sql_bind_bytes(stmt, 3, key->name);
    } else {
        sql_bind_null(stmt, 2);
        sql_bind_null(stmt, 3);
    }
    sql_bind_bytes(stmt, 4, encoded);
    TRY(sql_run(stmt));
    store->hash += hash_row(encoded);
    return STATUS_OK;
}

void store_observe(struct store *store, store_observer observer, void *context)
{
    store->observer = observer;
    store->observer_context = context;
}

enum status store_put(struct store *store, const struct meta_row *row)
{
    struct key key = key_of(row);
    struct writer out = writer_make(store->row_bytes, sizeof(store->row_bytes));
    bool was_there;

    ASSERT(store->in_transaction);
    ASSERT(key.a > 0); /* ids begin at 1 */
    if (store->observer != NULL)
        TRY(store->observer(store->observer_context, row));
    meta_row_encode(&out, row);
    ASSERT(!out.failed); /* the state machine checks the length of texts */
    TRY(hash_take_out(store, &key, row, &was_there));
    ASSERT_IF(row->deleted, was_there);
    if (row->deleted)
        TRY(sql_run(by_key(store, texts_of(row->table)->remove, key.a, key.b)));
    else
        TRY(row_write(store, row->table, &key, writer_slice(&out)));
    if (row->table == META_TABLE_CLUSTER)
        store->format = row->cluster.format;
    store_cache_put(store, row, writer_slice(&out));
    changes_add(store, writer_slice(&out));
    return STATUS_OK;
}

/* Rows that a later version wrote are not damaged: whoever reads says so. */
static MUST_USE enum status row_read(struct reader *in, enum meta_table table, struct meta_row *out)
{
    enum status status = meta_row_decode(in, out);

    if (status == STATUS_OK && out->table == table)
        return STATUS_OK;
    return status == STATUS_VERSION ? STATUS_VERSION : STATUS_CORRUPT;
}

static MUST_USE enum status row_take(
    struct sql_stmt *stmt, struct arena *arena, enum meta_table table, struct meta_row *out)
{
    struct reader in;

    TRY(store_take(stmt, arena, &in.rest));
    return row_read(&in, table, out);
}

enum status store_get(struct store *store, struct arena *arena, enum meta_table table, uint64_t a,
    uint64_t b, struct meta_row *out)
{
    store->read_count++;
    return row_take(by_key(store, texts_of(table)->get, a, b), arena, table, out);
}

enum status store_find(struct store *store, struct arena *arena, enum meta_table table,
    uint64_t scope, struct bytes name, struct meta_row *out)
{
    struct sql_stmt *stmt = sql_prepare(store->sql, texts_of(table)->find);

    sql_bind_u64(stmt, 0, scope);
    sql_bind_bytes(stmt, 1, name);
    store->read_count++;
    return row_take(stmt, arena, table, out);
}

enum status store_node(
    struct store *store, struct arena *arena, struct uuid uuid, struct meta_row *out)
{
    return store_find(store, arena, META_TABLE_NODE, 0, bytes_make(uuid.bytes, sizeof(uuid)), out);
}

enum status store_each(struct store *store, enum meta_table table, uint64_t *a, uint64_t *b,
    store_visit visit, void *context, bool *is_done)
{
    struct sql_stmt *stmt = by_key(store, texts_of(table)->from, *a, *b);
    enum status status;
    bool goes_on = true;

    while (goes_on && (status = sql_step(stmt)) == STATUS_OK) {
        struct bytes encoded = sql_column_bytes(stmt, 0);
        struct reader in = { encoded };
        struct meta_row row;

        store->read_count++;
        status = row_read(&in, table, &row);
        if (status != STATUS_OK)
            break;
        struct key key = key_of(&row);
        *a = key.a;
        *b = key.b + 1;
        goes_on = visit(context, &row, encoded);
    }
    sql_reset(stmt);
    *is_done = goes_on && status == STATUS_END;
    return status == STATUS_END ? STATUS_OK : status;
}

struct walk {
    uint64_t shard; /* 0: any row */
    store_row_visit visit;
    void *context;
};

static bool walk_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    const struct walk *walk = (const struct walk *)context;

    return (walk->shard == 0 || row->segment.id.shard.value == walk->shard) &&
           walk->visit(walk->context, row);
}

static MUST_USE enum status walk_over(struct store *store, enum meta_table table, struct walk walk)
{
    uint64_t a = walk.shard, b = 0;
    bool is_done;

    return store_each(store, table, &a, &b, walk_visit, &walk, &is_done);
}

enum status store_all(
    struct store *store, enum meta_table table, store_row_visit visit, void *context)
{
    if (table == META_TABLE_NODE)
        return store_cache_nodes(store, visit, context);
    return walk_over(store, table, (struct walk){ 0, visit, context });
}

enum status store_segments(
    struct store *store, struct shard_id shard, store_row_visit visit, void *context)
{
    return walk_over(store, META_TABLE_SEGMENT, (struct walk){ shard.value, visit, context });
}

/* ---- counters and answers -------------------------------------------------------------------- */

enum status store_count_get(struct store *store, struct bytes name, uint64_t *out)
{
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT value FROM counter WHERE name = ? ORDER BY name");

    sql_bind_bytes(stmt, 0, name);
    enum status status = sql_step(stmt);
    *out = status == STATUS_OK ? sql_column_u64(stmt, 0) : 0;
    sql_reset(stmt);
    return status == STATUS_END ? STATUS_OK : status;
}

enum status store_count(struct store *store, struct bytes name, uint64_t add, uint64_t *out)
{
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT value FROM counter WHERE name = ? ORDER BY name");
    uint64_t value = 0;

    sql_bind_bytes(stmt, 0, name);
    enum status status = sql_step(stmt);
    if (status == STATUS_OK) {
        value = sql_column_u64(stmt, 0);
        store->hash -= hash_counter(name, value);
    }
    sql_reset(stmt);
    if (status != STATUS_OK && status != STATUS_END)
        return status;
    value += add;
    stmt = sql_prepare(store->sql, "INSERT INTO counter(name, value) VALUES(?, ?)"
                                   " ON CONFLICT(name) DO UPDATE SET value = excluded.value");
    sql_bind_bytes(stmt, 0, name);
    sql_bind_u64(stmt, 1, value);
    TRY(sql_run(stmt));
    store->hash += hash_counter(name, value);
    *out = value;
    return STATUS_OK;
}

enum status store_count_drop(struct store *store, struct bytes name)
{
    uint64_t value;

    TRY(store_count(store, name, 0, &value));
    struct sql_stmt *stmt = sql_prepare(store->sql, "DELETE FROM counter WHERE name = ?");
    sql_bind_bytes(stmt, 0, name);
    store->hash -= hash_counter(name, value);
    return sql_run(stmt);
}

enum status store_request_get(
    struct store *store, struct arena *arena, const uint8_t request[16], struct bytes *out)
{
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT answer FROM request WHERE id = ? ORDER BY id");

    sql_bind_bytes(stmt, 0, bytes_make(request, 16));
    return store_take(stmt, arena, out);
}

enum status store_request_next(
    struct store *store, struct arena *arena, uint64_t *index, struct bytes *out)
{
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT idx FROM request WHERE idx > ? ORDER BY idx LIMIT 1");

    sql_bind_u64(stmt, 0, *index);
    enum status status = sql_step(stmt);
    if (status == STATUS_OK)
        *index = sql_column_u64(stmt, 0);
    sql_reset(stmt);
    TRY(status == STATUS_END ? STATUS_NOT_FOUND : status);
    stmt = sql_prepare(store->sql, "SELECT answer FROM request WHERE idx = ? ORDER BY idx");
    sql_bind_u64(stmt, 0, *index);
    return store_take(stmt, arena, out);
}

enum status store_request_replace(struct store *store, uint64_t index, struct bytes answer)
{
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT id, answer FROM request WHERE idx = ? ORDER BY idx");

    ASSERT(answer.size_bytes <= STORE_ANSWER_BYTES_MAX);
    sql_bind_u64(stmt, 0, index);
    enum status status = sql_step(stmt);
    if (status == STATUS_OK)
        store->hash += hash_request(sql_column_bytes(stmt, 0), index, answer) -
                       hash_request(sql_column_bytes(stmt, 0), index, sql_column_bytes(stmt, 1));
    sql_reset(stmt);
    TRY(status);
    stmt = sql_prepare(store->sql, "UPDATE request SET answer = ? WHERE idx = ?");
    sql_bind_bytes(stmt, 0, answer);
    sql_bind_u64(stmt, 1, index);
    return sql_run(stmt);
}

static MUST_USE enum status request_drop_oldest(struct store *store)
{
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "SELECT id, idx, answer FROM request ORDER BY idx LIMIT 1");
    uint64_t index = 0;

    enum status status = sql_step(stmt);
    if (status == STATUS_OK) {
        index = sql_column_u64(stmt, 1);
        store->hash -= hash_request(sql_column_bytes(stmt, 0), index, sql_column_bytes(stmt, 2));
    }
    sql_reset(stmt);
    TRY(status);
    stmt = sql_prepare(store->sql, "DELETE FROM request WHERE idx = ?");
    sql_bind_u64(stmt, 0, index);
    store->request_count--;
    return sql_run(stmt);
}

enum status store_request_put(
    struct store *store, const uint8_t request[16], uint64_t index, struct bytes answer)
{
    struct bytes id = bytes_make(request, 16);
    struct sql_stmt *stmt =
        sql_prepare(store->sql, "INSERT INTO request(id, idx, answer) VALUES(?, ?, ?)");

    ASSERT(answer.size_bytes <= STORE_ANSWER_BYTES_MAX);
    sql_bind_bytes(stmt, 0, id);
    sql_bind_u64(stmt, 1, index);
    sql_bind_bytes(stmt, 2, answer);
    TRY(sql_run(stmt));
    store->hash += hash_request(id, index, answer);
    store->request_count++;
    while (store->request_count > store->max_requests)
        TRY(request_drop_oldest(store));
    return STATUS_OK;
}
