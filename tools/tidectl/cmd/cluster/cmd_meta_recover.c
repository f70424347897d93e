/* tidectl meta recover and meta recover-quorum: asks for confirmation, and prints the report. */
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/cluster/admin_recovery.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

const struct admin_flag cmd_meta_recover_flags[] = {
    ADMIN_FLAG(TEXT, "keep", "NODE",
        "keep the state of this voter (default: the one that is missing the least)"),
    ADMIN_FLAG(LIST, "storage", "HOST:PORT",
        "also ask this storage node, which the cluster has forgotten; can be repeated"),
    ADMIN_FLAG(BOOL, "force", "",
        "skip storage nodes that do not respond; data that only they have is lost"),
    { 0 },
};

const struct admin_flag cmd_meta_recover_quorum_flags[] = {
    ADMIN_FLAG(LIST, "storage", "HOST:PORT",
        "also ask this storage node, which the cluster has forgotten; can be repeated"),
    ADMIN_FLAG(BOOL, "force", "",
        "continue although a storage node does not respond, NODE lacks the seal key, or another "
        "node has a later log; data that only they have is lost"),
    { 0 },
};

static void print_items(const struct admin_recovery *run, FILE *out)
{
    struct witness_item item;

    for (int kind = WITNESS_RECOVERED; kind <= WITNESS_NOTE; kind++) {
        struct reader in = { run->outcome.items };

        while (reader_left(&in) > 0 && witness_item_decode(&in, &item) == STATUS_OK) {
            if (item.kind == kind)
                (void)fprintf(out, "%-10s %.*s: %.*s\n",
                    admin_recovery_kind((enum witness_item_kind)kind), ADMIN_TEXT(item.subject),
                    ADMIN_TEXT(item.text));
        }
    }
    if (run->outcome.omitted_count > 0)
        (void)fprintf(out, "and %llu more\n", (unsigned long long)run->outcome.omitted_count);
}

static int print_outcome(const struct admin_recovery *run, const char *outcome)
{
    if (tool_is_json())
        return tool_print_json(run->meta->admin, admin_recovery_json(run, outcome));
    print_items(run, stdout);
    if (run->kept == NULL)
        printf("%s: no recovery is needed, because a voter is up to date or no voter is known to "
               "be stale. See `tidectl cluster health`.\n",
            outcome);
    else if (run->is_alone)
        printf("%s: the cluster continues with %.*s as its only voter. Next, repeat recent "
               "revocations, and add two metadata nodes: `tidectl meta join` shows how.\n",
            outcome, ADMIN_TEXT(run->kept->name));
    else
        printf("%s: the cluster continues with the state of %.*s\n", outcome,
            ADMIN_TEXT(run->kept->name));
    return ADMIN_DONE;
}

static int confirm(const struct admin_recovery *run, const struct admin_args *args)
{
    char question[NAME_BYTES_MAX + 128];

    if (!admin_args_has(args, "yes"))
        print_items(run, stderr);
    if (!run->is_alone)
        return tool_confirm(args, "meta recover", "--dry-run shows what would be lost",
            "metadata changes that cannot be recovered would be lost",
            "Discard the metadata changes that cannot be recovered");
    (void)text_format(question, sizeof(question),
        "Continue with %.*s as the only voter, and shut out all other metadata nodes",
        ADMIN_TEXT(run->kept->name));
    return tool_confirm(args, "meta recover-quorum", "--dry-run shows what would be lost",
        "all other metadata nodes would be shut out, and recent metadata changes may be lost",
        question);
}

static int recover(struct admin_recovery *run, const struct admin_args *args)
{
    ADMIN_TRY(admin_recovery_plan(run));
    if (run->kept == NULL)
        return print_outcome(run, "unchanged");
    if (run->meta->admin->is_dry_run)
        return print_outcome(run, "would be recovered");
    ADMIN_TRY(confirm(run, args));
    ADMIN_TRY(admin_recovery_apply(run));
    return print_outcome(run, "recovered");
}

static int command_run(
    struct admin *admin, const struct admin_args *args, bool is_alone, const char *wanted)
{
    static struct admin_meta meta;
    static struct admin_recovery run;
    const struct admin_flag_value *storages = admin_args_value(args, "storage");

    ADMIN_TRY(admin_meta_open(admin, &meta));
    run = (struct admin_recovery){ .meta = &meta,
        .is_alone = is_alone,
        .is_forced = admin_args_has(args, "force"),
        .wanted = wanted,
        .storages = storages->list,
        .storage_count = storages->list_count };
    int code = recover(&run, args);
    admin_recovery_deinit(&run);
    return code;
}

int cmd_meta_recover(struct admin *admin, const struct admin_args *args)
{
    return command_run(admin, args, false, admin_args_text(args, "keep", NULL));
}

int cmd_meta_recover_quorum(struct admin *admin, const struct admin_args *args)
{
    return command_run(admin, args, true, args->words[0]);
}
