/* The bill's table in state.db: bytes by (kind, key), part of the state's hash and unknown to
 * watchers. The first row makes the table: so a state of an earlier format has none, wherever it
 * comes from, and gets none before the cluster has the format. Statuses are as in store.h. */
#pragma once

#include "base/arena.h"
#include "base/sql.h"
#include "net/proto/bill.h"

struct store_ledger {
    /* private */
    struct sql *sql; /* borrowed */
    uint64_t *hash;  /* borrowed: the state's */
    bool is_there;
};

void store_ledger_init(struct store_ledger *ledger, struct sql *sql, uint64_t *hash);
/* Whenever the database holds something else. Adds the hash of the rows to *sum. */
MUST_USE enum status store_ledger_load(struct store_ledger *ledger, uint64_t *sum);
/* NOT_FOUND. *out borrows from the arena. */
MUST_USE enum status store_ledger_get(struct store_ledger *ledger, struct arena *arena,
    uint64_t kind, uint64_t key, struct bytes *out);
/* In a transaction. An empty row removes what is there. */
MUST_USE enum status store_ledger_put(
    struct store_ledger *ledger, uint64_t kind, uint64_t key, struct bytes row);
/* In order of key, until the visitor, which may not write, returns false. */
MUST_USE enum status store_ledger_each(struct store_ledger *ledger, const struct bill_keys *keys,
    bool (*visit)(void *context, uint64_t key, struct bytes row), void *context);
