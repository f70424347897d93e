/* Tables of rows by id, with an index by name where names exist. Rows live in one allocation each;
 * maps iterate in insertion order. A snapshot marks all rows and drops those it did not repeat.
 *
 * Invariant: a row is in its id map and (topics, groups, users) in its name map, or in neither. */
#define uthash_malloc(size)    mem_alloc(view->env->mem, size)
#define uthash_free(ptr, size) mem_free(view->env->mem, ptr)

#include "compute/view/cluster_view_private.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/proto/group_defaults.h"

static void view_id_key_make(
    struct view_id_key *key, enum meta_table table, const void *id, size_t bytes)
{
    memset(key, 0, sizeof(*key));
    key->table = table;
    memcpy(key->id, id, bytes);
}

static void view_name_key_make(struct view_name_key *key, enum meta_table table,
    struct instance_id instance, struct bytes name)
{
    memset(key, 0, sizeof(*key));
    key->table = table;
    key->instance = instance.value;
    (void)text_copy(key->name, sizeof(key->name), name);
}

/* What is hashed of it: the name without what follows its end. */
static size_t view_name_key_bytes(const struct view_name_key *key)
{
    return offsetof(struct view_name_key, name) + strlen(key->name);
}

/* ---- rows ------------------------------------------------------------------------------------ */

static bool is_storage(const struct view_row *row)
{
    return row->table == META_TABLE_NODE && row->node.role == META_ROLE_STORAGE;
}

static struct view_row **numbered_rows(struct cluster_view *view, enum meta_table table)
{
    return table == META_TABLE_TOPIC ? &view->topics_by_number : &view->groups_by_number;
}

static struct view_row *row_by_number(
    struct cluster_view *view, enum meta_table table, struct view_number_key key)
{
    struct view_row *row;

    HASH_FIND(hh_number, *numbered_rows(view, table), &key, sizeof(key), row);
    return row;
}

static void number_unlist(struct cluster_view *view, struct view_row *row)
{
    struct view_row **rows = numbered_rows(view, row->table);

    if (row->number_key.number != 0)
        HASH_DELETE(hh_number, *rows, row);
    row->number_key.number = 0;
}

/* Lists a topic or group under its number. During a snapshot, a deleted row that is not dropped yet
 * can still hold the number. */
static void number_list(struct cluster_view *view, struct view_row *row)
{
    struct view_row **rows = numbered_rows(view, row->table);
    const struct view_number_key key = {
        row->table == META_TABLE_TOPIC ? row->topic.instance.value : row->group.instance.value,
        row->table == META_TABLE_TOPIC ? row->topic.number : row->group.number
    };

    number_unlist(view, row);
    if (key.number == 0)
        return;
    struct view_row *stale = row_by_number(view, row->table, key);
    if (stale != NULL)
        number_unlist(view, stale);
    row->number_key = key;
    HASH_ADD(hh_number, *rows, number_key, sizeof(row->number_key), row);
}

static size_t row_bytes(enum meta_table table)
{
    static const size_t member_bytes[] = { [META_TABLE_NODE] = sizeof(struct view_node),
        [META_TABLE_INSTANCE] = sizeof(struct view_instance),
        [META_TABLE_SHARD] = sizeof(struct view_shard),
        [META_TABLE_TOPIC] = sizeof(struct view_topic),
        [META_TABLE_GROUP] = sizeof(struct view_group),
        [META_TABLE_USER] = sizeof(struct view_user) };

    return offsetof(struct view_row, node) + member_bytes[table];
}

static void name_unlist(struct cluster_view *view, struct view_row *row)
{
    if (row->name_key != NULL)
        HASH_DELETE(hh_name, view->by_name, row);
    mem_free(view->env->mem, row->name_key);
    row->name_key = NULL;
}

static void name_list(
    struct cluster_view *view, struct view_row *row, const struct view_name_key *name)
{
    size_t size_bytes = view_name_key_bytes(name);

