/* tidectl cluster: its nodes and who leads, its time, its region. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_kind.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster_backup.h"
#include "tools/tidectl/cmd/cluster/cmd_container.h"
#include "tools/tidectl/cmd/cluster/cmd_storage.h"
#include "tools/tidectl/cmd/cmd.h"

#define VOTER_MS 700 /* for one that does not answer */
#define STEP_MS  60000 /* clocks that are nearer are followed by themselves */
#define AGAIN_MS 300

/* NULL: no metadata node has that id. */
static const struct meta_node *voter_find(const struct admin_view *view, uint32_t id)
{
    const struct meta_row *row = NULL;

    while ((row = admin_view_next(view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.id == id && row->node.role == META_ROLE_META)
            return &row->node;
    }
    return NULL;
}

/* ---- status ---------------------------------------------------------------------------------- */

/* What a metadata node says of itself. */
static struct json_value *voter_json(struct admin_meta *meta, struct meta_node node)
{
    struct json_value *object = json_make_object();
    struct admin_answer answer;
    uint64_t deadline_ns = u64_min(
        admin_deadline_ns(meta->admin), env_now_ns(meta->admin->env) + VOTER_MS * 1000000ull);

    admin_meta_status_of(meta, node.rpc, deadline_ns, &answer);
    json_put_bool(object, "reachable", answer.status == STATUS_OK);
    if (answer.status != STATUS_OK)
        return object;
    json_put_bool(
        object, "leader", answer.meta.leader_id == node.id && answer.meta.node_id == node.id);
    json_put_u64(object, "term", answer.meta.term);
    json_put_u64(object, "commit", answer.meta.commit_index);
    json_put_u64(object, "index", answer.meta.applied_index);
    return object;
}

static struct json_value *node_json(struct admin_meta *meta, const struct meta_node *node)
{
    struct json_value *object = json_make_object();
    const struct meta_row *row = NULL;
    unsigned shard_count = 0;

    while ((row = admin_view_next(&meta->view, META_TABLE_SHARD, row)) != NULL)
        shard_count += uuid_equal(row->shard.owner.node, node->uuid);
    json_put_bytes(object, "name", node->name);
    json_put_text(object, "role", api_json_role(node));
    api_json_put_id(object, "id", node->id);
    api_json_put_state(object, node, NULL);
    json_put_bytes(
        object, "address", node->role == META_ROLE_COMPUTE ? node->advertise : node->rpc);
    json_put_bytes(object, "http", node->http);
    json_put_bytes(object, "version", node->version);
    json_put_u64(object, "incarnation", node->incarnation);
    json_put_u64(object, "shards", shard_count);
    if (node->zone.size_bytes > 0)
        json_put_bytes(object, "zone", node->zone);
    if (node->role == META_ROLE_META)
        json_put(object, "raft", voter_json(meta, *node));
    return object;
}

static struct json_value *status_json(
    struct admin_meta *meta, const struct meta_status_result *status)
{
    const struct admin_view *view = &meta->view;
    const struct meta_node *leader = voter_find(view, status->leader_id);
    const struct meta_row *row = NULL, *cluster = admin_view_next(view, META_TABLE_CLUSTER, NULL);
    struct json_value *object = json_make_object(), *array = json_make_array();
    uint64_t moving_count = 0, moved_bytes = 0, recovered_bytes = 0;
    char id[TEXT_UUID_BYTES];

    text_hex(status->cluster.bytes, sizeof(status->cluster.bytes), false, id);
    json_put_text(object, "clusterId", id);
    json_put_text(object, "version", TIDE_VERSION);
    if (leader != NULL)
        json_put_bytes(object, "leader", leader->name);
    else
        json_put_text(object, "leader", NULL);
    if (cluster != NULL)
        json_put_u64(object, "format", cluster->cluster.format);
    json_put_u64(object, "term", status->term);
    json_put_u64(object, "index", status->applied_index);
    while ((row = admin_view_next(view, META_TABLE_NODE, row)) != NULL) {
        moved_bytes += row->node.moved_bytes; /* rows of removed nodes stay, and their counts */
        recovered_bytes += row->node.recovered_bytes;
        json_append(array, node_json(meta, &row->node));
    }
    while ((row = admin_view_next(view, META_TABLE_SHARD, row)) != NULL)
        moving_count += !uuid_equal(row->shard.owner.node, row->shard.desired);
    json_put(object, "nodes", array);
    json_put_u64(object, "moving", moving_count);
    json_put_u64(object, "repairing", cmd_storage_repairing(view));
    json_put_u64(object, "storageBytesMoved", moved_bytes);
    json_put_u64(object, "recoveryBytesCopied", recovered_bytes);
    json_put_bytes(object, "region", admin_view_region(view));
    return object;
}

/* "leads, term 3, index 57": where a voter is in the log. */
static void voter_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *raft = json_get(row, key);

    if (!json_get_bool(raft, "reachable", false))
        tool_table_cell(table, raft == NULL ? "-" : "no answer");
    else
        tool_table_cell(table, "%s, term %" PRIu64 ", index %" PRIu64,
            json_get_bool(raft, "leader", false) ? "leads" : "follows",
            json_get_u64(raft, "term", 0), json_get_u64(raft, "index", 0));
}

