/* Keeps the rows of the view in lists, so that a walk visits only the rows that it wants. Without
 * them, each node's periodic work would grow with the whole cluster instead of its own part.
 *
 *   node    by role
 *   instance  if its routes are open
 *   shard   by the node at which it is desired, and by its owner
 *   topic   by instance, and by type
 *   group   by instance
 *
 * A list has its rows in the order in which they joined it, and exists only while it has one. */
#define uthash_malloc(size)    mem_alloc(view->env->mem, size)
#define uthash_free(ptr, size) mem_free(view->env->mem, ptr)

#include "compute/view/cluster_view_private.h"

#include "base/assert.h"
#include "base/list.h"

enum list_kind {
    NO_LIST,
    NODES_OF_ROLE,
    SHARDS_DESIRED_AT,
    SHARDS_OWNED_BY,
    TOPICS_OF_INSTANCE,
    TOPICS_OF_TYPE,
    GROUPS_OF_INSTANCE,
    OPEN_INSTANCES,
};

struct list_key {
    uint64_t kind; /* enum list_kind */
    uint64_t number;
    struct uuid node;
};

struct view_list {
    struct list_key key;
    struct view_link *links;
    UT_hash_handle hh;
};

static struct list_key by_number(enum list_kind kind, uint64_t number)
{
    return (struct list_key){ .kind = kind, .number = number };
}

static struct list_key by_node(enum list_kind kind, struct uuid node)
{
    return (struct list_key){ .kind = kind, .node = node };
}

static struct view_list *list_find(const struct cluster_view *view, struct list_key key)
{
    struct view_list *list;

    HASH_FIND(hh, view->lists, &key, sizeof(key), list);
    return list;
}

static void link_leave(struct cluster_view *view, struct view_link *link)
{
    struct view_list *list = link->list;

    if (list == NULL)
        return;
    DL_DELETE(list->links, link);
    link->list = NULL;
    if (list->links != NULL)
        return;
    ASSERT(view->lists != NULL); /* it has this list */
    HASH_DELETE(hh, view->lists, list);
    mem_free(view->env->mem, list);
}

static void link_join(struct cluster_view *view, struct view_link *link, struct list_key key)
{
    if (link->list != NULL && memcmp(&link->list->key, &key, sizeof(key)) == 0)
        return;
    link_leave(view, link);
    if (key.kind == NO_LIST)
        return;
    link->list = list_find(view, key);
    if (link->list == NULL) {
        link->list = (struct view_list *)mem_alloc(view->env->mem, sizeof(*link->list));
        link->list->key = key;
        HASH_ADD(hh, view->lists, key, sizeof(key), link->list);
    }
    DL_APPEND(link->list->links, link);
}

void view_lists_join(struct cluster_view *view, struct view_row *row)
{
    struct list_key keys[VIEW_LINKS] = { { 0 } };

    if (row->table == META_TABLE_NODE) {
        keys[0] = by_number(NODES_OF_ROLE, row->node.role);
    } else if (row->table == META_TABLE_SHARD) {
        keys[0] = by_node(SHARDS_DESIRED_AT, row->shard.row.desired);
        keys[1] = by_node(SHARDS_OWNED_BY, row->shard.row.owner.node);
    } else if (row->table == META_TABLE_TOPIC) {
        keys[0] = by_number(TOPICS_OF_INSTANCE, row->topic.instance.value);
        keys[1] = by_number(TOPICS_OF_TYPE, row->topic.type);
    } else if (row->table == META_TABLE_GROUP) {
        keys[0] = by_number(GROUPS_OF_INSTANCE, row->group.instance.value);
    } else if (row->table == META_TABLE_INSTANCE && row->instance.has_open_routes) {
        keys[0] = by_number(OPEN_INSTANCES, 0);
    }
    for (uint32_t i = 0; i < VIEW_LINKS; i++) {
        row->links[i].row = row;
        link_join(view, &row->links[i], keys[i]);
    }
}