    name_unlist(view, row);
    if (name->name[0] == 0)
        return;
    row->name_key = mem_alloc(view->env->mem, size_bytes);
    memcpy(row->name_key, name, size_bytes);
    HASH_ADD_KEYPTR(hh_name, view->by_name, row->name_key, size_bytes, row);
}

static void free_placed(struct mem *mem, const struct view_topic *topic)
{
    mem_free(mem, (void *)(uintptr_t)topic->placed_shards.base);
}

static void row_drop(struct cluster_view *view, struct view_row *row)
{
    if (row->table == META_TABLE_SHARD && view->handlers.on_shard_gone != NULL)
        view->handlers.on_shard_gone(&row->shard, view->handlers.context);
    if (row->table == META_TABLE_INSTANCE && view->handlers.on_instance_gone != NULL)
        view->handlers.on_instance_gone(&row->instance, view->handlers.context);
    if (is_storage(row))
        LL_DELETE2(view->storages, row, next_storage);
    view->last_topic = NULL;
    HASH_DELETE(hh_id, view->by_id, row);
    view->instance_count -= row->table == META_TABLE_INSTANCE;
    name_unlist(view, row);
    view_lists_leave(view, row);
    if (row->table == META_TABLE_SHARD) {
        HASH_DELETE(hh_number, view->by_number, row);
        mem_free(view->env->mem, row->shard.gauges);
    }
    if (row->table == META_TABLE_TOPIC || row->table == META_TABLE_GROUP)
        number_unlist(view, row);
    if (row->table == META_TABLE_TOPIC)
        free_placed(view->env->mem, &row->topic);
    if (row->table == META_TABLE_GROUP)
        mem_free(view->env->mem, row->group.own_topics);
    if (row->table == META_TABLE_USER && view->handlers.on_user != NULL)
        view->handlers.on_user(row->user.id, view->handlers.context);
    if (row->table == META_TABLE_USER)
        mem_free(view->env->mem, row->user.access);
    mem_free(view->env->mem, row);
}

/* The row's key and name; false for tables that the view does not keep. */
static bool row_keys(const struct meta_row *row, struct view_id_key *id, struct view_name_key *name)
{
    static const struct instance_id everywhere = { 0 };

    memset(name, 0, sizeof(*name));
    switch (row->table) {
    case META_TABLE_NODE:
        view_id_key_make(id, row->table, &row->node.uuid, sizeof(row->node.uuid));
        return true;
    case META_TABLE_INSTANCE:
        view_id_key_make(id, row->table, &row->instance.id, sizeof(row->instance.id));
        view_name_key_make(name, row->table, everywhere, row->instance.name);
        return true;
    case META_TABLE_SHARD:
        view_id_key_make(id, row->table, &row->shard.id, sizeof(row->shard.id));
        return true;
    case META_TABLE_TOPIC:
        view_id_key_make(id, row->table, &row->topic.id, sizeof(row->topic.id));
        view_name_key_make(name, row->table, row->topic.instance, row->topic.name);
        return true;
    case META_TABLE_GROUP:
        view_id_key_make(id, row->table, &row->group.id, sizeof(row->group.id));
        view_name_key_make(name, row->table, row->group.instance, row->group.name);
        return true;
    case META_TABLE_USER:
        view_id_key_make(id, row->table, &row->user.id, sizeof(row->user.id));
        view_name_key_make(name, row->table, everywhere, row->user.access_key);
        return true;
    case META_TABLE_CLUSTER:
    case META_TABLE_SEGMENT:
    default:
        return false;
    }
}

