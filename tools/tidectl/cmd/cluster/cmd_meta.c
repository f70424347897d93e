/* tidectl meta: the metadata nodes, and who of them votes and leads. The leader decides what is
 * safe (meta/voters/voters_change.c); a command that was cut short is given again. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "net/tls_context.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/admin_voters.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define LOOK_MS     100u
#define WHAT_BYTES  (NAME_BYTES_MAX + 32)
#define NAME(bytes) (int)(bytes).size_bytes, (const char *)(bytes).base

struct run {
    struct admin *admin;
    struct admin_meta meta;
    struct voters_list list;
    struct voters_member member; /* that the first word names; else zero */
    uint64_t deadline_ns;
    bool has_old_leader; /* the lead went to a version that knows none of these calls */
};

static int look(struct run *run)
{
    enum status status = admin_voters_get(&run->meta, run->deadline_ns, &run->list);

    if (status == STATUS_UNSUPPORTED)
        return tool_fail(ADMIN_FAILED, "meta", "`tidectl cluster status` shows the metadata nodes",
            "the metadata service runs an earlier version: upgrade it first");
    return admin_meta_report(run->admin, status, "meta", tls_context_refusal(run->meta.tls));
}

static int begin(struct admin *admin, struct run *run)
{
    *run = (struct run){ .admin = admin, .deadline_ns = admin_deadline_ns(admin) };
    ADMIN_TRY(admin_meta_open(admin, &run->meta));
    return look(run);
}

/* By name, or else by voter id. NULL: there is none. */
static const struct voters_member *find(const struct voters_list *list, const char *name)
{
    const struct voters_member *found = NULL;
    uint64_t id = 0;
    bool is_id = text_parse_u64(bytes_from_text(name), &id) == STATUS_OK && id != 0;

    for (const struct voters_member *at = list->members; at < list->members + list->count; at++) {
        if (bytes_equal_text(at->name, name))
            return at;
        if (is_id && at->id == id)
            found = at;
    }
    return found;
}

/* Old clusters may have given one name to all. An enum admin_code. */
static int pick(const struct voters_list *list, const char *name, struct voters_member *out)
{
    const struct voters_member *found = find(list, name);
    unsigned count = 0;

    for (uint32_t i = 0; i < list->count; i++)
        count += bytes_equal_text(list->members[i].name, name);
    if (found == NULL)
        return tool_fail(ADMIN_NOT_FOUND, "meta", "`tidectl meta list` shows all metadata nodes",
            "there is no metadata node %s", name);
    if (count > 1)
        return tool_fail(ADMIN_CONFLICT, "meta",
            "use the node's number from the VOTER column of `tidectl meta list`",
            "%u metadata nodes are named %s", count, name);
    *out = *found;
    return ADMIN_DONE;
}

static int begin_with_member(struct admin *admin, const struct admin_args *args, struct run *run)
{
    ADMIN_TRY(begin(admin, run));
    return args->word_count > 0 ? pick(&run->list, args->words[0], &run->member) : ADMIN_DONE;
}

/* ---- list ------------------------------------------------------------------------------------ */

static void alive_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%s", json_get_bool(row, key, false) ? "yes" : "no");
}

static const struct tool_column columns[] = {
    { "NODE", "name", NULL },
    { "VOTER", "voter", tool_cell_limit },
    { "ROLE", "role", NULL },
    { "ALIVE", "alive", alive_cell },
    { "LAG", "lag", NULL },
    { "STATE", "state", NULL },
    { "ADDRESS", "address", NULL },
    { "RAFT", "raftAddress", NULL },
    { "ZONE", "zone", NULL },
    { 0 },
};

static void say_standing(const struct voters_list *list)
{
    struct admin_voters_count count = admin_voters_count(list);

    if (list->own_id != list->leader_id)
        tool_say("note: no leader responds; this is the view of voter %" PRIu64, list->own_id);
    if (count.voters == 1 && list->count == 2)
        tool_say("note: two voters are less available than one, so the new node becomes a voter "
                 "only when a third node has joined");
    else if (count.voters > 1 && count.spare == 0)
        tool_say("note: %u of %u voters are alive, and %u are needed", count.alive, count.voters,
            count.voters / 2 + 1);
}

