/* tidectl cluster upgrade, or tidectl upgrade: which node is next, and the word that ends an
 * upgrade (tools/admin/cluster/core/rollout.h, meta/upgrade.h). `status` works with a leader of any
 * version. */
#include <stdio.h>

#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/cluster/core/rollout.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define VOTER_MS   2000u
#define BEHIND_MAX 64u /* entries: a follower hears of a commit a little later */
#define WHAT       "upgrade"

static const char *const steps[] = { [ROLLOUT_DONE] = "done",
    [ROLLOUT_RESTART] = "restart",
    [ROLLOUT_PAUSE] = "restart-with-pause",
    [ROLLOUT_WAIT] = "wait",
    [ROLLOUT_FINALIZE] = "finalize" };

static void ask_voters(struct admin_meta *meta, struct rollout_facts *facts)
{
    uint64_t index = meta->view.index;

    for (unsigned i = 0; i < meta->view.count; i++) {
        const struct meta_row row = meta->view.rows[i]; /* the view changes during a call */
        struct admin_answer answer;

        if (row.table != META_TABLE_NODE || row.node.role != META_ROLE_META ||
            row.node.state != META_NODE_ACTIVE)
            continue;
        admin_meta_status_of(
            meta, row.node.rpc, env_now_ns(meta->admin->env) + VOTER_MS * 1000000ull, &answer);
        if (answer.status != STATUS_OK || answer.meta.applied_index + BEHIND_MAX < index)
            facts->behind_id = row.node.id;
        else if (answer.meta.leader_id == row.node.id)
            facts->leader_id = row.node.id;
    }
}

/* One that has just come back fetches what was sealed without it: until then a copy is missing. */
static void ask_storage(struct admin_meta *meta, struct rollout_facts *facts)
{
    const struct disk_scrub look = { .action = DISK_LOOK };
    struct admin_storage_members members;
    struct disk_state state;

    admin_storage_members(&meta->view, &members);
    for (const struct meta_node *node = members.nodes; node < members.nodes + members.count;
        node++) {
        if (node->state == META_NODE_ACTIVE &&
            admin_storage_scrub(meta, node, &look, &state) == STATUS_OK && state.short_segments > 0)
            facts->behind_id = node->id;
    }
}

static int plan(struct admin *admin, const struct admin_args *args, struct rollout_facts *facts,
    struct rollout *out)
{
    ADMIN_TRY(admin_kind_begin(admin, args, &admin_cluster_nodes));
    *facts = (struct rollout_facts){ .version = BYTES_LITERAL(TIDE_VERSION) };
    ask_storage(admin->service, facts);
    ask_voters(admin->service, facts);
    facts->rows = admin->service->view.rows;
    facts->row_count = admin->service->view.count;
    rollout_plan(facts, out);
    return ADMIN_DONE;
}

/* ---- status ---------------------------------------------------------------------------------- */

static struct json_value *status_json(
    const struct admin_view *view, const struct rollout *rollout, uint32_t leader_id)
{
    struct json_value *object = json_make_object(), *nodes = json_make_array();

    json_put_bytes(object, "version", rollout->version);
    json_put_u64(object, "format", rollout->format);
    json_put_u64(object, "newestFormat", rollout->newest_format);
    json_put_text(object, "step", steps[rollout->step]);
    if (rollout->node != NULL)
        json_put_bytes(object, "next", rollout->node->name);
    else
        json_put_text(object, "next", NULL);
    json_put_bool(object, "safe", rollout->step != ROLLOUT_WAIT && rollout->step != ROLLOUT_PAUSE);
    json_put_text(object, "reason", rollout->why[0] != 0 ? rollout->why : NULL);
    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        if (!rollout_counts(&row->node))
            continue;
        struct json_value *node = json_make_object();

        json_put_bytes(node, "name", row->node.name);
        json_put_text(node, "role", api_json_role(&row->node));
        api_json_put_state(node, &row->node, NULL);
        json_put_bytes(node, "address", row->node.rpc);
        json_put_bytes(node, "version", row->node.version);
        json_put_u64(node, "format", rollout_format_of(&row->node));
        json_put_bool(node, "leader", row->node.id == leader_id);
        json_append(nodes, node);
    }
    json_put(object, "nodes", nodes);
    return object;
}

