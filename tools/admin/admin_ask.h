/* Questions and orders for the shards of an instance (net/proto/ask.h), through any compute node.
 * That node finds the owners, wakes the instance if it sleeps, and writes orders into the audit. */
#pragma once

#include "net/proto/ask.h"
#include "tools/admin/admin_meta.h"

struct admin_asked {
    struct ask_answer *answers; /* by shard number; they live until admin_ask_free() */
    uint32_t count;
};

/* Asks until the command's deadline; `meta` has a view. Returns ADMIN_DONE if the shards were
 * asked, whatever each said. `what` ("group billing") begins an error. */
int admin_ask(struct admin_meta *meta, const struct ask_request *request, const char *what,
    struct admin_asked *out);
/* The same, but tries the node `first` before the others. It may be NULL. */
int admin_ask_via(struct admin_meta *meta, const struct meta_node *first,
    const struct ask_request *request, const char *what, struct admin_asked *out);
/* Fails for the first shard that answered neither OK nor `fine`. */
int admin_ask_report(struct admin *admin, const struct ask_request *request,
    const struct admin_asked *asked, enum status fine, const char *what);
void admin_ask_free(struct admin_meta *meta, struct admin_asked *asked);
/* Returns the `turn`th of the compute nodes that serve, round and round, or NULL. */
const struct meta_node *admin_ask_node(const struct admin_view *view, uint32_t turn);
