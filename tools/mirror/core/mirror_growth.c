/* See mirror_growth.h. */
#include "tools/mirror/core/mirror_growth.h"

#include "net/proto/growth.h"

void mirror_growth_take(struct meta_topic *copy, const struct meta_topic *source)
{
    copy->growth = source->growth;
    copy->uses = source->uses;
    copy->grown_ms = source->grown_ms;
    copy->initial_queue_count = source->initial_queue_count;
    copy->asked_queue_count = source->asked_queue_count;
    copy->open_queue_count = source->open_queue_count;
    copy->classic_queue_count = source->classic_queue_count;
    copy->retention_ms = source->retention_ms;
}

bool mirror_growth_differs(const struct meta_topic *copy, const struct meta_topic *source)
{
    return copy->growth != source->growth || (source->uses & ~copy->uses) != 0 ||
           (source->initial_queue_count != 0 &&
               copy->initial_queue_count != source->initial_queue_count) ||
           copy->asked_queue_count != source->asked_queue_count ||
           copy->open_queue_count != source->open_queue_count ||
           copy->classic_queue_count != source->classic_queue_count ||
           copy->retention_ms != source->retention_ms;
}

bool mirror_growth_remove(struct meta_topic *source)
{
    bool is_noticed = source->growth >= META_GROWTH_AUTO || source->retention_ms != 0 ||
                      source->classic_queue_count != 0;

    if (growth_type_can_grow(source->type) &&
        meta_topic_classic_queues(source) < source->queue_count)
        source->write_queue_count = meta_topic_classic_queues(source);
    mirror_growth_take(source, &(struct meta_topic){ 0 });
    return is_noticed;
}
