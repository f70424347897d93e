/* Core. Stores a large position (consumption.h) in a checkpoint. Its deliveries and lanes would not
 * fit into one part, and encoding them at once would stall the event loop. So the group's object
 * has none of them, and slices follow it: first the deliveries by offset, then the lanes by key.
 *
 * Other records come between the parts, and a slice shows its range as it is when it is written.
 * The loader applies a record only to the offsets and keys that it knows already, because a later
 * slice has the record's effect on the others. Stale deliveries come with the last slice.
 *
 * A slice, in varints unless said otherwise:
 *   kind:u8 from item... 0:u8 more:u8 [end]     It covers the range from `from` to before `end`.
 * An item begins with its flags:u8, which say which of the fields in brackets it has:
 *   a delivery  flags offset attempt visible_at [client:u64 renew_until receive:u64] [key:u64]
 *               [custody:u8]     `offset` is a step from the one before, or from `from`.
 *                                `visible_at` is a signed step, with its sign in the lowest bit.
 *   a lane      flags key:u64 [waiting from last-from] [attempt_id:u64 given:u8]
 * The last slice of lanes ends with is_ordered:u8 and the stale deliveries (custody_state.h). */
#pragma once

#include "compute/shard/core/state/consumption.h"

#define SLICE_ITEM_BYTES 62u /* encoded, at most */
#define SLICE_ITEMS_MAX  4096u

/* Returns an upper bound of the encoded size of a slice with so many items. */
size_t slice_bytes(const struct consumption *group, uint32_t item_max);
/* Writes the slice at *cursor, and moves the cursor behind it. After the last slice, its kind is
 * CONSUMPTION_NO_SLICE. Precondition: it is not that before. */
void slice_encode(struct writer *out, const struct consumption *group, uint32_t item_max,
    struct consumption_slice *cursor);
/* Loads the slice that the group is missing next. INVALID. */
MUST_USE enum status slice_decode(struct reader *in, struct consumption *group);
/* Records or slices were lost while the group was incomplete. It cannot tell which messages are
 * done, so it gets all of them again. */
void slice_give_up(struct consumption *group);
