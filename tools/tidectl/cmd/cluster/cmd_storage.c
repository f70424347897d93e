/* tidectl storage: the nodes and what they hold, and giving one up. */

#include <inttypes.h>

#include "base/text.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define LOOK_MS     200u

/* ---- list ------------------------------------------------------------------------------------ */

static void size_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    uint64_t size_bytes = json_get_u64(row, key, UINT64_MAX);
    bool is_large = size_bytes >= MIB(1024);

    if (size_bytes == UINT64_MAX)
        tool_table_cell(table, "-");
    else
        tool_table_cell(table, "%.1f %s", (double)size_bytes / (double)MIB(is_large ? 1024 : 1),
            is_large ? "GiB" : "MiB");
}

static const struct tool_column columns[] = {
    { "NODE", "node", NULL },
    { "ID", "id", NULL },
    { "STATE", "state", NULL },
    { "ZONE", "zone", NULL },
    { "ADDRESS", "address", NULL },
    { "SEGMENTS", "segments", NULL },
    { "INCOMING", "incoming", NULL },
    { "USED", "usedBytes", size_cell },
    { "FREE", "freeBytes", size_cell },
    { "REPLACED BY", "replacedBy", NULL },
    { 0 },
};

/* ---- join ------------------------------------------------------------------------------------ */

static const struct meta_node *find_serving(const struct admin_view *view, const char *name)
{
    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        if (row->node.role == META_ROLE_STORAGE && admin_storage_is_there(&row->node) &&
            bytes_equal_text(row->node.name, name))
            return &row->node;
    }
    return NULL;
}

static int join(struct admin *admin, const struct admin_args *args)
{
    uint64_t deadline_ns = admin_deadline_ns(admin);
    const struct meta_node *node;
    struct admin_meta meta;

    if (args->word_count == 0)
        return cmd_token_create(admin, args, "storage");
    ADMIN_TRY(admin_meta_begin(admin, &meta));
    while ((node = find_serving(&meta.view, args->words[0])) == NULL) {
        if (!admin_pause(admin, LOOK_MS, deadline_ns))
            return tool_fail(ADMIN_NOT_FOUND, "storage join",
                "the node's log says why; `tidectl storage join` creates a token",
                "no storage node named %s is serving yet", args->words[0]);
    }
    return cmd_cluster_print(
        admin, admin_storage_json(&meta.view, node), "node %s serves\n", args->words[0]);
}

/* ---- remove ---------------------------------------------------------------------------------- */

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    struct admin_answer answer = { .status = STATUS_OK };
    struct meta_node node = { 0 };
    char what[NAME_BYTES_MAX + 16];

    ADMIN_TRY(admin_storage_find(meta, args->words[0], false, &node));
    struct admin_storage_holding holding = admin_storage_holding(&meta->view, node.uuid);
    const struct meta_command command = { .type = META_NODE_REMOVE,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = node.uuid, .role = node.role, .name = node.name } } };
    (void)text_format(what, sizeof(what), "node %s", args->words[0]);
    if (admin->is_dry_run && admin_storage_is_there(&node) &&
        strcmp(admin_storage_state(&node, holding), "drained") != 0)
        return tool_fail(ADMIN_CONFLICT, what, "run `tidectl storage drain` first",
            "the node is running and is not drained");
    admin_meta_change(meta, &command, admin_deadline_ns(admin), &answer);
    if (answer.status != STATUS_OK)
        return admin_meta_report(admin, answer.status, what, answer.text);
    admin_storage_note_lost(
        admin, &node, holding.only_count, admin->is_dry_run ? "would be" : "are");
    if (holding.count > holding.only_count)
        tool_say(
            "%" PRIu64
            " segments %s a replica until other nodes have copied them: see `tidectl storage list`",
            holding.count - holding.only_count, admin->is_dry_run ? "would lack" : "lack");
    admin_usable_without(meta, &node);
    tool_report(admin);
    const char *outcome = answer.text[0] != 0 ? answer.text : "removed";
    struct json_value *object = admin_storage_json(
        &meta->view, answer.row.table == META_TABLE_NODE ? &answer.row.node : &node);
    json_put_text(object, "outcome", admin->is_dry_run ? "would be removed" : outcome);
    return cmd_cluster_print(
        admin, object, "%s%s %s\n", admin->is_dry_run ? "would be: " : "", what, outcome);
}

#define FLAG_NO_WAIT                                                                               \
    ADMIN_FLAG(BOOL, "no-wait", "", "return immediately instead of waiting for the result")

static const struct admin_flag join_flags[] = {
    ADMIN_FLAG(DURATION, "ttl", "TIME", "how long the token is valid (default 15m)",
        .not_with_word = "NODE"),
    ADMIN_FLAG(NUMBER, "uses", "N", "how many nodes can join with the token (default 1)",
        .not_with_word = "NODE"),
    { 0 },
};
static const struct admin_flag wait_flags[] = { FLAG_NO_WAIT, { 0 } };
static const struct admin_flag rebalance_flags[] = {
    FLAG_NO_WAIT,
    ADMIN_FLAG(
        BOOL, "off", "", "disable rebalancing; repair, drains and moves between zones continue"),
    { 0 },
};

const struct tool_command tool_cmd_storage[] = {
    { &admin_storage_list, .columns = columns },
    TOOL_COMMAND(join, "storage", "join", "[NODE]",
        "Print a token and the command that starts a new node; with NODE, wait until it serves",
        "tidectl storage join --uses 2", join_flags, 0, 1),
    TOOL_COMMAND(cmd_storage_drain, "storage", "drain", "NODE [--no-wait]",
        "Move all data of a node to other nodes, and give it no new data",
        "tidectl storage drain storage-1", wait_flags, 1, 1, .kind = &admin_cluster_nodes),
    TOOL_COMMAND(cmd_storage_undrain, "storage", "undrain", "NODE",
        "Cancel a drain or a replacement; data that has already moved stays where it is",
        "tidectl storage undrain storage-1", NULL, 1, 1, .kind = &admin_cluster_nodes),
    TOOL_COMMAND(cmd_storage_replace, "storage", "replace", "OLD NEW [--no-wait]",
        "Copy the replicas of node OLD to node NEW, then remove OLD permanently",
        "tidectl storage replace storage-2 storage-4", wait_flags, 2, 2,
        .kind = &admin_cluster_nodes),
    TOOL_COMMAND(remove_one, "storage", "remove", "NODE",
        "Remove a drained or lost node permanently; data that only this node had is lost",
        "tidectl storage remove storage-2 --dry-run", NULL, 1, 1, .kind = &admin_cluster_nodes),
    TOOL_COMMAND(cmd_storage_rebalance, "storage", "rebalance", "[--off] [--no-wait]",
        "Enable storage rebalancing, and wait until the used space is balanced",
        "tidectl storage rebalance", rebalance_flags, 0, 0, .kind = &admin_cluster_nodes),
    TOOL_COMMAND(cmd_storage_scrub, "storage", "scrub",
        "NODE|--all [--no-wait] [--inject [--dry-run] [--yes]]",
        "Check every block of a storage node now, and repair corrupt blocks from other replicas",
        "tidectl storage scrub --all", cmd_storage_scrub_flags, 0, 1, .kind = &admin_cluster_nodes),
    { 0 },
};
