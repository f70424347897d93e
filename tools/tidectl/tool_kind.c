/* See tool_kind.h. */
#include "tools/tidectl/tool_kind.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

const struct tool_flag tool_kind_flags[] = {
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_flag tool_kind_figures_flags[] = {
    { "settings", 0, TOOL_FLAG_BOOL, "",
        "show only the settings, without contacting the compute nodes" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

int tool_kind_begin(struct tool *tool, const struct tool_args *args, const struct tool_kind *kind)
{
    const char *name = kind->table == META_TABLE_INSTANCE && tool->command->run != tool_kind_list
                           ? args->words[0]
                           : NULL;
    int code = TOOL_DONE;

    if (tool->answer == NULL || tool->service == NULL) {
        tool->service = (struct tool_meta *)mem_alloc(tool->mem, sizeof(*tool->service));
        code = tool_meta_begin(tool, tool->service);
    }
    struct tool_meta *meta = tool->service;
    if (kind->is_of_instance)
        name = tool_args_text(args, "instance", "default");
    if (code != TOOL_DONE || name == NULL)
        return code;
    const struct meta_row *row =
        tool_view_find(&meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, name);
    if (row == NULL)
        return tool_meta_unknown("instance", name);
    meta->instance = row->instance;
    return TOOL_DONE;
}

int tool_kind_find(struct tool *tool, const struct tool_args *args, struct meta_row *out)
{
    const struct tool_kind *kind = tool->command->kind;
    const struct meta_row *row = tool_view_find(
        &tool->service->view, kind->table, tool->service->instance.id, args->words[0]);

    if (row == NULL)
        return tool_meta_unknown(kind->name, args->words[0]);
    *out = *row;
    return TOOL_DONE;
}

static int compare_names(const void *left, const void *right)
{
    struct bytes a = meta_row_name(*(const struct meta_row *const *)left);
    struct bytes b = meta_row_name(*(const struct meta_row *const *)right);
    int order = memcmp(a.base, b.base, u64_min(a.size_bytes, b.size_bytes));

    return order != 0 ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}

const struct meta_row **tool_kind_sorted(
    const struct tool_meta *meta, enum meta_table table, const char *pattern)
{
    const struct meta_row **rows = (const struct meta_row **)mem_alloc(
        meta->tool->mem, (meta->view.count + 1) * sizeof(const struct meta_row *));
    const struct meta_row *row = NULL;
    size_t count = 0;

    while ((row = tool_view_next_of(&meta->view, table, meta->instance.id, row)) != NULL) {
        char name[NAME_BYTES_MAX + 1];

        (void)text_copy(name, sizeof(name), meta_row_name(row));
        if (pattern == NULL || fnmatch(pattern, name, 0) == 0)
            rows[count++] = row;
    }
    qsort((void *)rows, count, sizeof(const struct meta_row *), compare_names);
    return rows;
}

static void append_row(struct tool *tool, const struct meta_row *row, struct json_value *array)
{
    struct json_value *object = tool->command->kind->json(&tool->service->view, row);

    if (object != NULL)
        json_append(array, object);
}

int tool_kind_list(struct tool *tool, const struct tool_args *args)
{
    const struct tool_kind *kind = tool->command->kind;
    const struct tool_meta *meta = tool->service;
    const struct meta_row *row = NULL;
    struct json_value *array = json_make_array();

    if (tool->command->word_count_max > 0) {
        const struct meta_row **rows = tool_kind_sorted(meta, kind->table, args->words[0]);

        for (size_t i = 0; rows[i] != NULL; i++)
            append_row(tool, rows[i], array);
        mem_free(tool->mem, (void *)rows);
    } else {
        while ((row = tool_view_next_of(&meta->view, kind->table, meta->instance.id, row)) != NULL)
            append_row(tool, row, array);
    }
    return tool_print(tool, kind->columns, array, NULL);
}

/* The service advises creating a row that it does not find. That advice misleads after a delete. */
static void drop_creation_advice(const struct meta_command *command, struct tool_answer *answer)
{
    char *advice = strstr(answer->text, "; create it with: ");

    if (advice != NULL &&
        (command->type == META_TOPIC_DELETE || command->type == META_GROUP_DELETE ||
            command->type == META_USER_DELETE))
        *advice = 0;
}

int tool_kind_change(struct tool_meta *meta, const struct tool_kind *kind,
    struct meta_command *command, const char *name, const char *done)
{
    struct tool *tool = meta->tool;
    struct tool_answer answer;
    char what[NAME_BYTES_MAX + 16];

    (void)text_format(what, sizeof(what), "%s %s", kind->name, name);
    if (tool->is_dry_run)
        return tool_print_dry_run(tool, what, done);
    command->row.table = kind->table;
    tool_meta_command(meta, command, tool_deadline_ns(tool), &answer);
    drop_creation_advice(command, &answer);
    if (answer.status != STATUS_OK)
        return tool_meta_report(answer.status, what, answer.text);
    if (answer.row.table == kind->table)
        command->row = answer.row;
    const char *outcome = answer.text[0] != 0 ? answer.text : done;
    if (tool->output != TOOL_JSON) {
        printf("%s %s\n", what, outcome);
        return TOOL_DONE;
    }
    struct json_value *object =
        answer.row.table != 0 ? kind->json(&meta->view, &answer.row) : json_make_object();
    json_put_text(object, "outcome", outcome);
    return tool_print_json(tool, object);
}
