/* See pod_upgrade.h. */
#include "tools/tidectl/core/pod_upgrade.h"

#include "base/bug.h"

void pod_upgrade_track(const struct pod_view *before, struct pod_view *view)
{
    for (unsigned i = 0; i < view->pod_count; i++) {
        struct pod *pod = &view->pods[i];

        pod->since_ms = view->now_ms;
        for (unsigned k = 0; k < before->pod_count; k++) {
            const struct pod *earlier = &before->pods[k];

            if (strcmp(earlier->name, pod->name) == 0 && earlier->state == pod->state &&
                (strcmp(earlier->mark, pod->mark) == 0 || BUG(view, pod_restart_unnoticed)))
                pod->since_ms = earlier->since_ms;
        }
    }
}

static bool is_steady(const struct pod_view *view, const struct pod *pod)
{
    return view->now_ms - pod->since_ms >= pod->set->pause_ms || BUG(view, pod_no_pause);
}

/* A pod that was deleted is absent from the list until the controller has created its successor. */
static bool is_complete(const struct pod_view *view, const struct pod_set *set)
{
    unsigned count = 0;

    for (unsigned i = 0; i < view->pod_count; i++)
        count += view->pods[i].set == set;
    return count == set->replica_count || BUG(view, pod_missing_ignored);
}

static bool has_metadata_service(const struct pod_view *view)
{
    for (unsigned i = 0; i < view->pod_count; i++) {
        if (view->pods[i].set->role == POD_META && view->pods[i].state == POD_READY)
            return true;
    }
    return false;
}

/* Rule 2. A pod that was replaced before has to be ready again, or a bad revision would reach all
 * of them. Voters without a leader are exempt, because none of them can become ready alone. */
static bool may_replace_unready(const struct pod_view *view, const struct pod *pod)
{
    const enum pod_role role = pod->set->role;
    const bool is_leaderless = !has_metadata_service(view);

    /* Storage and compute nodes go on without the metadata service, but cannot start without it. */
    if (is_leaderless && role != POD_META)
        return false;
    for (unsigned i = 0; i < view->set_count; i++) {
        if (view->sets[i].role == role && !is_complete(view, &view->sets[i]))
            return false;
    }
    for (unsigned i = 0; i < view->pod_count; i++) {
        const struct pod *other = &view->pods[i];

        if (other == pod || other->set->role != role)
            continue;
        const bool is_stuck = other->state == POD_UNREADY && (other->is_outdated || is_leaderless);
        if (!is_steady(view, other) || (other->state != POD_READY && !is_stuck))
            return false;
    }
    return true;
}

/* Within a role the highest ordinal goes first, as in a rolling update of Kubernetes. */
static const struct pod *next_outdated(const struct pod_view *view)
{
    const struct pod *next = NULL;

    for (unsigned i = 0; i < view->pod_count; i++) {
        const struct pod *pod = &view->pods[i];

        if (pod->is_outdated && (next == NULL || pod->set->role <= next->set->role))
            next = pod;
    }
    return next;
}

static struct pod_step wait_for(const char *name, const char *reason)
{
    return (struct pod_step){ .action = POD_WAIT, .name = name, .reason = reason };
}

/* Rule 3. */
static struct pod_step plan_ready(const struct pod_view *view)
{
    static const char *const reasons[] = { [POD_STOPPED] = "does not run",
        [POD_UNREADY] = "is not ready",
        [POD_TERMINATING] = "is terminating" };
    const struct pod *next = next_outdated(view);

    for (unsigned i = 0; i < view->set_count; i++) {
        if (!is_complete(view, &view->sets[i]))
            return wait_for(view->sets[i].name, "does not have its number of pods");
    }
    for (unsigned i = 0; i < view->pod_count; i++) {
        const struct pod *pod = &view->pods[i];

        if (BUG(view, pod_other_zone_ignored) && next != NULL && pod->set != next->set)
            continue;
        if (pod->state != POD_READY)
            return wait_for(pod->name, reasons[pod->state]);
    }
    if (next == NULL)
        return (struct pod_step){ POD_DONE, NULL, "every pod", "is up to date and ready" };
    for (unsigned i = 0; i < view->pod_count; i++) {
        if (&view->pods[i] != next && !is_steady(view, &view->pods[i]))
            return wait_for(view->pods[i].name, "has not been ready for long enough");
    }
    return (struct pod_step){ POD_EVICT, next, next->name, "is outdated" };
}

struct pod_step pod_upgrade_plan(const struct pod_view *view)
{
    for (unsigned i = 0; i < view->set_count; i++) {
        if (view->sets[i].lacks_change)
            return wait_for(view->sets[i].name, "does not have the values of this release yet");
        if (view->sets[i].revision[0] == 0)
            return wait_for(view->sets[i].name, "has a change that its controller has not seen");
    }
    for (unsigned i = 0; i < view->pod_count; i++) {
        const struct pod *pod = &view->pods[i];

        if (pod->is_outdated && pod->state == POD_STOPPED)
            return (struct pod_step){ POD_DELETE, pod, pod->name, "is outdated and does not run" };
    }
    for (unsigned i = 0; i < view->pod_count; i++) {
        const struct pod *pod = &view->pods[i];

        if (pod->is_outdated && pod->state == POD_UNREADY &&
            (may_replace_unready(view, pod) || BUG(view, pod_unready_is_free)))
            return (struct pod_step){ POD_DELETE, pod, pod->name, "is outdated and not ready" };
    }
    return plan_ready(view);
}
