/* SQLite through our words: values, failures, broken files, what is on disk when. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "base/sql.h"

static const struct sql_options options = { .sync = SQL_SYNC_FULL, .cache_kib = 256 };
static const char schema[] = "CREATE TABLE t(id INTEGER PRIMARY KEY, body BLOB, name TEXT UNIQUE)";
static const char insert[] = "INSERT INTO t(id, body, name) VALUES(?1, ?2, ?3)";
static const char select_all[] = "SELECT id, body, name FROM t ORDER BY id";
static const char count_all[] = "SELECT count(*) FROM t ORDER BY 1";

static struct mem mem;
static char directory[64];
static char path[128];

static void start(void)
{
    sql_process_init();
    mem_init(&mem, 0);
    (void)snprintf(directory, sizeof(directory), "/tmp/test_sql.XXXXXX");
    cr_assert_neq(mkdtemp(directory), NULL);
    (void)snprintf(path, sizeof(path), "%s/t.db", directory);
}

static void clean(void)
{
    static const char *const names[] = { "t.db", "t.db-wal", "t.db-shm", "t.db-journal", "c.db",
        "c.db-wal", "c.db-shm" };
    char name[128];

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        (void)snprintf(name, sizeof(name), "%s/%s", directory, names[i]);
        (void)remove(name);
    }
    cr_expect_eq(remove(directory), 0); /* SQLite left nothing else */
}

static void stop(void)
{
    mem_deinit(&mem);
    clean();
}

TestSuite(sql, .init = start, .fini = stop);

static struct sql *open_or_fail(const char *at)
{
    struct sql *sql = NULL;
    enum status status = sql_open(&mem, at, &options, &sql);

    cr_assert_eq(status, STATUS_OK, "%s", status_name(status));
    return sql;
}

static enum status add(struct sql *sql, uint64_t id, struct bytes body, const char *name)
{
    struct sql_stmt *stmt = sql_prepare(sql, insert);

    sql_bind_u64(stmt, 0, id);
    sql_bind_bytes(stmt, 1, body);
    if (name == NULL)
        sql_bind_null(stmt, 2);
    else
        sql_bind_text(stmt, 2, bytes_from_text(name));
    return sql_run(stmt);
}

static uint64_t count(struct sql *sql)
{
    struct sql_stmt *stmt = sql_prepare(sql, count_all);

    cr_assert_eq(sql_step(stmt), STATUS_OK);
    uint64_t rows = sql_column_u64(stmt, 0);
    cr_assert_eq(sql_step(stmt), STATUS_END);
    sql_reset(stmt);
    return rows;
}

static void fill(struct sql *sql, uint64_t rows)
{
    cr_assert_eq(sql_exec(sql, "BEGIN"), STATUS_OK);
    for (uint64_t i = 0; i < rows; i++) {
        uint8_t body[200];

        memset(body, (int)i, sizeof(body));
        cr_assert_eq(add(sql, i, bytes_make(body, sizeof(body)), NULL), STATUS_OK);
    }
    cr_assert_eq(sql_exec(sql, "COMMIT"), STATUS_OK);
}

static size_t load(const char *at, uint8_t *out, size_t space_bytes)
{
    FILE *file = fopen(at, "rb");

    cr_assert_neq(file, NULL);
    size_t size_bytes = fread(out, 1, space_bytes, file);
    (void)fclose(file);
    return size_bytes;
}

static void store(const char *at, const uint8_t *base, size_t size_bytes)
{
    FILE *file = fopen(at, "wb");

    cr_assert_neq(file, NULL);
    cr_assert_eq(fwrite(base, 1, size_bytes, file), size_bytes);
    cr_assert_eq(fclose(file), 0);
}

