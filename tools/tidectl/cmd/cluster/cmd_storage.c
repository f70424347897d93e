/* tidectl storage: the nodes and what they hold, and giving one up. */
#include "tools/tidectl/cmd/cluster/cmd_storage.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/admin_usable.h"
#include "tools/tidectl/cmd/cluster/cmd_storage_scrub.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

#define MEMBERS_MAX 1024u
#define LOOK_MS     200u
#define COPIES_NS 2000000000u /* a new leader hears the storage nodes within it */

/* ---- what the rows say ----------------------------------------------------------------------- */

bool cmd_storage_is_there(const struct meta_node *node)
{
    return node != NULL && (node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING);
}

/* The storage nodes that were not removed: the view would walk all its rows for each. */
struct members {
    const struct meta_node *nodes[MEMBERS_MAX];
    uint32_t count;
};

static void members_take(const struct admin_view *view, struct members *out)
{
    const struct meta_row *row = NULL;

    out->count = 0;
    while (
        out->count < MEMBERS_MAX && (row = admin_view_next(view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.role == META_ROLE_STORAGE && row->node.state != META_NODE_REMOVED)
            out->nodes[out->count++] = &row->node;
    }
}

static const struct meta_node *member_of(const struct members *members, struct uuid uuid)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (uuid_equal(members->nodes[i]->uuid, uuid))
            return members->nodes[i];
    }
    return NULL;
}

struct cmd_storage_holding cmd_storage_holding(const struct admin_view *view, struct uuid node)
{
    struct cmd_storage_holding holding = { 0 };
    const struct meta_row *row = NULL;
    struct members members;

    members_take(view, &members);
    while ((row = admin_view_next(view, META_TABLE_SEGMENT, row)) != NULL) {
        const struct meta_segment *segment = &row->segment;
        int place = meta_segment_place(segment, node);
        bool is_open = segment->state == META_SEGMENT_OPEN;
        bool is_only = is_open || segment->length > 0, is_alone = is_only;

        holding.incoming_count += uuid_equal(segment->incoming, node);
        if (place < 0)
            continue;
        for (int i = 0; i < segment->replica_count; i++) {
            const struct meta_node *other = member_of(&members, segment->replicas[i]);

            is_only &= i == place || other == NULL;
            is_alone &= i == place || !cmd_storage_is_there(other);
        }
        holding.count++;
        holding.open_count += is_open;
        holding.only_count += is_only;
        holding.alone_count += is_alone;
    }
    return holding;
}

uint64_t cmd_storage_repairing(const struct admin_view *view)
{
    const struct meta_row *row = NULL;
    uint64_t count = 0;
    struct members members;

    members_take(view, &members);
    while ((row = admin_view_next(view, META_TABLE_SEGMENT, row)) != NULL) {
        bool moves = !uuid_is_zero(row->segment.incoming);

        for (uint8_t i = 0; i < row->segment.replica_count; i++) {
            const struct meta_node *node = member_of(&members, row->segment.replicas[i]);

            moves |= node == NULL || meta_node_is_leaving(node);
        }
        count += moves;
    }
    return count;
}

int cmd_storage_find(
    const struct admin_view *view, const char *name, bool prefers_there, struct meta_node *out)
{
    const struct meta_row *row = NULL;
    unsigned best_rank = 0, count = 0;
    uint64_t id = 0;
    bool is_id = text_parse_u64(bytes_from_text(name), &id) == STATUS_OK;

    while ((row = admin_view_next(view, META_TABLE_NODE, row)) != NULL) {
        const struct meta_node *node = &row->node;
        unsigned rank = cmd_storage_is_there(node) == prefers_there ? 4 : 3;

        if (node->state == META_NODE_REMOVED)
            rank = 2;
        if (node->role != META_ROLE_STORAGE)
            rank = 1;
        if ((!bytes_equal_text(node->name, name) && !(is_id && node->id == id)) || rank < best_rank)
            continue;
        count = rank == best_rank ? count + 1 : 1;
        best_rank = rank;
        *out = *node;
    }
    if (best_rank == 0)
        return tool_fail(ADMIN_NOT_FOUND, "storage",
            "`tidectl storage list` shows all storage nodes", "there is no node %s", name);
    if (best_rank == 1)
        return tool_fail(admin_code_of(STATUS_INVALID), "storage",
            "`tidectl storage list` shows all storage nodes", "%s is not a storage node", name);
    if (best_rank > 2 && count > 1)
        return tool_fail(ADMIN_CONFLICT, "storage", "use the node's id from `tidectl storage list`",
            "%u storage nodes are named %s", count, name);
    return ADMIN_DONE;
}

