/* Follows the topics and groups of the source: has their rows made, and keeps a track for each
 * topic. See mirror_run_rows.h. */
#include "tools/mirror/mirror_run_rows.h"

#include "base/assert.h"
#include "base/text.h"
#include "tools/mirror/mirror_problem.h"

#define WHAT_BYTES (2 * NAME_BYTES_MAX)

struct mirror_subject *mirror_run_subject(
    struct mirror_run *run, const char *kind, struct bytes name)
{
    struct mirror_subject *subject;
    char text[WHAT_BYTES];

    (void)text_format(
        text, sizeof(text), "%s%s%.*s", kind, kind[0] != 0 ? " " : "", ADMIN_TEXT(name));
    HASH_FIND(hh, run->subjects, text, (unsigned)strlen(text), subject);
    if (subject == NULL) {
        subject = (struct mirror_subject *)mem_alloc(run->admin->mem, sizeof(*subject));
        subject->name = mem_copy_text(run->admin->mem, text);
        HASH_ADD_KEYPTR(hh, run->subjects, subject->name, (unsigned)strlen(text), subject);
    }
    return subject;
}

void mirror_run_subject_remove(struct mirror_run *run, struct mirror_subject *subject)
{
    HASH_DELETE(hh, run->subjects, subject);
    mem_free(run->admin->mem, subject->problem);
    mem_free(run->admin->mem, subject->name);
    mem_free(run->admin->mem, subject);
}

void mirror_run_rows_tell(struct mirror_run *run, const char *kind, struct bytes name,
    const struct mirror_problem *problem)
{
    struct mirror_subject *subject = mirror_run_subject(run, kind, name);

    if (!subject->is_listed)
        mirror_copy_tell(&run->copy, &subject->problem, problem, subject->name);
    subject->is_listed = true;
}

bool mirror_run_rows_refusal(
    struct mirror_run *run, const char *kind, struct bytes name, struct mirror_problem *problem)
{
    ASSERT(problem->code != ADMIN_DONE);
    if (problem->code == ADMIN_UNREACHABLE)
        return false;
    if (problem->hint[0] == 0)
        (void)mirror_problem_hint(
            problem, "remove the cause at the target; a running mirror then tries again");
    mirror_run_rows_tell(run, kind, name, problem);
    return true;
}

/* ---- creating rows --------------------------------------------------------------------------- */

/* Returns true if the selection has topics, and all of them are refused. The flags may then name
 * the wrong source, so the run changes nothing. A copy of this very source rules that out. */
static bool is_all_refused(const struct mirror_picture *picture)
{
    bool has_topic = false;

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->kind != MIRROR_TOPIC)
            continue;
        if (mirror_layout_is_copied(topic->verdict) ||
            (picture->source->is_tidemq &&
                (topic->verdict == MIRROR_GONE || topic->verdict == MIRROR_REPLACED)))
            return false;
        has_topic = true;
    }
    return has_topic;
}

static bool rows_follow(
    struct mirror_run *run, struct mirror_picture *picture, struct mirror_problem *problem)
{
    bool has_new_topics = false, has_new_groups = false;

    /* The instance comes first. Queues never move, so their shards have to exist before them, and
     * a topic's retention may need the instance's. */
    if (picture->is_standby &&
        ((!picture->has_switched && !mirror_run_instance_follow(run, picture, problem)) ||
            !mirror_run_shards_follow(run, picture, problem)))
        return false;
    /* Which groups are wanted depends on the verdicts of their topics. */
    if (!mirror_run_topics_follow(run, picture, &has_new_topics, problem) ||
        (has_new_topics && !mirror_picture_retake_target(picture, run->target, problem)))
        return false;
    if (!mirror_run_groups_follow(run, picture, &has_new_groups, problem) ||
        (has_new_groups && !mirror_picture_retake_target(picture, run->target, problem)))
        return false;
    return run->is_interrupted || mirror_run_settings_follow(run, picture, problem);
}

bool mirror_run_rows_create(
    struct mirror_run *run, struct mirror_picture *picture, struct mirror_problem *problem)
{
    ASSERT(picture != run->picture);
    if (run->picture == NULL)
        mirror_run_settings_begin(run, picture);
    if (is_all_refused(picture) || rows_follow(run, picture, problem))
        return true;
    run->is_resuming = run->is_resuming || run->source->is_tidemq;
    return false;
}

/* ---- verdicts -------------------------------------------------------------------------------- */

/* Returns true if the track has flows for a row that is gone, or for a topic that the source no
 * longer has. Whatever has stopped such a track does not concern the next copy. */
static bool is_obsolete(const struct mirror_picture_topic *topic, const struct mirror_track *track)
{
    return topic->verdict == MIRROR_GONE || topic->verdict == MIRROR_REPLACED ||
           (track->id.value != 0 &&
               (topic->row == NULL || topic->row->id.value != track->id.value));
}

