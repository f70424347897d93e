/* tidectl apply: makes an instance's topics, groups and access rules match a file. It reads and
 * checks the whole file, prints the difference, and only then changes something. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "net/proto/format.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_usable.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/declare/declare_run.h"
#include "tools/tidectl/cmd/declare/yaml_tree.h"
#include "tools/tidectl/tool_print.h"

#define AGAIN_HINT "running the same command again is safe, and makes only the missing changes"

static const struct admin_kind of_instance = { "topic", META_TABLE_TOPIC, true, NULL };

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

static int compare_errors(const void *left, const void *right)
{
    const struct declare_error *a = (const struct declare_error *)left;
    const struct declare_error *b = (const struct declare_error *)right;

    return a->line != b->line ? (a->line < b->line ? -1 : 1) : strcmp(a->text, b->text);
}

/* Prints the file's errors, and returns the exit code of the first. */
static int report_errors(struct declare_file *file, const char *path)
{
    uint32_t count = (uint32_t)u64_min(file->error_count, DECLARE_ERRORS_MAX);
    const char *name = strcmp(path, "-") == 0 ? "standard input" : path;

    if (count == 0)
        return ADMIN_DONE;
    qsort(file->errors, count, sizeof(*file->errors), compare_errors);
    for (const struct declare_error *error = file->errors; error < file->errors + count; error++) {
        if (error->line == 0)
            (void)tool_fail(error->code, name, NULL, "%s", error->text);
        else
            (void)tool_fail(error->code, name, NULL, "line %u: %s", error->line, error->text);
    }
    if (file->error_count > count)
        tool_say("The file has %u more errors.", file->error_count - count);
    tool_say("Nothing was changed.");
    return (int)file->errors[0].code;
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

static void name_step(const struct declare_step *step, char *out, size_t out_bytes)
{
    struct bytes name = meta_row_name(&step->row);

    (void)text_format(out, out_bytes, "%s %.*s",
        step->row.table == META_TABLE_TOPIC      ? "topic"
        : step->row.table == META_TABLE_GROUP    ? "group"
        : step->row.table == META_TABLE_INSTANCE ? "instance"
                                                 : "user",
        (int)name.size_bytes, (const char *)name.base);
}

static void print_difference(const struct declare_plan *plan)
{
    for (size_t i = 0; !tool_is_json() && i < json_count(plan->changes); i++)
        print_change(json_at(plan->changes, i));
    (void)fflush(stdout);
    for (const struct declare_step *step = plan->steps;
        step != NULL && step < plan->steps + plan->step_count; step++) {
        char what[NAME_BYTES_MAX + 16];

        name_step(step, what, sizeof(what));
        if (step->note != NULL)
            tool_say("note: %s: %s", what, step->note);
    }
    if (plan->kept_count > 0)
        tool_say("note: the file lacks %u of the instance's entries; --prune deletes them",
            plan->kept_count);
}

static uint32_t count_action(const struct declare_plan *plan, const char *action)
{
    uint32_t count = 0;

    for (size_t i = 0; i < json_count(plan->changes); i++)
        count += strcmp(json_get_text(json_at(plan->changes, i), "action", ""), action) == 0;
    return count;
}

/* Marks each change as done or not, and returns how many are. */
static size_t mark_changes(const struct declare_plan *plan)
{
    size_t done_count = 0;

    for (size_t i = 0; i < plan->step_count; i++) {
        const struct declare_step *step = &plan->steps[i];

        for (size_t k = 0; k < step->change_count; k++)
            json_put_bool(json_at(plan->changes, step->first_change + k), "done", step->is_done);
        done_count += step->is_done ? step->change_count : 0;
    }
    return done_count;
}

static void print_outcome(struct admin *admin, struct declare_plan *plan)
{
    size_t done_count = mark_changes(plan), count = json_count(plan->changes);

    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_bytes(object, "instance", admin->service->instance.name);
        json_put_bool(object, "dryRun", admin->is_dry_run);
        json_put(object, "changes", plan->changes);
        json_put_u64(object, "unchanged", plan->unchanged_count);
        json_put_u64(object, "notInFile", plan->kept_count);
        plan->changes = NULL;
        (void)tool_print_json(admin, object);
    } else if (admin->is_dry_run || done_count == count) {
        printf("%s%u created, %u updated, %u deleted, %u unchanged\n",
            admin->is_dry_run ? "would be: " : "", count_action(plan, "create"),
            count_action(plan, "update"), count_action(plan, "delete"), plan->unchanged_count);
    } else {
        printf("\n%zu of these %zu changes were made%s\n", done_count, count,
            done_count > 0 ? ":" : ".");
        for (size_t i = 0; i < count; i++) {
            if (json_get_bool(json_at(plan->changes, i), "done", false))
                print_change(json_at(plan->changes, i));
        }
    }
}

