/* Core. The part of a reset that concerns one queue of resent copies (resent_queue.h).
 *
 * A reset delivers each message once, so it cannot simply rewind such a queue. A copy stays only if
 * the group has not finished it, it was resent at or after the reset's time, and the reset does not
 * replay its original. All other copies end.
 *
 * A position can only skip the front of a queue. If a copy that ends lies behind one that stays,
 * the copies that stay are appended again, in their order, and the position skips all old ones. */
#pragma once

#include "compute/shard/core/admin/resent_trace.h"

/* Whether the reset delivers the message at that place again. */
typedef bool (*resent_reset_replays)(struct search_place original, const void *context);

struct resent_reset {
    uint64_t kept_count; /* out: copies that stay */

    /* private */
    struct topic_id topic;
    uint32_t queue;
    struct group_id group;
    uint64_t first, end; /* the offsets that are looked at */
    uint64_t first_kept;
    uint8_t *kept; /* a bit for each of these offsets; in the work's arena */
    uint64_t planned_to, copied_to;
    bool is_tracing;
    struct resent_trace trace;
};

/* Copies before the offset `from` end in any case. NULL: the work's arena is used up. */
struct resent_reset *resent_reset_create(
    struct ask_work *work, const struct consumption *group, uint64_t from);
/* Finds the copies that stay, and writes nothing. AGAIN; UNAVAILABLE. */
MUST_USE enum status resent_reset_plan(struct shard_core *core, struct ask_work *work,
    struct resent_reset *reset, resent_reset_replays replays, const void *context);
/* After the plan: whether copies have to be appended again. */
bool resent_reset_needs_space(const struct resent_reset *reset);
/* Appends them. With any status but AGAIN, *position is where the group has to go on; after a
 * failure, no copy from there on has been appended yet. */
MUST_USE enum status resent_reset_apply(
    struct shard_core *core, struct ask_work *work, struct resent_reset *reset, uint64_t *position);
