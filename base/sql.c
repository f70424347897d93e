/* Durability is SQLite's: WAL, and `synchronous` as asked. EXCLUSIVE locking keeps the index of the
 * WAL in memory (no shm file, nothing to map) and a second opener out. A statement whose
 * preparation failed for a foreign reason (a broken page, a full disk) keeps that reason and gives
 * it to sql_step(), so that callers check in one place.
 *
 * Failed syncs. Linux tells of one once: the pages count as clean then, the page cache shows them,
 * and they never reach the disk. Three rules keep a later power cut from finding out:
 *  - every failure is told: SQLite's own checkpoint behind a commit keeps its failure to itself, so
 *    ours stands in its place, and the commit fails with it;
 *  - after a failure nothing is retried in place: closing leaves the WAL as it is;
 *  - opening writes the WAL over itself before anything is built on what was read from it. */
#include "base/sql.h"

#include <errno.h>
#include <sqlite3.h>

#include "base/assert.h"
#include "base/text.h"

#define STMT_BUCKETS     64  /* a power of two */
#define STMT_LIMIT       512 /* texts are static: more means that somebody builds them */
#define PRAGMA_BYTES_MAX 512
#define WAL_PAGES        1000 /* then a commit moves it into the database */
#define COPY_BYTES       (64u << 10)

struct sql_stmt {
    const char *text; /* borrowed, static */
    struct sql *sql;  /* borrowed */
    sqlite3_stmt *handle;
    enum status status; /* a failure that sql_step() has to tell */
    struct sql_stmt *next;
};

struct sql {
    struct mem *mem; /* borrowed */
    sqlite3 *db;
    struct sql_stmt *buckets[STMT_BUCKETS];
    uint32_t stmt_count;
    bool is_read_only;
    bool has_failed; /* the disk, or what is on it: see above */
};

static enum status status_from_errno(int error, enum status otherwise)
{
    switch (error) {
    case ENOSPC:
    case EDQUOT:
        return STATUS_FULL;
    case EACCES:
    case EPERM:
    case EROFS:
        return STATUS_DENIED;
    case ENOENT:
    case ENOTDIR:
        return STATUS_NOT_FOUND;
    default:
        return otherwise;
    }
}

static enum status status_from_code(sqlite3 *db, int code)
{
    switch (code) { /* extended codes that say more than their kind */
    case SQLITE_IOERR_NOMEM:
        return STATUS_NO_MEMORY;
    case SQLITE_IOERR_CORRUPTFS:
    case SQLITE_IOERR_DATA:
        return STATUS_CORRUPT;
    case SQLITE_READONLY_DBMOVED:
        return STATUS_IO;
    default:
        break;
    }
    switch (code & 0xFF) {
    case SQLITE_OK:
    case SQLITE_ROW:
        return STATUS_OK;
    case SQLITE_DONE:
        return STATUS_END;
    case SQLITE_FULL:
        return STATUS_FULL;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
        return STATUS_CORRUPT;
    case SQLITE_NOMEM:
        return STATUS_NO_MEMORY;
    case SQLITE_CANTOPEN:
        return status_from_errno(sqlite3_system_errno(db), STATUS_NOT_FOUND);
    case SQLITE_IOERR:
        return status_from_errno(sqlite3_system_errno(db), STATUS_IO) == STATUS_FULL ? STATUS_FULL
                                                                                     : STATUS_IO;
    case SQLITE_READONLY:
    case SQLITE_PERM:
    case SQLITE_AUTH:
        return STATUS_DENIED;
    case SQLITE_CONSTRAINT:
        return STATUS_CONFLICT;
    case SQLITE_BUSY:
        return STATUS_IN_USE;
    case SQLITE_LOCKED:
        return STATUS_AGAIN;
    case SQLITE_TOOBIG:
        return STATUS_TOO_LARGE;
    case SQLITE_INTERRUPT:
        return STATUS_CANCELLED;
    case SQLITE_ERROR:
    case SQLITE_MISMATCH:
        return STATUS_INVALID;
    default:
        return STATUS_IO;
    }
}