/* ---- the changes ----------------------------------------------------------------------------- */

static int confirm_deletions(const struct admin_args *args, const struct declare_plan *plan)
{
    char what[160], loss[192], question[192];

    if (plan->deleted_topic_count + plan->deleted_group_count + plan->deleted_rule_count == 0)
        return ADMIN_DONE;
    (void)text_format(what, sizeof(what),
        "%u topic(s) with their messages, %u group(s) with their offsets, and %u rule(s)",
        plan->deleted_topic_count, plan->deleted_group_count, plan->deleted_rule_count);
    (void)text_format(loss, sizeof(loss), "--prune deletes %s", what);
    (void)text_format(question, sizeof(question), "Delete %s", what);
    return tool_confirm(args, "apply", "--dry-run shows the changes", loss, question);
}

static int report_failure(const struct declare_failure *failure)
{
    enum admin_code code = admin_code_of(failure->status);
    char what[NAME_BYTES_MAX + 16];

    name_step(failure->step, what, sizeof(what));
    (void)tool_fail(code, what, AGAIN_HINT, "%s",
        failure->text[0] != 0       ? failure->text
        : code == ADMIN_UNREACHABLE ? "the metadata service is not reachable"
                                    : status_text(failure->status));
    if (failure->uncertain_count == 0)
        return (int)code;
    tool_say("The outcome of %u more command(s) is unknown.", failure->uncertain_count);
    return ADMIN_UNCERTAIN;
}

static int carry_out(struct admin *admin, const struct admin_args *args, struct declare_plan *plan)
{
    struct declare_failure failure = { .step = NULL };
    bool has_new_topic = false;

    print_difference(plan);
    ADMIN_TRY(admin->is_dry_run ? ADMIN_DONE : confirm_deletions(args, plan));
    if (!admin->is_dry_run)
        declare_run(admin->service, plan, &failure);
    print_outcome(admin, plan);
    if (failure.step != NULL)
        return report_failure(&failure);
    for (size_t i = 0; i < plan->step_count; i++)
        has_new_topic |= plan->steps[i].type == META_TOPIC_CREATE && plan->steps[i].is_done;
    if (has_new_topic)
        admin_usable_instance(admin->service, &admin->service->instance);
    return ADMIN_DONE;
}

/* Earlier formats lack access rules and some of the settings. */
static int check_format(const struct admin_meta *meta)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    if (cluster != NULL && cluster->cluster.format >= FORMAT_CLASSIC)
        return ADMIN_DONE;
    return tool_fail(ADMIN_CONFLICT, "apply",
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "this needs format %u, which the cluster does not have yet", FORMAT_CLASSIC);
}

static int apply(struct admin *admin, const struct admin_args *args)
{
    const char *path = admin_args_text(args, "file", "");
    struct declare_file file = { 0 };
    struct declare_plan plan;

    if (path[0] == 0)
        return tool_fail(ADMIN_USAGE, "apply", "`tidectl export` writes such a file",
            "give a file with -f FILE, or -f - for standard input");
    ADMIN_TRY(read_file(admin, path, &file));
    int code = report_errors(&file, path);
    if (code == ADMIN_DONE)
        code = admin_kind_begin(admin, args, &of_instance);
    if (code == ADMIN_DONE)
        code = check_format(admin->service);
    if (code == ADMIN_DONE) {
        declare_plan_make(admin->service, &file, admin_args_has(args, "prune"), &plan);
        code = report_errors(&file, path);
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
        "Make an instance's topics, groups and access rules match a file",
        "tidectl apply -f shop.yaml --dry-run", flags, 0, 0),
    { 0 },
};
