/* tidectl cluster: its nodes and who leads, its time, its region. */
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/admin_events.h"

#define STEP_MS  60000 /* clocks that are nearer are followed by themselves */
#define AGAIN_MS 300

int cmd_cluster_print(struct admin *admin, struct json_value *object, const char *format, ...)
{
    va_list values;

    if (tool_is_json())
        return tool_print_json(admin, object);
    va_start(values, format);
    (void)vprintf(format, values);
    va_end(values);
    json_release(object);
    return ADMIN_DONE;
}

/* ---- status ---------------------------------------------------------------------------------- */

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

static void status_print(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *result)
{
    printf("cluster %s  leader %s  term %" PRIu64 "  index %" PRIu64 "  region %s\n",
        json_get_text(result, "clusterId", ""), json_get_text(result, "leader", "-"),
        json_get_u64(result, "term", 0), json_get_u64(result, "index", 0),
        json_get_text(result, "region", ""));
    tool_print_table(admin, columns, json_get(result, "nodes"));
    cmd_cluster_say_lacks(admin->service);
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
            answer.status == STATUS_OK ? admin_cluster_voter(&meta->view, answer.meta.leader_id)
                                       : NULL;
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

static int time_print(struct admin *admin, const struct meta_status_result *status)
{
    uint64_t apart_ms =
        status->apart_ms < 0 ? 0 - (uint64_t)status->apart_ms : (uint64_t)status->apart_ms;
    struct json_value *object = json_make_object();
    char text[32];

    text_time(status->time_ms, text);
    json_put_text(object, "time", text);
    json_put_i64(object, "clocksAheadMs", status->apart_ms);
    json_put_bool(object, "waits", waits(status));
    if (waits(status))
        return cmd_cluster_print(admin, object,
            "cluster time %s\nthe nodes' clocks are %" PRIu64
            " s %s: if the clocks are right, run `tidectl cluster time accept`\n",
            text, apart_ms / 1000, status->apart_ms < 0 ? "behind" : "ahead");
    return cmd_cluster_print(admin, object,
        "cluster time %s\nthe nodes' clocks agree within %" PRIu64 " ms\n", text, apart_ms);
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
    ADMIN_TRY(time_ask(meta, status));
    return time_print(meta->admin, status);
}

static int time_show(struct admin *admin, const struct admin_args *args)
{
    struct meta_status_result status;
    struct admin_meta meta;
    bool is_accept = args->word_count > 0;

    if (is_accept && strcmp(args->words[0], "accept") != 0)
        return tool_fail(ADMIN_USAGE, "cluster time", "use `tidectl cluster time [accept]`",
            "unknown argument %s", args->words[0]);
    ADMIN_TRY(admin_meta_begin(admin, &meta));
    ADMIN_TRY(time_ask(&meta, &status));
    return is_accept && waits(&status) ? time_accept(&meta, &status) : time_print(admin, &status);
}

/* ---- region ---------------------------------------------------------------------------------- */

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
    ADMIN_TRY(args->word_count > 0 ? admin_cluster_region_command(admin, args->words[0], &command)
                                   : admin_meta_look(&meta, "cluster"));
    if (args->word_count > 0)
        return tool_print_change(&meta, &regions, &command, args->words[0], "set");
    struct bytes name = admin_view_region(&meta.view);
    return cmd_cluster_print(admin, region_json(&meta.view, NULL), "%.*s\n", ADMIN_TEXT(name));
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
    { &admin_cluster_status, .print = status_print },
    { &admin_cluster_health, .run = cmd_health },
    { &admin_cluster_events, .run = cmd_events },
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
    TOOL_COMMAND(cmd_cluster_restore, "cluster", "restore", "DIR|URL",
        "Restore a backup, or a bucket's newest restore point, into a new cluster that has no instances",
        "tidectl cluster restore /srv/backup/shop --dry-run", cmd_cluster_restore_flags, 0, 1,
        .is_unlimited = true),
    { 0 },
};
