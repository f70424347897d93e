/* See store_copy.h. */
#include "meta/state/store_copy.h"

#include "base/assert.h"
#include "base/sql.h"

#define PAGES_PER_STEP 64
#define CACHE_KIB      1024

struct store_copy {
    struct mem *mem;
    struct store *store;
    struct sql *to;
    struct sql_copy *copy; /* NULL: ended */
};

enum status store_copy_begin(struct store *store, struct mem *mem, const char *vfs,
    const char *path, struct store_copy **out)
{
    struct sql_options options = { .vfs = vfs, .sync = SQL_SYNC_NORMAL, .cache_kib = CACHE_KIB };
    struct store_copy *copy = (struct store_copy *)mem_alloc(mem, sizeof(*copy));

    copy->mem = mem;
    copy->store = store;
    enum status status = sql_open(mem, path, &options, &copy->to);
    if (status == STATUS_OK)
        status = sql_copy_begin(store_database(store), copy->to, &copy->copy);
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
    *mark = (struct store_copy_mark){ store_applied_index(copy->store),
        store_applied_term(copy->store), store_hash(copy->store) };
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
    mem_free(copy->mem, copy);
}

enum status store_copy_verify(
    struct mem *mem, const char *vfs, const char *path, struct store_copy_mark *mark)
{
    struct store_options options = { .mem = mem, .vfs = vfs, .path = path };
    struct store *store;

    TRY(store_open(&options, &store));
    *mark = (struct store_copy_mark){ store_applied_index(store), store_applied_term(store),
        store_hash(store) };
    store_close(store);
    return STATUS_OK;
}

enum status store_copy_restore(
    struct store *store, struct mem *mem, const char *vfs, const char *path)
{
    struct sql_options options = { .vfs = vfs, .sync = SQL_SYNC_NORMAL, .cache_kib = CACHE_KIB };
    struct sql_copy *copy = NULL;
    struct sql *from = NULL;
    bool is_done = false;

    TRY(sql_open(mem, path, &options, &from));
    enum status status = sql_copy_begin(from, store_database(store), &copy);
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
