/* Outages of the source and of the target. A follower says each once, and outlasts it. A start, and
 * a run with --until-caught-up, end after the timeout. See mirror_run_private.h. */
#include <inttypes.h>

#include "base/text.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_private.h"

#define QUIET_MS 3000u /* a shorter outage, such as a failover, is not worth a line */

void mirror_run_outage(struct mirror_run *run, struct mirror_outage *outage,
    const struct mirror_problem *problem, uint64_t since_ms)
{
    if (since_ms == 0)
        since_ms = mirror_copy_now_ms(&run->copy);
    if (outage->since_ms == 0)
        run->picture_ms = 0; /* a deleted topic looks like an outage until a picture shows it */
    if (!outage->is_present)
        outage->problem = *problem;
    outage->is_present = true;
    outage->since_ms = outage->since_ms == 0 ? since_ms : u64_min(outage->since_ms, since_ms);
}

int mirror_run_failure(struct mirror_run *run, struct mirror_outage *outage,
    const struct mirror_problem *problem, uint64_t since_ms)
{
    if (problem->code != ADMIN_UNREACHABLE)
        return mirror_problem_fail(run->admin, problem, "mirror run");
    mirror_run_outage(run, problem->is_of_target ? &run->target_outage : outage, problem, since_ms);
    return MIRROR_GOES_ON;
}

static int outage_judge(struct mirror_run *run, struct mirror_outage *outage, const char *side)
{
    uint64_t lasted_ms = mirror_copy_now_ms(&run->copy) - outage->since_ms;

    if (!outage->is_present) {
        if (outage->is_said)
            admin_note(
                run->admin, "the %s answers again after %" PRIu64 " s", side, lasted_ms / 1000);
        *outage = (struct mirror_outage){ 0 };
        return MIRROR_GOES_ON;
    }
    outage->is_present = false;
    if (run->is_until_caught_up || !run->has_started) {
        outage->problem.code = ADMIN_UNREACHABLE;
        return lasted_ms < run->admin->timeout_ms
                   ? MIRROR_GOES_ON
                   : mirror_problem_fail(run->admin, &outage->problem, "mirror run");
    }
    if (!outage->is_said && lasted_ms >= QUIET_MS) {
        char what[32];

        (void)text_format(what, sizeof(what), "waiting for the %s", side);
        mirror_problem_warn(run->admin, &outage->problem, what);
        outage->is_said = true;
    }
    return MIRROR_GOES_ON;
}

int mirror_run_outages_judge(struct mirror_run *run)
{
    const struct mirror_copy *copy = &run->copy;
    struct bytes silent = run->picture->catalog.silent_brokers;
    struct mirror_problem problem;

    for (const struct mirror_flow *flow = copy->flows; flow != NULL;
        flow = (const struct mirror_flow *)flow->hh.next) {
        if (flow->read_failed_ms != 0 && !flow->track->is_shut && flow->source != NULL)
            mirror_run_outage(run, &run->source_outage, &copy->read_problem, flow->read_failed_ms);
        if (flow->append_failed_ms != 0)
            mirror_run_outage(
                run, &run->target_outage, &copy->append_problem, flow->append_failed_ms);
        run->has_started = run->has_started || flow->is_synced;
    }
    if (silent.size_bytes > 0) {
        (void)mirror_problem_set(&problem, ADMIN_UNREACHABLE,
            "start them; if they were removed for good, start the mirror again",
            "these brokers do not answer: %.*s", ADMIN_TEXT(silent));
        mirror_run_outage(run, &run->source_outage, &problem, 0);
    }
    for (uint32_t i = 0; i < run->picture->group_count && !run->source_outage.is_present; i++) {
        const struct mirror_group *group = run->picture->groups[i].source;

        if (group->is_seen)
            continue;
        (void)mirror_problem_set(&problem, ADMIN_UNREACHABLE, "check that all its brokers are up",
            "the source does not tell the positions of group %.*s", ADMIN_TEXT(group->name));
        mirror_run_outage(run, &run->source_outage, &problem, 0);
    }
    if (!run->source_outage.is_present && !run->target_outage.is_present)
        run->has_started = true;
    int code = outage_judge(run, &run->source_outage, "source");
    return code != MIRROR_GOES_ON ? code : outage_judge(run, &run->target_outage, "target");
}