static int list(struct admin *admin, const struct admin_args *args)
{
    struct run run;

    ADMIN_TRY(begin(admin, &run));
    struct admin_voters_count count = admin_voters_count(&run.list);
    struct admin_list nodes = { .mem = admin->mem, .key = "name", .pattern = args->words[0] };
    struct json_value *object = json_make_object();
    for (uint32_t i = 0; i < run.list.count; i++)
        admin_list_add(&nodes, admin_voters_json(&run.list, &run.list.members[i]));
    json_put_u64(object, "voters", count.voters);
    json_put_u64(object, "mayFail", count.spare);
    json_put_bool(object, "byLeader", run.list.own_id == run.list.leader_id);
    json_put_u64(object, "term", run.list.term);
    json_put_u64(object, "commitIndex", run.list.commit_index);
    json_put_u64(object, "electionTimeoutMs", run.list.election_ms);
    json_put(object, "nodes", admin_list_finish(&nodes));
    int code = tool_print(admin, columns, object, "nodes");
    if (!tool_is_json() && fflush(stdout) == 0)
        say_standing(&run.list);
    return code;
}

/* ---- changes --------------------------------------------------------------------------------- */

/* `role`: what it is now; NULL: as the list says. */
static int print_outcome(
    struct run *run, const struct voters_member *member, const char *role, const char *outcome)
{
    struct json_value *object = admin_voters_json(&run->list, member);

    if (role != NULL && !run->admin->is_dry_run)
        json_put_text(object, "role", role);
    json_put_text(object, "outcome", outcome);
    json_put_bool(object, "dryRun", run->admin->is_dry_run);
    return cmd_cluster_print(run->admin, object, "%snode %.*s %s\n",
        run->admin->is_dry_run ? "would be: " : "", NAME(member->name), outcome);
}

static int report(struct admin *admin, const struct admin_answer *answer, const char *what)
{
    if (answer->status == STATUS_AGAIN || answer->status == STATUS_TIMEOUT)
        return tool_fail(ADMIN_UNCERTAIN, what, "run the same command again to continue",
            "the change was not finished when the timeout expired%s%s",
            answer->text[0] != 0 ? ": " : "", answer->text);
    if (answer->status == STATUS_NOT_LEADER)
        return tool_fail(ADMIN_UNREACHABLE, what, "start voters until a majority is running",
            "the metadata service has no leader, so nothing can be changed");
    return admin_meta_report(admin, answer->status, what, answer->text);
}