/* The status of a code, remembered if it says that the disk has failed. */
static enum status take(struct sql *sql, int code)
{
    switch (code & 0xFF) {
    case SQLITE_IOERR:
    case SQLITE_FULL:
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
        sql->has_failed = true;
        break;
    default:
        break;
    }
    return status_from_code(sql->db, code);
}

void sql_process_init(void)
{
    int code = sqlite3_config(SQLITE_CONFIG_MULTITHREAD);

    ASSERT(code == SQLITE_OK || code == SQLITE_MISUSE); /* MISUSE: it was initialised before */
    code = sqlite3_initialize();
    ASSERT(code == SQLITE_OK);
    ASSERT(sqlite3_threadsafe() != 0);
}

/* WAL is asked for and checked: SQLite answers with the mode that it took instead. */
static enum status wal_begin(struct sql *sql)
{
    sqlite3_stmt *stmt = NULL;
    enum status status = STATUS_OK;
    int code = sqlite3_prepare_v2(sql->db, "PRAGMA journal_mode=WAL", -1, &stmt, NULL);

    if (code == SQLITE_OK)
        code = sqlite3_step(stmt);
    if (code != SQLITE_ROW) {
        status = code == SQLITE_DONE ? STATUS_UNSUPPORTED : take(sql, code);
    } else {
        const char *mode = (const char *)sqlite3_column_text(stmt, 0);

        if (mode == NULL || strcmp(mode, "wal") != 0)
            status = STATUS_UNSUPPORTED;
    }
    (void)sqlite3_finalize(stmt);
    return status;
}

/* Behind each commit, instead of SQLite's own. What it answers is the commit's result. */
static int on_wal(UNUSED void *context, sqlite3 *db, const char *name, int page_count)
{
    if (page_count < WAL_PAGES)
        return SQLITE_OK;
    int code = sqlite3_wal_checkpoint_v2(db, name, SQLITE_CHECKPOINT_PASSIVE, NULL, NULL);
    int kind = code & 0xFF;
    return kind == SQLITE_BUSY || kind == SQLITE_LOCKED ? SQLITE_OK : code; /* a reader: later */
}

/* The database is locked, nobody writes: the same bytes at the same places, so that a cut in the
 * midst of it leaves no more than a cut before. */
static enum status wal_write_again(struct sql *sql)
{
    sqlite3_file *wal = NULL;
    sqlite3_int64 size_bytes = 0;

    int code = sqlite3_file_control(sql->db, "main", SQLITE_FCNTL_JOURNAL_POINTER, (void *)&wal);
    if (code == SQLITE_OK && (wal == NULL || wal->pMethods == NULL))
        return STATUS_OK; /* there is none */
    if (code == SQLITE_OK)
        code = wal->pMethods->xFileSize(wal, &size_bytes);
    if (code != SQLITE_OK || size_bytes == 0)
        return take(sql, code);
    uint8_t *copy = (uint8_t *)mem_alloc(sql->mem, COPY_BYTES);
    for (sqlite3_int64 at = 0; at < size_bytes && code == SQLITE_OK; at += COPY_BYTES) {
        sqlite3_int64 left_bytes = size_bytes - at;
        int part = left_bytes < (sqlite3_int64)COPY_BYTES ? (int)left_bytes : (int)COPY_BYTES;

        code = wal->pMethods->xRead(wal, copy, part, at);
        if (code == SQLITE_OK)
            code = wal->pMethods->xWrite(wal, copy, part, at);
    }
    if (code == SQLITE_OK)
        code = wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL);
    mem_free(sql->mem, copy);
    return take(sql, code);
}

static enum status set_up(struct sql *sql, const struct sql_options *options)
{
    char pragmas[PRAGMA_BYTES_MAX];