static void fill_topic(struct mem *mem, struct view_topic *to, const struct meta_topic *row)
{
    size_t placed_bytes = row->placed_shards.size_bytes;

    free_placed(mem, to);
    *to = (struct view_topic){ .id = row->id,
        .instance = row->instance,
        .type = row->type,
        .permission = row->permission,
        .mirror = row->mirror,
        .queue_count = row->queue_count,
        .shard_base = row->shard_base,
        .shard_span = (uint32_t)u64_min(row->shard_span, SHARDS_PER_INSTANCE_MAX),
        .placed_first = row->placed_first,
        .lite_ttl_ms = row->lite_ttl_ms,
        .created_ms = row->created_ms,
        .reused_ms = row->reused_ms,
        .grown_ms = row->grown_ms,
        .retention_ms = row->retention_ms,
        .max_send_tps = row->max_send_tps,
        .number = row->number,
        .uses = row->uses,
        .initial_queue_count = row->initial_queue_count,
        .asked_queue_count = row->asked_queue_count,
        .write_queue_count = (uint32_t)u64_min(meta_topic_open_queues(row), row->queue_count),
        .classic_queue_count = (uint32_t)u64_min(meta_topic_classic_queues(row), row->queue_count),
        .ordered_queue_count = (uint32_t)u64_min(row->ordered_queue_count, row->queue_count) };
    (void)text_copy(to->name, sizeof(to->name), row->name);
    if (placed_bytes > 0)
        to->placed_shards =
            bytes_make(memcpy(mem_alloc(mem, placed_bytes), row->placed_shards.base, placed_bytes),
                placed_bytes);
}

static void fill_group(struct view_group *to, const struct meta_group *row)
{
    *to = (struct view_group){ .id = row->id,
        .own_topics = to->own_topics,
        .instance = row->instance,
        .fifo = row->fifo,
        .is_paused = row->is_paused,
        .is_lite_exclusive = row->is_lite_exclusive,
        .max_attempts = row->max_attempts,
        .retry = group_retry(row),
        .retry_fixed_ms = group_retry_fixed_ms(row),
        .max_renew_ms = row->max_renew_ms,
        .created_ms = row->created_ms,
        .reused_ms = row->reused_ms,
        .number = row->number,
        .max_receive_tps = row->max_receive_tps };
    (void)text_copy(to->name, sizeof(to->name), row->name);
}

static bool changes_policy(const struct view_group *known, const struct meta_group *row)
{
    return known->id.value != 0 &&
           (known->fifo != row->fifo || known->max_attempts != row->max_attempts ||
               known->retry != group_retry(row) ||
               known->retry_fixed_ms != group_retry_fixed_ms(row));
}

static void fill_user(struct mem *mem, struct view_user *to, const struct meta_user *row)
{
    size_t networks_bytes = row->networks.size_bytes, rules_bytes = row->rules.size_bytes;

    mem_free(mem, to->access);
    *to = (struct view_user){ .id = row->id,
        .instance = row->instance,
        .enabled = row->enabled,
        .is_admin = row->is_admin,
        .is_restricted = row->is_restricted,
        .role = row->role,
        .rotated_ms = row->rotated_ms,
        .old_until_ms = row->old_until_ms,
        .old_used_ms = row->old_used_ms };
    (void)text_copy(to->old_secret_key, sizeof(to->old_secret_key), row->old_secret_key);
    (void)text_copy(to->access_key, sizeof(to->access_key), row->access_key);
    (void)text_copy(to->secret_key, sizeof(to->secret_key), row->secret_key);
    if (networks_bytes + rules_bytes == 0)
        return;
    to->access = (uint8_t *)mem_alloc(mem, networks_bytes + rules_bytes);
    struct writer out = writer_make(to->access, networks_bytes + rules_bytes);
    writer_bytes(&out, row->networks);
    writer_bytes(&out, row->rules);
    to->networks = bytes_make(to->access, networks_bytes);
    to->rules = bytes_make(to->access + networks_bytes, rules_bytes);
}

static void fill_shard(struct mem *mem, struct view_shard *to, const struct meta_shard *row)
{
    mem_free(mem, to->gauges);
    to->gauges = NULL;
    if (row->gauges.size_bytes > 0) {
        to->gauges = (uint8_t *)mem_alloc(mem, row->gauges.size_bytes);
        memcpy(to->gauges, row->gauges.base, row->gauges.size_bytes);
    }
    to->row = *row;
    to->row.gauges = bytes_make(to->gauges, row->gauges.size_bytes);
}

