/* tidectl apply: makes an instance's settings, topics, groups and rules match a file. It reads and
 * checks the whole file, prints the difference, and only then changes something. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/declare/declare_run.h"
#include "tools/admin/declare/yaml_tree.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/tenants/removal.h"
#include "tools/tidectl/tool_print.h"

/* ---- the file -------------------------------------------------------------------------------- */

/* It reads one byte more than a file may have, so that the parser names the limit. */
static int read_file(struct admin *admin, const char *path, struct declare_file *out)
{
    FILE *in = strcmp(path, "-") == 0 ? stdin : fopen(path, "rbe");

    if (in == NULL)
        return tool_fail(errno == ENOENT   ? ADMIN_NOT_FOUND
                         : errno == EACCES ? ADMIN_DENIED
                                           : ADMIN_FAILED,
            path, NULL, "%s", strerror(errno));
    void *text = mem_realloc(admin->mem, NULL, YAML_TREE_BYTES_MAX + 1);
    size_t size_bytes = fread(text, 1, YAML_TREE_BYTES_MAX + 1, in);
    int code = ferror(in) ? tool_fail(ADMIN_FAILED, path, NULL, "%s", strerror(errno)) : ADMIN_DONE;
    if (in != stdin)
        (void)fclose(in);
    if (code == ADMIN_DONE)
        declare_file_read(admin->mem, bytes_make(text, size_bytes), out);
    mem_free(admin->mem, text);
    return code;
}

/* ---- the difference -------------------------------------------------------------------------- */

/* Names and patterns have been checked, so they have no character that steers a terminal. */
static void print_change(const struct json_value *change)
{
    const char *action = json_get_text(change, "action", "");
    const char *rule = json_get_text(change, "rule", NULL);
    const struct json_value *fields = json_get(change, "fields");
    int sign = strcmp(action, "create") == 0 ? '+' : strcmp(action, "delete") == 0 ? '-' : '~';

    if (rule != NULL)
        printf("%c rule of %s: %s", sign, json_get_text(change, "name", ""), rule);
    else
        printf(
            "%c %s %s", sign, json_get_text(change, "kind", ""), json_get_text(change, "name", ""));
    for (size_t i = 0; i < json_count(fields); i++) {
        const struct json_value *field = json_at(fields, i);
        const char *from = json_get_text(field, "from", NULL);

        printf("%s%s: %s%s%s", i == 0 ? " (" : ", ", json_get_text(field, "field", ""),
            from != NULL ? from : "", from != NULL ? " -> " : "", json_get_text(field, "to", ""));
    }
    printf("%s\n", json_count(fields) > 0 ? ")" : "");
}

static void print_difference(const struct declare_plan *plan)
{
    for (size_t i = 0; !tool_is_json() && i < json_count(plan->changes); i++)
        print_change(json_at(plan->changes, i));
    (void)fflush(stdout);
    for (const struct declare_step *step = plan->steps;
        step != NULL && step < plan->steps + plan->step_count; step++) {
        struct bytes name = meta_row_name(&step->row);

        if (step->note != NULL)
            tool_say("note: %s %.*s: %s", meta_row_table_name(step->row.table), ADMIN_TEXT(name),
                step->note);
    }
    if (plan->kept_count > 0)
        tool_say("note: the file lacks %u of the instance's entries; --prune deletes them",
            plan->kept_count);
}

static void print_outcome(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *result)
{
    const struct json_value *changes = json_get(result, "changes");
    size_t count = json_count(changes), done_count = 0, created_count = 0, deleted_count = 0;

    for (size_t i = 0; i < count; i++) {
        const char *action = json_get_text(json_at(changes, i), "action", "");

        done_count += json_get_bool(json_at(changes, i), "done", false);
        created_count += strcmp(action, "create") == 0;
        deleted_count += strcmp(action, "delete") == 0;
    }
    if (admin->is_dry_run || done_count == count) {
        printf("%s%zu created, %zu updated, %zu deleted, %" PRIu64 " unchanged\n",
            admin->is_dry_run ? "would be: " : "", created_count,
            count - created_count - deleted_count, deleted_count,
            json_get_u64(result, "unchanged", 0));
        return;
    }
    printf(
        "\n%zu of these %zu changes were made%s\n", done_count, count, done_count > 0 ? ":" : ".");
    for (size_t i = 0; i < count; i++) {
        if (json_get_bool(json_at(changes, i), "done", false))
            print_change(json_at(changes, i));
    }
}

