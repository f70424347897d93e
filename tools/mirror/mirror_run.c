/* The rounds of a run. See mirror_run.h. */
#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_private.h"
#include "tools/mirror/mirror_snapshot.h"

#define ROUND_MS        1000u
#define POLL_MS         50u
#define PICTURE_MS      5000u /* between two pictures, which find new topics and groups */
#define PICTURE_SHARE   5u    /* pictures take at most a fifth of the time */
#define EXTRAS_MS       500u  /* of one round */
#define PATIENCE_MS     3000u /* of one call to the target; the next round tries again */
#define LEASE_POLL_MS   250u
#define LATE_REPORT_MS  1500u /* the last report of a dead mirror may arrive so much later */
#define DRAIN_MS        800u
#define DRAIN_POLL_MS   5u
#define CERTIFICATES_MS 3600000u
#define COMPACT_BYTES   (1u << 20)
#define SHORT_PASS_MS   3000u
#define CAUGHT_UP_MS    3000u  /* the lag below which a follower says that it has caught up */
#define BEHIND_MS       15000u /* the lag above which it shows progress again */

static uint64_t now_ms(const struct mirror_run *run)
{
    return mirror_copy_now_ms(&run->copy);
}

static struct mirror_flow *flow_after(const struct mirror_flow *flow)
{
    return (struct mirror_flow *)flow->hh.next;
}

static void nap(struct mirror_run *run, uint64_t pause_ms)
{
    (void)admin_wait(run->admin, env_now_ns(run->admin->env) + pause_ms * MIRROR_NS_PER_MS);
}

static void picture_destroy(struct mirror_run *run, struct mirror_picture *picture)
{
    if (picture != NULL)
        mirror_picture_free(picture, run->admin->mem);
    mem_free(run->admin->mem, picture);
}

static bool is_needed_row(const struct meta_row *row, const void *context)
{
    const struct mirror_target *target = (const struct mirror_target *)context;
    struct instance_id instance =
        row->table == META_TABLE_INSTANCE ? row->instance.id : meta_row_instance(row);

    return row->table != META_TABLE_SEGMENT &&
           (instance.value == 0 || instance.value == target->instance.value);
}

void mirror_run_init(struct mirror_run *run, const char *name)
{
    run->admin = run->target->meta->admin;
    admin_meta_narrow(run->target->meta, is_needed_row, run->target);
    mirror_copy_init(&run->copy, run->source, run->target, name, run->bytes_per_s);
    run->began_ms = run->certificates_ms = run->sent_ms = run->pass_began_ms = now_ms(run);
    run->pass_ms = UINT64_MAX;
    admin_progress_start(&run->progress, run->admin, "copying", "messages");
}

void mirror_run_deinit(struct mirror_run *run)
{
    mirror_copy_deinit(&run->copy);
    mirror_run_positions_forget(run);
    mirror_snapshots_drop(run, (struct topic_id){ 0 });
    while (run->subjects != NULL)
        mirror_run_subject_remove(run, run->subjects);
    mirror_copy_tell(&run->copy, &run->extras_problem, NULL, NULL);
    picture_destroy(run, run->picture);
}

void mirror_run_interrupt(struct mirror_run *run)
{
    run->is_interrupted = true;
    mirror_copy_end(&run->copy);
    admin_progress_end(&run->progress);
    admin_wake(run->admin);
}

void mirror_run_reload_certificates(struct mirror_run *run)
{
    run->certificates_ms = 0;
}

/* ---- the state of the copy ------------------------------------------------------------------- */

uint64_t mirror_run_left(const struct mirror_track *track)
{
    uint64_t count = 0;

    for (const struct mirror_flow *flow = track->flows; flow != NULL; flow = flow->track_next)
        count += flow->source_end - u64_min(flow->next, flow->source_end);
    return count;
}

