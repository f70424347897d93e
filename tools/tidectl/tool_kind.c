/* See tool_kind.h. */
#include "tools/tidectl/tool_kind.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

const struct tool_flag tool_kind_flags[] = {
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

int tool_kind_begin(struct tool *tool, const struct tool_args *args, const struct tool_kind *kind)
{
    struct tool_meta *meta = tool->service =
        (struct tool_meta *)mem_alloc(tool->mem, sizeof(*meta));
    const char *name = kind->table == META_TABLE_INSTANCE ? args->words[0] : NULL;
    int code = tool_meta_begin(tool, meta);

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

int tool_kind_list(struct tool *tool, const struct tool_args *args)
{
    const struct tool_kind *kind = tool->command->kind;
    const struct tool_meta *meta = tool->service;
    const struct meta_row *row = NULL;
    struct json_value *array = json_make_array();

    (void)args;
    while ((row = tool_view_next_of(&meta->view, kind->table, meta->instance.id, row)) != NULL) {
        struct json_value *object = kind->json(&meta->view, row);

        if (object != NULL)
            json_append(array, object);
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
