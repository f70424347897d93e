/* tidectl compute: which nodes get shards, how many are wanted, and taking one out of service. */
#include <inttypes.h>

#include "base/text.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/admin_progress.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/tenants/capacity_text.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define LOOK_MS 5u /* between two looks at a node that drains */

struct holding {
    unsigned owned_count;
    unsigned held_count; /* owned, or still to be owned */
};

static struct holding holding_of(const struct admin_view *view, struct uuid node)
{
    struct holding holding = { 0 };

    ADMIN_VIEW_EACH (row, view, META_TABLE_SHARD) {
        bool is_owned = uuid_equal(row->shard.owner.node, node);

        holding.owned_count += is_owned;
        holding.held_count += is_owned || uuid_equal(row->shard.desired, node);
    }
    return holding;
}

static const char *state_name(const struct meta_node *node, struct holding holding)
{
    switch ((enum meta_node_state)node->state) {
    case META_NODE_JOINING:
        return "joining";
    case META_NODE_ACTIVE:
        return node->mark == META_MARK_NONE ? "serving" : "cordoned";
    case META_NODE_DRAINING:
        return holding.held_count > 0 ? "draining" : API_JSON_FORWARDING;
    case META_NODE_LOST:
        if (node->surplus != META_SURPLUS_NONE)
            return "stopped";
        return node->mark == META_MARK_DRAIN ? "drained" : "lost";
    case META_NODE_REMOVED:
        return "removed";
    }
    return "unknown";
}

static struct json_value *node_json(const struct admin_view *view, const struct meta_row *row)
{
    const struct meta_node *node = &row->node;

    if (node->role != META_ROLE_COMPUTE)
        return NULL;
    struct json_value *object = json_make_object();
    struct holding holding = holding_of(view, node->uuid);
    const struct meta_instance *owner = admin_view_instance(view, node->dedicated_to);
    json_put_bytes(object, "name", node->name);
    api_json_put_id(object, "id", node->id);
    api_json_put_state(object, node, state_name(node, holding));
    json_put_bool(object, "cordoned", node->mark != META_MARK_NONE);
    json_put_bytes(object, "address", node->advertise);
    json_put_bytes(object, "version", node->version);
    json_put_u64(object, "shards", holding.owned_count);
    if (owner != NULL && node->state == META_NODE_ACTIVE)
        json_put_bytes(object, "dedicatedTo", owner->name);
    else
        json_put_text(object, "dedicatedTo", NULL);
    return object;
}

static const struct tool_column columns[] = {
    { "NODE", "name", NULL },
    { "STATE", "state", NULL },
    { "ADDRESS", "address", NULL },
    { "SHARDS", "shards", NULL },
    { "VERSION", "version", NULL },
    { "DEDICATED TO", "dedicatedTo", NULL },
    { 0 },
};

static const struct admin_kind nodes = { "node", META_TABLE_NODE, false, node_json };

/* ---- capacity -------------------------------------------------------------------------------- */

static const struct tool_column pool_columns[] = {
    { "PROVISIONER", "provisioner", NULL },
    { "NODES", "nodes", NULL },
    { "WANTED", "wanted", NULL },
    { "MAXIMUM", "maxNodes", NULL },
    { "RESOURCE", "decidedBy", NULL },
    { 0 },
};

static int capacity(struct admin *admin, const struct admin_args *args)
{
    const struct meta_row *row = NULL;
    struct admin_meta *meta = admin->service;
    char name[POOL_NAME_BYTES];
    uint32_t serving_count = 0;

    (void)args;
    while ((row = admin_view_next(&meta->view, META_TABLE_NODE, row)) != NULL)
        serving_count += api_json_is_serving(&row->node);
    row = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    if (row == NULL)
        return tool_fail(ADMIN_NOT_FOUND, "compute", NULL, "there is no cluster yet");
    struct json_value *object = api_json_pool(&row->cluster, serving_count);
    struct json_value *desired = json_make_array();
    for (uint32_t ordinal = 1; ordinal <= POOL_NODES_MAX; ordinal++) {
        pool_name(ordinal, name);
        if (pool_names_has(&row->cluster.nodes_desired, ordinal))
            json_append_bytes(desired, bytes_from_text(name));
    }
    json_put(object, "desired", desired);
    json_put(object, "history", api_json_pool_history(&row->cluster));
    return tool_print_with_history(admin, pool_columns, object);
}

