/* tidectl cluster region: shows it, or names it. */
#include <stdio.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/cmd_cluster.h"

struct bytes cmd_cluster_region_of(const struct tool_view *view)
{
    const struct meta_row *row = tool_view_next(view, META_TABLE_CLUSTER, NULL);

    return row == NULL ? BYTES_LITERAL(META_REGION_DEFAULT) : meta_cluster_region(&row->cluster);
}

int cmd_cluster_region_command(const char *name, struct meta_command *out)
{
    if (name[0] == 0 || strlen(name) > NAME_BYTES_MAX)
        return tool_fail(TOOL_USAGE, "region", "such as local or cn-hangzhou",
            "a region's name has 1 to %d characters", NAME_BYTES_MAX);
    *out = (struct meta_command){ .type = META_CLUSTER_REGION,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .region = bytes_from_text(name) } } };
    return TOOL_DONE;
}

static struct json_value *region_json(struct bytes region)
{
    struct json_value *object = json_make_object();

    json_put_bytes(object, "region", region);
    return object;
}

static struct json_value *row_json(const struct meta_row *row)
{
    return region_json(meta_cluster_region(&row->cluster));
}

static int change(struct tool_meta *meta, const char *name)
{
    struct meta_command command;
    char what[NAME_BYTES_MAX + 16];
    int code = cmd_cluster_region_command(name, &command);

    if (code != TOOL_DONE)
        return code;
    (void)text_format(what, sizeof(what), "region %s", name);
    return tool_meta_change(meta, &command, what, "set", row_json);
}

int cmd_cluster_region(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    int code = tool_meta_open(tool, &meta);

    if (code != TOOL_DONE)
        return code;
    if (args->word_count > 0)
        return change(&meta, args->words[0]);
    code = tool_meta_look(&meta, "cluster");
    if (code != TOOL_DONE)
        return code;
    struct bytes region = cmd_cluster_region_of(&meta.view);
    if (tool->output == TOOL_JSON)
        tool_print_json(tool, region_json(region));
    else
        printf("%.*s\n", (int)region.size_bytes, (const char *)region.base);
    return TOOL_DONE;
}
