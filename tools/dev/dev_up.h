/* `tidectl dev up`: make or resume a cluster, start it, wait until a send would succeed. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/dev/dev_cluster.h"

int dev_up(struct admin *admin, const struct admin_args *args);
/* Removes a cluster's directory with all in it. An enum admin_code. */
int dev_up_wipe(const char *dir);
/* Waits until nobody says "not ready" at `address`. False: `reason` (256 bytes) is the last word.
 */
bool dev_up_wait_ready(
    struct admin *admin, const char *address, uint64_t deadline_ns, char *reason);
