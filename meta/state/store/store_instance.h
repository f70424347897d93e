/* Reads the rows of one instance, in a time that does not depend on the number of instances. */
#pragma once

#include "meta/state/store/store.h"

/* Works as store_each(), but skips the rows of other instances. It skips nothing for the instance
 * 0, or in the tables of the cluster and the nodes. */
MUST_USE enum status store_instance_each(struct store *store, enum meta_table table,
    struct instance_id instance, uint64_t *a, uint64_t *b, store_visit visit, void *context,
    bool *is_done);
/* The same from the beginning of the table. */
MUST_USE enum status store_instance_all(struct store *store, enum meta_table table,
    struct instance_id instance, store_row_visit visit, void *context);
/* Reads a shard by its number, or fails with NOT_FOUND. The ids of an instance's shards rise with
 * their numbers, but need not be consecutive. A visitor of the shard table may not call this. */
MUST_USE enum status store_instance_shard(struct store *store, struct arena *arena,
    struct instance_id instance, uint32_t number, struct meta_row *out);