/* `only`: the address of who is to get it; empty: the leader. */
static int ask(struct run *run, struct voters_change change, struct bytes only, struct bytes name)
{
    uint8_t bytes[VOTERS_CHANGE_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct admin_answer answer;
    char what[WHAT_BYTES] = "meta";

    if (name.size_bytes > 0)
        (void)text_format(what, sizeof(what), "node %.*s", NAME(name));
    change.is_dry_run = run->admin->is_dry_run;
    voters_change_encode(&out, &change);
    if (only.size_bytes > 0)
        admin_meta_call_at(
            &run->meta, only, VOTERS_CHANGE, writer_slice(&out), run->deadline_ns, &answer);
    else
        admin_meta_call(&run->meta, VOTERS_CHANGE, writer_slice(&out), run->deadline_ns, &answer);
    run->has_old_leader = answer.status == STATUS_UNSUPPORTED && change.action == VOTERS_TRANSFER;
    return run->has_old_leader ? ADMIN_DONE : report(run->admin, &answer, what);
}

static int change(struct run *run, enum voters_action action, const struct voters_member *member)
{
    const struct voters_change wanted = {
        .action = (uint8_t)action, .id = member->id, .node = member->node, .index = run->list.term
    };

    return ask(run, wanted, BYTES_NONE, member->name);
}

static void say_even(uint32_t voter_count)
{
    if (voter_count % 2 == 0)
        tool_say("note: %u voters tolerate no more failures than %u; add or remove a voter to get "
                 "an odd number",
            voter_count, voter_count - 1);
}

static int promote(struct admin *admin, const struct admin_args *args)
{
    struct run run;

    ADMIN_TRY(begin_with_member(admin, args, &run));
    ADMIN_TRY(change(&run, VOTERS_PROMOTE, &run.member));
    if (run.member.role == VOTERS_ROLE_VOTER)
        return print_outcome(&run, &run.member, NULL, "unchanged");
    say_even(admin_voters_count(&run.list).voters + 1);
    return print_outcome(&run, &run.member, "voter", "promoted");
}

/* A removal that is done already is no failure. false: there never was such a node. */
static bool find_removed(struct run *run, const char *name, struct voters_member *out)
{
    if (find(&run->list, name) != NULL ||
        admin_meta_view(&run->meta, run->deadline_ns) != STATUS_OK)
        return false;
    ADMIN_VIEW_EACH (row, &run->meta.view, META_TABLE_NODE) {
        if (row->node.role == META_ROLE_META && bytes_equal_text(row->node.name, name)) {
            *out = (struct voters_member){ .role = VOTERS_ROLE_JOINING, .name = row->node.name };
            return true;
        }
    }
    return false;
}

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    struct run run;

    ADMIN_TRY(begin(admin, &run));
    if (find_removed(&run, args->words[0], &run.member))
        return print_outcome(&run, &run.member, "removed", "unchanged");
    ADMIN_TRY(pick(&run.list, args->words[0], &run.member));
    if (!admin->is_dry_run) /* the context learns the others while it can */
        (void)(admin_meta_view(&run.meta, run.deadline_ns) == STATUS_OK);
    ADMIN_TRY(change(&run, VOTERS_REMOVE, &run.member));
    if (run.member.role == VOTERS_ROLE_VOTER)
        say_even(admin_voters_count(&run.list).voters - 1);
    return print_outcome(&run, &run.member, "removed", "removed");
}

static int transfer(struct admin *admin, const struct admin_args *args)
{
    struct run run;

    ADMIN_TRY(begin_with_member(admin, args, &run));
    ADMIN_TRY(change(&run, VOTERS_TRANSFER, &run.member));
    uint64_t before = run.list.leader_id;
    for (uint32_t i = 0; run.has_old_leader && i < run.list.count; i++) {
        if (run.list.members[i].id == before)
            return print_outcome(
                &run, &run.list.members[i], "voter", "has handed the lead to an earlier version");
    }
    if (admin->is_dry_run && run.member.id != 0)
        return print_outcome(
            &run, &run.member, NULL, run.member.id == before ? "unchanged" : "leads");
    if (!admin->is_dry_run)
        ADMIN_TRY(look(&run));
    for (uint32_t i = 0; i < run.list.count; i++) {
        const struct voters_member *leader = &run.list.members[i];

        if (leader->id == run.list.leader_id && leader->id != 0)
            return print_outcome(&run, leader, NULL,
                admin->is_dry_run      ? "hands the lead over"
                : leader->id == before ? "unchanged"
                                       : "leads");
    }
    return admin_meta_report(
        admin, STATUS_UNAVAILABLE, "meta", "the metadata service has no leader");
}

static int snapshot(struct admin *admin, const struct admin_args *args)
{
    struct run run;
    int code = ADMIN_DONE;

    ADMIN_TRY(begin_with_member(admin, args, &run));
    struct voters_change wanted = { .action = VOTERS_SNAPSHOT, .index = run.list.commit_index };
    struct json_value *object = json_make_object(), *names = json_make_array();
    for (uint32_t i = 0; code == ADMIN_DONE && i < run.list.count; i++) {
        const struct voters_member *one = &run.list.members[i];

        if (args->word_count > 0 ? !uuid_equal(one->node, run.member.node) : !one->is_caught_up)
            continue;
        wanted.id = one->id;
        wanted.node = one->node;
        code = ask(&run, wanted, one->rpc, one->name);
        json_append_bytes(names, one->name);
        if (code == ADMIN_DONE && !tool_is_json())
            printf("%snode %.*s has a snapshot up to index %" PRIu64 "\n",
                admin->is_dry_run ? "would be: " : "", NAME(one->name), wanted.index);
    }
    json_put_u64(object, "index", wanted.index);
    json_put(object, "nodes", names);
    json_put_bool(object, "dryRun", admin->is_dry_run);
    if (code == ADMIN_DONE && tool_is_json())
        return tool_print_json(admin, object);
    json_release(object);
    return code;
}