    (void)sqlite3_extended_result_codes(sql->db, 1);
    (void)sqlite3_db_config(sql->db, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
    (void)sqlite3_db_config(sql->db, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, NULL);
    bool fits = text_format(pragmas, sizeof(pragmas),
        "PRAGMA mmap_size=0;"
        "PRAGMA temp_store=MEMORY;"
        "PRAGMA cell_size_check=ON;"
        "PRAGMA secure_delete=ON;" /* what is deleted may have been a secret */
        "PRAGMA locking_mode=%s;"
        "PRAGMA synchronous=%s;"
        "PRAGMA cache_size=-%u;",
        options->read_only ? "NORMAL" : "EXCLUSIVE",
        options->sync == SQL_SYNC_FULL ? "FULL" : "NORMAL", (unsigned)options->cache_kib);
    ASSERT(fits);
    TRY(sql_exec(sql, pragmas));
    if (!options->read_only) {
        TRY(wal_begin(sql));
        /* Takes the lock for good, before anything is built on what is read. */
        TRY(sql_exec(sql, "BEGIN EXCLUSIVE; COMMIT"));
        TRY(wal_write_again(sql));
        (void)sqlite3_wal_hook(sql->db, on_wal, NULL);
    }
    /* Reads the schema: a file that SQLite cannot read is refused here and not later. */
    return sql_exec(sql, "SELECT name FROM sqlite_schema ORDER BY name LIMIT 1");
}

enum status sql_open(
    struct mem *mem, const char *path, const struct sql_options *options, struct sql **out)
{
    struct sql *sql = (struct sql *)mem_alloc(mem, sizeof(*sql));
    int flags = SQLITE_OPEN_NOMUTEX;

