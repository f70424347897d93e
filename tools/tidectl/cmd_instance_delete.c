/* tidectl instance delete: says what would go, asks, and deletes the instance that it has shown. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/cmd_instance.h"
#include "tools/tidectl/tool_meta.h"

struct doomed {
    const char *name;
    struct instance_id id;
    unsigned user_count, topic_count, group_count, shard_count;
    char what[NAME_BYTES_MAX + 16];
    char contents[128];
};

static void count_rows(const struct tool_view *view, struct doomed *doomed)
{
    uint64_t id = doomed->id.value;

    for (unsigned i = 0; i < view->count; i++) {
        const struct meta_row *row = &view->rows[i];

        doomed->user_count += row->table == META_TABLE_USER && row->user.instance.value == id;
        doomed->topic_count += row->table == META_TABLE_TOPIC && row->topic.instance.value == id;
        doomed->group_count += row->table == META_TABLE_GROUP && row->group.instance.value == id;
        doomed->shard_count += row->table == META_TABLE_SHARD && row->shard.instance.value == id;
    }
    (void)text_format(doomed->contents, sizeof(doomed->contents),
        "users: %u, topics: %u, groups: %u, shards: %u", doomed->user_count, doomed->topic_count,
        doomed->group_count, doomed->shard_count);
}

static int confirm(const struct doomed *doomed, const struct tool_args *args)
{
    char answer[8] = "";

    if (tool_args_has(args, "yes"))
        return TOOL_DONE;
    if (!isatty(STDIN_FILENO))
        return tool_fail(TOOL_USAGE, doomed->what, "--dry-run shows what goes",
            "its messages are deleted for ever: say --yes");
    fprintf(stderr, "delete %s with all its messages (%s), for ever? [y/N] ", doomed->what,
        doomed->contents);
    if (fgets(answer, sizeof(answer), stdin) == NULL || (answer[0] != 'y' && answer[0] != 'Y'))
        return tool_fail(TOOL_FAILED, doomed->what, NULL, "nothing was changed");
    return TOOL_DONE;
}

static void print(struct tool *tool, const struct doomed *doomed)
{
    char id[24];

    if (tool->output != TOOL_JSON) {
        printf("%s%s deleted (%s)\n", tool->is_dry_run ? "would be: " : "", doomed->what,
            doomed->contents);
        return;
    }
    struct json_value *object = json_make_object();
    (void)text_format(id, sizeof(id), "%" PRIu64, doomed->id.value);
    json_put_text(object, "instance", doomed->name);
    json_put_text(object, "id", id);
    json_put_u64(object, "users", doomed->user_count);
    json_put_u64(object, "topics", doomed->topic_count);
    json_put_u64(object, "groups", doomed->group_count);
    json_put_u64(object, "shards", doomed->shard_count);
    json_put_text(object, "outcome", tool->is_dry_run ? "would be deleted" : "deleted");
    tool_print_json(tool, object);
    json_release(object);
}

static int submit(struct tool_meta *meta, const struct doomed *doomed)
{
    const struct meta_command command = { .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = doomed->id, .name = bytes_from_text(doomed->name) } } };
    struct tool_answer answer;

    tool_meta_command(meta, &command, tool_deadline_ns(meta->tool), &answer);
    return tool_meta_report(answer.status, doomed->what, answer.text);
}

int cmd_instance_delete(struct tool *tool, const struct tool_args *args)
{
    struct doomed doomed = { .name = args->words[0] };
    struct tool_meta meta;
    int code = tool_meta_open(tool, &meta);

    if (code == TOOL_DONE)
        code = tool_meta_look(&meta, "instance");
    if (code != TOOL_DONE)
        return code;
    const struct meta_row *row =
        tool_view_find(&meta.view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, doomed.name);
    if (row == NULL)
        return tool_fail(TOOL_NOT_FOUND, "instance", "tidectl instance list shows all",
            "there is no instance %s", doomed.name);
    doomed.id = row->instance.id;
    (void)text_format(doomed.what, sizeof(doomed.what), "instance %s", doomed.name);
    count_rows(&meta.view, &doomed);
    if (!tool->is_dry_run) {
        code = confirm(&doomed, args);
        if (code == TOOL_DONE)
            code = submit(&meta, &doomed);
    }
    if (code == TOOL_DONE)
        print(tool, &doomed);
    return code;
}