static void fill_instance(struct view_instance *to, const struct meta_instance *row)
{
    char why[DELAY_LEVELS_WHY_BYTES];

    *to = (struct view_instance){ .id = row->id,
        .shard_count = row->shard_count,
        .initial_shard_count = meta_instance_initial_shards(row),
        .grown_ms = row->grown_ms,
        .replicas = row->replicas,
        .ack_quorum = row->ack_quorum,
        .route = row->route,
        .is_full = row->is_full,
        .is_reserve_used = row->is_reserve_used,
        .purged_bytes = row->purged_bytes,
        .max_storage_bytes = row->max_storage_bytes,
        .max_delay_ms = row->max_delay_ms != 0 ? row->max_delay_ms : INSTANCE_DELAY_MS_DEFAULT,
        .retention_ms = row->retention_ms,
        .restored_ms = row->restored_ms,
        .deleted_topic_max = row->deleted_topic_max,
        .deleted_group_max = row->deleted_group_max,
        .auto_create_topics = row->auto_create_topics,
        .spare_broker = row->spare_broker,
        .has_open_routes = row->open_routes == META_SWITCH_ON,
        .max_pull_messages = (uint32_t)u64_min(meta_instance_pull_messages(row), PULL_MESSAGES_MAX),
        .capacity = row->capacity };
    if (!delay_levels_parse(row->delay_levels, &to->delay_levels, why))
        to->delay_levels.count = 0; /* The row has no table, so the default applies. */
    (void)text_copy(to->broker_name, sizeof(to->broker_name), meta_instance_broker_name(row));
    memcpy(to->receipt_keys, row->receipt_keys, sizeof(to->receipt_keys));
    (void)text_copy(to->name, sizeof(to->name), row->name);
}

static void fill_row(struct mem *mem, struct view_row *to, const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_NODE:
        to->node = (struct view_node){ .uuid = row->node.uuid,
            .id = row->node.id,
            .role = row->node.role,
            .state = row->node.state,
            .surplus = row->node.surplus,
            .is_leaving = meta_node_is_leaving(&row->node),
            .format = row->node.format,
            .dedicated_to = row->node.dedicated_to,
            .incarnation = row->node.incarnation };
        (void)text_copy(to->node.name, sizeof(to->node.name), row->node.name);
        (void)text_copy(to->node.rpc, sizeof(to->node.rpc), row->node.rpc);
        (void)text_copy(to->node.advertise, sizeof(to->node.advertise), row->node.advertise);
        (void)text_copy(to->node.zone, sizeof(to->node.zone), row->node.zone);
        return;
    case META_TABLE_INSTANCE:
        fill_instance(&to->instance, &row->instance);
        return;
    case META_TABLE_SHARD:
        fill_shard(mem, &to->shard, &row->shard);
        return;
    case META_TABLE_TOPIC:
        fill_topic(mem, &to->topic, &row->topic);
        return;
    case META_TABLE_GROUP:
        fill_group(&to->group, &row->group);
        return;
    case META_TABLE_USER:
        fill_user(mem, &to->user, &row->user);
        return;
    case META_TABLE_CLUSTER:
    case META_TABLE_SEGMENT:
    default:
        ASSERT(false && "the view keeps no such row");
    }
}

static void row_tell(struct cluster_view *view, const struct view_row *row)
{
    const struct cluster_view_handlers *to = &view->handlers;

    if (row->table == META_TABLE_SHARD && to->on_shard != NULL)
        to->on_shard(&row->shard, to->context);
    if (row->table == META_TABLE_NODE && to->on_node != NULL)
        to->on_node(&row->node, to->context);
    if (row->table == META_TABLE_INSTANCE && to->on_instance != NULL)
        to->on_instance(&row->instance, to->context);
    if (row->table == META_TABLE_USER && to->on_user != NULL)
        to->on_user(row->user.id, to->context);
}

static void view_on_snapshot_begin(void *context)
{
    struct cluster_view *view = (struct cluster_view *)context;

    for (struct view_row *row = view->by_id; row != NULL; row = (struct view_row *)row->hh_id.next)
        row->is_marked = true;
    if (view->handlers.on_snapshot != NULL)
        view->handlers.on_snapshot(false, view->handlers.context);
    if (view->handlers.segments != NULL)
        view->handlers.segments->on_snapshot_begin(view->handlers.segments->context);
}

