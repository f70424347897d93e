/* See mirror_layout.h. */
#include "tools/mirror/core/mirror_layout.h"

#include "base/text.h"
#include "net/proto/layout.h"

/* One entry of a queue map. */
struct stretch {
    struct bytes broker;
    uint32_t count;
};

/* Takes the first entry off `map`. Returns false at the end, and for a malformed entry. */
static bool stretch_next(struct bytes *map, struct stretch *out)
{
    size_t end = 0, number_at = 0;
    uint64_t count;

    for (; end < map->size_bytes && map->base[end] != ','; end++) {
        if (map->base[end] == ':')
            number_at = end + 1;
    }
    if (end == number_at ||
        text_parse_u64(bytes_make(map->base + number_at, end - number_at), &count) != STATUS_OK ||
        count > QUEUES_MAX)
        return false;
    out->broker = bytes_make(map->base, number_at == 0 ? 0 : number_at - 1);
    out->count = (uint32_t)count;
    *map = bytes_after(*map, u64_min(end + 1, map->size_bytes));
    return true;
}

bool mirror_layout_map(const struct mirror_topic *topic, char *out)
{
    size_t used_bytes = 0;

    out[0] = 0;
    for (uint32_t first = 0, end = 0; first < topic->queue_count; first = end) {
        struct bytes broker = topic->queues[first].broker;
        bool has_name = broker.size_bytes > 0;

        for (; end < topic->queue_count && bytes_equal(topic->queues[end].broker, broker); end++) {
            if (topic->queues[end].id != end - first)
                return false;
        }
        if (has_name && memchr(broker.base, ',', broker.size_bytes) != NULL)
            return false;
        if (!text_format(out + used_bytes, MIRROR_MAP_BYTES - used_bytes, "%s%.*s%s%u",
                first == 0 ? "" : ",", (int)broker.size_bytes,
                has_name ? (const char *)broker.base : "", has_name ? ":" : "", end - first))
            return false;
        used_bytes = strlen(out);
    }
    return true;
}

bool mirror_layout_place(struct bytes map, const struct mirror_queue *queue, uint32_t *out)
{
    struct stretch stretch;

    for (uint32_t first = 0; stretch_next(&map, &stretch); first += stretch.count) {
        if (bytes_equal(stretch.broker, queue->broker) && queue->id < stretch.count) {
            *out = first + queue->id;
            return true;
        }
    }
    return false;
}

bool mirror_layout_origin(struct bytes map, uint32_t place, struct bytes *broker, uint32_t *id)
{
    struct stretch stretch;

    for (; stretch_next(&map, &stretch); place -= stretch.count) {
        if (place < stretch.count) {
            *broker = stretch.broker;
            *id = place;
            return true;
        }
    }
    return false;
}

bool mirror_layout_next_broker(struct bytes *map, struct bytes *broker)
{
    struct stretch stretch;

    if (!stretch_next(map, &stretch))
        return false;
    *broker = stretch.broker;
    return true;
}

uint32_t mirror_layout_copied_queues(const struct meta_topic *row)
{
    struct bytes map = row->mirror_queues;
    struct stretch stretch;
    uint32_t count = 0;

    while (stretch_next(&map, &stretch))
        count += stretch.count;
    return count != 0 && count < row->queue_count ? count : row->queue_count;
}

/* A broker that is down disappears from the name server with all its queues. That is an outage,
 * while any other difference from the stored map is a change. */
static enum mirror_verdict map_compare(const struct mirror_topic *topic, struct bytes map)
{
    bool is_any_missing = false;
    struct stretch stretch;
    uint32_t known_count = 0;

    if (map.size_bytes == 0)
        return MIRROR_QUEUES_CHANGED;
    while (stretch_next(&map, &stretch)) {
        uint32_t count = 0;

        for (uint32_t i = 0; i < topic->queue_count; i++)
            count += topic->queues[i].id < stretch.count &&
                     bytes_equal(topic->queues[i].broker, stretch.broker);
        if (count != 0 && count != stretch.count)
            return MIRROR_QUEUES_CHANGED;
        is_any_missing = is_any_missing || count == 0;
        known_count += count;
    }
    if (map.size_bytes > 0)
        return MIRROR_QUEUES_CHANGED;
    if (is_any_missing)
        return MIRROR_BROKER_MISSING;
    return known_count == topic->queue_count ? MIRROR_RESUMABLE : MIRROR_QUEUES_ADDED;
}

enum mirror_verdict mirror_layout_verdict(const struct mirror_facts *facts)
{
    const struct meta_topic *row = facts->row;

    if (row != NULL && row->mirror != META_MIRROR_NONE) {
        if (!bytes_equal(row->mirror_source, facts->identity))
            return MIRROR_OTHER_SOURCE;
        if (facts->source == NULL)
            return facts->has_silent_brokers ? MIRROR_BROKER_MISSING : MIRROR_GONE;
        return map_compare(facts->source, row->mirror_queues);
    }
    if (facts->source == NULL)
        return MIRROR_GONE;
    if (!facts->is_allowed)
        return MIRROR_NOT_ALLOWED;
    if (row != NULL && facts->has_messages)
        return MIRROR_HAS_MESSAGES;
    if (facts->has_silent_brokers)
        return MIRROR_MAP_UNKNOWN;
    if (row == NULL)
        return MIRROR_NEW;
    return row->queue_count == facts->source->queue_count ? MIRROR_EMPTY : MIRROR_OTHER_SHAPE;
}

struct mirror_lane mirror_layout_topic_lane(
    const struct meta_topic *row, uint32_t shard_count, uint32_t place, uint64_t key)
{
    return (struct mirror_lane){ row->id, key, place,
        layout_shard(layout_of_topic(row, shard_count), place) };
}

struct mirror_lane mirror_layout_group_lane(
    const struct mirror_topic *topic, struct group_id group, uint32_t shard_count, uint32_t index)
{
    uint32_t shard = layout_spread(index, shard_count);

    return (
        struct mirror_lane){ topic->kind == MIRROR_DEAD ? topic_dead(group) : topic_retry(group),
        topic->queues[index].key, shard, shard };
}

bool mirror_layout_is_deferred(
    const struct mirror_topic *topic, bool is_tidemq, uint32_t shard_count)
{
    return topic->kind == MIRROR_RETRY && (!is_tidemq || topic->queue_count > shard_count);
}