void view_lists_leave(struct cluster_view *view, struct view_row *row)
{
    for (uint32_t i = 0; i < VIEW_LINKS; i++)
        link_leave(view, &row->links[i]);
}

/* ---- walks ----------------------------------------------------------------------------------- */

static const struct view_link *first(const struct cluster_view *view, struct list_key key)
{
    const struct view_list *list = list_find(view, key);

    return list == NULL ? NULL : list->links;
}

static void each_topic(struct cluster_view *view, struct list_key key,
    void (*visit)(const struct view_topic *topic, void *context), void *context)
{
    for (const struct view_link *at = first(view, key); at != NULL; at = at->next)
        visit(&at->row->topic, context);
}

void cluster_view_each_topic(struct cluster_view *view, struct instance_id instance,
    void (*visit)(const struct view_topic *topic, void *context), void *context)
{
    each_topic(view, by_number(TOPICS_OF_INSTANCE, instance.value), visit, context);
}

void cluster_view_each_topic_of_type(struct cluster_view *view, enum meta_topic_type type,
    void (*visit)(const struct view_topic *topic, void *context), void *context)
{
    each_topic(view, by_number(TOPICS_OF_TYPE, type), visit, context);
}

void cluster_view_each_open_instance(struct cluster_view *view,
    void (*visit)(const struct view_instance *instance, void *context), void *context)
{
    for (const struct view_link *at = first(view, by_number(OPEN_INSTANCES, 0)); at != NULL;
        at = at->next)
        visit(&at->row->instance, context);
}

void cluster_view_each_group(struct cluster_view *view, struct instance_id instance,
    void (*visit)(const struct view_group *group, void *context), void *context)
{
    for (const struct view_link *at = first(view, by_number(GROUPS_OF_INSTANCE, instance.value));
        at != NULL; at = at->next)
        visit(&at->row->group, context);
}

void cluster_view_shards_desired_at(struct cluster_view *view, struct uuid node,
    void (*visit)(const struct view_shard *shard, void *context), void *context)
{
    for (const struct view_link *at = first(view, by_node(SHARDS_DESIRED_AT, node)); at != NULL;
        at = at->next)
        visit(&at->row->shard, context);
}

bool cluster_view_owns_shards(const struct cluster_view *view, struct uuid node)
{
    return first(view, by_node(SHARDS_OWNED_BY, node)) != NULL;
}

void cluster_view_each_owner(struct cluster_view *view,
    void (*visit)(const struct view_node *node, void *context), void *context)
{
    for (const struct view_link *at = first(view, by_number(NODES_OF_ROLE, META_ROLE_COMPUTE));
        at != NULL; at = at->next) {
        if (cluster_view_owns_shards(view, at->row->node.uuid))
            visit(&at->row->node, context);
    }
}

uint32_t cluster_view_storage_count(const struct cluster_view *view)
{
    uint32_t count = 0;

    for (const struct view_row *row = view->storages; row != NULL; row = row->next_storage)
        count += row->node.state != META_NODE_REMOVED;
    return count;
}

const struct view_node *cluster_view_live_compute(struct cluster_view *view, struct uuid but)
{
    for (const struct view_link *at = first(view, by_number(NODES_OF_ROLE, META_ROLE_COMPUTE));
        at != NULL; at = at->next) {
        if (at->row->node.state == META_NODE_ACTIVE && !uuid_equal(at->row->node.uuid, but))
            return &at->row->node;
    }
    return NULL;
}

void cluster_view_each_compute(struct cluster_view *view,
    void (*visit)(const struct view_node *node, void *context), void *context)
{
    for (const struct view_link *at = first(view, by_number(NODES_OF_ROLE, META_ROLE_COMPUTE));
        at != NULL; at = at->next) {
        if (at->row->node.state == META_NODE_ACTIVE || at->row->node.state == META_NODE_DRAINING)
            visit(&at->row->node, context);
    }
}
