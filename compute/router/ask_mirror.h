/* The checks of a mirror's request (net/proto/mirror.h) at the node that receives it from tidectl.
 * Only the view knows which topics are mirrors, and where their queues are. */
#pragma once

#include "compute/view/cluster_view.h"
#include "net/proto/ask.h"

/* Returns the refusals that net/proto/mirror.h names, or VERSION. Other verbs are OK. */
MUST_USE enum status ask_mirror_check(struct cluster_view *view,
    const struct view_instance *instance, const struct ask_request *request);
/* Whether this is one of the orders that a running mirror gives all the time. The audit leaves them
 * out: it has the command that made the topic a mirror, and each loss that was accepted. */
bool ask_mirror_is_routine(const struct ask_request *request);
