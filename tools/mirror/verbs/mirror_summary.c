/* Adds up lanes and positions; see mirror_summary.h. */
#include "tools/mirror/verbs/mirror_summary.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/mirror_state.h"
#include "tools/admin/tenants/admin_group_query.h"
#include "tools/mirror/mirror_problem.h"

/* ---- lanes ----------------------------------------------------------------------------------- */

bool mirror_summary_knows_left(const struct mirror_picture_lane *lane)
{
    if (lane->is_asked)
        return lane->source != NULL && lane->source->is_seen;
    /* A running mirror reports the last end that it saw, also while the source is away. */
    return mirror_picture_is_leased(lane->cursor) && mirror_cursor_is_reported(lane->cursor) &&
           (mirror_picture_left(lane) > 0 || lane->cursor->lag_ms <= MIRROR_SAFETY_LAG_MS_MAX);
}

static void lane_add(struct mirror_summary *sum, const struct mirror_picture_lane *lane)
{
    const struct mirror_queue *queue = lane->source;
    const struct mirror_cursor *cursor = lane->cursor;
    bool is_seen = queue != NULL && queue->is_seen, is_leased = mirror_picture_is_leased(cursor);
    uint64_t left_count = mirror_picture_left(lane);

    sum->lane_count++;
    sum->seen_count += is_seen;
    sum->unknown_count += !mirror_summary_knows_left(lane);
    sum->left_count += left_count;
    if (queue != NULL) {
        sum->stored_count += queue->max_offset - u64_min(queue->min_offset, queue->max_offset);
        sum->end_sum += queue->max_offset;
    }
    if (cursor == NULL)
        return;
    sum->begun_count++;
    sum->leased_count += is_leased;
    sum->copied_count += cursor->copied_count;
    sum->skipped_count += cursor->skipped_count;
    sum->last_time_ms = u64_max(sum->last_time_ms, cursor->last_time_ms);
    if (is_seen)
        sum->expired_count += queue->min_offset - u64_min(cursor->next, queue->min_offset);
    /* A cursor's lag grows while no mirror runs, but the source has just said that none is left. */
    if (is_leased || !is_seen || left_count > 0)
        sum->lag_ms = u64_max(sum->lag_ms, cursor->lag_ms);
    if (is_leased)
        sum->runner = cursor->runner.name;
}

struct mirror_summary mirror_summary_of_topic(const struct mirror_picture_topic *topic)
{
    struct mirror_summary sum = { 0 };

    for (uint32_t i = 0; i < topic->lane_count; i++)
        lane_add(&sum, &topic->lanes[i]);
    /* A queue that the source does not list now has no lane if its copy has not begun. */
    if (topic->verdict == MIRROR_BROKER_MISSING ||
        (topic->source == NULL && topic->row != NULL &&
            sum.lane_count < mirror_layout_copied_queues(topic->row)))
        sum.unknown_count = u32_max(sum.unknown_count, 1);
    return sum;
}

/* Deferred retries are copied from the group's position on, so the consumed ones are not left. */
static uint64_t consumed_retries(const struct mirror_picture *picture, struct bytes name)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_group *group = picture->groups[i].source;

        for (uint32_t k = 0; k < group->commit_count && bytes_equal(group->name, name); k++) {
            const struct mirror_commit *commit = &group->commits[k];
            const struct mirror_picture_topic *topic = &picture->topics[commit->topic];
            const struct mirror_picture_lane *lane = &topic->lanes[commit->queue];
            uint64_t end = u64_min(commit->offset, lane->source->max_offset);

            if (topic->is_deferred && lane->cursor == NULL &&
                bytes_equal(topic->source->group, name))
                count += end - u64_min(lane->source->min_offset, end);
        }
    }
    return count;
}

struct mirror_summary mirror_summary_of_group(
    const struct mirror_picture *picture, struct bytes group, enum mirror_kind kind)
{
    struct mirror_summary sum = { 0 };

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->kind != kind ||
            !bytes_equal(topic->source != NULL ? topic->source->group : topic->group->name, group))
            continue;
        for (uint32_t k = 0; k < topic->lane_count; k++)
            lane_add(&sum, &topic->lanes[k]);
    }
    /* Any broker may have dead letters and retries of the group. */
    sum.unknown_count += picture->absent_brokers[0] != 0;
    if (kind == MIRROR_RETRY)
        sum.left_count -= u64_min(consumed_retries(picture, group), sum.left_count);
    return sum;
}

/* Returns a lane whose copy is ahead of the source, or NULL. A running mirror may be ahead of the
 * picture's look at the source, so only lanes without one count. */
static const struct mirror_picture_lane *lane_ahead(const struct mirror_picture_topic *topic)
{
    for (uint32_t i = 0; i < topic->lane_count; i++) {
        const struct mirror_picture_lane *lane = &topic->lanes[i];

        if (lane->source != NULL && lane->source->is_seen && lane->cursor != NULL &&
            !mirror_picture_is_leased(lane->cursor) &&
            lane->source->max_offset < lane->cursor->next)
            return lane;
    }
    return NULL;
}

