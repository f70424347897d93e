/* Rewrites the finding of a lost node while a newcomer waits for its name. */
#include "meta/health/core/health_private.h"
#include "net/proto/replacement.h"

void health_say_replacement(struct health_judge *judge, const struct health_node *node)
{
    if (node == NULL || node->replacement == REPLACEMENT_NONE || node->is_blocked)
        return;
    const char *role = node->row.role == META_ROLE_META ? "meta" : "storage";

    SAY(judge->finding->problem,
        "This node is silent, and a node with an empty data directory waits to take its name.%s",
        node->replacement == REPLACEMENT_UNSAFE ? " The other nodes may lack some of its messages."
        : node->replacement == REPLACEMENT_QUEUED ? " Another node is being replaced first."
                                                  : "");
    ADVISE(judge, "%s",
        node->replacement == REPLACEMENT_UNSAFE
            ? "Start the other nodes that are down, or mount the old disk again. Remove this node "
              "only if that is impossible. Its messages may then be lost."
            : "If the old disk is only not mounted, mount it and restart the node. If it is lost, "
              "remove the old node. On Kubernetes, a pod with a new claim does that by itself.");
    COMMAND(judge, "tidectl %s remove %.*s --dry-run", role, TEXT(node->row.name));
}
