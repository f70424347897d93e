/* Gives each topic of the source a row of the same shape here. See mirror_run_rows.h.
 *
 * A standby replaces an outdated copy only while that copy holds no message. It never deletes a
 * topic of the target's own, because a producer's message may be on its way there. A row that
 * cannot become the copy is a gap until an operator deletes it. */
#include "base/assert.h"
#include "base/bug.h"
#include "tools/mirror/core/mirror_growth.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_rows.h"

/* Replaces `row` with `wanted` if it is empty. *is_replaced says whether it was. */
static bool empty_replace(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *wanted, bool *is_replaced, struct mirror_problem *problem)
{
    bool is_empty = false;

    ASSERT(row->mirror == META_MIRROR_FOLLOWING);
    *is_replaced = false;
    if (!mirror_target_is_empty(target, row, &is_empty, problem))
        return false;
    is_empty = is_empty || BUG(target->meta->admin->env, mirror_replaces_full_topic);
    *is_replaced = is_empty && mirror_target_topic_replace(target, row, wanted, problem);
    return *is_replaced || !is_empty;
}

/* ---- topics whose messages are copied -------------------------------------------------------- */

/* Creates the row, or marks the empty one. A standby gives that one the source's shape. */
static bool topic_mark(struct mirror_target *target, const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, const struct meta_topic *wanted, bool *is_marked,
    struct mirror_problem *problem)
{
    const struct meta_topic *row = topic->row;
    bool is_reshaped = row != NULL && picture->is_standby &&
                       (row->type != wanted->type || row->queue_count != wanted->queue_count ||
                           row->retention_ms != wanted->retention_ms);
    bool has_messages = false;

    if (is_reshaped && row->queue_count < wanted->queue_count &&
        !mirror_target_set_queues(target, row, wanted->queue_count, problem))
        return false;
    if (!mirror_target_follow(target, wanted, problem))
        return false;
    /* A producer may have sent something between the picture and the mark. */
    if (row != NULL && !mirror_target_has_messages(target, row, &has_messages, problem))
        return false;
    *is_marked = !has_messages;
    if (has_messages)
        return mirror_target_mark(target, row, META_MIRROR_NONE, problem);
    return !is_reshaped || mirror_target_topic_reshape(target, row, wanted, problem);
}

static bool needs_row(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, const struct mirror_track *track)
{
    if (topic->verdict == MIRROR_REPLACED)
        return picture->is_standby && topic->row->mirror == META_MIRROR_FOLLOWING;
    if (topic->verdict != MIRROR_NEW && topic->verdict != MIRROR_EMPTY)
        return false;
    /* A new copy of a topic that was in use here would undo an operator's deletion, and deliver the
     * messages a second time. In a migration, consumers use the copy before the switch. */
    return picture->source->is_tidemq ? !track->was_switched
                                      : track->id.value == 0 && !track->is_stopped;
}

static bool topic_follow(struct mirror_run *run, const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, bool *is_changed, struct mirror_problem *problem)
{
    struct mirror_track *track = mirror_copy_track(&run->copy, topic->name, topic->kind);
    const struct meta_topic *row = topic->row;
    char map[MIRROR_MAP_BYTES];
    struct meta_topic wanted;
    bool is_made = false;

    if (!needs_row(picture, topic, track))
        return true;
    mirror_copy_track_reset(&run->copy, track);
    bool is_fine = mirror_target_topic_row(
        run->target, topic->source, picture->catalog.identity, map, &wanted, problem);

    if (is_fine && topic->verdict == MIRROR_REPLACED)
        is_fine = empty_replace(run->target, row, &wanted, &is_made, problem);
    else if (is_fine)
        is_fine = topic_mark(run->target, picture, topic, &wanted, &is_made, problem);
    *is_changed = *is_changed || is_made || topic->verdict == MIRROR_EMPTY;
    if (!is_fine && (problem->code == ADMIN_UNREACHABLE || picture->source->is_tidemq))
        return mirror_run_rows_refusal(run, "topic", topic->name, problem);
    if (!is_fine)
        mirror_copy_track_stop(&run->copy, track, problem);
    if (!is_made)
        return true;
    mirror_copy_tell(&run->copy, &track->problem, NULL, NULL);
    /* A marked topic has kept its own write queues, so the source's count as a change. */
    if (picture->is_standby && row != NULL)
        track->write_queue_count = row->write_queue_count;
    if (run->picture != NULL)
        admin_note(run->admin, "topic %s: copying begins", track->name);
    return true;
}