static void view_on_revoked(struct bytes why, void *context)
{
    const struct cluster_view_handlers *handlers = &((struct cluster_view *)context)->handlers;

    if (handlers->on_revoked != NULL)
        handlers->on_revoked(why, handlers->context);
}

static void view_on_row(const struct meta_row *from, void *context)
{
    struct cluster_view *view = (struct cluster_view *)context;
    struct view_id_key id;
    struct view_name_key name;
    struct view_row *row;

    if (from->table == META_TABLE_CLUSTER)
        view->has_bucket = meta_cluster_uploads(&from->cluster);
    if (view->handlers.on_row != NULL)
        view->handlers.on_row(from, view->handlers.context);
    if (from->table == META_TABLE_CLUSTER) {
        view->format = from->cluster.format;
        view->is_elastic = from->cluster.provisioner != POOL_NONE;
    }
    if (from->table == META_TABLE_SEGMENT && view->handlers.segments != NULL)
        view->handlers.segments->on_row(from, view->handlers.segments->context);
    if (!row_keys(from, &id, &name))
        return;
    HASH_FIND(hh_id, view->by_id, &id, sizeof(id), row);
    if (from->deleted) {
        if (row != NULL)
            row_drop(view, row);
        return;
    }
    if (row == NULL) {
        row = (struct view_row *)mem_alloc(view->env->mem, row_bytes(from->table));
        row->table = from->table;
        row->id_key = id;
        HASH_ADD(hh_id, view->by_id, id_key, sizeof(row->id_key), row);
        view->instance_count += row->table == META_TABLE_INSTANCE;
        if (row->table == META_TABLE_SHARD) { /* neither ever changes */
            row->number_key =
                (struct view_number_key){ from->shard.instance.value, from->shard.number };
            HASH_ADD(hh_number, view->by_number, number_key, sizeof(row->number_key), row);
        }
    }
    row->is_marked = false;
    name_list(view, row, &name);
    bool was_storage = is_storage(row);
    uint32_t queue_count = row->table == META_TABLE_TOPIC ? row->topic.queue_count : 0;
    uint32_t shard_count = row->table == META_TABLE_INSTANCE ? row->instance.shard_count : 0;
    if (row->table == META_TABLE_SHARD && row->shard.row.id.value != 0 &&
        !uuid_equal(row->shard.row.desired, from->shard.desired))
        row->shard.moved_ns = env_now_ns(view->env);
    if (row->table == META_TABLE_SHARD && row->shard.row.is_asleep && !from->shard.is_asleep)
        row->shard.woken_ns = env_now_ns(view->env);
    bool has_new_policy =
        row->table == META_TABLE_GROUP && changes_policy(&row->group, &from->group);
    fill_row(view->env->mem, row, from);
    if (row->table == META_TABLE_INSTANCE && BUG(view->env, mapped_by_current_count))
        row->instance.initial_shard_count = row->instance.shard_count;
    view->has_grown |= shard_count != 0 && row->instance.shard_count > shard_count;
    view_lists_join(view, row);
    view->has_seen_pause |= row->table == META_TABLE_GROUP && row->group.is_paused;
    if (row->table == META_TABLE_TOPIC || row->table == META_TABLE_GROUP)
        number_list(view, row);
    if (!was_storage && is_storage(row))
        LL_APPEND2(view->storages, row, next_storage);
    row_tell(view, row);
    if (queue_count != 0 && row->topic.queue_count > queue_count &&
        view->handlers.on_queues != NULL)
        view->handlers.on_queues(row->topic.id, view->handlers.context);
    if (has_new_policy && view->handlers.on_policy != NULL)
        view->handlers.on_policy(&row->group, view->handlers.context);
}

