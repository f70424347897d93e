/* See ask_mirror.h. */
#include "compute/router/ask_mirror.h"

#include "net/proto/mirror_retries.h"
#include "net/proto/mirror_timers.h"

static bool is_mirror_verb(uint16_t verb)
{
    return verb == ASK_MIRROR_CURSORS || verb == ASK_MIRROR_APPEND || verb == ASK_MIRROR_REPORT ||
           verb == ASK_MIRROR_POSITIONS || verb == ASK_MIRROR_TIMERS_COPY ||
           verb == ASK_MIRROR_FORGET || verb == ASK_MIRROR_HANDLED;
}

/* A holding queue may be in any shard. An unknown queue may be newer than this node's view, and the
 * mirror retries after NOT_FOUND. */
static enum status check_queue(const struct view_topic *topic, const struct view_instance *instance,
    uint32_t queue, uint32_t shard)
{
    if (mirror_queue_is_holding(topic->id, queue))
        return STATUS_OK;
    if (queue >= topic->queue_count)
        return queue < QUEUES_MAX ? STATUS_NOT_FOUND : STATUS_INVALID;
    return shard == view_topic_shard(topic, instance, queue) ? STATUS_OK : STATUS_INVALID;
}

static enum status check_append(struct cluster_view *view, const struct view_instance *instance,
    const struct ask_request *request)
{
    struct reader in = { request->bytes };
    struct mirror_append head;

    TRY(reader_copy(&in, &head, sizeof(head)));
    const struct view_topic *topic = cluster_view_topic_by_id(view, head.lane.topic);
    if (topic == NULL || topic->instance.value != request->instance.value)
        return STATUS_NOT_FOUND;
    if (topic->mirror == META_MIRROR_NONE && topic_owner_group(topic->id).value == 0)
        return STATUS_DENIED;
    if (head.lane.shard != request->shard)
        return STATUS_INVALID;
    TRY(check_queue(topic, instance, head.lane.queue, head.lane.shard));
    return instance->is_full && reader_left(&in) > 0 ? STATUS_FULL : STATUS_OK;
}

static enum status check_timers(struct cluster_view *view, const struct view_instance *instance,
    const struct ask_request *request)
{
    struct reader in = { request->bytes };
    struct mirror_timer_span span;
    struct mirror_timer_wish wish;
    struct mirror_timer event;
    struct bytes body;
    enum status status;

    TRY(reader_copy(&in, &span, sizeof(span)));
    for (uint32_t i = 0; i < span.topic_count; i++) {
        TRY(reader_copy(&in, &wish, sizeof(wish)));
        const struct view_topic *topic = cluster_view_topic_by_id(view, wish.topic);
        if (topic == NULL || topic->instance.value != request->instance.value)
            return STATUS_NOT_FOUND;
        if (topic->mirror == META_MIRROR_NONE && !topic_is_retry(topic->id))
            return STATUS_DENIED;
    }
    while ((status = mirror_timer_next(&in, &event, &body)) == STATUS_OK) {
        const struct view_topic *topic = cluster_view_topic_by_id(view, event.topic);

        if (event.kind != MIRROR_TIMER_WAITS)
            continue;
        if (topic == NULL)
            return STATUS_INVALID;
        TRY(check_queue(topic, instance, event.queue, request->shard));
        if (instance->is_full)
            return STATUS_FULL;
    }
    return status == STATUS_END ? STATUS_OK : status;
}

enum status ask_mirror_check(struct cluster_view *view, const struct view_instance *instance,
    const struct ask_request *request)
{
    if (is_mirror_verb(request->verb) && *cluster_view_format(view) < FORMAT_MIRROR)
        return STATUS_VERSION;
    if (request->verb == ASK_MIRROR_TIMERS_COPY)
        return check_timers(view, instance, request);
    return request->verb == ASK_MIRROR_APPEND ? check_append(view, instance, request) : STATUS_OK;
}

bool ask_mirror_is_routine(const struct ask_request *request)
{
    struct reader in = { request->bytes };
    struct mirror_append head;

    if (!is_mirror_verb(request->verb) || !request->note.is_sequel)
        return false;
    return request->verb != ASK_MIRROR_APPEND ||
           reader_copy(&in, &head, sizeof(head)) != STATUS_OK ||
           head.expected == MIRROR_NO_OFFSET || head.first <= head.expected;
}
