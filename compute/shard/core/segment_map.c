/* A sorted array: a shard has few segments. */
#include "compute/shard/core/segment_map.h"

#include "base/array.h"

void segment_map_init(struct segment_map *map, struct mem *mem)
{
    *map = (struct segment_map){ .mem = mem };
}

void segment_map_deinit(struct segment_map *map)
{
    mem_free(map->mem, map->segments);
    *map = (struct segment_map){ .mem = map->mem };
}

static void remove_at(struct segment_map *map, uint32_t i)
{
    ARRAY_REMOVE(map->segments, map->count, i);
}

enum status segment_map_put(struct segment_map *map, const struct meta_segment *row)
{
    struct log_segment *last = segment_map_last(map);

    /* Rows come in order: of hundreds at once none is looked for. */
    for (uint32_t i = last == NULL || row->id.seq > last->row.id.seq ? 0 : map->count; i > 0; i--) {
        if (!segment_equal(map->segments[i - 1].row.id, row->id))
            continue;
        map->segments[i - 1].row = *row;
        if (row->state == META_SEGMENT_TRIMMED)
            remove_at(map, i - 1);
        return STATUS_OK;
    }
    if (row->state == META_SEGMENT_TRIMMED)
        return STATUS_OK;
    if (row->replica_count == 0 || row->replica_count > REPLICAS_MAX)
        return STATUS_CORRUPT;
    if (last != NULL &&
        (last->row.state != META_SEGMENT_SEALED || last->row.base + last->row.length != row->base))
        return STATUS_CORRUPT;
    ARRAY_GROW(map->mem, map->segments, map->count, map->capacity, 8);
    map->segments[map->count++] = (struct log_segment){ .row = *row };
    return STATUS_OK;
}

struct log_segment *segment_map_find(const struct segment_map *map, uint64_t position)
{
    uint32_t low = BISECT(i, 0, map->count, map->segments[i].row.base <= position);

    if (low == 0)
        return NULL;
    struct log_segment *segment = &map->segments[low - 1];
    if (segment->row.state == META_SEGMENT_SEALED &&
        position - segment->row.base >= segment->row.length)
        return NULL;
    return segment;
}

struct log_segment *segment_map_last(const struct segment_map *map)
{
    return map->count == 0 ? NULL : &map->segments[map->count - 1];
}

void segment_map_trim(struct segment_map *map, uint64_t position)
{
    while (map->count > 0 && map->segments[0].row.state == META_SEGMENT_SEALED &&
           map->segments[0].row.base + map->segments[0].row.length <= position)
        remove_at(map, 0);
}
