/* Lets tidectl link until the Apache source exists. That source replaces this file. */
#include "tools/tidectl/mirror/mirror_source.h"

struct mirror_source *mirror_apache_open(UNUSED struct tool *tool,
    UNUSED const struct mirror_apache_options *options, struct mirror_problem *problem)
{
    *problem = (struct mirror_problem){ TOOL_FAILED, "this build has no Apache source", "" };
    return NULL;
}
