/* tidectl cluster status: nodes, who leads, which shards are served. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/cmd_cluster.h"

#define VOTER_MS 700 /* for one that does not answer */

static const char *role_name(uint8_t role)
{
    switch ((enum meta_role)role) {
    case META_ROLE_META:
        return "meta";
    case META_ROLE_STORAGE:
        return "storage";
    case META_ROLE_COMPUTE:
        return "compute";
    }
    return "unknown";
}

static const char *state_name(const struct meta_node *node)
{
    bool is_surplus = node->surplus != META_SURPLUS_NONE;

    switch ((enum meta_node_state)node->state) {
    case META_NODE_JOINING:
        return "joining";
    case META_NODE_ACTIVE:
        return "serving";
    case META_NODE_DRAINING:
        return is_surplus ? "relaying" : "draining";
    case META_NODE_LOST:
        return is_surplus ? "stopped" : "lost";
    case META_NODE_REMOVED:
        return "removed";
    }
    return "unknown";
}

static unsigned shards_of(const struct tool_view *view, const struct meta_row *node)
{
    const struct meta_row *row = NULL;
    unsigned count = 0;

    while ((row = tool_view_next(view, META_TABLE_SHARD, row)) != NULL)
        count += uuid_equal(row->shard.owner.node, node->node.uuid);
    return count;
}

static struct bytes address_of(const struct meta_row *node)
{
    return node->node.role == META_ROLE_COMPUTE ? node->node.advertise : node->node.rpc;
}

/* What a metadata node says of itself; false: it does not answer. */
static bool voter_ask(
    struct tool_meta *meta, const struct meta_row *row, struct meta_status_result *out)
{
    struct tool_answer answer;
    uint64_t deadline_ns =
        u64_min(tool_deadline_ns(meta->tool), env_now_ns(meta->tool->env) + VOTER_MS * 1000000ull);

    tool_meta_status_of(meta, row->node.rpc, deadline_ns, &answer);
    *out = answer.meta;
    return answer.status == STATUS_OK;
}

static bool voter_leads(const struct meta_row *row, const struct meta_status_result *status)
{
    return status->leader_id == row->node.id && status->node_id == row->node.id;
}

static struct json_value *voter_json(struct tool_meta *meta, const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    struct meta_status_result status;
    bool is_there = voter_ask(meta, row, &status);

    json_put_bool(object, "reachable", is_there);
    if (!is_there)
        return object;
    json_put_bool(object, "leader", voter_leads(row, &status));
    json_put_u64(object, "term", status.term);
    json_put_u64(object, "commit", status.commit_index);
    json_put_u64(object, "index", status.applied_index);
    return object;
}

static struct json_value *node_json(
    struct tool_meta *meta, const struct tool_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    char id[16];

    (void)text_format(id, sizeof(id), "%u", row->node.id);
    json_put_bytes(object, "name", row->node.name);
    json_put_text(object, "role", role_name(row->node.role));
    json_put_text(object, "id", id);
    json_put_text(object, "state", state_name(&row->node));
    json_put_bool(object, "forwarding", strcmp(state_name(&row->node), "relaying") == 0);
    json_put_bytes(object, "address", address_of(row));
    json_put_bytes(object, "http", row->node.http);
    json_put_bytes(object, "version", row->node.version);
    json_put_u64(object, "incarnation", row->node.incarnation);
    json_put_u64(object, "shards", shards_of(view, row));
    if (row->node.role == META_ROLE_META)
        json_put(object, "raft", voter_json(meta, row));
    return object;
}

/* Desired somewhere else than where it is owned. */
static unsigned moving_count(const struct tool_view *view)
{
    const struct meta_row *row = NULL;
    unsigned count = 0;

    while ((row = tool_view_next(view, META_TABLE_SHARD, row)) != NULL)
        count += !uuid_equal(row->shard.owner.node, row->shard.desired);
    return count;
}

/* Rows of removed nodes stay, and so do their counts. */
static void copied_put(struct json_value *object, const struct tool_view *view)
{
    const struct meta_row *row = NULL;
    uint64_t moved_bytes = 0, recovered_bytes = 0;

    while ((row = tool_view_next(view, META_TABLE_NODE, row)) != NULL) {
        moved_bytes += row->node.moved_bytes;
        recovered_bytes += row->node.recovered_bytes;
    }
    json_put_u64(object, "storageBytesMoved", moved_bytes);
    json_put_u64(object, "recoveryBytesCopied", recovered_bytes);
}

