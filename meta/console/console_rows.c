/* Answers from rows alone. Each field is put by its name: rows hold secrets. */
#include "meta/console/console_private.h"
#include "meta/state/store/store_instance.h"

enum status console_rows_each(
    struct console *console, enum meta_table table, store_visit visit, void *context)
{
    uint64_t a = 0, b = 0;
    bool is_done;

    return store_each(console->store, table, &a, &b, visit, context, &is_done);
}

/* ---- the cluster ----------------------------------------------------------------------------- */

struct leader_search {
    char rpc[NAME_BYTES_MAX + 1];
    uint32_t id;
};

static bool leader_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct leader_search *search = (struct leader_search *)context;

    (void)encoded;
    if (row->node.role == META_ROLE_META && row->node.state != META_NODE_REMOVED &&
        bytes_equal_text(row->node.rpc, search->rpc))
        search->id = row->node.id;
    return search->id == 0;
}

enum status console_rows_leader(struct console *console, struct meta_row *out)
{
    struct leader_search search = { .id = 0 };

    if (!leader_lookup_address(console->voter, search.rpc, sizeof(search.rpc)))
        return STATUS_NOT_FOUND;
    TRY(console_rows_each(console, META_TABLE_NODE, leader_visit, &search));
    return store_get(console->store, &console->arena, META_TABLE_NODE, search.id, 0, out);
}

/* The operator's mark on the node; NULL: none. */
static const char *mark_name(const struct meta_node *node)
{
    if (node->mark == META_MARK_NONE)
        return NULL;
    return node->mark == META_MARK_DRAIN ? "drain" : "cordon";
}

static bool node_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    (void)encoded;
    if (row->node.state == META_NODE_REMOVED)
        return true;
    struct json_value *object = json_make_object();
    json_put_bytes(object, "name", row->node.name);
    json_put_text(object, "role", api_json_role(&row->node));
    api_json_put_state(object, &row->node, NULL);
    json_put_text(object, "mark", mark_name(&row->node));
    json_put_bytes(object, "version", row->node.version);
    json_append((struct json_value *)context, object);
    return true;
}

enum status console_rows_cluster(
    struct console *console, struct instance_id user, struct json_value **out)
{
    struct meta_row cluster, leader;
    enum status status = console_rows_leader(console, &leader);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    TRY(store_get(console->store, &console->arena, META_TABLE_CLUSTER, 1, 0, &cluster));
    struct json_value *object = *out = json_make_object();
    json_put_text(object, "version", TIDE_VERSION);
    json_put_bytes(object, "region", meta_cluster_region(&cluster.cluster));
    api_json_put_time(object, "created", cluster.cluster.created_ms);
    json_put_text(object, "answeredBy", console->config->name);
    if (status == STATUS_OK)
        json_put_bytes(object, "leader", leader.node.name);
    else
        json_put_text(object, "leader", NULL);
    json_put_bool(object, "operator", user.value == 0);
    if (user.value != 0)
        return STATUS_OK;
    struct json_value *nodes = json_make_array();
    json_put(object, "nodes", nodes);
    return console_rows_each(console, META_TABLE_NODE, node_visit, nodes);
}

static bool serving_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    (void)encoded;
    *(uint32_t *)context += api_json_is_serving(&row->node);
    return true;
}

enum status console_rows_compute(struct console *console, struct json_value **out)
{
    struct meta_row row;
    uint32_t serving_count = 0;

    TRY(store_get(console->store, &console->arena, META_TABLE_CLUSTER, 1, 0, &row));
    TRY(console_rows_each(console, META_TABLE_NODE, serving_visit, &serving_count));
    *out = api_json_pool(&row.cluster, serving_count);
    json_put(*out, "history", api_json_pool_history(&row.cluster));
    return STATUS_OK;
}

/* ---- instances ------------------------------------------------------------------------------- */

static bool instance_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct json_value *object = json_make_object();

    (void)encoded;
    json_put_bytes(object, "instance", row->instance.name);
    json_put_u64(object, "shards", row->instance.shard_count);
    api_json_put_time(object, "created", row->instance.created_ms);
    json_put_text(object, "state", row->instance.is_asleep ? "asleep" : "awake");
    api_json_put_classic(object, &row->instance);
    api_json_put_wanted(object, &row->instance.capacity);
    json_append((struct json_value *)context, object);
    return true;
}

struct person_search {
    struct console *console;
    struct json_value *array;
};

static void role_visit(const char *instance, UNUSED const struct json_value *role, void *context)
{
    const struct person_search *search = (const struct person_search *)context;
    struct store *store = search->console->store;
    struct meta_row row;

    if (store_find(store, store_scratch(store), META_TABLE_INSTANCE, 0, bytes_from_text(instance),
            &row) == STATUS_OK)
        (void)instance_visit(search->array, &row, BYTES_NONE);
}

enum status console_rows_instances(
    struct console *console, const struct console_login *login, struct json_value **out)
{
    struct json_value *array = *out = json_make_array();
    struct instance_id user = login->user.instance;
    struct meta_row row;

    if (user.value == 0)
        return console_rows_each(console, META_TABLE_INSTANCE, instance_visit, array);
    if (login->roles != NULL) {
        json_each_member(login->roles, role_visit, &(struct person_search){ console, array });
        return STATUS_OK;
    }
    enum status status =
        store_get(console->store, &console->arena, META_TABLE_INSTANCE, user.value, 0, &row);
    if (status == STATUS_OK)
        (void)instance_visit(array, &row, BYTES_NONE);
    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

struct owners {
    uint32_t count;
    struct uuid nodes[SHARDS_PER_INSTANCE_MAX];
};

static bool owner_visit(void *context, const struct meta_row *row)
{
    struct owners *owners = (struct owners *)context;
    bool is_new = !uuid_is_zero(row->shard.owner.node);

    for (uint32_t i = 0; i < owners->count && is_new; i++)
        is_new = !uuid_equal(owners->nodes[i], row->shard.owner.node);
    if (is_new)
        owners->nodes[owners->count++] = row->shard.owner.node;
    return owners->count < SHARDS_PER_INSTANCE_MAX;
}

enum status console_rows_capacity(
    struct console *console, const struct meta_instance *instance, struct json_value **out)
{
    struct owners owners = { .count = 0 };
    uint32_t running_count = 0;
    struct meta_row row;

    TRY(store_instance_all(console->store, META_TABLE_SHARD, instance->id, owner_visit, &owners));
    for (uint32_t i = 0; i < owners.count; i++) { /* a shard names its owner even if that is lost */
        enum status status = store_node(console->store, &console->arena, owners.nodes[i], &row);

        TRY(status == STATUS_NOT_FOUND ? STATUS_OK : status);
        running_count += status == STATUS_OK && api_json_is_running(&row.node);
    }
    *out = api_json_capacity(instance, running_count);
    return STATUS_OK;
}
