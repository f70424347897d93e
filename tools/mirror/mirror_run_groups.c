/* Gives each group of the source a row here. See mirror_run_rows.h.
 *
 * A standby's row remembers the id of the group that it copies. If the source's group has another
 * id, it was created again. The row then stays, because it owns the copied dead letters. But the
 * shards first forget its positions and retries, which would make the new group skip messages. The
 * new id is stored last, so a mirror that is killed in between repeats both steps. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_rows.h"

bool mirror_run_wants_group(const struct mirror_picture *picture, const struct mirror_group *group)
{
    bool has_topic = false;

    for (uint32_t i = 0; i < group->commit_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[group->commits[i].topic];

        if (topic->kind == MIRROR_TOPIC && mirror_layout_is_copied(topic->verdict))
            return true;
        has_topic = has_topic || topic->kind == MIRROR_TOPIC;
    }
    return !has_topic;
}

/* Keeps the flows, timers and positions of run->picture away from the group's row, also if an
 * outage prevents the next picture. */
static void group_hold(struct mirror_run *run, struct bytes name)
{
    struct mirror_picture *picture = run->picture;
    const struct mirror_picture_group *group =
        picture != NULL ? mirror_picture_group(picture, name) : NULL;

    if (group == NULL)
        return;
    picture->groups[group - picture->groups].row = NULL;
    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_topic *topic = &picture->catalog.topics[i];

        if (topic->kind == MIRROR_TOPIC || !bytes_equal(topic->group, name))
            continue;
        picture->topics[i].group = NULL;
        mirror_copy_track_reset(
            &run->copy, mirror_copy_track(&run->copy, topic->name, topic->kind));
    }
}

static bool group_restart(struct mirror_run *run, const struct meta_group *row,
    const struct meta_group *source, struct mirror_problem *problem)
{
    ASSERT(row->mirror_id == 0 || row->mirror_id != source->id.value);
    group_hold(run, row->name);
    if (!mirror_run_positions_restart(run, row->id, problem) ||
        !mirror_target_group_adopt(run->target, row, source, problem))
        return mirror_run_rows_refusal(run, "group", row->name, problem);
    mirror_run_subject(run, "group", row->name)->has_moved = false;
    admin_note(run->admin,
        "group %.*s: it was created again at the source, so its positions and retries begin anew; "
        "the copied dead letters stay",
        ADMIN_TEXT(row->name));
    return true;
}

/* A new copy of a group that was in use here would undo an operator's deletion, and deliver the
 * messages a second time. */
static bool may_create(struct mirror_run *run, const struct mirror_picture *picture,
    const struct mirror_picture_group *group)
{
    return mirror_run_subject(run, "group", group->source->name)->group.value == 0 ||
           (run->source->is_tidemq && !mirror_picture_has_switched_group(picture, group->source));
}

static bool group_follow(struct mirror_run *run, const struct mirror_picture *picture,
    const struct mirror_picture_group *group, bool *is_changed, struct mirror_problem *problem)
{
    const struct mirror_group *source = group->source;
    struct meta_group settings = source->settings;
    bool is_fine;

    if (group->earlier != NULL) {
        if (!picture->is_standby || mirror_picture_has_switched_group(picture, source))
            return true;
        *is_changed = true;
        return group_restart(run, group->earlier, &settings, problem);
    }
    if (!mirror_run_wants_group(picture, source))
        return true;
    if (group->row == NULL && group->refusal == NULL && may_create(run, picture, group)) {
        is_fine = mirror_target_group_create(run->target, source, problem);
    } else if (group->row != NULL && group->row->mirror_id == 0 && picture->is_standby &&
               !picture->has_switched) {
        settings.is_paused = group->row->is_paused; /* mirror_run_settings.c decides that */
        is_fine = mirror_target_group_adopt(run->target, group->row, &settings, problem);
    } else {
        return true;
    }
    *is_changed = *is_changed || is_fine;
    return is_fine || mirror_run_rows_refusal(run, "group", source->name, problem);
}

bool mirror_run_groups_follow(struct mirror_run *run, const struct mirror_picture *picture,
    bool *is_changed, struct mirror_problem *problem)
{
    const struct mirror_catalog *catalog = &picture->catalog;

    for (uint32_t i = 0; i < picture->group_count && !run->is_interrupted; i++) {
        if (!group_follow(run, picture, &picture->groups[i], is_changed, problem))
            return false;
    }
    /* A group that is created again leaves the selection until it consumes a selected topic. */
    for (uint32_t i = 0; i < catalog->other_group_count && !run->is_interrupted; i++) {
        const struct meta_group *source = &catalog->other_groups[i];
        const struct meta_group *row = mirror_picture_group_row(picture, source->name);

        if (!picture->is_standby || picture->has_switched || row == NULL || row->mirror_id == 0 ||
            row->mirror_id == source->id.value)
            continue;
        *is_changed = true;
        if (!group_restart(run, row, source, problem))
            return false;
    }
    return true;
}

/* ---- gaps and remarks ------------------------------------------------------------------------ */

static bool has_anything_to_lose(
    const struct mirror_picture *picture, const struct mirror_group *group)
{
    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_topic *topic = &picture->catalog.topics[i];

        if (topic->kind == MIRROR_DEAD && bytes_equal(topic->group, group->name))
            return true;
    }
    return group->commit_count > 0;
}

static void group_tell(struct mirror_run *run, const struct mirror_picture_group *group)
{
    struct bytes name = group->source->name;
    struct mirror_subject *subject = mirror_run_subject(run, "group", name);
    struct mirror_problem problem;

    if (group->row != NULL) {
        subject->has_moved = subject->has_moved && subject->group.value == group->row->id.value;
        subject->group = group->row->id;
    }
    if (!mirror_picture_check_group(group, &problem)) {
        if (!has_anything_to_lose(run->picture, group->source))
            problem.code = ADMIN_DONE;
        mirror_run_rows_tell(run, "group", name, &problem);
    } else if (group->row == NULL && !may_create(run, run->picture, group)) {
        (void)mirror_problem_set(&problem, ADMIN_NOT_FOUND,
            "run the mirror again to create it anew, or delete it at the source too",
            "the group was deleted here, so its positions and dead letters are no longer copied");
        mirror_run_rows_tell(run, "group", name, &problem);
    } else {
        bool is_fine = mirror_picture_check_spared(run->picture, group, NULL, &problem);

        mirror_run_rows_tell(run, "group", name, is_fine ? NULL : &problem);
    }
}

void mirror_run_groups_tell(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;
    struct mirror_problem remark;

    for (uint32_t i = 0; i < picture->group_count; i++)
        group_tell(run, &picture->groups[i]);
    /* With a selection, the catalog also lacks groups that the source still has. */
    if (!picture->is_standby || picture->has_switched || run->selection.has != NULL)
        return;
    (void)mirror_problem_set(&remark, ADMIN_DONE, NULL,
        "it was deleted at the source. The copy stays, with its dead letters");
    for (uint32_t i = 0; i < picture->group_row_count; i++) {
        const struct meta_group *row = &picture->group_rows[i];

        if (row->mirror_id != 0 && mirror_picture_group(picture, row->name) == NULL)
            mirror_run_rows_tell(run, "group", row->name, &remark);
    }
}
