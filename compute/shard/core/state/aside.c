/* See aside.h. */
#include "compute/shard/core/state/aside.h"

#include "base/list.h"

struct aside *aside_create(struct mem *mem)
{
    struct aside *aside = (struct aside *)mem_alloc(mem, sizeof(*aside));

    heap_init(&aside->entries, mem);
    return aside;
}

void aside_destroy(struct aside *aside)
{
    if (aside == NULL)
        return;
    struct mem *mem = aside->entries.mem;
    for (struct aside_item *item = aside->items, *next; item != NULL; item = next) {
        next = item->next;
        mem_free(mem, item);
    }
    heap_deinit(&aside->entries);
    mem_free(mem, aside);
}

struct aside_item *aside_add(struct aside *aside, struct unacked *entry, struct order_lane *lane)
{
    struct aside_item *item = (struct aside_item *)mem_alloc(aside->entries.mem, sizeof(*item));

    item->entry = entry;
    item->lane = lane;
    DL_APPEND(aside->items, item);
    return item;
}

void aside_remove(struct aside *aside, struct aside_item *item)
{
    for (uint32_t i = 0; i < FILTER_SET_MAX; i++) {
        if (aside->cursors[i].seen == item)
            aside->cursors[i].seen = item == aside->items ? NULL : item->prev;
    }
    DL_DELETE(aside->items, item);
    mem_free(aside->entries.mem, item);
}

struct aside_cursor *aside_cursor(struct aside *aside, const struct live_filter *filter)
{
    struct aside_cursor *cursor = &aside->cursors[filter->slot];

    if (cursor->serial != filter->serial)
        *cursor = (struct aside_cursor){ .serial = filter->serial };
    return cursor;
}
