/* The whole state as a file, for a voter that is too far behind to be sent the log: made in steps
 * beside the applying of commands, whole as of its last step; and put in place of a state. */
#pragma once

#include "meta/state/store.h"

struct store_copy;

struct store_copy_mark { /* what a copy holds */
    uint64_t index;
    uint64_t term;
    uint64_t hash;
};

/* `path` must not be there. The store is not in a transaction, here and at each step. */
MUST_USE enum status store_copy_begin(struct store *store, struct mem *mem, const char *vfs,
    const char *path, struct store_copy **out);
/* Some pages; *is_done: it is whole, and *mark says what it is. */
MUST_USE enum status store_copy_step(
    struct store_copy *copy, bool *is_done, struct store_copy_mark *mark);
/* Closes it, done or not; only a done one is worth anything. */
void store_copy_end(struct store_copy *copy);
/* Reads all of a copy: CORRUPT when its rows are not what its hash says. */
MUST_USE enum status store_copy_verify(
    struct mem *mem, const char *vfs, const char *path, struct store_copy_mark *mark);
/* All that the store holds is replaced, durable when this returns. After a failure the store is
 * only good for store_close(). */
MUST_USE enum status store_copy_restore(
    struct store *store, struct mem *mem, const char *vfs, const char *path);