bool mirror_summary_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_problem *problem)
{
    uint64_t count = mirror_summary_of_topic(topic).expired_count;
    const struct mirror_picture_lane *ahead = lane_ahead(topic);
    char evidence[MIRROR_TEXT_BYTES];

    if (!mirror_picture_check(picture, topic, problem))
        return false;
    if (ahead != NULL) {
        (void)text_format(evidence, sizeof(evidence),
            "a queue of %.*s ends at offset %" PRIu64
            " at the source, but the copy has reached %" PRIu64,
            ADMIN_TEXT(topic->name), ahead->source->max_offset, ahead->cursor->next);
        return mirror_picture_explain_replaced(
            picture, topic->kind, topic->name, evidence, problem);
    }
    if (count == 0)
        return true;
    (void)mirror_problem_set(problem, ADMIN_CONFLICT, NULL,
        "%" PRIu64 " %s expired at the source before the mirror copied %s", count,
        count == 1 ? "message has" : "messages have", count == 1 ? "it" : "them");
    return mirror_problem_hint(problem,
        "continue without them: add `--accept-loss '%.*s'` to `tidectl mirror run`",
        ADMIN_TEXT(topic->name));
}

/* ---- groups ---------------------------------------------------------------------------------- */

struct json_value *mirror_summary_topics(
    const struct mirror_picture *picture, const struct mirror_group *group)
{
    struct mem *mem = picture->arena.mem;
    bool *is_consumed = (bool *)mem_alloc(mem, picture->topic_count + 1);
    struct json_value *names = json_make_array();

    for (uint32_t i = 0; i < group->commit_count; i++)
        is_consumed[group->commits[i].topic] = true;
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        if (is_consumed[i] && picture->topics[i].kind == MIRROR_TOPIC)
            json_append_bytes(names, picture->topics[i].name);
    }
    mem_free(mem, is_consumed);
    return names;
}

/* Outside the lane's run, a position has no exact place here, and waiting would not change that.
 * Returns true if the group stands as near to it as it safely can. */
static bool is_nearest(const struct mirror_position *position, const struct mirror_cursor *cursor)
{
    if (position->offset == MIRROR_NO_OFFSET)
        return false;
    if (position->source_offset < cursor->run_first)
        return cursor->skipped_count > 0 && position->offset <= cursor->run_target;
    return position->source_offset > cursor->run_end && cursor->run_end < cursor->next &&
           position->offset >= cursor->run_target + (cursor->run_end - cursor->run_first);
}

struct mirror_safety_group mirror_summary_positions(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_picture_topic *topic,
    bool will_copy)
{
    struct mirror_safety_group facts = { .is_seen = group->source->is_seen,
        .source_member_count = group->source->member_count };

    ASSERT(group->positions != NULL);
    for (uint32_t i = 0; i < group->source->commit_count; i++) {
        const struct mirror_commit *commit = &group->source->commits[i];
        const struct mirror_picture_topic *own = &picture->topics[commit->topic];
        const struct mirror_cursor *cursor = own->lanes[commit->queue].cursor;
        const struct mirror_position *position = &group->positions[i];

        if (own->kind != MIRROR_TOPIC || (topic != NULL && own != topic) ||
            position->outcome == MIRROR_POSITION_COPIED)
            continue;
        if (cursor == NULL && own->verdict == MIRROR_QUEUES_ADDED &&
            own->lanes[commit->queue].lane.topic.value == 0)
            continue; /* no wait brings the position in a queue that is not copied */
        if (position->outcome == MIRROR_POSITION_MOVED)
            facts.moved_count++;
        else if (cursor == NULL || group->refusal != NULL)
            facts.behind_count++;
        else if (!will_copy || commit->offset > cursor->next)
            facts.behind_count += !is_nearest(position, cursor);
    }
    return facts;
}

int mirror_summary_members(struct admin_meta *target, const struct meta_group *group,
    uint32_t *count, struct json_value **locks)
{
    struct json_value *object = json_make_object();
    struct admin_group_query query;

    admin_group_query_init(&query, target, group);
    int code = admin_group_members_grpc(&query, object);
    if (code == ADMIN_DONE)
        code = admin_group_members_classic(&query, object);
    if (code == ADMIN_DONE)
        code = admin_group_members_locks(&query, object);
    const struct json_value *members = json_get(object, "members");
    *count = 0;
    for (size_t i = 0; i < json_count(members); i++)
        *count += json_get_bool(json_at(members, i), "connected", false);
    if (locks != NULL)
        *locks = code == ADMIN_DONE ? json_share(json_get(object, "locks")) : NULL;
    json_release(object);
    arena_deinit(&query.arena);
    return code;
}

bool mirror_summary_take(struct mirror_picture *picture, struct mirror_source *source,
    struct mirror_target *target, const struct mirror_selection *selection, unsigned parts,
    struct mirror_problem *problem)
{
    struct admin *admin = target->meta->admin;
    uint64_t timeout_ms = admin->timeout_ms;

    if (admin->end_ns != 0)
        admin->timeout_ms /= 2;
    bool is_taken = mirror_picture_take(picture, source, target, selection, parts, problem);
    bool is_ahead = false;

    for (uint32_t i = 0; is_taken && i < picture->topic_count; i++)
        is_ahead = is_ahead || lane_ahead(&picture->topics[i]) != NULL;
    /* A mirror that has just ended may have copied messages that arrived after the first look. */
    if (is_ahead && source != NULL && !source->ops->look(source, &picture->catalog, problem))
        is_taken = picture->has_source = false;
    admin->timeout_ms = timeout_ms;
    return is_taken;
}
