/* A copy of the metadata's rows, and searches in it. admin_meta.h keeps it up to date, so a pointer
 * to a row is valid only until the session waits again. */
#pragma once

#include "net/proto/meta_rpc.h"

struct admin_view {
    struct meta_row *rows;
    unsigned count, limit;
    uint64_t index;
    bool is_whole; /* private: the snapshot is complete, what comes now are deltas */
    uint64_t highest[META_TABLE_LAST + 1]; /* private: of the keys that came */
};

/* These two declare `row`, and repeat the statement after them for each row, in no fixed order. */
#define ADMIN_VIEW_EACH_OF(row, view, table, instance)                                             \
    for (const struct meta_row *row = NULL;                                                        \
        ((row) = admin_view_next_of(view, table, instance, row)) != NULL;)
#define ADMIN_VIEW_EACH(row, view, table)                                                          \
    ADMIN_VIEW_EACH_OF (row, view, table, (struct instance_id){ 0 })

/* Returns the next row of a table after `after` (NULL: the first), or NULL. */
const struct meta_row *admin_view_next(
    const struct admin_view *view, enum meta_table table, const struct meta_row *after);
/* These two consider only the rows of one instance (value 0: of any). */
const struct meta_row *admin_view_next_of(const struct admin_view *view, enum meta_table table,
    struct instance_id instance, const struct meta_row *after);
const struct meta_row *admin_view_find(const struct admin_view *view, enum meta_table table,
    struct instance_id instance, const char *name);
/* Returns a row's place in the order of its table: its id, or 0 for the cluster and nodes. */
uint64_t admin_view_key(const struct meta_row *row);
/* These three return NULL if there is no such row. */
const struct meta_row *admin_view_by_id(
    const struct admin_view *view, enum meta_table table, uint64_t id);
const struct meta_instance *admin_view_instance(
    const struct admin_view *view, struct instance_id id);
const struct meta_node *admin_view_node(const struct admin_view *view, struct uuid uuid);
struct bytes admin_view_node_name(const struct admin_view *view, struct uuid uuid); /* or "-" */
struct bytes admin_view_region(const struct admin_view *view);
uint32_t admin_view_format(const struct admin_view *view); /* 0 if there is no cluster yet */
