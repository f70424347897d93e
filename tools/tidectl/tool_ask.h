/* Questions and orders for the shards of an instance (net/proto/ask.h), through any compute node.
 * That node finds the owners, wakes the instance if it sleeps, and writes orders into the audit. */
#pragma once

#include "net/proto/ask.h"
#include "tools/tidectl/tool_meta.h"

struct tool_asked {
    struct ask_answer *answers; /* by shard number; they live until tool_ask_free() */
    uint32_t count;
};

/* An enum tool_exit: can this cluster be asked? If not, that was said. */
int tool_ask_check_format(const struct tool_meta *meta, const char *what);
/* Asks until the command's deadline; `meta` has a view. An enum tool_exit: TOOL_DONE if the shards
 * were asked, whatever each said. Else what is wrong was said of `what` ("group billing"). */
int tool_ask(struct tool_meta *meta, const struct ask_request *request, const char *what,
    struct tool_asked *out);
/* Says what is wrong with the first shard that answered neither OK nor `fine`. An enum
 * tool_exit. */
int tool_ask_report(const struct ask_request *request, const struct tool_asked *asked,
    enum status fine, const char *what);
void tool_ask_free(struct tool_meta *meta, struct tool_asked *asked);
/* Returns the `turn`th of the compute nodes that serve, round and round, or NULL. */
const struct meta_node *tool_ask_node(const struct tool_view *view, uint32_t turn);
