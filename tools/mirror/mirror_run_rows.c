/* Follows the topics and groups of the source: creates their rows here, and keeps a track for each
 * topic. See mirror_run_private.h. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_private.h"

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

/* ---- creating rows --------------------------------------------------------------------------- */

/* Returns false only for an outage. A refusal concerns this topic alone. */
static bool topic_create(struct mirror_run *run, const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_track *track,
    struct mirror_problem *problem)
{
    struct mirror_target *target = run->target;
    bool has_messages = false;
    bool is_fine = mirror_target_follow(target, topic->source, picture->catalog.identity, problem);

    /* A producer may have sent something between the picture and the mark. */
    if (is_fine && topic->verdict == MIRROR_EMPTY)
        is_fine = mirror_target_has_messages(target, topic->row, &has_messages, problem);
    if (is_fine && has_messages)
        is_fine = mirror_target_mark(target, topic->row, META_MIRROR_NONE, problem);
    if (!is_fine && problem->code == ADMIN_UNREACHABLE)
        return false;
    if (!is_fine)
        mirror_copy_track_stop(&run->copy, track, problem);
    else if (run->picture != NULL && !has_messages)
        admin_note(run->admin, "topic %s: copying begins", track->name);
    return true;
}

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

static bool group_create(struct mirror_run *run, const struct mirror_picture_group *group,
    struct mirror_subject *subject, struct mirror_problem *problem)
{
    if (mirror_target_group_create(run->target, group->source, problem))
        return true;
    if (problem->code == ADMIN_UNREACHABLE)
        return false;
    mirror_copy_tell(&run->copy, &subject->problem, problem, subject->name);
    return true;
}

/* Returns true if the selection has topics, and all of them are refused. */
static bool is_all_refused(const struct mirror_picture *picture)
{
    bool has_topic = false;

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        if (picture->topics[i].kind != MIRROR_TOPIC)
            continue;
        if (mirror_layout_is_copied(picture->topics[i].verdict))
            return false;
        has_topic = true;
    }
    return has_topic;
}

/* A topic or group that was deleted here during the run is not created again: that would undo an
 * operator's decision, and deliver its messages a second time. */
bool mirror_run_rows_create(
    struct mirror_run *run, struct mirror_picture *picture, struct mirror_problem *problem)
{
    bool is_changed = false;

    ASSERT(picture != run->picture);
    if (is_all_refused(picture))
        return true;
    if (run->picture == NULL)
        mirror_run_settings_begin(run, picture);
    for (uint32_t i = 0; i < picture->catalog.topic_count && !run->is_interrupted; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->kind != MIRROR_TOPIC ||
            (topic->verdict != MIRROR_NEW && topic->verdict != MIRROR_EMPTY))
            continue;
        struct mirror_track *track = mirror_copy_track(&run->copy, topic->name, topic->kind);

        if (track->id.value != 0 || track->is_stopped)
            continue;
        if (!topic_create(run, picture, topic, track, problem))
            return false;
        is_changed = true;
    }
    for (uint32_t i = 0; i < picture->group_count && !run->is_interrupted; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];

        if (group->row != NULL || group->refusal != NULL ||
            !mirror_run_wants_group(picture, group->source))
            continue;
        struct mirror_subject *subject = mirror_run_subject(run, "group", group->source->name);

        if (subject->group.value != 0)
            continue;
        if (!group_create(run, group, subject, problem))
            return false;
        is_changed = true;
    }
    if (is_changed && !mirror_picture_retake_target(picture, run->target, problem))
        return false;
    return run->is_interrupted || mirror_run_settings_follow(run, picture, problem);
}

/* ---- verdicts -------------------------------------------------------------------------------- */

static void topic_judge(
    struct mirror_run *run, const struct mirror_picture_topic *topic, struct mirror_track *track)
{
    struct mirror_problem problem;
    char what[WHAT_BYTES];

    if (track->id.value != 0 && (topic->row == NULL || topic->row->id.value != track->id.value)) {
        (void)mirror_problem_set(&problem, ADMIN_NOT_FOUND,
            "run the mirror again to copy it from the start, or leave it out with --topic",
            "the topic was deleted here while it was being copied");
        mirror_copy_track_stop(&run->copy, track, &problem);
        return;
    }
    bool is_refused =
        !mirror_picture_check(run->picture, topic, &problem) && problem.code != ADMIN_UNREACHABLE;

    bool was_held = track->is_held;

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
    track->is_held = topic->group == NULL;
    if (topic->group == NULL || topic_owner_group(track->id).value != topic->group->id.value) {
        mirror_copy_track_clear(&run->copy, track);
        track->id.value = 0;
    }
}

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

static void group_judge(struct mirror_run *run, const struct mirror_picture_group *group)
{
    struct mirror_subject *subject = mirror_run_subject(run, "group", group->source->name);
    struct mirror_problem problem;

    subject->is_listed = true;
    if (group->row != NULL) {
        subject->has_moved = subject->has_moved && subject->group.value == group->row->id.value;
        subject->group = group->row->id;
        mirror_copy_tell(&run->copy, &subject->problem, NULL, subject->name);
    } else if (subject->group.value != 0) {
        (void)mirror_problem_set(&problem, ADMIN_NOT_FOUND,
            "run the mirror again to create it anew, or delete it at the source too",
            "the group was deleted here, so its positions and dead letters are no longer copied");
        mirror_copy_tell(&run->copy, &subject->problem, &problem, subject->name);
    } else if (!mirror_picture_check_group(group, &problem)) {
        if (!has_anything_to_lose(run->picture, group->source))
            problem.code = ADMIN_DONE;
        mirror_copy_tell(&run->copy, &subject->problem, &problem, subject->name);
    }
}

static void notes_tell(struct mirror_run *run)
{
    const struct mirror_catalog *catalog = &run->picture->catalog;
    struct mirror_problem problem;

    for (const struct mirror_note *note = catalog->notes;
        catalog->note_count > 0 && note < catalog->notes + catalog->note_count; note++) {
        struct mirror_subject *subject = mirror_run_subject(run, "", note->subject);

        if (subject->is_listed)
            continue;
        subject->is_listed = true;
        (void)mirror_problem_set(&problem, ADMIN_DONE, NULL, "%.*s", ADMIN_TEXT(note->text));
        mirror_copy_tell(&run->copy, &subject->problem, &problem, subject->name);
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
        if (!track->is_stopped && topic->kind == MIRROR_TOPIC)
            topic_judge(run, topic, track);
        else if (!track->is_stopped)
            group_topic_judge(run, topic, track);
    }
    for (uint32_t i = 0; i < picture->group_count; i++)
        group_judge(run, &picture->groups[i]);
    notes_tell(run);
    unlisted_remove(run);
}
