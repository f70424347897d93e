/* See admin_kind.h. */
#include "tools/admin/admin_kind.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

const struct admin_flag admin_kind_flags[] = {
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct admin_flag admin_kind_figures_flags[] = {
    ADMIN_FLAG(BOOL, "settings", "", "show only the settings, without contacting the compute nodes",
        .is_http = true),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

int admin_kind_begin(
    struct admin *admin, const struct admin_args *args, const struct admin_kind *kind)
{
    bool is_named = kind->table == META_TABLE_INSTANCE && admin->command->run != admin_kind_list;
    const char *name = is_named ? args->words[0] : NULL;

    if (admin->service == NULL) {
        admin->service = (struct admin_meta *)mem_alloc(admin->mem, sizeof(*admin->service));
        ADMIN_TRY(admin_meta_begin(admin, admin->service));
    }
    struct admin_meta *meta = admin->service;
    if (kind->is_of_instance)
        name = admin_args_text(args, "instance", "default");
    if (name == NULL)
        return ADMIN_DONE;
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, name);
    if (row == NULL)
        return admin_meta_unknown(admin, "instance", name);
    meta->instance = row->instance;
    return ADMIN_DONE;
}

bool admin_kind_reaches_cluster(struct admin *admin)
{
    admin->service = (struct admin_meta *)mem_alloc(admin->mem, sizeof(*admin->service));
    if (admin_meta_begin(admin, admin->service) == ADMIN_DONE)
        return true;
    admin->error = (struct admin_error){ .code = ADMIN_DONE };
    admin_note(admin, "note: the cluster cannot be asked as an operator, so this dry run does not "
                      "check the topic");
    return false;
}

int admin_kind_find(struct admin *admin, const struct admin_args *args, struct meta_row *out)
{
    const struct admin_kind *kind = admin->command->kind;
    const struct meta_row *row = admin_view_find(
        &admin->service->view, kind->table, admin->service->instance.id, args->words[0]);

    if (row == NULL)
        return admin_meta_unknown(admin, kind->name, args->words[0]);
    *out = *row;
    return ADMIN_DONE;
}

int admin_kind_check_standby(
    struct admin *admin, const struct admin_args *args, const struct admin_kind *kind)
{
    bool is_following = false, is_in_use = false;
    char what[NAME_BYTES_MAX + 8];

    if (!admin_args_has(args, "if-standby"))
        return ADMIN_DONE;
    ADMIN_TRY(admin_kind_begin(admin, args, kind));
    const struct admin_meta *meta = admin->service;

    /* A group may consume any topic that is switched. */
    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_TOPIC, meta->instance.id) {
        is_following |= row->topic.mirror == META_MIRROR_FOLLOWING;
        is_in_use |= row->topic.mirror == META_MIRROR_SWITCHED &&
                     (kind->table == META_TABLE_GROUP ||
                         bytes_equal(row->topic.name, bytes_from_text(args->words[0])));
    }
    if (is_following && !is_in_use)
        return ADMIN_DONE;
    (void)text_format(what, sizeof(what), "%s %s", kind->name, args->words[0]);
    if (is_in_use)
        return admin_fail(admin, ADMIN_CONFLICT, what, NULL,
            "it was not deleted, because applications may use it here since the switch");
    return admin_fail(admin, ADMIN_CONFLICT, what,
        "select the standby with --context and --instance",
        "it was not deleted, because the instance %.*s is not a standby",
        ADMIN_TEXT(meta->instance.name));
}

static int compare_names(const void *left, const void *right)
{
    struct bytes a = meta_row_name(*(const struct meta_row *const *)left);
    struct bytes b = meta_row_name(*(const struct meta_row *const *)right);
    int order = memcmp(a.base, b.base, u64_min(a.size_bytes, b.size_bytes));

    return order != 0 ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}

const struct meta_row **admin_kind_sorted(
    const struct admin_meta *meta, enum meta_table table, const char *pattern)
{
    const struct meta_row **rows = (const struct meta_row **)mem_alloc(
        meta->admin->mem, (meta->view.count + 1) * sizeof(const struct meta_row *));
    size_t count = 0;

    ADMIN_VIEW_EACH_OF (row, &meta->view, table, meta->instance.id) {
        char name[NAME_BYTES_MAX + 1];

        (void)text_copy(name, sizeof(name), meta_row_name(row));
        if (pattern == NULL || fnmatch(pattern, name, 0) == 0)
            rows[count++] = row;
    }
    qsort((void *)rows, count, sizeof(const struct meta_row *), compare_names);
    return rows;
}

int admin_kind_list(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const struct admin_kind *kind = admin->command->kind;
    const struct meta_row **rows = admin_kind_sorted(admin->service, kind->table, args->words[0]);

    *out = json_make_array();
    for (size_t i = 0; rows[i] != NULL; i++)
        json_append(*out, kind->json(&admin->service->view, rows[i]));
    mem_free(admin->mem, (void *)rows);
    return ADMIN_DONE;
}

/* The service advises creating a row that it does not find. That advice misleads after a delete. */
static void drop_creation_advice(const struct meta_command *command, struct admin_answer *answer)
{
    char *advice = strstr(answer->text, "; create it with: ");

    if (advice != NULL &&
        (command->type == META_TOPIC_DELETE || command->type == META_GROUP_DELETE ||
            command->type == META_USER_DELETE))
        *advice = 0;
}

int admin_kind_change(struct admin_meta *meta, const struct admin_kind *kind,
    struct meta_command *command, const char *name, const char *done, struct json_value **out)
{
    struct admin *admin = meta->admin;
    struct admin_answer answer;
    char what[NAME_BYTES_MAX + 16];

    (void)text_format(what, sizeof(what), "%s %s", kind->name, name);
    command->row.table = kind->table;
    admin_meta_change(meta, command, admin_deadline_ns(admin), &answer);
    drop_creation_advice(command, &answer);
    ADMIN_TRY(admin_meta_report(meta->admin, answer.status, what, answer.text));
    if (admin->is_dry_run)
        return admin_kind_dry_run(what, answer.text[0] != 0 ? answer.text : done, out);
    if (answer.row.table == kind->table)
        command->row = answer.row;
    *out = answer.row.table != 0 ? kind->json(&meta->view, &answer.row) : json_make_object();
    json_put_text(*out, "outcome", answer.text[0] != 0 ? answer.text : done);
    return ADMIN_DONE;
}

int admin_kind_dry_run(const char *what, const char *done, struct json_value **out)
{
    *out = json_make_object();
    json_put_bool(*out, "dryRun", true);
    json_put_text(*out, "subject", what);
    json_put_text(*out, "wouldBe", done);
    return ADMIN_DONE;
}