static void topic_judge(
    struct mirror_run *run, const struct mirror_picture_topic *topic, struct mirror_track *track)
{
    struct mirror_problem problem;
    char what[WHAT_BYTES];

    if (run->source->is_tidemq && is_obsolete(topic, track) &&
        (topic->row != NULL || !track->was_switched))
        mirror_copy_track_reset(&run->copy, track);
    if (track->is_stopped)
        return;
    if ((track->id.value != 0 || track->was_switched) &&
        (topic->row == NULL || (track->id.value != 0 && topic->row->id.value != track->id.value))) {
        (void)mirror_problem_set(&problem, ADMIN_NOT_FOUND,
            "run the mirror again to copy it from the start, or leave it out with --topic",
            "the topic was deleted here while it was being copied");
        mirror_copy_track_stop(&run->copy, track, &problem);
        return;
    }
    bool is_refused =
        !mirror_picture_check(run->picture, topic, &problem) && problem.code != ADMIN_UNREACHABLE;
    bool was_held = track->is_held;

    track->was_switched = mirror_picture_is_switched(topic);
    track->is_held = !mirror_layout_is_copied(topic->verdict);
    if (track->is_held)
        mirror_copy_track_clear(&run->copy, track);
    else if (track->problem != NULL && (was_held || !is_refused))
        admin_note(run->admin, "topic %s: copying goes on", track->name);
    (void)text_format(what, sizeof(what), "topic %s", track->name);
    mirror_copy_tell(&run->copy, &track->problem, is_refused ? &problem : NULL, what);
}

/* The problems of dead letters and retries without a row are told for their group. */
static void group_topic_judge(
    struct mirror_run *run, const struct mirror_picture_topic *topic, struct mirror_track *track)
{
    if (track->is_stopped && !run->source->is_tidemq)
        return;
    /* A mirror of other topics may have found first that the group was created again. */
    if (topic->group == NULL || topic_owner_group(track->id).value != topic->group->id.value ||
        track->has_lost_lane)
        mirror_copy_track_reset(&run->copy, track);
    track->is_held = topic->group == NULL;
}

/* A full instance refuses appends until an operator acts, so it is more than a passing outage. */
static void space_tell(struct mirror_run *run)
{
    const struct meta_instance *instance = mirror_target_instance(run->target);
    struct mirror_problem problem;

    if (!run->source->is_tidemq || run->is_until_caught_up || instance == NULL ||
        !instance->is_full)
        return;
    (void)mirror_problem_set(&problem, ADMIN_REFUSED,
        "raise its storage limit with `tidectl instance update`, or add storage",
        "it is full at the standby, so new messages are not copied");
    mirror_run_rows_tell(run, "instance", bytes_from_text(run->target->name), &problem);
}

static void notes_tell(struct mirror_run *run)
{
    const struct mirror_catalog *catalog = &run->picture->catalog;
    struct mirror_problem problem;

    for (const struct mirror_note *note = catalog->notes;
        catalog->note_count > 0 && note < catalog->notes + catalog->note_count; note++) {
        (void)mirror_problem_set(&problem, ADMIN_DONE, NULL, "%.*s", ADMIN_TEXT(note->text));
        mirror_run_rows_tell(run, "", note->subject, &problem);
    }
}

/* Forgets what the source no longer has, so that a mirror that runs for months does not grow. */
static void unlisted_remove(struct mirror_run *run)
{
    bool is_complete = run->picture->catalog.silent_brokers.size_bytes == 0;
    struct mirror_subject *subject = run->subjects;
    struct mirror_track *track = run->copy.tracks;

    while (track != NULL) {
        struct mirror_track *after = (struct mirror_track *)track->hh.next;

        if (track->is_listed || !is_complete)
            track->is_listed = false;
        else
            mirror_copy_track_remove(&run->copy, track);
        track = after;
    }
    while (subject != NULL) {
        struct mirror_subject *after = (struct mirror_subject *)subject->hh.next;

        if (subject->is_listed || !is_complete)
            subject->is_listed = false;
        else
            mirror_run_subject_remove(run, subject);
        subject = after;
    }
}

void mirror_run_rows_judge(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];
        struct mirror_track *track = mirror_copy_track(&run->copy, topic->name, topic->kind);

        track->is_listed = true;
        track->accepts_loss =
            run->losses.has != NULL && run->losses.has(run->losses.context, topic->name);
        if (topic->kind == MIRROR_TOPIC)
            topic_judge(run, topic, track);
        else
            group_topic_judge(run, topic, track);
    }
    /* Both clusters have answered, so a standby outlasts whatever keeps its lanes from
     * beginning. */
    run->has_started = run->has_started || run->source->is_tidemq;
    mirror_run_topics_tell(run);
    mirror_run_groups_tell(run);
    space_tell(run);
    notes_tell(run);
    unlisted_remove(run);
}
