/* What `dev up` asks of a cluster whose processes run: the first instance, user, topic and group,
 * and whether a client reaches them. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "tools/dev/dev_settings.h"

struct dev_first {
    struct admin *admin;               /* in, borrowed */
    const struct dev_cluster *cluster; /* in, borrowed */
    uint64_t deadline_ns;              /* in */
    struct admin_meta meta;            /* private; zero at first */
};

/* Instance `default` (three copies where there are three storage nodes, else one), user `default`
 * with a new secret, topic `demo`, group `demo-group`; then client.json, which says that all this
 * is done. The default-* settings apply. Safe to repeat. An enum admin_code. */
int dev_first_make(struct dev_first *first, const struct dev_settings *settings);
/* Returns the enum meta_spare with which a new instance is created by default: off in a local
 * cluster that `is_single`, and otherwise unset. Precondition: `meta` has its view. */
uint8_t dev_first_spare_broker(const struct admin_meta *meta);
/* Waits until a client gets a route of that topic, by TLS and with client.json. `is_old`: an
 * operator may have deleted or changed what that file names; a refusal is an answer then, and is
 * said. An enum admin_code. */
int dev_first_reach(struct dev_first *first, bool is_old);
/* Tells the supervisor what the metadata service calls the nodes. Best effort. */
void dev_first_ids(struct dev_first *first);
/* Did `tidectl storage remove` give the node up? False also if metadata does not answer. */
bool dev_first_is_removed(struct dev_first *first, const struct dev_node *node);
/* `name`, unless it is NULL, is the cluster's region from now on; of one that `is_running`
 * it has to be that already. An enum admin_code. */
int dev_first_region(struct dev_first *first, const char *name, bool is_running);
