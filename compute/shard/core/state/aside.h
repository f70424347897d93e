/* Core. How far each live filter has examined the messages of one group and queue that wait for a
 * filter. None of this is in the log: a new owner examines them again.
 *
 * A receive that meets a message for another filter must not meet it again and again. If the
 * message was never delivered by a concurrent group, it is in consumption.waiting. Otherwise its
 * delivery, or its lane, is set aside: it leaves the heap or list from which receives take, and
 * joins the end of `items`. Any change by the fold puts it back. Each filter goes through both
 * collections once, with a cursor of its own. */
#pragma once

#include "base/heap.h"
#include "compute/shard/core/state/filter_set.h"

struct order_lane;
struct unacked;

struct aside_item {
    struct aside_item *prev, *next;
    struct unacked *entry; /* one of these two; borrowed */
    struct order_lane *lane;
};

struct aside_cursor {
    uint64_t serial;         /* of the filter that it is for */
    struct aside_item *seen; /* the last item that was examined; NULL: none */
    /* Waiting offsets below `offset` were examined. The others lie in blocks from `position` on. */
    uint64_t offset, position;
};

struct aside {
    struct aside_item *items; /* owned, oldest first */
    struct heap entries;      /* the deliveries among them, by the time they became visible */
    struct aside_cursor cursors[FILTER_SET_MAX]; /* by live_filter.slot */
};

struct aside *aside_create(struct mem *mem);
void aside_destroy(struct aside *aside); /* NULL is fine */
struct aside_item *aside_add(struct aside *aside, struct unacked *entry, struct order_lane *lane);
void aside_remove(struct aside *aside, struct aside_item *item);
/* The filter's cursor. It begins anew if the filter's serial has changed. */
struct aside_cursor *aside_cursor(struct aside *aside, const struct live_filter *filter);

/* The first item that was not examined with this cursor, or NULL. */
static inline struct aside_item *aside_next(
    const struct aside *aside, const struct aside_cursor *cursor)
{
    return cursor->seen == NULL ? aside->items : cursor->seen->next;
}