int mirror_run_exit_code(const struct mirror_run *run)
{
    for (const struct mirror_track *track = run->copy.tracks; track != NULL;
        track = (const struct mirror_track *)track->hh.next) {
        if (track->problem != NULL && track->problem->code != ADMIN_DONE)
            return (int)track->problem->code;
    }
    for (const struct mirror_subject *subject = run->subjects; subject != NULL;
        subject = (const struct mirror_subject *)subject->hh.next) {
        if (subject->problem != NULL && subject->problem->code != ADMIN_DONE)
            return (int)subject->problem->code;
    }
    return run->extras_problem != NULL ? (int)run->extras_problem->code : ADMIN_DONE;
}

/* Returns true if there are topics, and each of them waits for an operator. A standby goes on
 * then, because its users and new topics still have to be copied. */
static bool is_hopeless(const struct mirror_run *run)
{
    bool has_problem = false;

    if (run->source->is_tidemq && !run->is_until_caught_up)
        return false;
    for (const struct mirror_track *track = run->copy.tracks; track != NULL;
        track = (const struct mirror_track *)track->hh.next) {
        if (track->kind == MIRROR_TOPIC &&
            (track->problem == NULL || mirror_copy_is_running(track)))
            return false;
        has_problem = has_problem || track->kind == MIRROR_TOPIC;
    }
    return has_problem;
}

/* Returns true if every flow has reached its goal, or the end of its queue if `is_to_end`. */
static bool has_reached(const struct mirror_run *run, bool is_to_end)
{
    for (const struct mirror_flow *flow = run->copy.flows; flow != NULL; flow = flow_after(flow)) {
        bool is_shared = flow->track->kind != MIRROR_TOPIC && flow->leased_ms != 0;

        /* A queue that cannot be read is an outage, or is gone from the source. */
        if (!mirror_copy_is_running(flow->track) || flow->track->is_shut || flow->source == NULL)
            continue;
        if (flow->next < (is_to_end ? flow->source_end : flow->goal) ||
            (!is_shared && (!flow->is_synced || flow->needs_check)))
            return false;
    }
    return true;
}

/* Returns true if the positions of this pass have been copied, or a problem may hold them back. */
static bool has_positions(const struct mirror_run *run)
{
    return mirror_snapshots_cover(run, run->pass_began_ms) ||
           mirror_run_exit_code(run) != ADMIN_DONE;
}

/* `was_reached` says that the flows were at their goals before this round copied the positions. */
static void progress_show(struct mirror_run *run, bool was_reached)
{
    uint64_t left_count = 0, lag_ms = 0, copied_count = run->copy.copied_count;
    bool has_outage = run->source_outage.since_ms != 0 || run->target_outage.since_ms != 0;

    for (const struct mirror_flow *flow = run->copy.flows; flow != NULL; flow = flow_after(flow)) {
        if (mirror_copy_is_running(flow->track) && flow->source_end > flow->next) {
            left_count += flow->source_end - flow->next;
            lag_ms = u64_max(lag_ms, mirror_copy_flow_lag_ms(flow));
        }
    }
    if (!run->is_until_caught_up && !run->is_caught_up && !has_outage && lag_ms < CAUGHT_UP_MS &&
        !run->has_extras && was_reached && has_reached(run, false) && has_positions(run)) {
        run->is_caught_up = true;
        admin_note(
            run->admin, "caught up after %" PRIu64 " messages; following the source", copied_count);
        admin_progress_start(&run->progress, run->admin, "following", "messages");
    } else if (run->is_caught_up && lag_ms > BEHIND_MS) {
        run->is_caught_up = false;
        admin_progress_start(&run->progress, run->admin, "catching up", "messages");
    }
    /* A service's log gets no lines while nothing is to be told. */
    if (!run->is_caught_up && (!has_outage || copied_count != run->shown_count))
        admin_progress_update(&run->progress, copied_count, copied_count + left_count);
    else if (run->is_caught_up && run->admin->host.on_progress != NULL)
        admin_progress_update(&run->progress, copied_count, 0);
    run->shown_count = copied_count;
}

