/* The store's state, shared by its files: store.c has the rows, counters and remembered
 * responses, store_item.c the table of items, store_copy.c the snapshot file, and store_cache.c
 * and store_instance.c what is kept in memory. */
#pragma once

#include "base/sql.h"
#include "meta/state/store/store.h"

struct store_cache {
    bool has_nodes, has_desired;      /* that part is loaded */
    struct store_cached_node **nodes; /* in the order of their ids */
    uint32_t node_count, node_capacity;
    struct store_desired *desired;
    bool has_ids[META_TABLE_LAST + 1]; /* `ids` is loaded for that table */
    struct store_ids *ids;
};

/* What a rollback of the database does not restore. */
struct store_trial {
    uint64_t hash, time_ms, request_count;
    uint32_t format;
    bool has_ledger;
    struct store_undo *undos; /* newest first */
};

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
    uint64_t read_count;
    uint64_t request_count;
    bool in_transaction;
    struct store_trial *trial; /* NULL outside a trial */
    struct store_changes changes;
    struct store_cache cache;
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

/* Keeps the row that will undo the writing of `row`. `before` is what is stored, or empty. */
void store_trial_note(struct store *store, const struct meta_row *row, struct bytes before);

/* Visits the rows of all nodes, as store_all() does. */
MUST_USE enum status store_cache_nodes(struct store *store, store_row_visit visit, void *context);
/* Called with a stored row that is about to be replaced or deleted. */
MUST_USE enum status store_cache_take_out(
    struct store *store, enum meta_table table, struct bytes encoded);
/* Called with each row that has been written or deleted. */
void store_cache_put(struct store *store, const struct meta_row *row, struct bytes encoded);
void store_cache_clear(struct store *store);
/* The same three for the ids of each instance's rows. The cache calls them. */
MUST_USE enum status store_instance_take_out(
    struct store *store, enum meta_table table, struct bytes encoded);
void store_instance_put(struct store *store, const struct meta_row *row);
void store_instance_clear(struct store *store);