/* Producers stay at the source for a while after a planned switch, so the topic can grow there. */
static bool switched_extend(struct mirror_run *run, const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, bool *is_changed, struct mirror_problem *problem)
{
    char map[MIRROR_MAP_BYTES];
    struct meta_topic wanted;

    if (topic->verdict != MIRROR_QUEUES_ADDED || !mirror_target_can_grow(run->target))
        return true;
    if (!mirror_target_topic_row(
            run->target, topic->source, picture->catalog.identity, map, &wanted, problem))
        return mirror_run_rows_refusal(run, "topic", topic->name, problem);
    wanted.mirror = META_MIRROR_SWITCHED;
    if (!mirror_target_topic_reshape(run->target, topic->row, &wanted, problem))
        return mirror_run_rows_refusal(run, "topic", topic->name, problem);
    *is_changed = true;
    admin_note(run->admin, "topic %.*s: all %u queues of the source are now copied",
        ADMIN_TEXT(topic->name), wanted.queue_count);
    return true;
}

/* Takes over the added queues and the settings of a TideMQ source's topic. Write queues are left to
 * mirror_run_settings.c, unless the topic's shape changes. */
static bool topic_update(struct mirror_run *run, const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, bool *is_changed, struct mirror_problem *problem)
{
    const struct meta_topic *row = topic->row;
    char map[MIRROR_MAP_BYTES];
    struct meta_topic wanted;

    if (mirror_picture_is_switched(topic))
        return switched_extend(run, picture, topic, is_changed, problem);
    if ((topic->verdict != MIRROR_RESUMABLE && topic->verdict != MIRROR_QUEUES_ADDED) ||
        row->mirror != META_MIRROR_FOLLOWING)
        return true;
    if (!mirror_target_topic_row(
            run->target, topic->source, picture->catalog.identity, map, &wanted, problem))
        return mirror_run_rows_refusal(run, "topic", topic->name, problem);
    bool has_grown =
        wanted.queue_count != row->queue_count && !BUG(run->admin->env, mirror_ignores_new_queues);
    bool is_reshaped = mirror_target_has_settings(run->target) &&
                       (has_grown || wanted.type != row->type ||
                           wanted.ordered_queue_count != row->ordered_queue_count);

    if (!is_reshaped && topic->verdict == MIRROR_RESUMABLE && mirror_growth_differs(row, &wanted)) {
        if (!mirror_target_set_growth(run->target, row, &wanted, problem))
            return mirror_run_rows_refusal(run, "topic", topic->name, problem);
        *is_changed = true;
    }
    if (!is_reshaped && wanted.permission == row->permission &&
        wanted.max_send_tps == row->max_send_tps && wanted.cap_ceiling == row->cap_ceiling)
        return true;
    if (!(is_reshaped ? mirror_target_topic_reshape(run->target, row, &wanted, problem)
                      : mirror_target_topic_update(run->target, row, &wanted, problem)))
        return mirror_run_rows_refusal(run, "topic", topic->name, problem);
    *is_changed = true;
    if (is_reshaped && has_grown)
        admin_note(run->admin, "topic %.*s: it now has %u queues, as at the source",
            ADMIN_TEXT(topic->name), wanted.queue_count);
    return true;
}

/* ---- LITE topics ----------------------------------------------------------------------------- */