/* ---- join ------------------------------------------------------------------------------------ */

static int join_explain(struct run *run)
{
    char addresses[META_CLIENT_TEXT_BYTES] = "", line[META_CLIENT_TEXT_BYTES + 128];

    for (uint32_t i = 0; i < run->list.count; i++) {
        const struct voters_member *member = &run->list.members[i];
        size_t used = strlen(addresses);

        if (member->role == VOTERS_ROLE_VOTER && member->is_alive && member->rpc.size_bytes > 0 &&
            !text_format(addresses + used, sizeof(addresses) - used, "%s%.*s", used > 0 ? "," : "",
                NAME(member->rpc)))
            addresses[used] = 0;
    }
    (void)text_format(line, sizeof(line),
        "tidemq-meta --join %s --token TOKEN --data DIR --advertise HOST", addresses);
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_text(object, "join", addresses);
        json_put_text(object, "command", line);
        return tool_print_json(run->admin, object);
    }
    tool_say(
        "create a TOKEN with `tidectl token create --role meta`, then run this on the new host:");
    printf("%s\n", line);
    return ADMIN_DONE;
}

static int join(struct admin *admin, const struct admin_args *args)
{
    struct run run;

    ADMIN_TRY(begin(admin, &run));
    if (args->word_count == 0)
        return join_explain(&run);
    for (;;) {
        const struct voters_member *member = find(&run.list, args->words[0]);

        if (member != NULL && member->is_caught_up)
            return print_outcome(&run, member, NULL, "joined");
        if (!admin_pause(admin, LOOK_MS, run.deadline_ns - 2 * LOOK_MS * 1000000u))
            return tool_fail(member == NULL ? ADMIN_NOT_FOUND : ADMIN_UNCERTAIN, args->words[0],
                "the node's log says what it is waiting for; `tidectl meta remove` cancels the "
                "join",
                "%s",
                member == NULL     ? "no metadata node with this name has asked to join"
                : member->is_alive ? "the node has not caught up yet"
                                   : "the node started to join, but does not respond");
        ADMIN_TRY(look(&run));
    }
}

const struct tool_command tool_cmd_meta[] = {
    TOOL_COMMAND(list, "meta", "list", "[PATTERN]",
        "List the metadata nodes with their role, liveness and lag, and whether their states agree",
        "tidectl meta list -o json", NULL, 0, 1, .is_view = true),
    TOOL_COMMAND(join, "meta", "join", "[NODE]",
        "Print the command that starts a new metadata node; with NODE, wait until it has caught up",
        "tidectl meta join meta-4 --timeout 5m", NULL, 0, 1),
    TOOL_COMMAND(promote, "meta", "promote", "NODE",
        "Promote a non-voter to a voter; up to three voters are promoted automatically",
        "tidectl meta promote meta-4", NULL, 1, 1),
    TOOL_COMMAND(remove_one, "meta", "remove", "NODE",
        "Remove a metadata node permanently, if the remaining voters still form a majority",
        "tidectl meta remove meta-2 --dry-run", NULL, 1, 1),
    TOOL_COMMAND(transfer, "meta", "transfer", "[NODE]",
        "Transfer the leadership to NODE, or to any other voter", "tidectl meta transfer meta-3",
        NULL, 0, 1),
    TOOL_COMMAND(snapshot, "meta", "snapshot", "[NODE]",
        "Take a snapshot and trim the Raft log, on NODE or on all healthy metadata nodes",
        "tidectl meta snapshot", NULL, 0, 1),
    TOOL_COMMAND(cmd_meta_recover, "meta", "recover", "",
        "Recover stale metadata from the storage nodes, and report what cannot be recovered",
        "tidectl meta recover --dry-run", cmd_meta_recover_flags, 0, 0),
    TOOL_COMMAND(cmd_meta_recover_quorum, "meta", "recover-quorum", "[NODE]",
        "Continue with one surviving voter after a majority is permanently lost, and shut out the "
        "others",
        "tidectl meta recover-quorum --dry-run", cmd_meta_recover_quorum_flags, 0, 1),
    { 0 },
};
