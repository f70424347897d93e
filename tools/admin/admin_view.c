/* See admin_view.h. */
#include "tools/admin/admin_view.h"

static struct instance_id row_instance(const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_TOPIC:
        return row->topic.instance;
    case META_TABLE_GROUP:
        return row->group.instance;
    case META_TABLE_USER:
        return row->user.instance;
    case META_TABLE_SHARD:
        return row->shard.instance;
    case META_TABLE_CLUSTER:
    case META_TABLE_NODE:
    case META_TABLE_INSTANCE:
    case META_TABLE_SEGMENT:
        break;
    }
    return (struct instance_id){ 0 };
}

const struct meta_row *admin_view_next_of(const struct admin_view *view, enum meta_table table,
    struct instance_id instance, const struct meta_row *after)
{
    for (unsigned i = after == NULL ? 0 : (unsigned)(after - view->rows) + 1; i < view->count;
        i++) {
        const struct meta_row *row = &view->rows[i];

        if (row->table == table &&
            (instance.value == 0 || row_instance(row).value == instance.value))
            return row;
    }
    return NULL;
}

const struct meta_row *admin_view_next(
    const struct admin_view *view, enum meta_table table, const struct meta_row *after)
{
    return admin_view_next_of(view, table, (struct instance_id){ 0 }, after);
}

const struct meta_row *admin_view_find(const struct admin_view *view, enum meta_table table,
    struct instance_id instance, const char *name)
{
    const struct meta_row *found = NULL;

    /* A node may have been given the name of one that is gone: the newest is meant. */
    ADMIN_VIEW_EACH_OF (row, view, table, instance) {
        if (bytes_equal_text(meta_row_name(row), name) &&
            (found == NULL || (table == META_TABLE_NODE && row->node.id > found->node.id)))
            found = row;
    }
    return found;
}

uint64_t admin_view_key(const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_INSTANCE:
        return row->instance.id.value;
    case META_TABLE_SHARD:
        return row->shard.id.value;
    case META_TABLE_SEGMENT:
        return row->segment.id.shard.value << 32 | row->segment.id.seq;
    case META_TABLE_TOPIC:
        return row->topic.id.value;
    case META_TABLE_GROUP:
        return row->group.id.value;
    case META_TABLE_USER:
        return row->user.id.value;
    case META_TABLE_CLUSTER:
    case META_TABLE_NODE:
        break;
    }
    return 0;
}

const struct meta_row *admin_view_by_id(
    const struct admin_view *view, enum meta_table table, uint64_t id)
{
    ADMIN_VIEW_EACH (row, view, table) {
        if (admin_view_key(row) == id)
            return row;
    }
    return NULL;
}

const struct meta_instance *admin_view_instance(
    const struct admin_view *view, struct instance_id id)
{
    const struct meta_row *row = admin_view_by_id(view, META_TABLE_INSTANCE, id.value);

    return row == NULL ? NULL : &row->instance;
}

const struct meta_node *admin_view_node(const struct admin_view *view, struct uuid uuid)
{
    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        if (uuid_equal(row->node.uuid, uuid))
            return &row->node;
    }
    return NULL;
}

struct bytes admin_view_node_name(const struct admin_view *view, struct uuid uuid)
{
    const struct meta_node *node = admin_view_node(view, uuid);

    return node == NULL ? BYTES_LITERAL("-") : node->name;
}

struct bytes admin_view_region(const struct admin_view *view)
{
    const struct meta_row *row = admin_view_next(view, META_TABLE_CLUSTER, NULL);

    return row == NULL ? BYTES_LITERAL(META_REGION_DEFAULT) : meta_cluster_region(&row->cluster);
}

uint32_t admin_view_format(const struct admin_view *view)
{
    const struct meta_row *row = admin_view_next(view, META_TABLE_CLUSTER, NULL);

    return row == NULL ? 0 : row->cluster.format;
}
