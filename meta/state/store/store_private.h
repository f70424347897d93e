/* The store's state, shared by its three files: store.c has the rows, counters and remembered
 * responses, store_item.c the table of items, and store_copy.c the snapshot file. */
#pragma once

#include "base/sql.h"
#include "meta/state/store/store.h"

struct store {
    struct mem *mem;
    const char *vfs; /* borrowed */
    struct sql *sql;
    uint64_t max_requests;
    uint64_t applied_index;
    uint64_t applied_term;
    uint64_t durable_index;
    uint64_t hash;
    uint64_t time_ms;
    uint32_t format;
    uint64_t request_count;
    bool in_transaction;
    struct store_changes changes;
    bool has_ledger; /* its table is there */
    store_observer observer;
    void *observer_context;
    struct arena scratch;
    uint8_t row_bytes[META_ROW_BYTES_MAX];
};

/* Copies the first column of the statement's only row into `arena`, and resets the statement.
 * Returns NOT_FOUND if there is no row. */
MUST_USE enum status store_take(struct sql_stmt *stmt, struct arena *arena, struct bytes *out);
/* Reads and verifies the database again after its content was replaced. */
MUST_USE enum status store_reload(struct store *store);
/* Checks whether the table of items exists, and adds the hash of its rows to *sum. */
MUST_USE enum status store_item_load(struct store *store, uint64_t *sum);