/* ---- the beginning --------------------------------------------------------------------------- */

/* Returns the cursor of a topic whose lease was renewed last, or NULL if none is leased. */
static const struct mirror_cursor *newest_lease(
    const struct mirror_picture *picture, const struct mirror_picture_topic **topic_out)
{
    const struct mirror_cursor *newest = NULL;

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        for (uint32_t k = 0; topic->kind == MIRROR_TOPIC && k < topic->lane_count; k++) {
            const struct mirror_cursor *cursor = topic->lanes[k].cursor;

            if (mirror_picture_is_leased(cursor) &&
                (newest == NULL || cursor->silent_ms < newest->silent_ms)) {
                newest = cursor;
                *topic_out = topic;
            }
        }
    }
    return newest;
}

/* The lease of a dead mirror runs out, while a living one renews it. */
static int leases_await(struct mirror_run *run, struct mirror_picture *picture)
{
    const struct mirror_picture_topic *topic = NULL;
    const struct mirror_cursor *cursor = newest_lease(picture, &topic);
    uint64_t began_ms = now_ms(run), asked_ms = began_ms;
    struct mirror_problem problem;
    char what[NAME_BYTES_MAX + 16];

    if (cursor != NULL)
        admin_note(run->admin, "waiting for the lease of the previous mirror (%s) to end",
            cursor->runner.name);
    for (; cursor != NULL && !run->is_interrupted; cursor = newest_lease(picture, &topic)) {
        if (cursor->silent_ms + LATE_REPORT_MS < asked_ms - began_ms) {
            (void)text_format(what, sizeof(what), "topic %.*s", ADMIN_TEXT(topic->name));
            (void)mirror_picture_explain_lease(cursor, &problem);
            return mirror_problem_fail(run->admin, &problem, what);
        }
        nap(run, LEASE_POLL_MS);
        asked_ms = now_ms(run);
        if (!mirror_picture_retake_target(picture, run->target, &problem))
            return mirror_problem_fail(run->admin, &problem, "mirror run");
    }
    return ADMIN_DONE;
}

int mirror_run_begin(struct mirror_run *run)
{
    struct mirror_picture *picture =
        (struct mirror_picture *)mem_alloc(run->admin->mem, sizeof(*picture));
    struct mirror_problem problem;
    int code = MIRROR_GOES_ON;

    ASSERT(run->picture == NULL);
    while (code == MIRROR_GOES_ON) {
        run->looked_ms = run->grouped_ms = now_ms(run);
        if (mirror_picture_take(picture, run->source, run->target, &run->selection,
                MIRROR_PICTURE_GROUPS, &problem))
            code = leases_await(run, picture);
        else if (problem.code != ADMIN_UNREACHABLE || run->is_interrupted ||
                 now_ms(run) + ROUND_MS >= run->began_ms + run->admin->timeout_ms)
            code = mirror_problem_fail(run->admin, &problem, "mirror run");
        else {
            mirror_picture_free(picture, run->admin->mem);
            nap(run, ROUND_MS);
        }
    }
    if (code == ADMIN_DONE)
        run->picture = picture;
    else
        picture_destroy(run, picture);
    return code;
}

/* ---- a round --------------------------------------------------------------------------------- */

/* Creates the rows of the picture, and lets the flows use it. Takes over the picture. */
static bool picture_adopt(
    struct mirror_run *run, struct mirror_picture *picture, struct mirror_problem *problem)
{
    if (!mirror_run_rows_create(run, picture, problem)) {
        picture_destroy(run, picture);
        return false;
    }
    mirror_copy_unbind(&run->copy);
    picture_destroy(run, run->picture);
    run->picture = picture;
    mirror_run_rows_judge(run);
    return true;
}

/* Looks at the source, with a new picture if one is due. Without a picture, the queues of a TideMQ
 * source are left to standby_copy(). */
