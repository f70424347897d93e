/* Gives each look at the source to the flows, and decides when and where a lane begins. See
 * mirror_run_private.h. */
#include "net/proto/layout.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_private.h"

/* Returns the offset at which a new lane begins. `group` is set for deferred retries, which begin
 * behind what the group has consumed at the source. */
static uint64_t first_offset(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, uint32_t topic_index, uint32_t queue_index)
{
    const struct mirror_queue *queue = &picture->catalog.topics[topic_index].queues[queue_index];

    for (uint32_t i = 0; group != NULL && i < group->source->commit_count; i++) {
        const struct mirror_commit *commit = &group->source->commits[i];

        if (commit->topic == topic_index && commit->queue == queue_index)
            return u64_min(u64_max(commit->offset, queue->min_offset), queue->max_offset);
    }
    return queue->min_offset;
}

/* A dead letter is resent straight into its topic only from a shard that has a queue of that topic.
 * So a new lane of dead letters or retries goes to a shard of the group's narrowest topic. Two
 * mirrors may share the group, so the choice must not change when the target grows. */
static void lane_move_to_consumers(const struct mirror_run *run,
    const struct mirror_picture_group *group, uint32_t index, struct mirror_lane *lane)
{
    uint32_t narrowest_count = UINT32_MAX;

    for (uint32_t i = 0; i < group->source->commit_count; i++) {
        const struct meta_topic *row = run->picture->topics[group->source->commits[i].topic].row;

        if (row == NULL)
            continue;
        const struct layout layout = layout_of_topic(row, run->target->initial_shard_count);
        uint32_t count =
            row->initial_queue_count != 0 ? row->initial_queue_count : row->queue_count;

        if (count == 0 || count >= layout.span || count >= narrowest_count)
            continue;
        narrowest_count = count;
        lane->queue = lane->shard = layout_shard(layout, index % count);
    }
}

/* A switch may come at any moment between the adding of a queue and the beginning of its lane. */
static bool is_added_queue(const struct meta_topic *row, uint32_t queue)
{
    return row != NULL && row->initial_queue_count != 0 && queue >= row->initial_queue_count;
}

static void silence_note(
    struct mirror_run *run, const struct mirror_track *track, const struct mirror_queue *queue)
{
    struct mirror_problem problem;

    if (run->source_outage.is_present)
        return;
    if (queue->broker.size_bytes > 0)
        (void)mirror_problem_set(&problem, ADMIN_UNREACHABLE, "check that this broker is running",
            "broker %.*s does not answer for topic %s", ADMIN_TEXT(queue->broker), track->name);
    else
        (void)mirror_problem_set(&problem, ADMIN_UNREACHABLE,
            "run `tidectl cluster health` for the source to find the cause",
            "the source's shard of queue %u of topic %s does not answer", queue->id, track->name);
    mirror_run_outage(run, &run->source_outage, &problem, 0);
}

static void topic_feed(
    struct mirror_run *run, uint32_t index, struct mirror_track *track, bool may_begin)
{
    const struct mirror_picture_topic *topic = &run->picture->topics[index];
    const struct mirror_picture_group *group =
        topic->kind == MIRROR_TOPIC ? NULL
                                    : mirror_picture_group(run->picture, topic->source->group);

    track->is_shut = topic->is_deferred && (group == NULL || !mirror_run_has_left(run, group));
    for (uint32_t i = 0; i < topic->source->queue_count; i++) {
        struct mirror_picture_lane lane = topic->lanes[i];
        struct mirror_flow *flow = mirror_copy_flow_find(&run->copy, &lane.lane);
        uint64_t first = first_offset(run->picture, topic->is_deferred ? group : NULL, index, i);
        /* Most groups never have a dead letter or a retry, so those lanes begin on demand. */
        bool begins = may_begin && lane.source->is_seen && !track->is_shut &&
                      (topic->kind == MIRROR_TOPIC || first < lane.source->max_offset);

        if (!lane.source->is_seen)
            silence_note(run, track, lane.source);
        if (flow == NULL && lane.lane.topic.value != 0 && (begins || lane.cursor != NULL)) {
            if (group != NULL && lane.cursor == NULL &&
                (topic->is_deferred || !run->source->is_tidemq))
                lane_move_to_consumers(run, group, i, &lane.lane);
            flow = mirror_copy_flow_add(&run->copy, track, &lane);
            flow->goal = lane.source->max_offset;
            flow->joins = is_added_queue(topic->row, lane.lane.queue);
        }
        if (flow != NULL)
            mirror_copy_flow_feed(flow, topic->source, i, first, run->looked_ms);
    }
}

/* Feeds the topics, or the dead letters and retries. Returns true if all their lanes exist. */
static bool kind_feed(struct mirror_run *run, bool is_topic, bool may_begin)
{
    const struct mirror_picture *picture = run->picture;
    struct mirror_problem problem;
    bool has_begun = true;

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if ((topic->kind == MIRROR_TOPIC) != is_topic)
            continue;
        struct mirror_track *track = mirror_copy_track(&run->copy, topic->name, topic->kind);

        if ((topic->verdict == MIRROR_BROKER_MISSING || topic->verdict == MIRROR_MAP_UNKNOWN) &&
            !track->is_stopped && !mirror_picture_check(picture, topic, &problem)) {
            (void)mirror_problem_set(
                &problem, problem.code, problem.hint, "topic %s: %s", track->name, problem.why);
            mirror_run_outage(run, &run->source_outage, &problem, 0);
        }
        if (topic->source == NULL || !mirror_copy_is_running(track))
            continue;
        topic_feed(run, i, track, may_begin);
        for (const struct mirror_flow *flow = track->flows; flow != NULL; flow = flow->track_next)
            has_begun = has_begun && flow->has_cursor;
    }
    return has_begun;
}

/* A dead letter can be resent into its topic only if that topic's queue was in the shard before it.
 * So the lanes of groups begin after those of topics. */
void mirror_run_flows_feed(struct mirror_run *run)
{
    run->copy.picture = run->picture;
    (void)kind_feed(run, false, kind_feed(run, true, true));
}
