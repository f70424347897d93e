/* See summary.h. */
#include "meta/summary.h"

#include "net/proto/point.h"

static void node_add(struct summary *summary, const struct meta_node *node)
{
    bool is_lost = node->state == META_NODE_LOST;
    bool is_there = node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING;

    summary->voters_lost += node->role == META_ROLE_META && is_lost;
    summary->storage_lost += node->role == META_ROLE_STORAGE && is_lost;
    summary->storage_serving += node->role == META_ROLE_STORAGE && is_there;
    summary->compute_serving += node->role == META_ROLE_COMPUTE && node->state == META_NODE_ACTIVE;
}

static bool visit(void *context, const struct meta_row *row)
{
    struct summary *summary = (struct summary *)context;

    if (row->table == META_TABLE_CLUSTER) {
        summary->format = row->cluster.format;
        summary->compute_wanted = meta_cluster_nodes_wanted(&row->cluster);
    } else if (row->table == META_TABLE_NODE) {
        node_add(summary, &row->node);
    } else if (row->table == META_TABLE_INSTANCE) {
        summary->replicas_most = u64_max(summary->replicas_most, row->instance.replicas);
        summary->instances_full += row->instance.is_full;
    } else {
        summary->shards_unowned += !row->shard.is_asleep && uuid_is_zero(row->shard.owner.node);
    }
    return true;
}

enum status summary_take(struct store *store, uint64_t time_ms, struct summary *out)
{
    static const enum meta_table tables[] = { META_TABLE_CLUSTER, META_TABLE_NODE,
        META_TABLE_INSTANCE, META_TABLE_SHARD };
    struct summary summary = { 0 };
    struct bytes restore;
    struct meta_row row;

    for (size_t i = 0; i < ARRAY_COUNT(tables); i++)
        TRY(store_all(store, tables[i], visit, &summary));
    enum status status =
        store_item_get(store, store_scratch(store), STORE_KIND_RESTORE, 0, &restore);
    TRY(status == STATUS_NOT_FOUND ? STATUS_OK : status);
    summary.restoring = status == STATUS_OK;
    if (store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row) == STATUS_OK) {
        summary.point_age_seconds = point_age_ms(&row.cluster, time_ms) / 1000;
        summary.point_limit_seconds = point_age_limit_ms(&row.cluster) / 1000;
    }
    *out = summary;
    return STATUS_OK;
}