/* A LITE topic's row here is not marked as a mirror, because its messages are not copied. */
static bool lite_follow(struct mirror_run *run, const struct mirror_picture *picture,
    const struct mirror_lite *lite, bool *is_changed, struct mirror_problem *problem)
{
    const struct meta_topic *row = mirror_picture_row(picture, lite->name);
    const struct meta_topic wanted = { .instance = run->target->instance,
        .name = lite->name,
        .type = META_TOPIC_LITE,
        .permission = lite->settings.permission,
        .queue_count = lite->settings.queue_count,
        .ordered_queue_count = lite->settings.ordered_queue_count,
        .max_send_tps = lite->settings.max_send_tps,
        .cap_ceiling = mirror_target_ceiling(run->target, lite->settings.cap_ceiling),
        .growth = lite->settings.growth,
        .retention_ms = lite->settings.retention_ms,
        .lite_ttl_ms = lite->settings.lite_ttl_ms };
    bool is_fine = true, is_made = false;

    if (row == NULL)
        is_fine = is_made = mirror_target_topic_create(run->target, &wanted, problem);
    else if (picture->is_standby && row->mirror == META_MIRROR_FOLLOWING)
        is_fine = empty_replace(run->target, row, &wanted, &is_made, problem);
    if (is_fine && !is_made && row != NULL && row->type == META_TOPIC_LITE &&
        (row->permission != wanted.permission || row->max_send_tps != wanted.max_send_tps ||
            row->cap_ceiling != wanted.cap_ceiling ||
            (wanted.growth != META_GROWTH_UNSET && row->growth != wanted.growth) ||
            row->retention_ms != wanted.retention_ms || row->lite_ttl_ms != wanted.lite_ttl_ms ||
            row->queue_count < wanted.queue_count))
        is_fine = is_made = mirror_target_topic_update(run->target, row, &wanted, problem);
    *is_changed = *is_changed || is_made;
    return is_fine || mirror_run_rows_refusal(run, "topic", lite->name, problem);
}

/* ---- the whole ------------------------------------------------------------------------------- */

bool mirror_run_topics_follow(struct mirror_run *run, const struct mirror_picture *picture,
    bool *is_changed, struct mirror_problem *problem)
{
    const struct mirror_catalog *catalog = &picture->catalog;

    ASSERT(picture->has_source);
    for (uint32_t i = 0; i < catalog->topic_count && !run->is_interrupted; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->kind != MIRROR_TOPIC)
            continue;
        if (!topic_follow(run, picture, topic, is_changed, problem) ||
            (run->source->is_tidemq && !topic_update(run, picture, topic, is_changed, problem)))
            return false;
    }
    /* A LITE topic has no switch of its own, so it belongs to the operator after the first one. */
    for (uint32_t i = 0; i < catalog->lite_count && !picture->has_switched; i++) {
        if (!run->is_interrupted &&
            !lite_follow(run, picture, &catalog->lites[i], is_changed, problem))
            return false;
    }
    return true;
}

void mirror_run_topics_tell(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;
    struct mirror_problem problem;

    for (uint32_t i = 0; i < picture->catalog.lite_count; i++) {
        const struct mirror_lite *lite = &picture->catalog.lites[i];

        if (mirror_picture_check_lite(picture, lite, &problem))
            continue;
        const struct meta_topic *row = mirror_picture_row(picture, lite->name);

        /* --accept-loss gives up the messages, but a topic of another type is still in the way. */
        if (run->losses.has != NULL && run->losses.has(run->losses.context, lite->name) &&
            (row == NULL || row->type == META_TOPIC_LITE))
            (void)mirror_problem_set(&problem, ADMIN_DONE, NULL, "%s", problem.why);
        mirror_run_rows_tell(run, "topic", lite->name, &problem);
    }
    for (uint32_t i = picture->catalog.topic_count; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->verdict != MIRROR_GONE || !run->source->is_tidemq ||
            mirror_picture_is_switched(topic))
            continue;
        (void)mirror_problem_set(&problem, ADMIN_DONE, NULL,
            "it was deleted at the source. The copy keeps the messages that were copied before, "
            "also the delayed ones, and a failover opens it like the other topics");
        mirror_run_rows_tell(run, "topic", topic->name, &problem);
    }
}