static void view_on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    struct cluster_view *view = (struct cluster_view *)context;
    struct view_row *row, *next;

    if (is_snapshot) {
        HASH_ITER(hh_id, view->by_id, row, next)
        {
            if (row->is_marked)
                row_drop(view, row);
        }
        if (view->handlers.on_snapshot != NULL)
            view->handlers.on_snapshot(true, view->handlers.context);
    }
    /* Only now are the rows of the new shards certain to be here. */
    if (view->has_grown && view->handlers.on_queues != NULL)
        view->handlers.on_queues((struct topic_id){ 0 }, view->handlers.context);
    view->has_grown = false;
    view->index = index;
    if (view->handlers.segments != NULL)
        view->handlers.segments->on_index(
            index, time_ms, is_snapshot, view->handlers.segments->context);
    if (!view->has_time) /* a voter that follows may be late, or not know that it was set back */
        view_time_move(view, time_ms);
    if (is_snapshot && !view->is_ready) {
        view->is_ready = true;
        if (view->handlers.on_ready != NULL)
            view->handlers.on_ready(view->handlers.context);
    }
    if (view->handlers.on_index != NULL)
        view->handlers.on_index(view->handlers.context);
    view_confirm_settle(view);
}

struct cluster_view *cluster_view_create(
    struct env *env, struct meta_client *meta, const struct cluster_view_handlers *handlers)
{
    struct cluster_view *view = (struct cluster_view *)mem_alloc(env->mem, sizeof(*view));

    view->env = env;
    view->meta = meta;
    view->handlers = *handlers;
    view->format = FORMAT_FIRST;
    view->time_ms = env_wall_ms(env);
    view->time_at_ns = env_now_ns(env);
    view->watch = (struct meta_client_watch_handlers){
        .on_snapshot_begin = view_on_snapshot_begin,
        .on_row = view_on_row,
        .on_index = view_on_index,
        .context = view,
    };
    meta_client_watch(meta, &view->watch, true);
    meta_client_watch_revoked(meta, view_on_revoked);
    return view;
}

void cluster_view_destroy(struct cluster_view *view)
{
    struct view_row *row, *next;

    ASSERT(view->waiting == NULL);
    ASSERT(view->reaching == NULL);
    ASSERT(!view->is_deferred);
    env_timer_stop(view->env, &view->timer);
    view->handlers = (struct cluster_view_handlers){ 0 };
    HASH_ITER(hh_id, view->by_id, row, next)
    {
        row_drop(view, row);
    }
    mem_free(view->env->mem, view);
}

bool cluster_view_is_ready(const struct cluster_view *view)
{
    return view->is_ready;
}

uint32_t cluster_view_instance_count(const struct cluster_view *view)
{
    return view->instance_count;
}

uint32_t cluster_view_shard_count(const struct cluster_view *view)
{
    return HASH_CNT(hh_number, view->by_number);
}

bool cluster_view_is_elastic(const struct cluster_view *view)
{
    return view->is_elastic;
}

bool cluster_view_has_bucket(const struct cluster_view *view)
{
    return view->has_bucket;
}

const uint32_t *cluster_view_format(const struct cluster_view *view)
{
    return &view->format;
}

/* ---- look-ups -------------------------------------------------------------------------------- */

static struct view_row *row_by_id(
    struct cluster_view *view, enum meta_table table, const void *id, size_t bytes)
{
    struct view_id_key key;
    struct view_row *row;

    view_id_key_make(&key, table, id, bytes);
    HASH_FIND(hh_id, view->by_id, &key, sizeof(key), row);
    return row;
}

static struct view_row *row_by_name(struct cluster_view *view, enum meta_table table,
    struct instance_id instance, struct bytes name)
{
    struct view_name_key key;
    struct view_row *row;

    if (name.size_bytes == 0 || name.size_bytes > NAME_BYTES_MAX)
        return NULL;
    view_name_key_make(&key, table, instance, name);
    HASH_FIND(hh_name, view->by_name, &key, view_name_key_bytes(&key), row);
    return row;
}

const struct view_instance *cluster_view_instance(struct cluster_view *view, struct instance_id id)
{
    struct view_row *row = row_by_id(view, META_TABLE_INSTANCE, &id, sizeof(id));

    return row == NULL ? NULL : &row->instance;
}

const struct view_instance *cluster_view_instance_by_name(
    struct cluster_view *view, struct bytes name)
{
    static const struct instance_id everywhere = { 0 };
    struct view_row *row = row_by_name(view, META_TABLE_INSTANCE, everywhere, name);