static int look(struct mirror_run *run, bool *is_seen)
{
    const struct mirror_source_ops *ops = run->source->ops;
    uint64_t began_ms = now_ms(run);
    struct mirror_problem problem;

    *is_seen = false;
    if (began_ms >= run->picture_ms) {
        struct mirror_picture *picture =
            (struct mirror_picture *)mem_alloc(run->admin->mem, sizeof(*picture));
        bool is_taken = mirror_picture_take(
            picture, run->source, run->target, &run->selection, MIRROR_PICTURE_GROUPS, &problem);
        bool has_source = picture->has_source;
        uint64_t taken_ms = now_ms(run) - began_ms;

        if (!is_taken)
            picture_destroy(run, picture);
        if (is_taken && picture_adopt(run, picture, &problem)) {
            run->picture_ms = now_ms(run) + u64_max(PICTURE_MS, PICTURE_SHARE * taken_ms);
            run->looked_ms = run->grouped_ms = began_ms;
            *is_seen = true;
            return MIRROR_GOES_ON;
        }
        int code = mirror_run_failure(
            run, has_source ? &run->target_outage : &run->source_outage, &problem, began_ms);
        if (code != MIRROR_GOES_ON || run->is_interrupted ||
            (!has_source && run->is_until_caught_up))
            return code;
        /* The positions need neither a name server nor all shards. */
        began_ms = now_ms(run);
    }
    if ((!run->source->is_tidemq && !ops->look(run->source, &run->picture->catalog, &problem)) ||
        !ops->look_groups(run->source, &run->picture->catalog, &problem))
        return mirror_run_failure(run, &run->source_outage, &problem, began_ms);
    if (!run->source->is_tidemq)
        run->looked_ms = began_ms;
    run->grouped_ms = began_ms;
    *is_seen = true;
    return MIRROR_GOES_ON;
}

bool mirror_run_copies_timers(struct mirror_run *run, const struct mirror_picture_topic *topic)
{
    if (topic->kind == MIRROR_RETRY)
        return topic->group != NULL && !topic->is_deferred;
    return topic->row != NULL && topic->verdict == MIRROR_RESUMABLE &&
           mirror_copy_is_running(mirror_copy_track(&run->copy, topic->name, topic->kind));
}

static int extras_copy(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;
    struct mirror_pair *pairs = (struct mirror_pair *)mem_alloc(
        run->admin->mem, (picture->topic_count + 1) * sizeof(*pairs));
    uint64_t began_ms = now_ms(run);
    struct mirror_problem problem;
    uint32_t count = 0;
    bool is_fine;

    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (mirror_run_copies_timers(run, topic))
            pairs[count++] = (struct mirror_pair){ topic->source, topic->row, topic->group };
    }
    if (run->copy.extras_began_ms == 0)
        run->copy.extras_began_ms = began_ms;
    do {
        run->has_extras = false;
        is_fine = run->source->ops->copy_extras(
            run->source, run->target->meta, pairs, count, &run->has_extras, &problem);
    } while (
        is_fine && run->has_extras && !run->is_interrupted && now_ms(run) - began_ms < EXTRAS_MS);
    mem_free(run->admin->mem, pairs);
    if (!run->has_extras && (is_fine || problem.code != ADMIN_UNREACHABLE))
        run->copy.extras_began_ms = 0;
    if (is_fine && !run->has_extras)
        mirror_copy_tell(&run->copy, &run->extras_problem, NULL, NULL);
    if (is_fine)
        return MIRROR_GOES_ON;
    run->has_extras = false;
    if (problem.code == ADMIN_UNREACHABLE)
        return mirror_run_failure(run, &run->source_outage, &problem, began_ms);
    /* A timer that cannot be copied is no reason to stop the messages. */
    mirror_copy_tell(&run->copy, &run->extras_problem, &problem, "mirror run");
    return MIRROR_GOES_ON;
}