/* ---- the changes ----------------------------------------------------------------------------- */

static int confirm_deletions(const struct admin_args *args, const struct declare_plan *plan)
{
    char what[160], loss[192], question[192];

    (void)text_format(what, sizeof(what),
        "%u topic(s) with their messages, %u group(s) with their offsets, and %u rule(s)",
        plan->deleted_topic_count, plan->deleted_group_count, plan->deleted_rule_count);
    (void)text_format(loss, sizeof(loss), "--prune deletes %s", what);
    (void)text_format(question, sizeof(question), "Delete %s", what);
    return tool_confirm(args, "apply", "--dry-run shows the changes", loss, question);
}

/* Deletions always need a confirmation. A shorter retention needs one only at a terminal. */
static int confirm(struct admin *admin, const struct admin_args *args,
    const struct declare_plan *plan, const struct admin_removal *sum)
{
    if (plan->step_count > 0 && plan->steps[0].type == META_INSTANCE_UPDATE &&
        plan->steps[0].row.instance.auto_queues == META_SWITCH_ON)
        ADMIN_TRY(
            cmd_instance_confirm_growth(admin, args, admin_args_text(args, "instance", "default")));
    if (admin->is_dry_run)
        return ADMIN_DONE;
    if (plan->deleted_topic_count + plan->deleted_group_count + plan->deleted_rule_count > 0)
        return confirm_deletions(args, plan);
    return sum->count > 0 || sum->is_partial ? tool_confirm(args, "apply", NULL, "", "Continue")
                                             : ADMIN_DONE;
}

static int carry_out(struct admin *admin, const struct admin_args *args, struct declare_plan *plan)
{
    struct declare_failure failure;
    struct admin_removal sum = { 0 };
    char count[ADMIN_REMOVAL_TEXT_BYTES];

    print_difference(plan);
    bool is_counted =
        (admin->is_dry_run || removal_can_ask(admin, args)) && declare_run_count(admin, plan, &sum);
    if (is_counted)
        tool_say("warning: this permanently removes %s messages", admin_removal_text(&sum, count));
    ADMIN_TRY(confirm(admin, args, plan, &sum));
    struct json_value *result = declare_run(admin->service, plan, &failure);
    if (is_counted && admin->is_dry_run) {
        json_put_u64(result, "removes", sum.count);
        json_put_bool(result, "removesComplete", !sum.is_partial);
    }
    if (admin->is_dry_run && failure.step != NULL)
        json_release(result);
    else
        (void)tool_print_result(admin, args, ADMIN_DONE, result, print_outcome);
    return declare_run_conclude(admin->service, plan, &failure);
}

static int apply(struct admin *admin, const struct admin_args *args)
{
    const char *path = admin_args_text(args, "file", "");
    const char *name = strcmp(path, "-") == 0 ? "standard input" : path;
    struct declare_file file = { 0 };
    struct declare_plan plan;

    if (path[0] == 0)
        return tool_fail(ADMIN_USAGE, "apply", "`tidectl export` writes such a file",
            "give a file with -f FILE, or -f - for standard input");
    ADMIN_TRY(read_file(admin, path, &file));
    int code = declare_file_report(admin, &file, name);
    if (code == ADMIN_DONE)
        code = declare_plan_begin(admin, args);
    if (code == ADMIN_DONE) {
        declare_plan_make(admin->service, &file, admin_args_has(args, "prune"), &plan);
        code = declare_file_report(admin, &file, name);
        if (code == ADMIN_DONE)
            code = carry_out(admin, args, &plan);
        declare_plan_free(&plan);
    }
    declare_file_free(&file);
    return code;
}

static const struct admin_flag flags[] = {
    ADMIN_FLAG(TEXT, "file", "FILE", "YAML or JSON file, or - for standard input", .letter = 'f'),
    ADMIN_FLAG(
        BOOL, "prune", "", "also delete what the file lacks, in the sections that the file has"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct tool_command tool_cmd_apply[] = {
    TOOL_COMMAND(apply, "apply", "", "-f FILE [--prune]",
        "Make an instance's settings, topics, groups and access rules match a file",
        "tidectl apply -f shop.yaml --dry-run", flags, 0, 0),
    { 0 },
};
