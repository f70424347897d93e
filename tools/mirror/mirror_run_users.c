/* Lets the source copy its users, and keeps a subject "user KEY" for each user that is a gap. It
 * needs no topic and no shard, only the metadata of both clusters. See mirror_run_private.h. */
#include "tools/mirror/mirror_run_private.h"

#define USERS_MS 500u /* of one round */

static bool is_of_user(const struct mirror_subject *subject)
{
    return strncmp(subject->name, "user ", strlen("user ")) == 0;
}

static void on_gap(void *context, struct bytes access_key, const struct mirror_problem *problem)
{
    struct mirror_run *run = (struct mirror_run *)context;
    struct mirror_subject *subject = mirror_run_subject(run, "user", access_key);

    subject->is_listed = true;
    mirror_copy_tell(&run->copy, &subject->problem, problem, subject->name);
}

/* Runs one step. It leaves the subjects of users listed, so that the next picture keeps them. */
static bool step_run(
    struct mirror_run *run, struct mirror_users_step *step, struct mirror_problem *problem)
{
    struct mirror_subject *subject, *after;

    for (subject = run->subjects; subject != NULL; subject = after) {
        after = (struct mirror_subject *)subject->hh.next;
        subject->is_listed = subject->is_listed && !is_of_user(subject);
    }
    bool is_fine = run->source->ops->copy_users(run->source, run->target->meta, step, problem);
    for (subject = run->subjects; subject != NULL; subject = after) {
        after = (struct mirror_subject *)subject->hh.next;
        if (!is_of_user(subject) || subject->is_listed)
            continue;
        if (step->is_complete && !step->has_more)
            mirror_run_subject_remove(run, subject);
        else
            subject->is_listed = true;
    }
    return is_fine;
}

int mirror_run_users_copy(struct mirror_run *run)
{
    struct mirror_users_step step = { .tell = on_gap, .context = run };
    uint64_t began_ms = mirror_copy_now_ms(&run->copy);
    struct mirror_problem problem;

    if (run->source->ops->copy_users == NULL)
        return MIRROR_GOES_ON;
    do {
        if (!step_run(run, &step, &problem))
            return mirror_run_failure(run,
                step.has_target_failed ? &run->target_outage : &run->source_outage, &problem,
                began_ms);
    } while (step.has_more && !run->is_interrupted &&
             mirror_copy_now_ms(&run->copy) - began_ms < USERS_MS);
    run->has_extras = run->has_extras || step.has_more;
    return MIRROR_GOES_ON;
}