    return row == NULL ? NULL : &row->instance;
}

/* Returns the topic of a group's dead letters or retries, or NULL if `found` is NULL. */
static const struct view_topic *topic_of_group(
    struct cluster_view *view, const struct view_group *found, bool is_dead)
{
    struct view_group *group = (struct view_group *)(uintptr_t)found; /* the view's own, a memo */
    const struct view_instance *instance =
        found == NULL ? NULL : cluster_view_instance(view, found->instance);

    if (instance == NULL)
        return NULL;
    if (group->own_topics == NULL)
        group->own_topics =
            (struct view_topic *)mem_alloc(view->env->mem, 2 * sizeof(struct view_topic));
    struct view_topic *topic = &group->own_topics[is_dead];
    *topic = (struct view_topic){ .id = is_dead ? topic_dead(group->id) : topic_retry(group->id),
        .number = group->number,
        .instance = group->instance,
        .type = META_TOPIC_NORMAL,
        .permission = META_PERM_READ,
        .created_ms = group->created_ms,
        .reused_ms = group->reused_ms,
        .grown_ms = instance->grown_ms,
        .initial_queue_count = instance->grown_ms != 0 ? instance->initial_shard_count : 0,
        .shard_span = instance->shard_count,
        .queue_count = instance->shard_count };
    (void)text_format(topic->name, sizeof(topic->name), "%s%.*s",
        is_dead ? DEAD_TOPIC_PREFIX : RETRY_TOPIC_PREFIX, GROUP_NAME_BYTES_MAX, group->name);
    return topic;
}

/* Returns the group whose name follows `prefix` in `name`, or NULL. */
static const struct view_group *group_behind(
    struct cluster_view *view, struct instance_id instance, struct bytes name, struct bytes prefix)
{
    if (name.size_bytes <= prefix.size_bytes ||
        memcmp(name.base, prefix.base, prefix.size_bytes) != 0)
        return NULL;
    return cluster_view_group(view, instance,
        bytes_make(name.base + prefix.size_bytes, name.size_bytes - prefix.size_bytes));
}

const struct view_topic *cluster_view_topic(
    struct cluster_view *view, struct instance_id instance, struct bytes name)
{
    if (name.size_bytes > 0 && name.base[0] == '%') { /* no row's name begins so */
        const struct view_group *group =
            group_behind(view, instance, name, BYTES_LITERAL(DEAD_TOPIC_PREFIX));

        if (group != NULL)
            return topic_of_group(view, group, true);
        group = group_behind(view, instance, name, BYTES_LITERAL(RETRY_TOPIC_PREFIX));
        return topic_of_group(view, group, false);
    }
    struct view_row *row = row_by_name(view, META_TABLE_TOPIC, instance, name);
    return row == NULL ? NULL : &row->topic;
}

const struct view_topic *cluster_view_topic_by_id(struct cluster_view *view, struct topic_id id)
{
    if (topic_is_dead(id))
        return topic_of_group(view,
            cluster_view_group_by_id(view, (struct group_id){ id.value & ~TOPIC_DEAD_BIT }), true);
    if (topic_is_retry(id))
        return topic_of_group(view, cluster_view_group_by_id(view, topic_owner_group(id)), false);
    struct view_row *row = view->last_topic;
    if (row == NULL || row->topic.id.value != id.value)
        row = view->last_topic = row_by_id(view, META_TABLE_TOPIC, &id, sizeof(id));
    return row == NULL ? NULL : &row->topic;
}

const struct view_group *cluster_view_group(
    struct cluster_view *view, struct instance_id instance, struct bytes name)
{
    struct view_row *row = row_by_name(view, META_TABLE_GROUP, instance, name);

    return row == NULL ? NULL : &row->group;
}

const struct view_group *cluster_view_group_by_id(struct cluster_view *view, struct group_id id)
{
    struct view_row *row = row_by_id(view, META_TABLE_GROUP, &id, sizeof(id));

    return row == NULL ? NULL : &row->group;
}