static const struct tool_column columns[] = {
    { "NODE", "name", NULL },
    { "ROLE", "role", NULL },
    { "STATE", "state", NULL },
    { "ADDRESS", "address", NULL },
    { "SHARDS", "shards", NULL },
    { "VERSION", "version", NULL },
    { "LOG", "raft", voter_cell },
    { 0 },
};

static const struct admin_kind nodes = { "node", META_TABLE_NODE, false, NULL };

static int status(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    struct admin_answer answer;

    (void)args;
    admin_meta_call(meta, META_STATUS, BYTES_NONE, admin_deadline_ns(admin), &answer);
    if (answer.status != STATUS_OK)
        return admin_meta_report(admin, answer.status, "cluster", answer.text);
    struct json_value *object = status_json(meta, &answer.meta);
    if (!tool_is_json())
        printf("cluster %s  leader %s  term %" PRIu64 "  index %" PRIu64 "  region %s\n",
            json_get_text(object, "clusterId", ""), json_get_text(object, "leader", "-"),
            answer.meta.term, answer.meta.applied_index, json_get_text(object, "region", ""));
    int code = tool_print(admin, columns, object, "nodes");
    if (!tool_is_json())
        cmd_cluster_say_lacks(&meta->view);
    return code;
}

/* ---- time ------------------------------------------------------------------------------------ */

/* Only the leader knows it, and a new one not at once. */
static int time_ask(struct admin_meta *meta, struct meta_status_result *out)
{
    uint64_t deadline_ns = admin_deadline_ns(meta->admin);
    struct admin_answer answer;

    do {
        admin_meta_call(meta, META_STATUS, BYTES_NONE, deadline_ns, &answer);
        const struct meta_node *leader =
            answer.status == STATUS_OK ? voter_find(&meta->view, answer.meta.leader_id) : NULL;
        if (leader != NULL)
            admin_meta_status_of(meta, leader->rpc, deadline_ns, &answer);
        *out = answer.meta;
        if (answer.status == STATUS_OK && answer.meta.time_ms != 0)
            return ADMIN_DONE;
    } while (admin_pause(meta->admin, AGAIN_MS, deadline_ns));
    if (answer.status != STATUS_OK)
        return admin_meta_report(meta->admin, answer.status, "cluster", answer.text);
    return tool_fail(ADMIN_UNREACHABLE, "cluster",
        "`tidectl cluster status` shows which nodes are running",
        "too few nodes have reported their clocks to the metadata leader yet");
}

static bool waits(const struct meta_status_result *status)
{
    return status->apart_ms > STEP_MS || status->apart_ms < -STEP_MS;
}

static void time_print(struct admin *admin, const struct meta_status_result *status)
{
    uint64_t apart_ms =
        status->apart_ms < 0 ? 0 - (uint64_t)status->apart_ms : (uint64_t)status->apart_ms;
    char text[32];

    text_time(status->time_ms, text);
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_text(object, "time", text);
        json_put_i64(object, "clocksAheadMs", status->apart_ms);
        json_put_bool(object, "waits", waits(status));
        (void)tool_print_json(admin, object);
        return;
    }
    printf("cluster time %s\n", text);
    if (waits(status))
        printf("the nodes' clocks are %" PRIu64
               " s %s: if the clocks are right, run `tidectl cluster time accept`\n",
            apart_ms / 1000, status->apart_ms < 0 ? "behind" : "ahead");
    else
        printf("the nodes' clocks agree within %" PRIu64 " ms\n", apart_ms);
}

/* A step of all clocks together is not followed (meta/cluster_time.h): this says that the clocks
 * are right. */
static int time_accept(struct admin_meta *meta, struct meta_status_result *status)
{
    const struct meta_command command = { .type = META_CLUSTER_TIME };

    if (meta->admin->is_dry_run) {
        char done[48];

        (void)text_format(done, sizeof(done), "set by %" PRId64 " s", status->apart_ms / 1000);
        return tool_print_dry_run(meta->admin, "cluster time", done);
    }
    ADMIN_TRY(admin_meta_submit(meta, &command, admin_deadline_ns(meta->admin), "cluster"));
    (void)admin_pause(
        meta->admin, AGAIN_MS, UINT64_MAX); /* nodes hear it with their next renewal */
    return time_ask(meta, status);
}

static int time_show(struct admin *admin, const struct admin_args *args)
{
    struct meta_status_result status;
    struct admin_meta meta;
    bool is_accept = args->word_count > 0;

    if (is_accept && strcmp(args->words[0], "accept") != 0)
        return tool_fail(ADMIN_USAGE, "cluster time", "use `tidectl cluster time [accept]`",
            "unknown argument %s", args->words[0]);
    int code = admin_meta_begin(admin, &meta);
    if (code == ADMIN_DONE)
        code = time_ask(&meta, &status);
    if (code == ADMIN_DONE && is_accept && waits(&status))
        code = time_accept(&meta, &status);
    if (code == ADMIN_DONE && !(is_accept && admin->is_dry_run && waits(&status)))
        time_print(admin, &status);
    return code;
}

