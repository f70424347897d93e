/* SQLite in our words: databases open with the VFS that the env names, WAL, EXCLUSIVE locking;
 * cached statements; codes become status. A database is used from one thread at a time: raft.db
 * from its env_sql thread, state.db from the loop. Every SELECT of ours has ORDER BY. */
#pragma once

#include "base/bytes.h"
#include "base/env.h"

struct sql;      /* one open database */
struct sql_stmt; /* one cached statement, the database's */

enum sql_sync { SQL_SYNC_NORMAL, SQL_SYNC_FULL };

void sql_process_init(void); /* once, by main (and test mains) before anything opens */

struct sql_options {
    const char *vfs; /* env_sql_vfs() */
    enum sql_sync sync;
    uint32_t cache_kib;
    bool read_only;
};

/* Creates the file if it is not there. CORRUPT, IO, DENIED, FULL; IN_USE if another has it open;
 * NOT_FOUND without its directory; VERSION for a format of a later SQLite. */
MUST_USE enum status sql_open(
    struct mem *mem, const char *path, const struct sql_options *options, struct sql **out);
void sql_close(struct sql *sql);
/* One or more statements without results: schema, BEGIN, COMMIT, ROLLBACK, PRAGMA. */
MUST_USE enum status sql_exec(struct sql *sql, const char *text);
/* The statement for this text (a static string; its pointer is the cache key), reset and unbound.
 * Aborts on a syntax error: that is a mistake of ours. */
struct sql_stmt *sql_prepare(struct sql *sql, const char *text);

/* Parameters and columns count from 0. Bound bytes are borrowed until the statement is reset. */
void sql_bind_u64(struct sql_stmt *stmt, unsigned index, uint64_t value); /* stored as int64 */
void sql_bind_bytes(struct sql_stmt *stmt, unsigned index, struct bytes value);
void sql_bind_text(struct sql_stmt *stmt, unsigned index, struct bytes value);
void sql_bind_null(struct sql_stmt *stmt, unsigned index);

/* OK: a row is there. END: no (more) row. Else the failure. */
MUST_USE enum status sql_step(struct sql_stmt *stmt);
/* A statement without rows: step to END and reset; OK, or the failure. */
MUST_USE enum status sql_run(struct sql_stmt *stmt);
void sql_reset(struct sql_stmt *stmt);
uint64_t sql_column_u64(struct sql_stmt *stmt, unsigned index);
struct bytes sql_column_bytes(struct sql_stmt *stmt, unsigned index); /* until step or reset */
MUST_USE enum status sql_checkpoint(struct sql *sql);                 /* passive WAL checkpoint */
/* Makes the tables that `text` creates if they are not there (nothing when it is read only).
 * CORRUPT: one of that name is made otherwise, and statements of ours would not fit. */
MUST_USE enum status sql_schema(struct sql *sql, const char *text);
/* Reads all of it, indexes and free pages too. CORRUPT: something in it does not fit. */
MUST_USE enum status sql_verify(struct sql *sql);
/* A copy of all of `from` in place of all that is in `to`, in one transaction of `to`; while it
 * goes on `from` may be written by its own connection: the copy is as of its end. No statement of
 * `to` may be in use. */
struct sql_copy;
MUST_USE enum status sql_copy_begin(struct sql *from, struct sql *to, struct sql_copy **out);
/* Some pages (0: all of them); *is_done: it is whole. */
MUST_USE enum status sql_copy_step(struct sql_copy *copy, uint32_t page_count, bool *is_done);
/* Before it is done: nothing has changed in `to`. */
MUST_USE enum status sql_copy_end(struct sql_copy *copy);
const char *sql_error_text(const struct sql *sql); /* of the last failure, for one log line */
