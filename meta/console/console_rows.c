/* Answers from rows alone, with the field names of tidectl's JSON. Each field is put by its name:
 * rows hold secrets. */
#include "base/text.h"
#include "meta/console/console_private.h"

#define REASON_BYTES 256

enum status console_rows_each(
    struct console *console, enum meta_table table, store_visit visit, void *context)
{
    uint64_t a = 0, b = 0;
    bool is_done;

    return store_each(console->store, table, &a, &b, visit, context, &is_done);
}

static void change_add(
    struct json_value *array, uint64_t at_ms, uint32_t from, uint32_t to, const char *reason)
{
    struct json_value *object = json_make_object();
    char at[TEXT_TIME_BYTES];

    text_time(at_ms, at);
    json_put_text(object, "at", at);
    json_put_u64(object, "from", from);
    json_put_u64(object, "to", to);
    json_put_text(object, "reason", reason);
    json_append(array, object);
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

    if (!metadata_node_leader_address(console->voter, search.rpc, sizeof(search.rpc)))
        return STATUS_NOT_FOUND;
    TRY(console_rows_each(console, META_TABLE_NODE, leader_visit, &search));
    return store_get(console->store, &console->arena, META_TABLE_NODE, search.id, 0, out);
}

static const char *name_of(const char *const *names, size_t count, uint8_t value)
{
    return value >= 1 && value <= count ? names[value - 1] : "unknown";
}

static bool node_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    const char *const roles[] = { "meta", "storage", "compute" };
    const char *const states[] = { "joining", "serving", "draining", "lost" };
    const char *const of_surplus[] = { "joining", "serving", "relaying", "stopped" };

    (void)encoded;
    if (row->node.state == META_NODE_REMOVED)
        return true;
    struct json_value *object = json_make_object();
    json_put_bytes(object, "name", row->node.name);
    json_put_text(object, "role", name_of(roles, ARRAY_COUNT(roles), row->node.role));
    json_put_text(object, "state",
        name_of(row->node.surplus != META_SURPLUS_NONE ? of_surplus : states, ARRAY_COUNT(states),
            row->node.state));
    json_put_bool(
        object, "forwarding", strcmp(json_get_text(object, "state", ""), "relaying") == 0);
    json_put_bytes(object, "version", row->node.version);
    json_append((struct json_value *)context, object);
    return true;
}

enum status console_rows_cluster(
    struct console *console, struct instance_id user, struct json_value *object)
{
    struct meta_row cluster, leader;
    enum status status = console_rows_leader(console, &leader);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    TRY(store_get(console->store, &console->arena, META_TABLE_CLUSTER, 1, 0, &cluster));
    json_put_text(object, "version", TIDE_VERSION);
    json_put_bytes(object, "region", meta_cluster_region(&cluster.cluster));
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
    *(uint32_t *)context += row->node.role == META_ROLE_COMPUTE &&
                            row->node.state == META_NODE_ACTIVE && row->node.mark == META_MARK_NONE;
    return true;
}

enum status console_rows_compute(struct console *console, struct json_value *object)
{
    struct meta_row row;
    struct pool_change change;
    char reason[REASON_BYTES];
    uint32_t serving_count = 0;

    TRY(store_get(console->store, &console->arena, META_TABLE_CLUSTER, 1, 0, &row));
    TRY(console_rows_each(console, META_TABLE_NODE, serving_visit, &serving_count));
    json_put_text(object, "provisioner",
        pool_provisioner_name((enum pool_provisioner)row.cluster.provisioner));
    json_put_u64(object, "nodes", serving_count);
    json_put_u64(object, "wanted", meta_cluster_nodes_wanted(&row.cluster));
    json_put_u64(object, "maxNodes", meta_cluster_nodes_max(&row.cluster));
    struct json_value *history = json_make_array();
    struct reader in = { row.cluster.node_history };
    while (pool_change_decode(&in, &change) == STATUS_OK) {
        pool_change_text(&change, reason, sizeof(reason));
        change_add(history, change.at_ms, change.from, change.to, reason);
    }
    json_put(object, "history", history);
    return STATUS_OK;
}

/* ---- instances ------------------------------------------------------------------------------- */

