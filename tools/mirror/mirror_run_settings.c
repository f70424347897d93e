/* Takes over the source's settings until the switch. See mirror_run_private.h.
 *
 * An operator may also pause a group, or set write queues, delay levels or the pull limit, at the
 * target. So these four are copied only when they *change* at the source, and each copy gets a
 * note. A run starts as if it had last seen the defaults, so a default at the source overwrites
 * nothing.
 *
 * A run that resumes a copy cannot know what changed while no mirror ran. It gives the mirrored
 * topics and groups the source's values once, or a standby might never be resumed. A standby
 * does the same after an outage that has left the outcome of one of its commands unknown.
 *
 * For a standby, mirror_run_instance.c follows the instance's settings instead. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_rows.h"

/* Notes the outcome of a command. Returns false only for an outage, after which it is repeated. */
static bool outcome_tell(struct admin *admin, bool is_done, const char *kind, struct bytes name,
    const char *change, const struct mirror_problem *problem)
{
    ASSERT(is_done || problem->code != ADMIN_DONE);
    if (is_done)
        admin_note(admin, "%s %.*s: %s, as at the source", kind, ADMIN_TEXT(name), change);
    else if (problem->code != ADMIN_UNREACHABLE)
        admin_note(admin, "%s %.*s: a setting of the source is not copied: %s", kind,
            ADMIN_TEXT(name), problem->why);
    return is_done || problem->code != ADMIN_UNREACHABLE;
}

/* ---- the instance ---------------------------------------------------------------------------- */

static bool levels_follow(struct mirror_run *run, const char *table, struct mirror_problem *problem)
{
    struct mirror_target *target = run->target;
    struct bytes own = mirror_target_instance(target)->delay_levels;
    char change[DELAY_LEVELS_TEXT_BYTES + 32];

    if (table[0] == 0 || strcmp(table, run->delay_levels) == 0)
        return true;
    if (!mirror_target_allows_levels(target, table)) {
        if (!run->has_told_levels)
            admin_note(run->admin,
                "instance %s: the source's delay levels %s are not copied until the instance "
                "has a longer --max-delay",
                target->name, table);
        run->has_told_levels = true;
        return true;
    }
    (void)text_format(change, sizeof(change), "the delay levels are now %s", table);
    if (!bytes_equal_text(own.size_bytes > 0 ? own : BYTES_LITERAL(DELAY_LEVELS_DEFAULT), table) &&
        !outcome_tell(run->admin, mirror_target_tune(target, table, 0, problem), "instance",
            bytes_from_text(target->name), change, problem))
        return false;
    (void)text_copy(run->delay_levels, sizeof(run->delay_levels), bytes_from_text(table));
    run->has_told_levels = false;
    return true;
}

static bool pull_limit_follow(
    struct mirror_run *run, uint32_t count, struct mirror_problem *problem)
{
    struct mirror_target *target = run->target;
    char change[MIRROR_TEXT_BYTES];

    if (count == 0 || count == run->max_pull_messages)
        return true;
    (void)text_format(change, sizeof(change), "a pull now has at most %u messages", count);
    if (count != meta_instance_pull_messages(mirror_target_instance(target)) &&
        !outcome_tell(run->admin, mirror_target_tune(target, "", count, problem), "instance",
            bytes_from_text(target->name), change, problem))
        return false;
    run->max_pull_messages = count;
    return true;
}

/* ---- topics and groups ----------------------------------------------------------------------- */

static bool write_queues_follow(struct mirror_run *run, const struct mirror_picture_topic *topic,
    struct mirror_problem *problem)
{
    if (topic->row == NULL || topic->verdict != MIRROR_RESUMABLE ||
        topic->row->mirror != META_MIRROR_FOLLOWING)
        return true;
    struct mirror_track *track = mirror_copy_track(&run->copy, topic->name, topic->kind);
    uint32_t wanted = topic->source->settings.write_queue_count;
    uint32_t count = wanted != 0 ? wanted : topic->row->queue_count;
    char change[MIRROR_TEXT_BYTES];

    (void)text_format(change, sizeof(change), "%u of its %u queues are now write queues", count,
        topic->row->queue_count);
    if ((run->is_resuming || wanted != track->write_queue_count) &&
        wanted != topic->row->write_queue_count &&
        !outcome_tell(run->admin,
            mirror_target_set_write_queues(run->target, topic->row, count, problem), "topic",
            topic->name, change, problem))
        return false;
    track->write_queue_count = wanted;
    return true;
}

/* Returns true if one of the selected topics is switched. */
static bool is_any_switched(const struct mirror_picture *picture)
{
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        if (mirror_picture_is_switched(&picture->topics[i]))
            return true;
    }
    return false;
}

