/* The tracks and flows of a copy. See mirror_copy.h. */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "tools/mirror/mirror_catalog.h"
#include "tools/mirror/mirror_copy_private.h"
#include "tools/mirror/mirror_problem.h"

#define LANE_KEY_BYTES offsetof(struct mirror_lane, queue) /* the topic and the key */

uint64_t mirror_copy_now_ms(const struct mirror_copy *copy)
{
    return env_now_ns(copy->env) / MIRROR_NS_PER_MS + 1;
}

bool mirror_copy_awaits_origin(
    const struct mirror_copy *copy, struct bytes name, struct topic_id id)
{
    const struct mirror_picture *picture = copy->picture;
    const struct mirror_track *track;

    if (picture == NULL)
        return true;
    const struct mirror_catalog *catalog = &picture->catalog;
    const struct mirror_topic *found = (const struct mirror_topic *)mirror_catalog_find(
        name, catalog->topics, catalog->topic_count, sizeof(*found));
    if (found == NULL || (id.value != 0 && id.value != found->settings.id.value))
        return id.value != 0 && id.value < TOPIC_RETRY_BIT && id.value >= catalog->known_ids[0];
    const struct mirror_picture_topic *topic = &picture->topics[found - catalog->topics];
    if (topic->kind != MIRROR_TOPIC || mirror_picture_is_switched(topic))
        return false;
    HASH_FIND(hh, copy->tracks, name.base, (unsigned)name.size_bytes, track);
    return topic->verdict == MIRROR_REPLACED ||
           (topic->verdict == MIRROR_NEW && (track == NULL || !track->is_stopped));
}

static bool on_awaits_origin(const void *context, struct bytes name, struct topic_id id)
{
    return mirror_copy_awaits_origin((const struct mirror_copy *)context, name, id);
}

void mirror_copy_init(struct mirror_copy *copy, struct mirror_source *source,
    struct mirror_target *target, const char *name, uint64_t bytes_per_s)
{
    ASSERT(name[0] != 0); /* an empty name gives the leases back */
    *copy =
        (struct mirror_copy){ .source = source, .target = target, .env = target->meta->admin->env };
    env_secret(copy->env, &copy->runner.id, sizeof(copy->runner.id));
    copy->runner.id |= 1;
    (void)text_copy(copy->runner.name, sizeof(copy->runner.name), bytes_from_text(name));
    source->awaits_origin = on_awaits_origin;
    source->origin_context = copy;
    mirror_rate_init(&copy->rate, bytes_per_s, mirror_copy_now_ms(copy));
    mirror_copy_report_start(copy);
}

void mirror_copy_end(struct mirror_copy *copy)
{
    copy->is_ending = true;
    for (struct mirror_flow *flow = copy->flows; flow != NULL;
        flow = (struct mirror_flow *)flow->hh.next)
        mirror_copy_read_cancel(flow);
}

bool mirror_copy_is_busy(const struct mirror_copy *copy)
{
    return copy->held_bytes > 0 || copy->reports != NULL;
}

void mirror_copy_deinit(struct mirror_copy *copy)
{
    mirror_copy_end(copy);
    while (copy->tracks != NULL)
        mirror_copy_track_remove(copy, copy->tracks);
    ASSERT(copy->flows == NULL);
    ASSERT(copy->held_bytes == 0);
    ASSERT(copy->reserved_bytes == 0);
    env_timer_stop(copy->env, &copy->rate_timer);
    mirror_copy_report_stop(copy);
    copy->source->awaits_origin = NULL;
}

void mirror_copy_tell(struct mirror_copy *copy, struct mirror_problem **kept,
    const struct mirror_problem *problem, const char *what)
{
    if (problem == NULL) {
        mem_free(copy->env->mem, *kept);
        *kept = NULL;
        return;
    }
    if (*kept == NULL)
        *kept = (struct mirror_problem *)mem_alloc(copy->env->mem, sizeof(**kept));
    if (strcmp((*kept)->why, problem->why) != 0)
        mirror_problem_warn(copy->target->meta->admin, problem, what);
    **kept = *problem;
}

/* ---- flows ----------------------------------------------------------------------------------- */

