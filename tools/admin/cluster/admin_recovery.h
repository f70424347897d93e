/* `meta recover` and `meta recover-quorum`. The tool chooses a voter and carries to it what the
 * storage nodes hold. That voter does the work, and has the guards (meta/voters/recover.h). */
#pragma once

#include "tools/admin/admin_voters.h"

#define ADMIN_RECOVERY_ASKED_MAX  4096u
#define ADMIN_RECOVERY_SILENT_MAX 256u

struct admin_recovery { /* zeroed but for the inputs */
    /* in: all is borrowed */
    struct admin_meta *meta;     /* open */
    bool is_alone;               /* the kept node continues as the only voter: recover-quorum */
    bool is_forced;              /* --force */
    const char *wanted;          /* the name of the node to keep; NULL: the one that lacks least */
    const char *const *storages; /* HOST:PORT of storage nodes that the cluster has forgotten */
    unsigned storage_count;

    /* out */
    const struct voters_member *kept; /* NULL: no recovery is needed; never with `is_alone` */
    struct witness_outcome outcome;   /* lives as long as `meta` */

    /* private */
    struct voters_list list;
    struct witness_answer standings[VOTERS_LISTED_MAX];
    struct witness_order order;
    struct writer holdings;
    struct uuid asked[ADMIN_RECOVERY_ASKED_MAX]; /* storage nodes */
    uint32_t asked_count;
    struct uuid silent[ADMIN_RECOVERY_SILENT_MAX]; /* those that did not answer in the plan */
    uint32_t silent_count;
    bool is_contested; /* a storage node is paused for the recovery at another node */
};

/* Chooses the node to keep, and reports what a recovery would do. Changes nothing. With `is_alone`,
 * it fails with ADMIN_CONFLICT while a majority of the voters answers. */
MUST_USE int admin_recovery_plan(struct admin_recovery *run);
/* Recovers. Precondition: admin_recovery_plan() has succeeded and has set `kept`. */
MUST_USE int admin_recovery_apply(struct admin_recovery *run);
void admin_recovery_deinit(struct admin_recovery *run);

/* "recovered", "gone" or "note". */
const char *admin_recovery_kind(enum witness_item_kind kind);
struct json_value *admin_recovery_json(const struct admin_recovery *run, const char *outcome);
