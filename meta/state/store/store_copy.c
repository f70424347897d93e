/* The whole state as a snapshot file: writes, verifies and restores it. See store.h. */
#include "base/assert.h"
#include "meta/state/store/store_private.h"

#define COPY_CACHE_KIB 1024
#define PAGES_PER_STEP 64

struct store_copy {
    struct store *store;
    struct sql *to;
    struct sql_copy *copy; /* NULL: ended */
};

static struct store_copy_mark mark_of(const struct store *store)
{
    return (struct store_copy_mark){ store->applied_index, store->applied_term, store->hash };
}

enum status store_copy_begin(struct store *store, const char *path, struct store_copy **out)
{
    struct sql_options options = {
        .vfs = store->vfs, .sync = SQL_SYNC_NORMAL, .cache_kib = COPY_CACHE_KIB
    };
    struct store_copy *copy = (struct store_copy *)mem_alloc(store->mem, sizeof(*copy));

    copy->store = store;
    enum status status = sql_open(store->mem, path, &options, &copy->to);
    if (status == STATUS_OK)
        status = sql_copy_begin(store->sql, copy->to, &copy->copy);
    if (status != STATUS_OK) {
        store_copy_end(copy);
        return status;
    }
    *out = copy;
    return STATUS_OK;
}

enum status store_copy_step(struct store_copy *copy, bool *is_done, struct store_copy_mark *mark)
{
    ASSERT(copy->copy != NULL);
    TRY(sql_copy_step(copy->copy, PAGES_PER_STEP, is_done));
    if (!*is_done)
        return STATUS_OK;
    *mark = mark_of(copy->store);
    struct sql_copy *ended = copy->copy;
    copy->copy = NULL;
    return sql_copy_end(ended);
}

void store_copy_end(struct store_copy *copy)
{
    if (copy->copy != NULL) {
        enum status status = sql_copy_end(copy->copy);

        MAYBE(status == STATUS_OK); /* given up: what it wrote counts for nothing */
    }
    sql_close(copy->to); /* moves its WAL into the file */
    mem_free(copy->store->mem, copy);
}

enum status store_copy_verify(
    struct mem *mem, const char *vfs, const char *path, struct store_copy_mark *mark)
{
    struct store_options options = { .mem = mem, .vfs = vfs, .path = path };
    struct store *store;

    TRY(store_open(&options, &store));
    *mark = mark_of(store);
    store_close(store);
    return STATUS_OK;
}

enum status store_copy_restore(struct store *store, const char *path)
{
    struct sql_options options = {
        .vfs = store->vfs, .sync = SQL_SYNC_NORMAL, .cache_kib = COPY_CACHE_KIB
    };
    struct sql_copy *copy = NULL;
    struct sql *from = NULL;
    bool is_done = false;

    TRY(sql_open(store->mem, path, &options, &from));
    enum status status = sql_copy_begin(from, store->sql, &copy);
    if (status == STATUS_OK)
        status = sql_copy_step(copy, 0, &is_done);
    if (copy != NULL) {
        enum status ended = sql_copy_end(copy);

        status = status == STATUS_OK ? ended : status;
    }
    sql_close(from);
    TRY(status);
    if (!is_done)
        return STATUS_IN_USE;
    return store_reload(store);
}