struct mirror_flow *mirror_copy_flow_find(
    const struct mirror_copy *copy, const struct mirror_lane *lane)
{
    struct mirror_flow *flow;

    HASH_FIND(hh, copy->flows, lane, LANE_KEY_BYTES, flow);
    return flow;
}

struct mirror_flow *mirror_copy_flow_add(
    struct mirror_copy *copy, struct mirror_track *track, const struct mirror_picture_lane *lane)
{
    struct mirror_flow *flow = (struct mirror_flow *)mem_alloc(copy->env->mem, sizeof(*flow));
    const struct mirror_cursor *cursor = lane->cursor;

    ASSERT(lane->lane.topic.value != 0);
    ASSERT(mirror_copy_flow_find(copy, &lane->lane) == NULL);
    flow->copy = copy;
    flow->track = track;
    flow->lane = lane->lane;
    if (cursor != NULL) {
        flow->has_cursor = true;
        flow->next = cursor->next;
        flow->source_end = cursor->source_end;
        flow->last_time_ms = cursor->last_time_ms;
    }
    /* A new owner of the shard has had no report, so its lag says nothing about the lane. */
    mirror_lag_init(&flow->lag, mirror_copy_now_ms(copy),
        cursor != NULL && cursor->source_end != 0 ? cursor->lag_ms : UINT64_MAX);
    flow->settled_ms = flow->lag.fresh_ms;
    track->id = flow->lane.topic;
    LL_PREPEND2(track->flows, flow, track_next);
    HASH_ADD(hh, copy->flows, lane, LANE_KEY_BYTES, flow);
    return flow;
}

void mirror_copy_flow_feed(struct mirror_flow *flow, const struct mirror_topic *source,
    uint32_t index, uint64_t first, uint64_t looked_ms)
{
    const struct mirror_queue *queue = &source->queues[index];

    ASSERT(index < source->queue_count);
    /* A read at a silent broker would hold its part of the budget until it times out. */
    flow->source = queue->is_seen ? source : NULL;
    flow->source_index = index;
    flow->source_id = source->settings.id;
    if (!queue->is_seen)
        return;
    if (!flow->has_cursor)
        flow->next = first;
    if (flow->copy->picture != NULL && !flow->copy->picture->catalog.is_outdated)
        flow->known_end = queue->max_offset;
    /* The messages of a shut track are left at the source on purpose, so they are no lag. */
    uint64_t end = flow->track->is_shut ? flow->next : queue->max_offset;
    flow->source_end = flow->track->is_shut ? end : u64_max(flow->source_end, end);
    mirror_lag_mark(&flow->lag, end, looked_ms);
    if (flow->has_cursor && !flow->needs_check && end >= flow->next)
        mirror_lag_pass(&flow->lag, flow->next);
    mirror_copy_step(flow);
}

void mirror_copy_unbind(struct mirror_copy *copy)
{
    copy->picture = NULL;
    for (struct mirror_flow *flow = copy->flows; flow != NULL;
        flow = (struct mirror_flow *)flow->hh.next)
        flow->source = NULL;
}

uint64_t mirror_copy_flow_lag_ms(const struct mirror_flow *flow)
{
    const struct mirror_copy *copy = flow->copy;
    uint64_t now_ms = mirror_copy_now_ms(copy);
    uint64_t lag_ms = mirror_lag_ms(&flow->lag, now_ms, env_wall_ms(copy->env), flow->last_time_ms);

    if (copy->source->is_tidemq && (int64_t)now_ms > flow->settled_ms)
        lag_ms = u64_max(lag_ms, (uint64_t)((int64_t)now_ms - flow->settled_ms));
    return copy->extras_began_ms == 0 ? lag_ms : u64_max(lag_ms, now_ms - copy->extras_began_ms);
}

void mirror_copy_settle(struct mirror_copy *copy)
{
    for (struct mirror_flow *flow = copy->flows; flow != NULL;
        flow = (struct mirror_flow *)flow->hh.next) {
        if (flow->settling_ms != 0 &&
            (!flow->is_settled || (int64_t)flow->settling_ms > flow->settled_ms)) {
            flow->settled_ms = (int64_t)flow->settling_ms;
            flow->is_settled = true;
        }
        flow->settling_ms = 0;
    }
    if (copy->source->is_tidemq)
        mirror_copy_report_start(copy);
}