/* ---- region ---------------------------------------------------------------------------------- */

int cmd_cluster_region_command(const char *name, struct meta_command *out)
{
    if (name[0] == 0 || strlen(name) > NAME_BYTES_MAX)
        return tool_fail(ADMIN_USAGE, "region", "use a name such as local or cn-hangzhou",
            "a region name must have 1 to %d characters", NAME_BYTES_MAX);
    *out = (struct meta_command){ .type = META_CLUSTER_REGION,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .region = bytes_from_text(name) } } };
    return ADMIN_DONE;
}

static struct json_value *region_json(const struct admin_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();

    json_put_bytes(object, "region",
        row == NULL ? admin_view_region(view) : meta_cluster_region(&row->cluster));
    return object;
}

static const struct admin_kind regions = { "region", META_TABLE_CLUSTER, false, region_json };

static int region(struct admin *admin, const struct admin_args *args)
{
    struct meta_command command;
    struct admin_meta meta;

    ADMIN_TRY(admin_meta_open(admin, &meta));
    ADMIN_TRY(args->word_count > 0 ? cmd_cluster_region_command(args->words[0], &command)
                                   : admin_meta_look(&meta, "cluster"));
    if (args->word_count > 0)
        return tool_print_change(&meta, &regions, &command, args->words[0], "set");
    if (tool_is_json())
        return tool_print_json(admin, region_json(&meta.view, NULL));
    struct bytes name = admin_view_region(&meta.view);
    printf("%.*s\n", (int)name.size_bytes, (const char *)name.base);
    return ADMIN_DONE;
}

const struct tool_command tool_cmd_cluster[] = {
    TOOL_COMMAND(cmd_cluster_init, "cluster", "init",
        "--data DIR --advertise HOST [--name NAME] [--zone ZONE] [--region NAME]",
        "Create the first metadata node of a new cluster, and a context for it on this host",
        "tidectl cluster init --data /var/lib/tidemq/meta --advertise a.example.com",
        cmd_cluster_init_flags, 0, 0),
    TOOL_COMMAND(cmd_container_prepare, "cluster", "prepare",
        "--data DIR --advertise HOST --join HOST,HOST --tokens DIR",
        "Prepare a metadata node in a container: create the cluster, or wait for a join token",
        "tidectl cluster prepare --data /data/meta --advertise b --join a,b,c --tokens /tokens",
        cmd_container_prepare_flags, 0, 0),
    TOOL_COMMAND(cmd_cluster_adopt_ca, "cluster", "adopt-ca", "--ca-key FILE",
        "Give the CA key to a cluster that was created without `init`, so that nodes can join",
        "tidectl cluster adopt-ca --ca-key ca.key", cmd_cluster_adopt_flags, 0, 0),
    TOOL_COMMAND(status, "cluster", "status", "",
        "Show the nodes, the metadata leader and the number of shards on each node",
        "tidectl cluster status -o json", NULL, 0, 0, .kind = &nodes, .is_view = true),
    TOOL_COMMAND(cmd_health, "cluster", "health", "",
        "Check the cluster and print each problem with its fix; exit with 9 if action is needed",
        "tidectl cluster health -o json", NULL, 0, 0, .is_view = true),
    TOOL_COMMAND(cmd_events, "cluster", "events", "[-f] [--since TIME] [--limit N]",
        "List cluster events, such as node failures, leader changes, upgrades and scaling",
        "tidectl cluster events --since -2h", cmd_events_flags, 0, 0),
    TOOL_COMMAND(cmd_upgrade, "cluster", "upgrade", "status|finalize",
        "Show the next step of an upgrade, or finalize the upgrade (this cannot be undone)",
        "tidectl cluster upgrade finalize --dry-run", NULL, 1, 1, .is_view = true,
        .view_word = "status"),
    TOOL_COMMAND(time_show, "cluster", "time", "[accept]",
        "Show cluster time; with `accept`, set it from the clocks of the nodes",
        "tidectl cluster time accept", NULL, 0, 1),
    TOOL_COMMAND(region, "cluster", "region", "[NAME]", "Show or set the region of the cluster",
        "tidectl cluster region cn-hangzhou", NULL, 0, 1),
    TOOL_COMMAND(cmd_cluster_backup, "cluster", "backup", "DIR [--with-secrets] [--verify]",
        "Back up metadata and messages to DIR while the cluster runs; later runs are incremental",
        "tidectl cluster backup /srv/backup/shop --with-secrets --passphrase-file pass.txt",
        cmd_cluster_backup_flags, 1, 1, .is_unlimited = true),
    TOOL_COMMAND(cmd_cluster_restore, "cluster", "restore", "DIR",
        "Restore a backup into a new cluster that has no instances",
        "tidectl cluster restore /srv/backup/shop --dry-run", cmd_cluster_restore_flags, 0, 1,
        .is_unlimited = true),
    { 0 },
};