const struct meta_row *cmd_cluster_voter(const struct tool_view *view, uint32_t id)
{
    const struct meta_row *row = NULL;

    while ((row = tool_view_next(view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.id == id && row->node.role == META_ROLE_META)
            return row;
    }
    return NULL;
}

static void print_json(
    struct tool_meta *asked, const struct meta_status_result *meta, const char *cluster)
{
    const struct tool_view *view = &asked->view;
    const struct meta_row *leader = cmd_cluster_voter(view, meta->leader_id);
    const struct meta_row *row = NULL;
    struct json_value *object = json_make_object();
    struct json_value *nodes = json_make_array();

    json_put_text(object, "clusterId", cluster);
    json_put_text(object, "version", TIDE_VERSION);
    if (leader != NULL)
        json_put_bytes(object, "leader", leader->node.name);
    else
        json_put_text(object, "leader", NULL);
    const struct meta_row *cluster_row = tool_view_next(view, META_TABLE_CLUSTER, NULL);
    if (cluster_row != NULL)
        json_put_u64(object, "format", cluster_row->cluster.format);
    json_put_u64(object, "term", meta->term);
    json_put_u64(object, "index", meta->applied_index);
    while ((row = tool_view_next(view, META_TABLE_NODE, row)) != NULL)
        json_append(nodes, node_json(asked, view, row));
    json_put(object, "nodes", nodes);
    json_put_u64(object, "moving", moving_count(view));
    json_put_u64(object, "repairing", 0);
    copied_put(object, view);
    json_put_bytes(object, "region", cmd_cluster_region_of(view));
    tool_print_json(asked->tool, object);
}

/* "leader, term 3, index 57": where a voter is in the log. */
static void voter_cell(struct tool_table *table, struct tool_meta *meta, const struct meta_row *row)
{
    struct meta_status_result status;

    if (row->node.role != META_ROLE_META)
        tool_table_cell(table, "-");
    else if (!voter_ask(meta, row, &status))
        tool_table_cell(table, "no answer");
    else
        tool_table_cell(table, "%s, term %" PRIu64 ", index %" PRIu64,
            voter_leads(row, &status) ? "leads" : "follows", status.term, status.applied_index);
}

static int status(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct tool_table table;
    struct tool_answer answer;
    const struct meta_row *row = NULL;
    char cluster[TEXT_UUID_BYTES];
    int code = tool_meta_open(tool, &meta);

    (void)args;
    if (code != TOOL_DONE)
        return code;
    code = tool_meta_look(&meta, "cluster");
    if (code != TOOL_DONE)
        return code;
    tool_meta_status(&meta, tool_deadline_ns(tool), &answer);
    if (answer.status != STATUS_OK)
        return tool_meta_report(answer.status, "cluster", answer.text);
    text_hex(answer.meta.cluster.bytes, sizeof(answer.meta.cluster.bytes), false, cluster);
    if (tool->output == TOOL_JSON) {
        print_json(&meta, &answer.meta, cluster);
        return TOOL_DONE;
    }
    const struct meta_row *leader = cmd_cluster_voter(&meta.view, answer.meta.leader_id);
    struct bytes region = cmd_cluster_region_of(&meta.view);
    printf("cluster %s  leader %.*s  term %" PRIu64 "  index %" PRIu64 "  region %.*s\n", cluster,
        leader == NULL ? 1 : (int)leader->node.name.size_bytes,
        leader == NULL ? "-" : (const char *)leader->node.name.base, answer.meta.term,
        answer.meta.applied_index, (int)region.size_bytes, (const char *)region.base);
    tool_table_init(
        &table, tool, 7, "NODE", "ROLE", "STATE", "ADDRESS", "SHARDS", "VERSION", "LOG");
    while ((row = tool_view_next(&meta.view, META_TABLE_NODE, row)) != NULL) {
        struct bytes address = address_of(row);

        tool_table_cell(
            &table, "%.*s", (int)row->node.name.size_bytes, (const char *)row->node.name.base);
        tool_table_cell(&table, "%s", role_name(row->node.role));
        tool_table_cell(&table, "%s", state_name(&row->node));
        tool_table_cell(&table, "%.*s", (int)address.size_bytes, (const char *)address.base);
        tool_table_cell(&table, "%u", shards_of(&meta.view, row));
        tool_table_cell(&table, "%.*s", (int)row->node.version.size_bytes,
            (const char *)row->node.version.base);
        voter_cell(&table, &meta, row);
    }
    tool_table_print(&table);
    return TOOL_DONE;
}

const struct tool_command tool_cmd_cluster[] = {
    { "cluster", "status", "", "Shows the nodes, who leads and which shards they serve",
        "tidectl cluster status -o json", NULL, 0, 0, false, status },
    { "cluster", "time", "[accept]",
        "Shows cluster time; `accept`: the nodes' clocks are right where it is not",
        "tidectl cluster time accept", NULL, 0, 1, false, cmd_cluster_time },
    { "cluster", "region", "[NAME]", "Shows the cluster's region, or names it",
        "tidectl cluster region cn-hangzhou", NULL, 0, 1, false, cmd_cluster_region },
    { 0 },
};
