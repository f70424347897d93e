/* Trials: transactions that are rolled back. The rows that a trial has written are written back
 * first, which also restores the caches. Loading those anew would read whole tables. */
#include "base/assert.h"
#include "base/list.h"
#include "meta/state/store/store_private.h"

struct store_undo {
    struct store_undo *next;
    size_t size_bytes;
    uint8_t row[];
};

enum status store_trial_begin(struct store *store)
{
    ASSERT(store->trial == NULL);
    TRY(store_begin(store));
    store->trial = (struct store_trial *)mem_alloc(store->mem, sizeof(*store->trial));
    *store->trial = (struct store_trial){ .hash = store->hash,
        .time_ms = store->time_ms,
        .request_count = store->request_count,
        .format = store->format,
        .has_ledger = store->has_ledger };
    return STATUS_OK;
}

void store_trial_note(struct store *store, const struct meta_row *row, struct bytes before)
{
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_row deletion = *row;

    if (before.size_bytes == 0) {
        deletion.deleted = true;
        meta_row_encode(&out, &deletion);
        ASSERT(!out.failed);
        before = writer_slice(&out);
    }
    struct store_undo *undo =
        (struct store_undo *)mem_alloc(store->mem, sizeof(*undo) + before.size_bytes);
    undo->size_bytes = before.size_bytes;
    memcpy(undo->row, before.base, before.size_bytes);
    LL_PREPEND(store->trial->undos, undo);
}

static MUST_USE enum status undo_run(struct store *store, const struct store_undo *undo)
{
    struct reader in = { bytes_make(undo->row, undo->size_bytes) };
    struct meta_row row;

    return meta_row_decode(&in, &row) == STATUS_OK ? store_put(store, &row) : STATUS_CORRUPT;
}

enum status store_trial_end(struct store *store, enum status status)
{
    struct store_trial trial = *store->trial;

    mem_free(store->mem, store->trial);
    store->trial = NULL;
    while (trial.undos != NULL) {
        struct store_undo *undo = trial.undos;

        trial.undos = undo->next;
        if (status == STATUS_OK)
            status = undo_run(store, undo);
        mem_free(store->mem, undo);
    }
    TRY(status);
    TRY(sql_exec(store->sql, "ROLLBACK"));
    store->in_transaction = false;
    store->hash = trial.hash;
    store->time_ms = trial.time_ms;
    store->request_count = trial.request_count;
    store->format = trial.format;
    store->has_ledger = trial.has_ledger;
    store_changes_reset(store);
    return STATUS_OK;
}