Test(sql, values_come_back)
{
    struct sql *sql = open_or_fail(path);

    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    cr_assert_eq(add(sql, 1, BYTES_LITERAL("a\0b"), "one"), STATUS_OK);
    cr_assert_eq(add(sql, UINT64_MAX, BYTES_NONE, ""), STATUS_OK); /* stored as -1 */
    cr_assert_eq(add(sql, 2, BYTES_LITERAL("x"), NULL), STATUS_OK);
    sql_close(sql);

    sql = open_or_fail(path);
    struct sql_stmt *stmt = sql_prepare(sql, select_all);
    cr_assert_eq(sql_step(stmt), STATUS_OK);
    cr_expect_eq(sql_column_u64(stmt, 0), UINT64_MAX);
    cr_expect_eq(sql_column_bytes(stmt, 1).size_bytes, 0);
    cr_assert_eq(sql_step(stmt), STATUS_OK);
    cr_expect(bytes_equal(sql_column_bytes(stmt, 1), BYTES_LITERAL("a\0b")));
    cr_expect(bytes_equal_text(sql_column_bytes(stmt, 2), "one"));
    cr_assert_eq(sql_step(stmt), STATUS_OK);
    cr_expect_eq(sql_column_bytes(stmt, 2).base, NULL);
    cr_expect_eq(sql_column_u64(stmt, 2), 0);
    cr_assert_eq(sql_step(stmt), STATUS_END);
    cr_expect_eq(sql_prepare(sql, select_all), stmt); /* cached, reset */
    cr_assert_eq(sql_step(stmt), STATUS_OK);
    sql_close(sql); /* in the middle of a statement */
}

Test(sql, failures_have_our_names)
{
    struct sql *sql = open_or_fail(path);

    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    cr_assert_eq(add(sql, 1, BYTES_NONE, "one"), STATUS_OK);
    cr_expect_eq(add(sql, 1, BYTES_NONE, "two"), STATUS_CONFLICT);
    cr_expect_eq(add(sql, 2, BYTES_NONE, "one"), STATUS_CONFLICT);
    cr_expect(strstr(sql_error_text(sql), "UNIQUE") != NULL, "%s", sql_error_text(sql));
    cr_expect_eq(add(sql, 2, BYTES_NONE, "two"), STATUS_OK); /* the statement is good again */
    cr_expect_eq(sql_exec(sql, "COMMIT"), STATUS_INVALID);
    cr_expect_eq(sql_exec(sql, "nonsense"), STATUS_INVALID);
    sql_close(sql);
}

/* Goal: a full disk is FULL, leaves what was committed, and is over when there is space again. */
Test(sql, full)
{
    static uint8_t big[64 * 1024];
    struct sql *sql = open_or_fail(path);

    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    cr_assert_eq(sql_exec(sql, "PRAGMA max_page_count=20"), STATUS_OK);
    cr_assert_eq(add(sql, 1, BYTES_LITERAL("small"), NULL), STATUS_OK);
    cr_expect_eq(add(sql, 2, bytes_make(big, sizeof(big)), NULL), STATUS_OK);
    cr_expect_eq(add(sql, 3, bytes_make(big, sizeof(big)), NULL), STATUS_FULL);
    cr_expect_eq(status_class(STATUS_FULL), STATUS_CLASS_RETRY);
    cr_expect_eq(count(sql), 2);
    cr_assert_eq(sql_exec(sql, "PRAGMA max_page_count=2000"), STATUS_OK);
    cr_expect_eq(add(sql, 3, bytes_make(big, sizeof(big)), NULL), STATUS_OK);
    sql_close(sql);
}

Test(sql, a_second_opener_is_refused)
{
    struct sql *sql = open_or_fail(path);
    struct sql *second = NULL;
    struct sql_options reader = options;

    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    cr_expect_eq(sql_open(&mem, path, &options, &second), STATUS_IN_USE);
    reader.read_only = true;
    cr_expect_eq(sql_open(&mem, path, &reader, &second), STATUS_IN_USE);
    cr_expect_null(second);
    cr_expect_eq(add(sql, 1, BYTES_NONE, NULL), STATUS_OK); /* the first goes on */
    sql_close(sql);

    cr_assert_eq(sql_open(&mem, path, &reader, &second), STATUS_OK);
    cr_expect_eq(count(second), 1);
    cr_expect_eq(add(second, 2, BYTES_NONE, NULL), STATUS_DENIED);
    sql_close(second);
    sql = open_or_fail(path);
    sql_close(sql);
}

