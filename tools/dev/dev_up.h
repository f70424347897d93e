/* `tidectl dev up`: make or resume a cluster, start it, wait until a send would succeed. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/dev/dev_cluster.h"

struct dev_up_result {
    char dir[ADMIN_PATH_BYTES]; /* absolute */
    int supervisor;             /* its process; 0 with --detach, or if the cluster ran already */
};

extern const struct admin_flag dev_up_flags[];

/* `program_dir` has tidectl and the programs of the three roles. After a success, the caller must
 * call dev_up_stay(), because signals may be blocked. */
int dev_up(struct admin *admin, const struct admin_args *args, const char *program_dir,
    struct dev_up_result *out);
/* Waits until result->supervisor, if there is one, has ended. A signal stops the cluster. */
void dev_up_stay(struct admin *admin, const struct dev_up_result *result);
/* Removes a cluster's directory with all in it. An enum admin_code. */
int dev_up_wipe(struct admin *admin, const char *dir);
/* Waits until nobody says "not ready" at `address`. False: `reason` (256 bytes) is the last word.
 */
bool dev_up_wait_ready(
    struct admin *admin, const char *address, uint64_t deadline_ns, char *reason);
