/* Core. Who is a member of a classic group: the verbs ASK_MEMBER_* of net/proto/member.h.
 *
 * The log has each member's client id and description. Its seats, and when each was last named, are
 * only in the owner's memory. A member leaves
 *
 *   - when it unregisters, unless a twin stays;
 *   - when its client closes a connection, and no other seat is named within MEMBER_CLOSED_MS;
 *   - when no gateway has named it for MEMBER_SILENT_MS.
 *
 * These times, and those of locks, run on a clock that only the sweep advances. It starts at 0 with
 * each owner, and stands still while the owner cannot hear renewals. So neither a failover nor a
 * pause nor a leap of the cluster's time ends a membership or a lock. The claims of a deleted group
 * end because no gateway renews them.
 *
 * Twins are consumers with the same client id. Addresses do not reveal them on one host or behind a
 * load balancer. But a client pulls through only one of its connections at a time,
 * which makes that seat active. So two seats that keep taking turns at being active are twins. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* For the members and locks of one shard. The second limit holds while the shard may not grow. */
#define CORE_MEMBER_BYTES_MAX            (32u << 20)
#define CORE_MEMBER_RESTRICTED_BYTES_MAX (2u << 20)

/* Ends the members and locks that have expired. Call it about once a second. */
void core_member_sweep(struct shard_core *core);
/* Writes the next members and locks again, before each step of a checkpoint. Returns true if more
 * are left, and the checkpoint has to wait for them. */
bool core_member_restate(struct shard_core *core, bool is_begin);

/* ---- for core_lock.c ------------------------------------------------------------------------- */

/* Writes a MEMBER or a LOCK record. */
void core_member_write(struct shard_core *core, struct record_claim claim);
/* Returns true if claims may take so much more memory. */
bool core_member_has_space(const struct shard_core *core, size_t more_bytes);
/* Ends a membership or a lock, and frees `claim`. */
void core_member_end(struct shard_core *core, const struct member_claim *claim);
