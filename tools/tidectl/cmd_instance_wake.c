/* tidectl instance wake, and the same for commands that have to ask the owners of its shards. */
#include <stdio.h>

#include "net/json.h"
#include "tools/tidectl/cmd_instance.h"

#define AGAIN_MS 20u

static bool has_open_segment(const struct tool_view *view, const struct meta_shard *shard)
{
    const struct meta_row *row = NULL;

    while ((row = tool_view_next(view, META_TABLE_SEGMENT, row)) != NULL) {
        if (row->segment.id.shard.value == shard->id.value &&
            row->segment.id.epoch == shard->epoch && row->segment.state == META_SEGMENT_OPEN)
            return true;
    }
    return false;
}

static const struct meta_shard *first_unserved(
    const struct tool_view *view, struct instance_id instance)
{
    const struct meta_row *row = NULL;

    while ((row = tool_view_next(view, META_TABLE_SHARD, row)) != NULL) {
        if (row->shard.instance.value == instance.value &&
            (row->shard.is_asleep || !has_open_segment(view, &row->shard)))
            return &row->shard;
    }
    return NULL;
}

enum status cmd_instance_wake_up(
    struct tool_meta *meta, struct instance_id instance, uint64_t deadline_ns)
{
    const struct meta_shard *shard;

    while ((shard = first_unserved(&meta->view, instance)) != NULL) {
        uint64_t again_ns = env_now_ns(meta->tool->env) + AGAIN_MS * 1000000u;
        struct tool_answer answer = { .status = STATUS_OK };

        if (again_ns >= deadline_ns)
            return STATUS_UNAVAILABLE;
        if (shard->is_asleep)
            tool_meta_wake(meta, shard->id, deadline_ns, &answer);
        TRY(answer.status);
        (void)tool_wait(meta->tool, again_ns);
        TRY(tool_meta_view(meta, deadline_ns));
    }
    return STATUS_OK;
}

int cmd_instance_wake(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    int code = tool_meta_open(tool, &meta);

    if (code == TOOL_DONE)
        code = tool_meta_look(&meta, "instance");
    if (code != TOOL_DONE)
        return code;
    const struct meta_row *row =
        tool_view_find(&meta.view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, args->words[0]);
    if (row == NULL)
        return tool_fail(TOOL_NOT_FOUND, "instance", "tidectl instance list shows all",
            "there is no instance %s", args->words[0]);
    const char *outcome = !row->instance.is_asleep ? "unchanged"
                          : tool->is_dry_run       ? "would be woken"
                                                   : "woken";
    enum status status = row->instance.is_asleep && !tool->is_dry_run
                             ? cmd_instance_wake_up(&meta, row->instance.id, tool_deadline_ns(tool))
                             : STATUS_OK;
    if (status == STATUS_UNAVAILABLE)
        return tool_fail(TOOL_UNREACHABLE, "instance", "`tidectl shard list` shows which are not",
            "not all shards of %s are served yet", args->words[0]);
    if (status != STATUS_OK)
        return tool_meta_report(status, "instance", "");
    if (tool->output != TOOL_JSON) {
        (void)printf("instance %s %s\n", args->words[0], outcome);
        return TOOL_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_text(object, "instance", args->words[0]);
    json_put_text(object, "outcome", outcome);
    tool_print_json(tool, object);
    return TOOL_DONE;
}