Test(sql, paths_that_do_not_work)
{
    struct sql_options reader = options;
    struct sql *sql = NULL;
    char missing[128];

    (void)snprintf(missing, sizeof(missing), "%s/no/t.db", directory);
    cr_expect_eq(sql_open(&mem, missing, &options, &sql), STATUS_NOT_FOUND);
    reader.read_only = true;
    cr_expect_eq(sql_open(&mem, path, &reader, &sql), STATUS_NOT_FOUND);
    cr_expect_neq(sql_open(&mem, directory, &options, &sql), STATUS_OK);
    reader.vfs = "no such space";
    cr_expect_neq(sql_open(&mem, path, &reader, &sql), STATUS_OK);
    cr_expect_null(sql);
}

/* Goal: bytes that are no database of ours are refused at the open, with the right name. */
Test(sql, broken_files_are_refused)
{
    static uint8_t good[1 << 20];
    static uint8_t bad[1 << 20];
    struct sql *sql = open_or_fail(path);

    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    fill(sql, 100);
    sql_close(sql);
    size_t good_bytes = load(path, good, sizeof(good));
    cr_assert_gt(good_bytes, 8192);

    static const struct {
        const char *what;
        size_t size_bytes; /* 0: all */
        size_t position, count;
        uint8_t value;
        enum status status;
    } rows[] = {
        { "magic", 0, 0, 4, 'x', STATUS_CORRUPT },
        { "a client", 77, 0, 0, 0, STATUS_CORRUPT },
        { "page size", 0, 16, 2, 0xFF, STATUS_CORRUPT },
        { "read by a later SQLite only", 0, 19, 1, 9, STATUS_CORRUPT },
        { "schema format", 0, 47, 1, 9, STATUS_VERSION },
        { "the schema's page", 0, 100, 4096 - 100, 0xA5, STATUS_CORRUPT },
    };
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        size_t size_bytes = rows[i].size_bytes == 0 ? good_bytes : rows[i].size_bytes;

        memcpy(bad, good, good_bytes);
        memset(bad + rows[i].position, rows[i].value, rows[i].count);
        store(path, bad, size_bytes);
        sql = NULL;
        enum status status = sql_open(&mem, path, &options, &sql);
        cr_expect_eq(status, rows[i].status, "%s: %s", rows[i].what, status_name(status));
        cr_expect_null(sql);
    }
    store(path, good, good_bytes);
    sql = open_or_fail(path);
    cr_expect_eq(count(sql), 100);
    sql_close(sql);
}

/* Goal: a page that rots behind the schema is CORRUPT when it is read, and no crash at any flip. */
Test(sql, rot_in_a_table_is_corrupt_when_read)
{
    static uint8_t good[1 << 20];
    static uint8_t bad[1 << 20];
    struct sql *sql = open_or_fail(path);
    struct prng prng;
    unsigned seen = 0;

    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    fill(sql, 100);
    sql_close(sql);
    size_t good_bytes = load(path, good, sizeof(good));
    prng_init(&prng, 14);
    for (unsigned round = 0; round < 40; round++) {
        memcpy(bad, good, good_bytes);
        /* a page's head: its type, its cells, where they are */
        size_t page = (size_t)prng_between(&prng, 1, good_bytes / 4096 - 1);
        prng_fill(&prng, bad + page * 4096, 16);
        store(path, bad, good_bytes);
        sql = open_or_fail(path);
        struct sql_stmt *stmt = sql_prepare(sql, select_all);
        enum status status;
        do {
            status = sql_step(stmt);
        } while (status == STATUS_OK);
        cr_assert(status == STATUS_END || status == STATUS_CORRUPT, "%s", status_name(status));
        seen += status == STATUS_CORRUPT ? 1 : 0;
        sql_close(sql);
    }
    cr_expect_gt(seen, 20);
}

