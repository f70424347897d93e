/* tidectl mirror plan: shows what `mirror run` would do. It only reads, on both sides. */
#include "tools/tidectl/cmd/mirror/cmd_mirror.h"

const struct tool_flag cmd_mirror_plan_flags[] = { MIRROR_TOPIC_FLAG, MIRROR_FROM_FLAGS, { 0 } };

int cmd_mirror_plan(struct tool *tool, const struct tool_args *args)
{
    const struct mirror_selection selection = mirror_from_selection(args);
    struct mirror_catalog catalog = { 0 };
    struct mirror_problem problem;
    struct mirror_from from;
    int code = mirror_from_open(tool, args, true, false, &from);

    if (code != TOOL_DONE)
        return code;
    if (!from.source->ops->catalog(from.source, &selection, &catalog, &problem))
        return tool_fail(problem.code, "source", problem.hint, "%s", problem.why);
    for (uint32_t i = 0; i < catalog.topic_count; i++)
        tool_say("%.*s", (int)catalog.topics[i].name.size_bytes, catalog.topics[i].name.base);
    return TOOL_DONE;
}