/* ---- marks ----------------------------------------------------------------------------------- */

/* Nodes choose their names, and rows of those that are gone stay: one that is there goes first. */
static int find(const struct admin_view *view, const char *name, struct meta_node *out)
{
    const struct meta_row *found = NULL;
    unsigned live_count = 0;

    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        if (row->node.role != META_ROLE_COMPUTE || !bytes_equal_text(row->node.name, name))
            continue;
        bool is_removed = row->node.state == META_NODE_REMOVED;
        bool is_live = row->node.state != META_NODE_LOST && !is_removed;
        if (is_live || found == NULL || (live_count == 0 && !is_removed))
            found = row;
        live_count += is_live;
    }
    if (found == NULL)
        return tool_fail(ADMIN_NOT_FOUND, "compute",
            "`tidectl compute list` shows all compute nodes", "there is no compute node %s", name);
    if (live_count > 1)
        return tool_fail(ADMIN_CONFLICT, "compute", "start each node with a different --name",
            "%u compute nodes are named %s", live_count, name);
    *out = found->node;
    return ADMIN_DONE;
}

static int wait_handed_over(
    struct admin_meta *meta, struct uuid node, const char *what, uint64_t deadline_ns)
{
    struct env *env = meta->admin->env;
    struct admin_progress progress;
    unsigned total = 0;

    admin_progress_start(&progress, meta->admin, what, "shards");
    for (;;) {
        /* The watch keeps the view current; a barrier, which is an entry of the log, confirms. */
        enum status status = holding_of(&meta->view, node).held_count > 0
                                 ? STATUS_OK
                                 : admin_meta_view(meta, deadline_ns);
        unsigned count = holding_of(&meta->view, node).held_count;

        if (status == STATUS_OK && count == 0) {
            admin_progress_end(&progress);
            return ADMIN_DONE;
        }
        total = (unsigned)u64_max(total, count);
        admin_progress_update(&progress, total - count, total);
        if (status != STATUS_OK || env_now_ns(env) >= deadline_ns)
            return tool_fail(ADMIN_UNCERTAIN, what,
                "the drain continues; run the same command to wait again, or see `tidectl shard "
                "list`",
                "the node still had %u shards when the timeout expired", count);
        (void)admin_wait(meta->admin, env_now_ns(env) + LOOK_MS * 1000000u);
    }
}

static int set_mark(
    struct admin *admin, const char *name, enum meta_node_mark mark, const char *done)
{
    struct meta_command command = { .type = META_NODE_MARK };
    struct meta_node node = { 0 };
    struct admin_meta meta;
    struct admin_answer answer;
    char what[NAME_BYTES_MAX + 16];
    uint64_t deadline_ns = admin_deadline_ns(admin);

