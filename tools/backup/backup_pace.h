/* A limit on bytes a second for the copies of a backup or a restore, and a line now and then on how
 * far they are. */
#pragma once

#include "tools/admin/admin_progress.h"

#define BACKUP_RATE_DEFAULT (UINT64_C(64) << 20)

struct backup_pace {
    struct admin *admin;
    uint64_t rate;               /* bytes a second; 0: no limit */
    uint64_t bytes, block_count; /* so far */
    uint64_t block_total;        /* of all logs, copied now or before */
    uint64_t block_done;
    uint64_t block_known; /* not yet in block_done, but known to need no copy */
    uint64_t free_ns, said_ns;
    struct admin_progress progress; /* the caller ends it, before other output follows */
};

/* Of one call: small enough that a low rate is an even one. */
uint32_t backup_pace_step_bytes(const struct backup_pace *pace);
/* So much was copied: waits as long as it should have taken. */
void backup_pace_add(struct backup_pace *pace, uint64_t bytes, uint64_t block_count);
