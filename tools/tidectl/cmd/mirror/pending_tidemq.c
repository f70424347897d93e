/* Lets tidectl link until the TideMQ source exists. That source replaces this file. */
#include "tools/tidectl/mirror/mirror_source.h"

struct mirror_source *mirror_tidemq_open(
    UNUSED struct tool_meta *cluster, UNUSED const char *instance, struct mirror_problem *problem)
{
    *problem = (struct mirror_problem){ TOOL_FAILED, "this build has no TideMQ source", "" };
    return NULL;
}
