/* What a new cluster gets before it is ready: instance, user, topic and group; and whether a client
 * reaches them. */
#pragma once

#include "tools/tidectl/dev/dev_cluster.h"

/* Instance `default` (three copies where there are three storage nodes, else one), user `default`
 * with a new secret, topic `demo` of 8 queues, group `demo-group`; then client.json, which says
 * that all this is done. Safe to repeat. An enum tool_exit. */
int dev_first_make(struct tool *tool, const struct dev_cluster *cluster, uint64_t deadline_ns);
/* Waits until a client gets a route of that topic, by TLS and with client.json. `is_old`: an
 * operator may have deleted or changed what that file names; a refusal is an answer then, and is
 * said. An enum tool_exit. */
int dev_first_reach(
    struct tool *tool, const struct dev_cluster *cluster, bool is_old, uint64_t deadline_ns);
/* Tells the supervisor what the metadata service calls the nodes. Best effort. */
void dev_first_ids(struct tool *tool, const struct dev_cluster *cluster, uint64_t deadline_ns);
/* What --region says, if it is given, is the cluster's region from now on; of one that `is_running`
 * it has to be that already. An enum tool_exit. */
int dev_first_region(struct tool *tool, const struct tool_args *args,
    const struct dev_cluster *cluster, bool is_running, uint64_t deadline_ns);