    ASSERT(options->cache_kib > 0);
    flags |= options->read_only ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
    sql->mem = mem;
    sql->is_read_only = options->read_only;
    int code = sqlite3_open_v2(path, &sql->db, flags, options->vfs);
    if (sql->db == NULL) {
        mem_free(mem, sql);
        return STATUS_NO_MEMORY;
    }
    enum status status = status_from_code(sql->db, code);
    if (status == STATUS_OK)
        status = set_up(sql, options);
    if (status == STATUS_INVALID)
        status = STATUS_VERSION; /* our own statements are right: SQLite does not know the format */
    if (status != STATUS_OK) {
        sql_close(sql);
        return status;
    }
    *out = sql;
    return STATUS_OK;
}

void sql_close(struct sql *sql)
{
    if (sql == NULL)
        return;
    for (size_t i = 0; i < STMT_BUCKETS; i++) {
        struct sql_stmt *stmt = sql->buckets[i];

        while (stmt != NULL) {
            struct sql_stmt *next = stmt->next;

            (void)sqlite3_finalize(stmt->handle);
            mem_free(sql->mem, stmt);
            stmt = next;
        }
    }
    if (sql->has_failed)
        (void)sqlite3_db_config(sql->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    int code = sqlite3_close(sql->db);
    ASSERT(code == SQLITE_OK); /* anything else: a statement that is not ours */
    mem_free(sql->mem, sql);
}

enum status sql_exec(struct sql *sql, const char *text)
{
    return take(sql, sqlite3_exec(sql->db, text, NULL, NULL, NULL));
}

static void stmt_compile(struct sql_stmt *stmt)
{
    const char *rest = NULL;
    int code = sqlite3_prepare_v3(
        stmt->sql->db, stmt->text, -1, SQLITE_PREPARE_PERSISTENT, &stmt->handle, &rest);

    if ((code & 0xFF) == SQLITE_ERROR)
        assert_failed(sqlite3_errmsg(stmt->sql->db), __FILE__, __LINE__, stmt->text);
    stmt->status = take(stmt->sql, code);
    if (stmt->status == STATUS_OK) {
        ASSERT(stmt->handle != NULL);
        ASSERT(*rest == '\0'); /* one statement */
    }
}

struct sql_stmt *sql_prepare(struct sql *sql, const char *text)
{
    struct sql_stmt **bucket = &sql->buckets[((uintptr_t)text >> 3) % STMT_BUCKETS];
    struct sql_stmt *stmt = *bucket;

    while (stmt != NULL && stmt->text != text)
        stmt = stmt->next;
    if (stmt == NULL) {
        ASSERT(sql->stmt_count < STMT_LIMIT);
        stmt = (struct sql_stmt *)mem_alloc(sql->mem, sizeof(*stmt));
        stmt->text = text;
        stmt->sql = sql;
        stmt->next = *bucket;
        *bucket = stmt;
        sql->stmt_count++;
    }
    if (stmt->handle == NULL) {
        stmt_compile(stmt);
        return stmt;
    }
    sql_reset(stmt);
    return stmt;
}

/* RANGE is a wrong index, MISUSE a statement that was not reset: mistakes of ours. */
static void bound(struct sql_stmt *stmt, int code)
{
    ASSERT(code != SQLITE_RANGE);
    ASSERT(code != SQLITE_MISUSE);
    if (code != SQLITE_OK && stmt->status == STATUS_OK)
        stmt->status = take(stmt->sql, code);
}

void sql_bind_u64(struct sql_stmt *stmt, unsigned index, uint64_t value)
{
    if (stmt->handle != NULL)
        bound(stmt, sqlite3_bind_int64(stmt->handle, (int)index + 1, (sqlite3_int64)value));
}

/* An empty slice is an empty value, not NULL. */
static const char *base_of(struct bytes value)
{
    return value.size_bytes == 0 ? "" : (const char *)value.base;
}

void sql_bind_bytes(struct sql_stmt *stmt, unsigned index, struct bytes value)
{
    if (stmt->handle != NULL)
        bound(stmt, sqlite3_bind_blob64(stmt->handle, (int)index + 1, base_of(value),
                        value.size_bytes, SQLITE_STATIC));
}

void sql_bind_text(struct sql_stmt *stmt, unsigned index, struct bytes value)
{
    if (stmt->handle != NULL)
        bound(stmt, sqlite3_bind_text64(stmt->handle, (int)index + 1, base_of(value),
                        value.size_bytes, SQLITE_STATIC, SQLITE_UTF8));
}

void sql_bind_null(struct sql_stmt *stmt, unsigned index)
{
    if (stmt->handle != NULL)
        bound(stmt, sqlite3_bind_null(stmt->handle, (int)index + 1));
}

enum status sql_step(struct sql_stmt *stmt)
{
    if (stmt->status != STATUS_OK)
        return stmt->status;
    int code = sqlite3_step(stmt->handle);
    ASSERT((code & 0xFF) != SQLITE_MISUSE);
    return take(stmt->sql, code);
}

enum status sql_run(struct sql_stmt *stmt)
{
    enum status status = sql_step(stmt);

    ASSERT(status != STATUS_OK); /* it has rows: sql_step() is for those */
    sql_reset(stmt);
    return status == STATUS_END ? STATUS_OK : status;
}

void sql_reset(struct sql_stmt *stmt)
{
    if (stmt->handle == NULL)
        return;
    (void)sqlite3_reset(stmt->handle); /* repeats the failure that sql_step() told */
    (void)sqlite3_clear_bindings(stmt->handle);
    stmt->status = STATUS_OK;
}

uint64_t sql_column_u64(struct sql_stmt *stmt, unsigned index)
{
    ASSERT((int)index < sqlite3_data_count(stmt->handle));
    return (uint64_t)sqlite3_column_int64(stmt->handle, (int)index);
}

struct bytes sql_column_bytes(struct sql_stmt *stmt, unsigned index)
{
    ASSERT((int)index < sqlite3_data_count(stmt->handle));
    const void *base = sqlite3_column_blob(stmt->handle, (int)index);
    int size_bytes = sqlite3_column_bytes(stmt->handle, (int)index);

    return bytes_make(base, base == NULL ? 0 : (size_t)size_bytes);
}

enum status sql_checkpoint(struct sql *sql)
{
    int code = sqlite3_wal_checkpoint_v2(sql->db, NULL, SQLITE_CHECKPOINT_PASSIVE, NULL, NULL);

    return take(sql, code);
}

/* ---- copies ---------------------------------------------------------------------------------- */

struct sql_copy {
    struct sql *to; /* borrowed */
    sqlite3_backup *backup;
};

enum status sql_copy_begin(struct sql *from, struct sql *to, struct sql_copy **out)
{
    sqlite3_backup *backup = sqlite3_backup_init(to->db, "main", from->db, "main");

    if (backup == NULL) {
        enum status status = take(to, sqlite3_errcode(to->db));
        return status == STATUS_OK ? STATUS_IN_USE : status;
    }
    struct sql_copy *copy = (struct sql_copy *)mem_alloc(to->mem, sizeof(*copy));
    copy->to = to;
    copy->backup = backup;
    *out = copy;
    return STATUS_OK;
}

enum status sql_copy_step(struct sql_copy *copy, uint32_t page_count, bool *is_done)
{
    int code = sqlite3_backup_step(copy->backup, page_count == 0 ? -1 : (int)page_count);

    *is_done = code == SQLITE_DONE;
    return code == SQLITE_DONE ? STATUS_OK : take(copy->to, code);
}

enum status sql_copy_end(struct sql_copy *copy)
{
    struct sql *to = copy->to;
    int code = sqlite3_backup_finish(copy->backup);

    mem_free(to->mem, copy);
    return take(to, code);
}

/* Is each table of `model` in the file as it is there? */
static enum status schema_compare(struct sql *sql, sqlite3 *model)
{
    static const char find[] = "SELECT 1 FROM sqlite_schema WHERE name = ? AND sql = ? ORDER BY 1";
    sqlite3_stmt *tables = NULL;
    enum status status = STATUS_OK;

    int code = sqlite3_prepare_v2(model,
        "SELECT name, sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY name", -1, &tables,
        NULL);
    while (code == SQLITE_OK && status == STATUS_OK) {
        struct sql_stmt *stmt = sql_prepare(sql, find);

        code = sqlite3_step(tables);
        if (code != SQLITE_ROW)
            break;
        code = SQLITE_OK;
        sql_bind_text(stmt, 0, bytes_from_text((const char *)sqlite3_column_text(tables, 0)));
        sql_bind_text(stmt, 1, bytes_from_text((const char *)sqlite3_column_text(tables, 1)));
        status = sql_step(stmt);
        if (status == STATUS_END)
            status = STATUS_CORRUPT;
        sql_reset(stmt);
    }
    if (code != SQLITE_OK && code != SQLITE_DONE)
        status = status_from_code(model, code);
    (void)sqlite3_finalize(tables);
    return status;
}

enum status sql_schema(struct sql *sql, const char *text)
{
    sqlite3 *model = NULL;
    enum status status = sql->is_read_only ? STATUS_OK : sql_exec(sql, text);

    int code = sqlite3_open_v2(
        ":memory:", &model, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, NULL);
    if (code == SQLITE_OK)
        code = sqlite3_exec(model, text, NULL, NULL, NULL);
    ASSERT((code & 0xFF) != SQLITE_ERROR); /* the text is ours */
    if (status == STATUS_OK)
        status = code == SQLITE_OK ? schema_compare(sql, model) : status_from_code(model, code);
    (void)sqlite3_close(model);
    return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

enum status sql_verify(struct sql *sql)
{
    struct sql_stmt *stmt = sql_prepare(sql, "PRAGMA integrity_check(1)");
    enum status status = sql_step(stmt);

    if (status == STATUS_OK && !bytes_equal_text(sql_column_bytes(stmt, 0), "ok"))
        status = STATUS_CORRUPT;
    sql_reset(stmt);
    return status;
}

const char *sql_error_text(const struct sql *sql)
{
    return sqlite3_errmsg(sql->db);
}