const struct view_user *cluster_view_user_by_id(struct cluster_view *view, struct user_id id)
{
    struct view_row *row = row_by_id(view, META_TABLE_USER, &id, sizeof(id));

    return row == NULL ? NULL : &row->user;
}

const struct view_user *cluster_view_user(struct cluster_view *view, struct bytes access_key)
{
    static const struct instance_id everywhere = { 0 };
    struct view_row *row = row_by_name(view, META_TABLE_USER, everywhere, access_key);

    return row == NULL ? NULL : &row->user;
}

const struct view_shard *cluster_view_shard(struct cluster_view *view, struct shard_id id)
{
    struct view_row *row = row_by_id(view, META_TABLE_SHARD, &id, sizeof(id));

    return row == NULL ? NULL : &row->shard;
}

const struct view_shard *cluster_view_shard_by_number(
    struct cluster_view *view, struct instance_id instance, uint32_t number)
{
    const struct view_number_key key = { instance.value, number };
    struct view_row *row;

    HASH_FIND(hh_number, view->by_number, &key, sizeof(key), row);
    return row == NULL ? NULL : &row->shard;
}

bool cluster_view_is_paused(struct cluster_view *view, struct group_id group)
{
    if (!view->has_seen_pause)
        return false;
    const struct view_group *row = cluster_view_group_by_id(view, group);
    return row != NULL && row->is_paused;
}

const struct view_topic *cluster_view_topic_by_number(
    struct cluster_view *view, struct instance_id instance, uint32_t number)
{
    struct view_row *row =
        row_by_number(view, META_TABLE_TOPIC, (struct view_number_key){ instance.value, number });

    return row == NULL ? NULL : &row->topic;
}

const struct view_group *cluster_view_group_by_number(
    struct cluster_view *view, struct instance_id instance, uint32_t number)
{
    struct view_row *row =
        row_by_number(view, META_TABLE_GROUP, (struct view_number_key){ instance.value, number });

    return row == NULL ? NULL : &row->group;
}

void cluster_view_each_user(struct cluster_view *view,
    void (*visit)(const struct view_user *user, void *context), void *context)
{
    struct view_row *row, *next;

    HASH_ITER(hh_id, view->by_id, row, next)
    {
        if (row->table == META_TABLE_USER)
            visit(&row->user, context);
    }
}

void cluster_view_each_name(struct cluster_view *view,
    void (*visit)(struct instance_id instance, enum meta_table table, void *context), void *context)
{
    struct view_row *row, *next;

    HASH_ITER(hh_id, view->by_id, row, next)
    {
        if (row->table == META_TABLE_TOPIC)
            visit(row->topic.instance, META_TABLE_TOPIC, context);
        else if (row->table == META_TABLE_GROUP)
            visit(row->group.instance, META_TABLE_GROUP, context);
    }
}

void cluster_view_shards(struct cluster_view *view,
    void (*visit)(const struct view_shard *shard, void *context), void *context)
{
    struct view_row *row, *next;

    HASH_ITER(hh_number, view->by_number, row, next)
    {
        visit(&row->shard, context);
    }
}

bool cluster_view_adopt(
    struct cluster_view *view, struct shard_id id, uint64_t epoch, struct owner_id owner)
{
    struct view_row *row = row_by_id(view, META_TABLE_SHARD, &id, sizeof(id));

    if (row == NULL || epoch < row->shard.row.epoch)
        return false;
    if (epoch == row->shard.row.epoch)
        return true;
    row->shard.row.epoch = epoch;
    row->shard.row.owner = owner;
    row->shard.row.desired = owner.node;
    row->shard.row.standby = (struct uuid){ 0 };
    row->shard.row.is_asleep = false;
    row->shard.moved_ns = env_now_ns(view->env);
    view_lists_join(view, row);
    row_tell(view, row);
    return true;
}

const struct view_node *cluster_view_node(struct cluster_view *view, struct uuid node)
{
    struct view_row *row = row_by_id(view, META_TABLE_NODE, &node, sizeof(node));

    return row == NULL ? NULL : &row->node;
}
