/* When the cluster's format rises. There is no way back to a version that does not read it, so from
 * format 9 on it takes an operator's word (META_CLUSTER_FINALIZE), unless `finalize` is `auto`. Up
 * to 8 the leader raises it by itself, as the versions of those formats do.
 *
 * Either way every node must have read the format for a while: longer than a node can be down, to
 * come back in another version, without being missed. The leader checks that before the entry is
 * made. So until the format rises the log holds nothing that the version before cannot read. */
#pragma once

#include "meta/lease.h"
#include "meta/state/command.h"
#include "meta/state/store/store.h"

struct upgrade {
    struct env *env;           /* in */
    struct store *store;       /* in: borrowed */
    const struct lease *lease; /* in: borrowed */
    uint64_t steady_ns;        /* in: the while */
    bool is_auto;              /* in */

    /* out: 0 unless this voter leads */
    uint64_t common_format; /* the last that every node reads */
    uint64_t newest_format; /* ... and that any node reads */

    /* private */
    bool is_leading;
    uint32_t said_format; /* the cluster's, as the log lines have it */
    uint64_t since_ns;    /* common_format has been what it is */
};

/* NULL, or what is wrong with the setting `finalize`. */
const char *upgrade_check(const char *finalize);
/* This voter takes up the leader's duties, or ends them. */
void upgrade_start(struct upgrade *upgrade);
void upgrade_stop(struct upgrade *upgrade);
/* At each of the leader's turns. True: the format rises by itself, with the command in *out. */
bool upgrade_look(struct upgrade *upgrade, struct meta_command *out);
/* Checks a META_CLUSTER_FINALIZE; one without a format gets the newest that any node reads.
 * CONFLICT: *why names the node that is older or away. AGAIN: the while is not over. NOT_LEADER. */
MUST_USE enum status upgrade_prepare(struct upgrade *upgrade, struct meta_command *command,
    struct command_scratch *scratch, const char **why);
/* The outcome of any command that this voter proposed. */
void upgrade_on_decided(
    struct upgrade *upgrade, const struct meta_command *command, enum status status);