static bool has_moved(const struct mirror_picture_group *group)
{
    ASSERT(group->positions != NULL);
    for (uint32_t i = 0; i < group->source->commit_count; i++) {
        if (group->positions[i].outcome == MIRROR_POSITION_MOVED)
            return true;
    }
    return false;
}

/* A copy stays equal to its group also while none of the group's topics is copied. */
static bool is_followed(
    const struct mirror_picture *picture, const struct mirror_picture_group *group)
{
    return group->row != NULL && ((picture->is_standby && group->row->mirror_id != 0) ||
                                     mirror_run_wants_group(picture, group->source));
}

/* A group that consumes here is left alone: the operator may pause it at the source to stop it. */
static bool pause_follow(struct mirror_run *run, struct mirror_picture *picture,
    const struct mirror_picture_group *group, struct mirror_problem *problem)
{
    if (!is_followed(picture, group) || mirror_picture_has_switched_group(picture, group->source))
        return true;
    struct mirror_subject *subject = mirror_run_subject(run, "group", group->source->name);
    /* The row may be older than what standby_follow() has just stored. */
    bool is_standby = run->source->is_tidemq && !is_any_switched(picture);
    struct meta_group wanted = is_standby ? group->source->settings : *group->row;

    wanted.is_paused = group->source->settings.is_paused;
    if ((run->is_resuming || wanted.is_paused != subject->was_paused) &&
        wanted.is_paused != group->row->is_paused) {
        if (group->positions == NULL &&
            !mirror_picture_ask_positions(picture, run->target, problem))
            return false;
        if (!has_moved(group) &&
            !outcome_tell(run->admin, mirror_target_group_put(run->target, &wanted, problem),
                "group", wanted.name, wanted.is_paused ? "paused" : "resumed", problem))
            return false;
    }
    subject->was_paused = wanted.is_paused;
    return true;
}

/* The groups of a TideMQ source also take over all other settings, until the first topic is
 * switched. */
static bool standby_follow(
    struct mirror_run *run, const struct mirror_picture *picture, struct mirror_problem *problem)
{
    ASSERT(run->source->is_tidemq);
    ASSERT(!is_any_switched(picture));
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];

        if (is_followed(picture, group) &&
            !mirror_target_group_update(run->target, group->row, group->source, problem) &&
            !mirror_run_rows_refusal(run, "group", group->source->name, problem))
            return false;
    }
    return true;
}

static bool instance_follow(
    struct mirror_run *run, const struct mirror_picture *picture, struct mirror_problem *problem)
{
    return levels_follow(run, picture->catalog.delay_levels, problem) &&
           pull_limit_follow(run, picture->catalog.max_pull_messages, problem);
}

/* ---- the whole ------------------------------------------------------------------------------- */

void mirror_run_settings_begin(struct mirror_run *run, const struct mirror_picture *picture)
{
    ASSERT(run->picture == NULL);
    (void)text_copy(
        run->delay_levels, sizeof(run->delay_levels), BYTES_LITERAL(DELAY_LEVELS_DEFAULT));
    run->max_pull_messages = PULL_MESSAGES_DEFAULT;
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct meta_topic *row = picture->topics[i].row;

        run->is_resuming = run->is_resuming || (row != NULL && row->mirror != META_MIRROR_NONE);
    }
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct meta_group *row = picture->groups[i].row;

        run->is_resuming = run->is_resuming || (row != NULL && row->mirror_id != 0);
    }
}

bool mirror_run_settings_follow(
    struct mirror_run *run, struct mirror_picture *picture, struct mirror_problem *problem)
{
    const struct mirror_catalog *catalog = &picture->catalog;

    ASSERT(picture->has_source);
    if (run->source->is_tidemq && !is_any_switched(picture) &&
        !standby_follow(run, picture, problem))
        return false;
    if (!mirror_target_has_settings(run->target)) {
        if (!run->has_told_format && mirror_picture_has_settings(picture)) {
            admin_note(run->admin, "%s", MIRROR_PICTURE_FORMAT_TEXT);
            run->has_told_format = true;
        }
        return true;
    }
    /* The values of the other brokers alone would look like a change. */
    if (picture->absent_brokers[0] != 0)
        return true;
    if (!picture->is_standby && !picture->has_switched && !instance_follow(run, picture, problem))
        return false;
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        if (!write_queues_follow(run, &picture->topics[i], problem))
            return false;
    }
    for (uint32_t i = 0; i < picture->group_count; i++) {
        if (!pause_follow(run, picture, &picture->groups[i], problem))
            return false;
    }
    run->is_resuming = false;
    return true;
}
