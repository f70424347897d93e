/* tidectl instance endpoints: what a client needs beside its credential. Any compute node takes
 * any instance's requests, so these are the addresses of all that serve. */
#include <stdio.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/cmd_cluster.h"
#include "tools/tidectl/cmd_instance.h"

static bool is_endpoint(const struct meta_row *row)
{
    return row->node.role == META_ROLE_COMPUTE && row->node.state == META_NODE_ACTIVE;
}

/* Nodes behind one access point advertise the same address. */
static bool is_repeated(const struct tool_view *view, const struct meta_row *row)
{
    const struct meta_row *before = NULL;

    while ((before = tool_view_next(view, META_TABLE_NODE, before)) != row) {
        if (is_endpoint(before) && bytes_equal(before->node.advertise, row->node.advertise))
            return true;
    }
    return false;
}

static const struct meta_row *next_endpoint(
    const struct tool_view *view, const struct meta_row *row)
{
    do
        row = tool_view_next(view, META_TABLE_NODE, row);
    while (row != NULL && (!is_endpoint(row) || is_repeated(view, row)));
    return row;
}

static int print_json(struct tool_meta *meta, const char *name, const char *ca_path)
{
    const struct meta_row *row = NULL;
    char *ca = NULL;
    size_t ca_bytes = 0;

    enum status status = tool_file_load(meta->tool, ca_path, &ca, &ca_bytes);
    if (status != STATUS_OK)
        return tool_fail(TOOL_FAILED, ca_path, NULL, "%s", status_text(status));
    struct json_value *object = json_make_object(), *endpoints = json_make_array();
    while ((row = next_endpoint(&meta->view, row)) != NULL)
        json_append_bytes(endpoints, row->node.advertise);
    json_put_text(object, "instance", name);
    json_put_bytes(object, "region", cmd_cluster_region_of(&meta->view));
    json_put(object, "endpoints", endpoints);
    json_put_bytes(object, "ca", bytes_make(ca, ca_bytes));
    tool_print_json(meta->tool, object);
    json_release(object);
    mem_free(meta->tool->mem, ca);
    return TOOL_DONE;
}

static void print_text(const struct tool_view *view, const char *name, const char *ca_path)
{
    struct bytes region = cmd_cluster_region_of(view);
    const struct meta_row *row = NULL;

    printf(
        "instance  %s\nregion    %.*s\n", name, (int)region.size_bytes, (const char *)region.base);
    while ((row = next_endpoint(view, row)) != NULL)
        printf("endpoint  %.*s\n", (int)row->node.advertise.size_bytes,
            (const char *)row->node.advertise.base);
    printf("ca        %s\n", ca_path);
}

int cmd_instance_endpoints(struct tool *tool, const struct tool_args *args)
{
    const char *name = args->words[0];
    struct tool_meta meta;
    char ca_path[TOOL_PATH_BYTES + 16];
    int code = tool_meta_open(tool, &meta);

    if (code == TOOL_DONE)
        code = tool_meta_look(&meta, "instance");
    if (code != TOOL_DONE)
        return code;
    if (tool_view_find(&meta.view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, name) == NULL)
        return tool_fail(TOOL_NOT_FOUND, "instance", "tidectl instance list shows all",
            "there is no instance %s", name);
    if (next_endpoint(&meta.view, NULL) == NULL)
        tool_say("note: no compute node serves now");
    (void)text_format(ca_path, sizeof(ca_path), "%s/ca.pem", meta.context.tls);
    if (tool->output == TOOL_JSON)
        return print_json(&meta, name, ca_path);
    print_text(&meta.view, name, ca_path);
    return TOOL_DONE;
}