    ADMIN_TRY(admin_meta_begin(admin, &meta));
    ADMIN_TRY(find(&meta.view, name, &node));
    (void)text_format(what, sizeof(what), "node %s", name);
    command.row = (struct meta_row){ .table = META_TABLE_NODE,
        .node = {
            .uuid = node.uuid, .role = node.role, .name = node.name, .mark = (uint8_t)mark } };
    unsigned before_count = holding_of(&meta.view, node.uuid).held_count;
    uint64_t asked_ms = env_now_ms(admin->env);
    admin_meta_change(&meta, &command, deadline_ns, &answer);
    ADMIN_TRY(admin_meta_report(admin, answer.status, what, answer.text));
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, what, done);
    if (answer.row.table == META_TABLE_NODE)
        node = answer.row.node;
    if (mark == META_MARK_DRAIN)
        ADMIN_TRY(wait_handed_over(&meta, node.uuid, what, deadline_ns));
    uint64_t took_ms = env_now_ms(admin->env) - asked_ms;
    const char *outcome = answer.text[0] != 0 ? answer.text : done;
    struct json_value *object = node_json(&meta.view, &(struct meta_row){ .node = node });
    if (mark == META_MARK_DRAIN) {
        json_put_u64(object, "shardsMoved", before_count);
        json_put_u64(object, "handOverMs", took_ms);
    }
    json_put_text(object, "outcome", outcome);
    if (mark != META_MARK_DRAIN || node.state != META_NODE_DRAINING || answer.text[0] != 0)
        return cmd_cluster_print(admin, object, "%s %s\n", what, outcome);
    return cmd_cluster_print(admin, object,
        "%s drained: %u shards moved in %" PRIu64
        " ms; the node forwards requests for its remaining clients and then stops\n",
        what, before_count, took_ms);
}

static int cordon(struct admin *admin, const struct admin_args *args)
{
    return set_mark(admin, args->words[0], META_MARK_CORDON, "cordoned");
}

static int uncordon(struct admin *admin, const struct admin_args *args)
{
    return set_mark(admin, args->words[0], META_MARK_NONE, "uncordoned");
}

static int drain(struct admin *admin, const struct admin_args *args)
{
    return set_mark(admin, args->words[0], META_MARK_DRAIN, "drained");
}

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    struct meta_command command = { .type = META_COMPUTE_REMOVE };
    struct admin_meta *meta = admin->service;
    struct meta_node node = { 0 };

    ADMIN_TRY(find(&meta->view, args->words[0], &node));
    if (!admin->is_dry_run && node.state != META_NODE_LOST && node.state != META_NODE_REMOVED)
        ADMIN_TRY(tool_confirm(args, args->words[0],
            "run `tidectl compute drain` first, so that its clients are not disrupted",
            "the node is running, and it would be removed", "The node is running. Remove it"));
    command.row.node =
        (struct meta_node){ .uuid = node.uuid, .role = node.role, .name = node.name };
    int code = tool_print_change(meta, &nodes, &command, args->words[0], "removed");
    if (code == ADMIN_DONE)
        admin_usable_without(meta, &node);
    return code;
}

const struct tool_command tool_cmd_compute[] = {
    { &(const struct admin_command)ADMIN_COMMAND("compute", "list", "[PATTERN]",
          "List the compute nodes, their states and the number of shards that they own",
          "tidectl compute list -o json", NULL, 0, 1, .kind = &nodes, .is_view = true,
          .run = admin_list_kind),
        .columns = columns },
    TOOL_COMMAND(capacity, "compute", "capacity", "",
        "Show how many compute nodes the traffic needs, and why that number changed",
        "tidectl compute capacity", NULL, 0, 0, .kind = &nodes, .is_view = true),
    TOOL_COMMAND(cordon, "compute", "cordon", "NODE",
        "Stop assigning new shards to a node; it keeps its current shards",
        "tidectl compute cordon compute-2", NULL, 1, 1),
    TOOL_COMMAND(uncordon, "compute", "uncordon", "NODE",
        "Allow a cordoned node to receive shards again", "tidectl compute uncordon compute-2", NULL,
        1, 1),
    TOOL_COMMAND(drain, "compute", "drain", "NODE",
        "Move a node's shards to other nodes and wait; the node then shuts down gracefully",
        "tidectl compute drain compute-2", NULL, 1, 1),
    TOOL_COMMAND(remove_one, "compute", "remove", "NODE [--dry-run] [--yes]",
        "Remove a node permanently and revoke its certificate; a running node needs confirmation",
        "tidectl compute remove compute-2", NULL, 1, 1, .kind = &nodes),
    { 0 },
};