/* Reads the ends of a TideMQ source's queues, and copies its resent dead letters. A snapshot needs
 * ends that were read after the timers were copied (mirror_snapshot.h). */
static int standby_copy(struct mirror_run *run, bool *is_seen)
{
    struct mirror_catalog *catalog = &run->picture->catalog;
    uint64_t began_ms = now_ms(run);
    struct mirror_problem problem;

    mirror_run_shards_judge(run);
    mirror_run_origins_judge(run);
    *is_seen = run->source->ops->look(run->source, catalog, &problem);
    if (!*is_seen)
        return mirror_run_failure(run, &run->source_outage, &problem, began_ms);
    run->looked_ms = began_ms;
    if (catalog->is_outdated)
        run->picture_ms = 0;
    mirror_run_flows_feed(run);
    return mirror_run_copies_copy(run);
}

/* `is_seen` says that this round has looked at the source already. */
static int round_run(struct mirror_run *run, bool is_seen)
{
    struct mirror_problem problem;

    mirror_snapshots_settle(run);
    int code = is_seen ? MIRROR_GOES_ON : look(run, &is_seen);

    run->has_extras = false;
    if (code == MIRROR_GOES_ON && is_seen && !run->is_interrupted) {
        if (run->looked_ms == run->grouped_ms)
            mirror_run_flows_feed(run);
        mirror_run_copies_place(run);
        mirror_snapshots_take(run, run->grouped_ms);
        if (run->source->ops->copy_extras != NULL && !is_hopeless(run))
            code = extras_copy(run);
        if (code == MIRROR_GOES_ON && run->source->is_tidemq && !run->is_interrupted)
            code = standby_copy(run, &is_seen);
    }
    if (code == MIRROR_GOES_ON && is_seen && !run->is_interrupted) {
        uint64_t began_ms = now_ms(run);

        mirror_snapshots_seal(run);
        if (!mirror_run_positions_copy(run, &problem))
            code = mirror_run_failure(run, &run->target_outage, &problem, began_ms);
        mirror_run_flows_feed(run); /* a group that has moved opens its retries */
    }
    if (code == MIRROR_GOES_ON && !run->is_interrupted)
        code = mirror_run_users_copy(run);
    if (code == MIRROR_GOES_ON && is_hopeless(run))
        return mirror_run_exit_code(run);
    return code == MIRROR_GOES_ON ? mirror_run_outages_judge(run) : code;
}

/* Keeps a process that runs for months in order. */
static void upkeep(struct mirror_run *run)
{
    struct admin_meta *clusters[] = { run->target->meta, run->source_cluster };
    bool is_due =
        run->certificates_ms == 0 || now_ms(run) - run->certificates_ms >= CERTIFICATES_MS;

    if (is_due)
        run->certificates_ms = now_ms(run);
    for (size_t i = 0; i < ARRAY_COUNT(clusters) && clusters[i] != NULL; i++) {
        if (is_due)
            admin_meta_refresh(clusters[i]);
        if (arena_held_bytes(&clusters[i]->arena) > 2 * run->compacted_bytes[i] + COMPACT_BYTES) {
            admin_meta_compact(clusters[i]);
            run->compacted_bytes[i] = arena_held_bytes(&clusters[i]->arena);
        }
    }
}

/* Decides whether a run with --until-caught-up is over, after a round that began with all flows at
 * their goals. While producers go on, each *pass* copies what has arrived during the one before.
 * The run ends after a short pass, or when the passes no longer become shorter. */
static bool is_finished(struct mirror_run *run)
{
    uint64_t pass_ms = now_ms(run) - run->pass_began_ms;

    if (run->source_outage.since_ms != 0 || run->target_outage.since_ms != 0 || run->has_extras ||
        !has_reached(run, false) || !has_positions(run))
        return false;
    if (pass_ms < SHORT_PASS_MS || pass_ms >= run->pass_ms || has_reached(run, true))
        return true;
    run->pass_ms = pass_ms;
    run->pass_began_ms = now_ms(run);
    for (struct mirror_flow *flow = run->copy.flows; flow != NULL; flow = flow_after(flow))
        flow->goal = flow->source_end;
    return false;
}

