/* tidectl storage scrub, and what other commands want to know of a storage node's disk. */
#pragma once

#include "net/proto/disk.h"
#include "tools/admin/admin_command.h"
#include "tools/admin/admin_meta.h"

extern const struct admin_flag cmd_storage_scrub_flags[];

int cmd_storage_scrub(struct admin *admin, const struct admin_args *args);
/* Asks a storage node of the view: a failed disk, bad blocks, short copies, the last scrub.
 * VERSION: it is of a version before format 9. Others: it is not there. */
MUST_USE enum status cmd_storage_state(
    struct admin_meta *meta, const struct meta_node *node, struct disk_state *out);