bool mirror_copy_flow_is_lag_known(const struct mirror_flow *flow)
{
    return flow->has_cursor && flow->lag.is_known &&
           (flow->is_settled || !flow->copy->source->is_tidemq);
}

void mirror_copy_step(struct mirror_flow *flow)
{
    if (mirror_copy_is_running(flow->track)) {
        mirror_copy_append_step(flow);
        mirror_copy_read_step(flow);
    }
    mirror_copy_read_pump(flow->copy);
}

void mirror_copy_rewind(struct mirror_flow *flow)
{
    mirror_copy_read_cancel(flow);
    mirror_copy_append_drop(flow);
    flow->read_offset = flow->next;
    flow->read_digest = flow->last_digest;
    flow->needs_check = flow->next > 0;
}

void mirror_copy_place(const struct mirror_flow *flow, char *out)
{
    const struct mirror_queue *queue =
        flow->source == NULL ? NULL : &flow->source->queues[flow->source_index];

    if (queue == NULL || queue->broker.size_bytes == 0)
        (void)text_format(
            out, MIRROR_PLACE_BYTES, "queue %u", queue == NULL ? flow->lane.queue : queue->id);
    else
        (void)text_format(
            out, MIRROR_PLACE_BYTES, "queue %.*s/%u", ADMIN_TEXT(queue->broker), queue->id);
}

/* ---- tracks ---------------------------------------------------------------------------------- */

struct mirror_track *mirror_copy_track(
    struct mirror_copy *copy, struct bytes name, enum mirror_kind kind)
{
    struct mirror_track *track;

    HASH_FIND(hh, copy->tracks, name.base, (unsigned)name.size_bytes, track);
    if (track != NULL)
        return track;
    track = (struct mirror_track *)mem_alloc(copy->env->mem, sizeof(*track));
    track->name = (char *)mem_alloc(copy->env->mem, name.size_bytes + 1);
    memcpy(track->name, name.base, name.size_bytes);
    track->kind = kind;
    HASH_ADD_KEYPTR(hh, copy->tracks, track->name, (unsigned)name.size_bytes, track);
    return track;
}

static void flow_halt(struct mirror_flow *flow)
{
    mirror_copy_append_cancel(flow);
    mirror_copy_rewind(flow);
    flow->is_synced = false;
    flow->read_failed_ms = flow->append_failed_ms = 0;
}

void mirror_copy_track_clear(struct mirror_copy *copy, struct mirror_track *track)
{
    while (track->flows != NULL && copy->flows != NULL) {
        struct mirror_flow *flow = track->flows;

        flow_halt(flow);
        track->flows = flow->track_next;
        HASH_DELETE(hh, copy->flows, flow);
        mem_free(copy->env->mem, flow);
    }
}

void mirror_copy_track_reset(struct mirror_copy *copy, struct mirror_track *track)
{
    mirror_copy_track_clear(copy, track);
    if (track->is_stopped)
        mirror_copy_tell(copy, &track->problem, NULL, NULL);
    track->id.value = 0;
    track->is_stopped = track->has_lost_lane = false;
    track->is_held = true;
}

void mirror_copy_track_remove(struct mirror_copy *copy, struct mirror_track *track)
{
    mirror_copy_track_clear(copy, track);
    HASH_DELETE(hh, copy->tracks, track);
    mem_free(copy->env->mem, track->problem);
    mem_free(copy->env->mem, track->name);
    mem_free(copy->env->mem, track);
}

void mirror_copy_track_stop(
    struct mirror_copy *copy, struct mirror_track *track, const struct mirror_problem *problem)
{
    char what[NAME_BYTES_MAX + 32];

    track->is_stopped = true;
    for (struct mirror_flow *flow = track->flows; flow != NULL; flow = flow->track_next)
        flow_halt(flow);
    (void)text_format(what, sizeof(what), "topic %s stopped", track->name);
    mirror_copy_tell(copy, &track->problem, problem, what);
}