/* Waits until `due_ms`. With `is_eager`, a run that has not caught up waits only for its goals. */
static void round_await(struct mirror_run *run, uint64_t due_ms, bool is_eager)
{
    is_eager = is_eager && !run->is_caught_up;
    for (uint64_t at_ms = now_ms(run); at_ms < due_ms; at_ms = now_ms(run)) {
        if (run->is_interrupted || run->has_extras || (is_eager && has_reached(run, false)))
            return;
        nap(run, is_eager ? POLL_MS : due_ms - at_ms);
    }
}

/* Returns NULL after a failure. */
static struct mirror_picture *picture_retake(struct mirror_run *run, struct mirror_problem *problem)
{
    struct mirror_picture *picture =
        (struct mirror_picture *)mem_alloc(run->admin->mem, sizeof(*picture));

    run->looked_ms = run->grouped_ms = now_ms(run);
    if (mirror_picture_take(
            picture, run->source, run->target, &run->selection, MIRROR_PICTURE_GROUPS, problem))
        return picture;
    picture_destroy(run, picture);
    return NULL;
}

/* Both clusters have answered before, so a standby's mirror outlasts an outage from here on. */
static int first_adopt(struct mirror_run *run)
{
    struct mirror_picture *picture = run->picture;
    struct mirror_problem problem;

    ASSERT(picture != NULL);
    run->picture = NULL;
    for (bool is_said = false; picture == NULL || !picture_adopt(run, picture, &problem);
        is_said = true) {
        if (problem.code != ADMIN_UNREACHABLE || !run->source->is_tidemq ||
            run->is_until_caught_up || run->is_interrupted)
            return mirror_problem_fail(run->admin, &problem, "mirror run");
        if (!is_said)
            mirror_problem_warn(run->admin, &problem, "waiting to begin");
        nap(run, ROUND_MS);
        picture = picture_retake(run, &problem);
    }
    run->picture_ms = now_ms(run) + PICTURE_MS;
    run->target->patience_ms = u64_min(run->target->patience_ms, PATIENCE_MS);
    return MIRROR_GOES_ON;
}

static void drain(struct mirror_run *run)
{
    uint64_t began_ms = now_ms(run);

    while (mirror_copy_is_busy(&run->copy) && now_ms(run) - began_ms < DRAIN_MS)
        nap(run, DRAIN_POLL_MS);
}

int mirror_run_follow(struct mirror_run *run)
{
    ASSERT(run->picture != NULL);
    int code = run->is_interrupted ? MIRROR_GOES_ON : first_adopt(run);

    for (bool is_first = true; code == MIRROR_GOES_ON && !run->is_interrupted; is_first = false) {
        uint64_t began_ms = now_ms(run);
        bool was_reached = !is_first && has_reached(run, false);

        code = round_run(run, is_first);
        if (code != MIRROR_GOES_ON || run->is_interrupted)
            break;
        if (run->is_until_caught_up && was_reached && is_finished(run)) {
            run->is_caught_up = true;
            code = mirror_run_exit_code(run);
            break;
        }
        progress_show(run, was_reached);
        mirror_run_record(run, false);
        upkeep(run);
        /* Reaching the goals is a reason for an early round, but having reached them is not. */
        round_await(run, began_ms + ROUND_MS, !was_reached || !has_reached(run, false));
    }
    mirror_copy_end(&run->copy);
    drain(run);
    mirror_copy_release(&run->copy);
    drain(run);
    mirror_run_record(run, true);
    admin_progress_end(&run->progress);
    return code != MIRROR_GOES_ON ? code : mirror_run_exit_code(run);
}