bool cmd_storage_copies(struct admin_meta *meta, struct copies *out)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    struct admin_answer answer;

    if (cluster == NULL || cluster->cluster.format < META_ZONE_FORMAT)
        return false;
    admin_meta_call(
        meta, META_COPIES, BYTES_NONE, env_now_ns(meta->admin->env) + COPIES_NS, &answer);
    return answer.status == STATUS_OK && copies_decode(answer.result, out) == STATUS_OK;
}

/* ---- list ------------------------------------------------------------------------------------ */

static const char *state_name(const struct meta_node *node, struct cmd_storage_holding holding)
{
    if (node->state == META_NODE_REMOVED)
        return "removed";
    if (node->mark == META_MARK_DRAIN && holding.count + holding.incoming_count == 0)
        return "drained";
    if (!cmd_storage_is_there(node))
        return node->state == META_NODE_LOST ? "lost" : "joining";
    if (node->mark == META_MARK_DRAIN)
        return "draining";
    return node->state == META_NODE_DRAINING ? "full" : "serving";
}

struct json_value *cmd_storage_json(const struct admin_view *view, const struct meta_node *node)
{
    struct json_value *object = json_make_object();
    struct cmd_storage_holding holding = cmd_storage_holding(view, node->uuid);

    json_put_bytes(object, "node", node->name);
    api_json_put_id(object, "id", node->id);
    json_put_text(object, "state", state_name(node, holding));
    json_put_text(object, "zone", NULL);
    if (node->zone.size_bytes > 0)
        json_put_bytes(object, "zone", node->zone);
    json_put_bytes(object, "address", node->rpc);
    json_put_bytes(object, "version", node->version);
    json_put_u64(object, "segments", holding.count);
    json_put_u64(object, "incoming", holding.incoming_count);
    json_put_u64(object, "onlyCopies", holding.only_count);
    json_put_text(object, "replacedBy", NULL);
    if (!uuid_is_zero(node->replaced_by))
        json_put_bytes(object, "replacedBy", admin_view_node_name(view, node->replaced_by));
    return object;
}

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

static const struct admin_kind nodes = { "node", META_TABLE_NODE, false, NULL };

static void say_lost(const struct meta_node *node, uint64_t count, const char *verb)
{
    if (count > 0)
        tool_say("%" PRIu64 " segments %s lost with %.*s, which had their last replica: `tidectl "
                 "shard accept-loss SHARD --dry-run` shows what is missing",
            count, verb, (int)node->name.size_bytes, (const char *)node->name.base);
}

static int list(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    struct admin_list rows = { .mem = admin->mem, .key = "node", .pattern = args->words[0] };
    const struct meta_row *row = NULL;
    struct copies copies = { 0 };
    bool is_told = cmd_storage_copies(meta, &copies);

    while ((row = admin_view_next(&meta->view, META_TABLE_NODE, row)) != NULL) {
        bool is_removed = row->node.state == META_NODE_REMOVED;
        struct copies_node space;

        if (row->node.role != META_ROLE_STORAGE)
            continue;
        struct json_value *object = cmd_storage_json(&meta->view, &row->node);
        if (is_removed && json_get_u64(object, "segments", 0) == 0 &&
            !admin_args_has(args, "all")) {
            json_release(object);
            continue;
        }
        if (is_removed)
            say_lost(&row->node, json_get_u64(object, "onlyCopies", 0), "are");
        json_put_text(object, "usedBytes", NULL);
        json_put_text(object, "freeBytes", NULL);
        if (is_told && copies_node_find(&copies, row->node.uuid, &space)) {
            json_put_u64(object, "usedBytes", space.used_bytes);
            json_put_u64(object, "freeBytes", space.free_bytes);
        }
        admin_list_add(&rows, object);
    }
    if (copies.blocked_count > 0)
        tool_say("%" PRIu64 " segments wait for a node that can take a replica: add one with "
                 "`tidectl storage join`",
            copies.blocked_count);
    return tool_print(admin, columns, admin_list_finish(&rows), NULL);
}

/* ---- join ------------------------------------------------------------------------------------ */