/* Goal: the tables in a file are those that our statements were written for. */
Test(sql, another_schema_is_corrupt)
{
    static const char ours[] =
        "CREATE TABLE IF NOT EXISTS a(id INTEGER PRIMARY KEY, x TEXT UNIQUE);"
        "CREATE TABLE IF NOT EXISTS b(y BLOB)";
    static const struct {
        const char *there;
        enum status status;
    } rows[] = {
        { "", STATUS_OK },
        { "CREATE TABLE a(id INTEGER PRIMARY KEY, x TEXT UNIQUE)", STATUS_OK },
        { "CREATE TABLE later(z)", STATUS_OK },
        { "CREATE TABLE b(z BLOB)", STATUS_CORRUPT },
        { "CREATE VIEW a AS SELECT 1 AS x", STATUS_CORRUPT },
    };
    struct sql_options reads = { .cache_kib = 256, .read_only = true };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        (void)remove(path);
        struct sql *sql = open_or_fail(path);
        cr_assert_eq(sql_exec(sql, rows[i].there), STATUS_OK);
        cr_expect_eq(sql_schema(sql, ours), rows[i].status, "%s", rows[i].there);
        sql_close(sql);
        cr_assert_eq(sql_open(&mem, path, &reads, &sql), STATUS_OK);
        cr_expect_eq(sql_schema(sql, ours), rows[i].status, "%s", rows[i].there);
        sql_close(sql);
    }
}

/* Goal: an index that disagrees with its table is found, though every row reads well. */
Test(sql, rot_in_an_index_is_found_by_verifying)
{
    static uint8_t bytes[1 << 20];
    struct sql *sql = open_or_fail(path);
    static const char name[] = "a-name-of-its-own";
    unsigned found = 0;

    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    cr_assert_eq(add(sql, 1, BYTES_LITERAL("body"), name), STATUS_OK);
    cr_assert_eq(sql_verify(sql), STATUS_OK);
    sql_close(sql);
    size_t size_bytes = load(path, bytes, sizeof(bytes));
    for (size_t at = 0; at + sizeof(name) - 1 <= size_bytes; at++) {
        if (memcmp(bytes + at, name, sizeof(name) - 1) == 0 && ++found == 2)
            bytes[at] ^= 1; /* the table's page comes first */
    }
    cr_assert_eq(found, 2);
    store(path, bytes, size_bytes);
    sql = open_or_fail(path);
    struct sql_stmt *stmt = sql_prepare(sql, select_all);
    cr_assert_eq(sql_step(stmt), STATUS_OK);
    cr_assert(bytes_equal_text(sql_column_bytes(stmt, 2), name));
    sql_reset(stmt);
    cr_assert_eq(sql_verify(sql), STATUS_CORRUPT);
    sql_close(sql);
}

/* Goal: what was committed is in the files at once (a copy of them, taken while the database is
 * open, is what a killed process leaves); a torn end of the WAL loses the last commit alone. */
Test(sql, committed_is_on_disk)
{
    static uint8_t data[1 << 20];
    struct sql *sql = open_or_fail(path);
    char wal[160];
    char copy[160];
    char copy_wal[200];

    (void)snprintf(wal, sizeof(wal), "%s-wal", path);
    (void)snprintf(copy, sizeof(copy), "%s/c.db", directory);
    (void)snprintf(copy_wal, sizeof(copy_wal), "%s-wal", copy);
    cr_assert_eq(sql_exec(sql, schema), STATUS_OK);
    fill(sql, 50);
    cr_assert_eq(add(sql, 1000, BYTES_LITERAL("last"), NULL), STATUS_OK);
    for (size_t torn_bytes = 0; torn_bytes < 2; torn_bytes++) {
        store(copy, data, load(path, data, sizeof(data)));
        store(copy_wal, data, load(wal, data, sizeof(data)) - torn_bytes);
        struct sql *after = open_or_fail(copy);
        cr_expect_eq(count(after), 51 - torn_bytes);
        sql_close(after);
    }
    cr_assert_eq(sql_exec(sql, "BEGIN"), STATUS_OK);
    cr_assert_eq(add(sql, 1001, BYTES_NONE, NULL), STATUS_OK);
    cr_assert_eq(sql_exec(sql, "ROLLBACK"), STATUS_OK);
    cr_expect_eq(count(sql), 51);
    cr_expect_eq(sql_checkpoint(sql), STATUS_OK);
    store(copy, data, load(path, data, sizeof(data))); /* without its WAL */
    (void)remove(copy_wal);
    struct sql *after = open_or_fail(copy);
    cr_expect_eq(count(after), 51);
    sql_close(after);
    sql_close(sql);
}

Test(sql, a_syntax_error_of_ours_aborts, .signal = SIGABRT)
{
    struct sql *sql = open_or_fail(path);

    clean();
    (void)sql_prepare(sql, "SELEKT 1");
}
