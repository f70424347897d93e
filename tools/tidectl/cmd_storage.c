/* tidectl storage: a node whose disk is gone for good. */
#include "tools/tidectl/tool_kind.h"

static struct json_value *node_json(const struct tool_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();

    (void)view;
    json_put_bytes(object, "node", row->node.name);
    json_put_text(object, "state", "removed");
    return object;
}

static const struct tool_kind nodes = { "node", META_TABLE_NODE, false, node_json, NULL };

static int remove_one(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_NODE_REMOVE };
    struct tool_meta *meta = tool->service;

    const struct meta_row *row =
        tool_view_find(&meta->view, META_TABLE_NODE, (struct instance_id){ 0 }, args->words[0]);
    if (row == NULL)
        return tool_fail(TOOL_NOT_FOUND, "storage", "tidectl cluster status shows all",
            "there is no node %s", args->words[0]);
    command.row.node = (struct meta_node){
        .uuid = row->node.uuid, .role = row->node.role, .name = row->node.name
    };
    return tool_kind_change(meta, &nodes, &command, args->words[0], "removed");
}

const struct tool_command tool_cmd_storage[] = {
    { "storage", "remove", "NODE",
        "Gives up a storage node that is lost for ever: nobody waits for what only it had",
        "tidectl storage remove storage-2", NULL, 1, 1, &nodes, remove_one },
    { 0 },
};