static const struct meta_node *find_serving(const struct admin_view *view, const char *name)
{
    const struct meta_row *row = NULL;

    while ((row = admin_view_next(view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.role == META_ROLE_STORAGE && cmd_storage_is_there(&row->node) &&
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
    if (tool_is_json())
        return tool_print_json(admin, cmd_storage_json(&meta.view, node));
    printf("node %s serves\n", args->words[0]);
    return ADMIN_DONE;
}

/* ---- remove ---------------------------------------------------------------------------------- */

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    struct admin_answer answer = { .status = STATUS_OK };
    struct meta_node node = { 0 };
    char what[NAME_BYTES_MAX + 16];

    ADMIN_TRY(cmd_storage_find(&meta->view, args->words[0], false, &node));
    struct cmd_storage_holding holding = cmd_storage_holding(&meta->view, node.uuid);
    const struct meta_command command = { .type = META_NODE_REMOVE,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = node.uuid, .role = node.role, .name = node.name } } };
    (void)text_format(what, sizeof(what), "node %s", args->words[0]);
    if (admin->is_dry_run && cmd_storage_is_there(&node) &&
        strcmp(state_name(&node, holding), "drained") != 0)
        return tool_fail(ADMIN_CONFLICT, what, "run `tidectl storage drain` first",
            "the node is running and is not drained");
    if (!admin->is_dry_run)
        admin_meta_command(meta, &command, admin_deadline_ns(admin), &answer);
    if (answer.status != STATUS_OK)
        return admin_meta_report(admin, answer.status, what, answer.text);
    say_lost(&node, holding.only_count, admin->is_dry_run ? "would be" : "are");
    if (holding.count > holding.only_count)
        tool_say(
            "%" PRIu64
            " segments %s a replica until other nodes have copied them: see `tidectl storage list`",
            holding.count - holding.only_count, admin->is_dry_run ? "would lack" : "lack");
    admin_usable_without(meta, &node);
    tool_report(admin);
    const char *outcome = answer.text[0] != 0 ? answer.text : "removed";
    if (!tool_is_json()) {
        printf("%s%s %s\n", admin->is_dry_run ? "would be: " : "", what, outcome);
        return ADMIN_DONE;
    }
    struct json_value *object = cmd_storage_json(
        &meta->view, answer.row.table == META_TABLE_NODE ? &answer.row.node : &node);
    json_put_text(object, "outcome", admin->is_dry_run ? "would be removed" : outcome);
    return tool_print_json(admin, object);
}

#define FLAG_NO_WAIT                                                                               \
    ADMIN_FLAG(BOOL, "no-wait", "", "return immediately instead of waiting for the result")

static const struct admin_flag list_flags[] = {
    ADMIN_FLAG(BOOL, "all", "", "also list removed nodes to which no segment refers"),
    { 0 },
};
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
    TOOL_COMMAND(list, "storage", "list", "[PATTERN] [--all]",
        "List the storage nodes with their state, zone, segments and space",
        "tidectl storage list -o json", list_flags, 0, 1, .kind = &nodes, .is_view = true),
    TOOL_COMMAND(join, "storage", "join", "[NODE]",
        "Print a token and the command that starts a new node; with NODE, wait until it serves",
        "tidectl storage join --uses 2", join_flags, 0, 1),
    TOOL_COMMAND(cmd_storage_drain, "storage", "drain", "NODE [--no-wait]",
        "Move all data of a node to other nodes, and give it no new data",
        "tidectl storage drain storage-1", wait_flags, 1, 1, .kind = &nodes),
    TOOL_COMMAND(cmd_storage_undrain, "storage", "undrain", "NODE",
        "Cancel a drain or a replacement; data that has already moved stays where it is",
        "tidectl storage undrain storage-1", NULL, 1, 1, .kind = &nodes),
    TOOL_COMMAND(cmd_storage_replace, "storage", "replace", "OLD NEW [--no-wait]",
        "Copy the replicas of node OLD to node NEW, then remove OLD permanently",
        "tidectl storage replace storage-2 storage-4", wait_flags, 2, 2, .kind = &nodes),
    TOOL_COMMAND(remove_one, "storage", "remove", "NODE",
        "Remove a drained or lost node permanently; data that only this node had is lost",
        "tidectl storage remove storage-2 --dry-run", NULL, 1, 1, .kind = &nodes),
    TOOL_COMMAND(cmd_storage_rebalance, "storage", "rebalance", "[--off] [--no-wait]",
        "Enable storage rebalancing, and wait until the used space is balanced",
        "tidectl storage rebalance", rebalance_flags, 0, 0, .kind = &nodes),
    TOOL_COMMAND(cmd_storage_scrub, "storage", "scrub",
        "NODE|--all [--no-wait] [--inject [--dry-run] [--yes]]",
        "Check every block of a storage node now, and repair corrupt blocks from other replicas",
        "tidectl storage scrub --all", cmd_storage_scrub_flags, 0, 1, .kind = &nodes),
    { 0 },
};
