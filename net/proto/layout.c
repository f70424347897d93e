/* See layout.h. */
#include "net/proto/layout.h"

#include "base/checksum.h"

uint32_t layout_rank(struct layout layout, uint32_t queue)
{
    return queue / layout.span;
}

uint32_t layout_queue(struct layout layout, uint32_t shard, uint32_t rank)
{
    if (shard >= layout.span)
        return UINT32_MAX;
    uint32_t first = shard >= layout.base ? shard - layout.base : shard + layout.span - layout.base;
    return (uint32_t)u64_min(first + (uint64_t)rank * layout.span, UINT32_MAX);
}

uint32_t layout_next_queue(struct layout layout, uint32_t queue)
{
    return (uint32_t)u64_min((uint64_t)queue + layout.span, UINT32_MAX);
}

uint32_t layout_count_queues(struct layout layout, uint32_t shard, uint32_t end)
{
    uint32_t first = layout_queue(layout, shard, 0);

    return first >= end ? 0 : (end - 1 - first) / layout.span + 1;
}

uint32_t layout_used_count(struct layout layout)
{
    return (uint32_t)u64_min(layout.queue_count, layout.span);
}

uint32_t layout_used_shard(struct layout layout, uint32_t index)
{
    ASSERT(index < layout_used_count(layout));
    return layout_shard(layout, index);
}

uint32_t layout_lite_home(struct bytes name, uint32_t span)
{
    return layout_spread(checksum_xxh3(name), span);
}

uint32_t layout_member_shard(struct group_id group, uint32_t shard_count)
{
    return layout_spread(group.value, shard_count);
}

uint32_t layout_spread(uint64_t key, uint32_t shard_count)
{
    ASSERT(shard_count > 0);
    return (uint32_t)(key % shard_count);
}
