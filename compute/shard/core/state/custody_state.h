/* Core. The part of a group's state that says who has its deliveries: the custody of each delivery,
 * and the stale deliveries of its lanes (order.h). This file folds and stores it.
 *
 * In a checkpoint it follows the group's object, in varints unless said otherwise:
 *   count (index custody:u8)...   The index counts the group's deliveries, as a step from the one
 *                                 before. The high four bits of `custody` are its trial count.
 *   count (key:u64 offset attempt visible_at client:u64 [renew_until receive:u64])... */
#pragma once

#include "compute/shard/core/state/order.h"

#define CUSTODY_TRIALS_MAX  3u /* of one message; more than one only if a trial was disturbed */
#define CUSTODY_ENTRY_BYTES 4u
#define CUSTODY_STALE_BYTES (8u + CONSUMPTION_ENTRY_BYTES)

static_assert(CUSTODY_STALE_BYTES <= CONSUMPTION_ENTRY_BYTES + ORDER_ENTRY_BYTES,
    "a stale delivery needs no more space than the delivery that it counts as");

/* The folds of a CUSTODY, and of a RENEW as far as it names stale deliveries. Entries that name
 * nothing are ignored. */
void custody_state_fold(struct consumption *group, const struct record_consume *record);
void custody_state_renew(struct consumption *group, const struct record_consume *record);
/* Does what consumption_reset() does, but the lanes keep their stale deliveries. */
void custody_state_reset(struct consumption *group, uint64_t offset, uint64_t now_ms);

/* Returns a delivery's custody and trial count as they are stored. */
uint8_t custody_state_byte(const struct unacked *entry);
/* INVALID: the byte is 0 or unknown, or the delivery has one. */
MUST_USE enum status custody_state_restore(
    struct consumption *group, struct unacked *entry, uint8_t byte);
/* These store only the second list. */
void custody_state_stale_encode(struct writer *out, const struct consumption *group);
MUST_USE enum status custody_state_stale_decode(struct reader *in, struct consumption *group);

/* Returns true if the group's object has nothing to store. A large position's slices have all. */
bool custody_state_is_empty(const struct consumption *group);
size_t custody_state_bytes(const struct consumption *group); /* upper bound of the encoded size */
void custody_state_encode(struct writer *out, const struct consumption *group);
/* Precondition: `group` has its deliveries and lanes. */
MUST_USE enum status custody_state_decode(struct reader *in, struct consumption *group);