static void step_print(const struct rollout *rollout, const struct json_value *status)
{
    const char *next = json_get_text(status, "next", "");
    const char *version = json_get_text(status, "version", "");

    printf("\nThe cluster has format %u.", rollout->format);
    if (rollout->format < rollout->newest_format)
        printf(" Until you finalize, any node can be rolled back to the previous version.");
    printf("\n");
    if (rollout->step == ROLLOUT_DONE)
        printf("All nodes run %s: there is nothing to do.\n", version);
    else if (rollout->step == ROLLOUT_FINALIZE)
        printf("All nodes run %s. Next: tidectl cluster upgrade finalize\n", version);
    else if (rollout->node == NULL)
        printf("Next: finalize. Not now: %s.\n", rollout->why);
    else if (rollout->step == ROLLOUT_RESTART)
        printf("Next: restart %s with %s. That is safe now.\n", next, version);
    else
        printf("Next: restart %s with %s. %s: %s.\n", next, version,
            rollout->step == ROLLOUT_WAIT ? "Not now"
                                          : "No data is lost, but the restart causes a pause",
            rollout->why);
}

static void leader_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%s%s", json_get_text(row, key, ""),
        json_get_bool(row, "leader", false) ? ", leads" : "");
}

static const struct tool_column columns[] = {
    { "NODE", "name", NULL },
    { "ROLE", "role", NULL },
    { "STATE", "state", leader_cell },
    { "ADDRESS", "address", NULL },
    { "VERSION", "version", NULL },
    { "READS FORMAT", "format", NULL },
    { 0 },
};

static int status(struct admin *admin, const struct admin_args *args)
{
    struct rollout rollout;
    struct rollout_facts facts;

    ADMIN_TRY(plan(admin, args, &facts, &rollout));
    struct json_value *object = status_json(&admin->service->view, &rollout, facts.leader_id);
    if (tool_is_json())
        return tool_print_json(admin, object);
    tool_print_table(admin, columns, json_get(object, "nodes"));
    step_print(&rollout, object);
    json_release(object);
    return ADMIN_DONE;
}

/* ---- finalize -------------------------------------------------------------------------------- */

static int finalize_print(struct admin *admin, uint32_t from, uint32_t to)
{
    const char *done = admin->is_dry_run ? "would be finalized" : "finalized";
    struct json_value *object = json_make_object();

    json_put_u64(object, "from", from);
    json_put_u64(object, "format", to);
    json_put_text(object, "outcome", from == to ? "unchanged" : done);
    if (from == to)
        return cmd_cluster_print(admin, object,
            "upgrade unchanged: the cluster has format %u, and no node supports a newer one\n", to);
    return cmd_cluster_print(admin, object,
        "upgrade %s: format %u to %u, after which older versions cannot start\n", done, from, to);
}

/* The leader checks the nodes again. But one of an earlier version could not say what is wrong. */
static int finalize(struct admin *admin, const struct admin_args *args)
{
    const struct meta_command command = { .type = META_CLUSTER_FINALIZE,
        .row = { .table = META_TABLE_CLUSTER } };
    struct admin_answer answer;
    struct rollout rollout;
    struct rollout_facts facts;

    ADMIN_TRY(plan(admin, args, &facts, &rollout));
    if (rollout.refusal[0] != 0)
        return tool_fail(ADMIN_CONFLICT, WHAT,
            "`tidectl cluster upgrade status` shows the next step", "%s", rollout.refusal);
    if (admin->is_dry_run || rollout.format == rollout.newest_format)
        return finalize_print(admin, rollout.format, rollout.newest_format);
    admin_meta_command(admin->service, &command, admin_deadline_ns(admin), &answer);
    if (answer.status != STATUS_OK)
        return admin_meta_report(admin, answer.status, WHAT, answer.text);
    return finalize_print(admin, rollout.format, answer.row.cluster.format);
}

int cmd_upgrade(struct admin *admin, const struct admin_args *args)
{
    if (strcmp(args->words[0], "status") == 0)
        return status(admin, args);
    if (strcmp(args->words[0], "finalize") == 0)
        return finalize(admin, args);
    return tool_fail(ADMIN_USAGE, "cluster upgrade", "use status or finalize",
        "unknown argument %s", args->words[0]);
}

const struct tool_command tool_cmd_upgrade[] = {
    TOOL_COMMAND(status, "upgrade", "status", "",
        "Show the versions, the next node to restart, and whether that restart is safe",
        "tidectl upgrade status -o json", NULL, 0, 0, .is_view = true),
    TOOL_COMMAND(finalize, "upgrade", "finalize", "[--dry-run]",
        "Raise the cluster format after all nodes are upgraded; this cannot be undone",
        "tidectl upgrade finalize --dry-run", NULL, 0, 0),
    TOOL_COMMAND(cmd_container_upgrade, "upgrade", "pods",
        "--statefulset NAME... --kubernetes HOST:PORT --account DIR",
        "Restart outdated Kubernetes pods one at a time, without breaking a quorum",
        "tidectl upgrade pods --statefulset mq-meta --kubernetes api:443 --account /account",
        cmd_container_upgrade_flags, 0, 0),
    { 0 },
};