void console_rows_put_wanted(struct json_value *object, const struct capacity *capacity)
{
    json_put_text(object, "mode", capacity_mode_name(capacity_mode(capacity)));
    json_put_text(object, "policy", capacity_policy_name(capacity_policy(capacity)));
    json_put_u64(object, "reserved", capacity->reserved);
    json_put_real(object, "ratio", capacity_ratio(capacity) / 1000.0);
    json_put_u64(object, "maxTps", capacity->max_tps);
}

static bool instance_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct json_value *object = json_make_object();
    char created[TEXT_TIME_BYTES];

    (void)encoded;
    text_time(row->instance.created_ms, created);
    json_put_bytes(object, "instance", row->instance.name);
    json_put_u64(object, "shards", row->instance.shard_count);
    json_put_text(object, "created", created);
    console_rows_put_wanted(object, &row->instance.capacity);
    json_append((struct json_value *)context, object);
    return true;
}

enum status console_rows_instances(
    struct console *console, struct instance_id user, struct json_value *array)
{
    struct meta_row row;

    if (user.value == 0)
        return console_rows_each(console, META_TABLE_INSTANCE, instance_visit, array);
    enum status status =
        store_get(console->store, &console->arena, META_TABLE_INSTANCE, user.value, 0, &row);
    if (status == STATUS_OK)
        (void)instance_visit(array, &row, BYTES_NONE);
    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

struct owners {
    struct instance_id instance;
    uint32_t count;
    struct uuid nodes[SHARDS_PER_INSTANCE_MAX];
};

static bool owner_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct owners *owners = (struct owners *)context;
    bool is_new = row->shard.instance.value == owners->instance.value &&
                  !uuid_equal(row->shard.owner.node, (struct uuid){ { 0 } });

    (void)encoded;
    for (uint32_t i = 0; i < owners->count && is_new; i++)
        is_new = !uuid_equal(owners->nodes[i], row->shard.owner.node);
    if (is_new)
        owners->nodes[owners->count++] = row->shard.owner.node;
    return owners->count < SHARDS_PER_INSTANCE_MAX;
}

static const char *state_name(const struct capacity *capacity)
{
    if (capacity->target == 0)
        return "steady";
    return capacity->target > capacity->threshold ? "scaling-out" : "scaling-in";
}

static const char *stopped_by(const struct capacity *capacity)
{
    switch (capacity->stopped_by) {
    case CAPACITY_STOP_PROVISIONER:
        return "provisioner";
    case CAPACITY_STOP_MAX_COMPUTE:
        return "max-compute";
    case CAPACITY_STOP_SHARDS:
        return "maxNodes";
    default:
        return NULL;
    }
}

enum status console_rows_capacity(
    struct console *console, const struct meta_instance *instance, struct json_value *object)
{
    const struct capacity *capacity = &instance->capacity;
    struct owners owners = { .instance = instance->id };
    struct reader in = { instance->history };
    struct capacity_change change;
    char ready[TEXT_TIME_BYTES], reason[REASON_BYTES];

    TRY(console_rows_each(console, META_TABLE_SHARD, owner_visit, &owners));
    text_time(capacity->ready_ms, ready);
    json_put_bytes(object, "instance", instance->name);
    console_rows_put_wanted(object, capacity);
    json_put_u64(object, "lossless", capacity->lossless);
    json_put_u64(object, "maximum", capacity->maximum);
    json_put_u64(object, "current", capacity->threshold);
    json_put_u64(object, "sendTps", capacity_send_tps(capacity));
    json_put_u64(object, "receiveTps", capacity_receive_tps(capacity));
    json_put_u64(object, "target", capacity->target != 0 ? capacity->target : capacity->threshold);
    json_put_text(object, "state", state_name(capacity));
    json_put_text(object, "readyAt", capacity->target != 0 ? ready : NULL);
    json_put_text(object, "stoppedBy", stopped_by(capacity));
    json_put_u64(object, "nodes", owners.count);
    json_put_u64(object, "maxNodes", instance->shard_count);
    struct json_value *history = json_make_array();
    while (capacity_change_decode(&in, &change) == STATUS_OK) {
        capacity_change_text(&change, reason, sizeof(reason));
        change_add(history, change.at_ms, change.from, change.to, reason);
    }
    json_put(object, "history", history);
    return STATUS_OK;
}
