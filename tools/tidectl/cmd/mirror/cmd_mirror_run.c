/* tidectl mirror run: its flags, its signals and its summary. mirror/mirror_run.h does the work. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run.h"
#include "tools/mirror/verbs/mirror_result.h"
#include "tools/tidectl/cmd/mirror/cmd_mirror.h"

/* After a signal, a call to a cluster that does not answer is not awaited for longer. */
#define EXIT_MS    2000u
#define HOST_BYTES 40 /* leaves space for the process id in a runner's name */

struct running {
    struct admin *admin;
    struct mirror_from from;
    struct mirror_target target;
    struct mirror_run run;
    struct env_timer exit_timer;
    char selection_name[MIRROR_FROM_WORDS_BYTES];
};

const struct admin_flag cmd_mirror_run_flags[] = {
    MIRROR_TOPIC_FLAG,
    ADMIN_FLAG(SIZE, "rate", "SIZE",
        "read at most so many bytes a second from the source, such as 20MiB (default: no limit)",
        .is_positive = true),
    ADMIN_FLAG(BOOL, "until-caught-up", "",
        "exit when nothing is left to copy, instead of following the source"),
    ADMIN_FLAG(LIST, "accept-loss", "TOPIC",
        "skip this topic's messages that have expired or cannot be stored; may be repeated"),
    MIRROR_FROM_FLAGS,
    { 0 },
};

/* ---- the summary ----------------------------------------------------------------------------- */

struct totals {
    uint64_t left_count;
    uint32_t topic_count, problem_count;
    bool has_unknown; /* more than `left_count` may be left */
};

static void problem_add(
    struct json_value *problems, const char *subject, const struct mirror_problem *problem)
{
    struct json_value *object = json_make_object();

    json_put_text(object, "subject", subject);
    json_put_u64(object, "exitCode", (uint64_t)problem->code);
    json_put_text(object, "why", problem->why);
    json_put_text(object, "hint", problem->hint[0] != 0 ? problem->hint : NULL);
    json_append(problems, object);
}

static void track_add(const struct mirror_track *track, struct json_value *topics,
    struct json_value *problems, bool is_source_away, struct totals *totals)
{
    static const char *const kinds[] = {
        [MIRROR_TOPIC] = "topic", [MIRROR_DEAD] = "dead-letters", [MIRROR_RETRY] = "retries"
    };
    uint64_t left_count = mirror_run_left(track);
    bool has_gap = track->problem != NULL && track->problem->code != ADMIN_DONE;
    bool knows_left = left_count > 0 || (!has_gap && !is_source_away);
    char subject[2 * NAME_BYTES_MAX];

    if (track->kind != MIRROR_TOPIC && track->flows == NULL && track->problem == NULL)
        return;
    struct json_value *object = json_make_object();

    json_put_text(object, "topic", track->name);
    json_put_text(object, "kind", kinds[track->kind]);
    json_put_bool(object, "stopped", has_gap);
    json_put_u64(object, "copied", track->copied_count);
    json_put_u64(object, "skipped", track->skipped_count);
    mirror_result_put_count(object, "left", left_count, knows_left);
    totals->has_unknown |= !knows_left;
    json_append(topics, object);
    totals->left_count += left_count;
    totals->topic_count += track->kind == MIRROR_TOPIC && track->flows != NULL;
    if (!has_gap)
        return;
    (void)text_format(subject, sizeof(subject), "topic %s", track->name);
    problem_add(problems, subject, track->problem);
}

static struct json_value *summary_make(
    const struct running *running, int code, struct totals *totals)
{
    const struct mirror_run *run = &running->run;
    struct json_value *summary = json_make_object(), *topics = json_make_array();
    struct json_value *problems = json_make_array(), *notes = json_make_array();

    for (const struct mirror_track *track = run->copy.tracks; track != NULL;
        track = (const struct mirror_track *)track->hh.next)
        track_add(track, topics, problems, run->source_outage.since_ms != 0, totals);
    for (const struct mirror_subject *subject = run->subjects; subject != NULL;
        subject = (const struct mirror_subject *)subject->hh.next) {
        if (subject->problem != NULL)
            problem_add(subject->problem->code == ADMIN_DONE ? notes : problems, subject->name,
                subject->problem);
    }
    if (run->extras_problem != NULL)
        problem_add(problems, "users and delayed messages", run->extras_problem);
    totals->problem_count = (uint32_t)json_count(problems);
    json_put_text(summary, "instance", running->target.name);
    json_put_bool(summary, "caughtUp", run->is_caught_up && code == ADMIN_DONE);
    json_put_bool(summary, "interrupted", run->is_interrupted);
    json_put_u64(summary, "copied", run->copy.copied_count);
    json_put_u64(summary, "bytes", run->copy.copied_bytes);
    json_put_u64(summary, "skipped", run->copy.skipped_count);
    mirror_result_put_count(summary, "left", totals->left_count,
        totals->left_count > 0 || (!totals->has_unknown && totals->problem_count == 0));
    json_put_u64(summary, "elapsedMs", mirror_copy_now_ms(&run->copy) - run->began_ms);
    json_put(summary, "topics", topics);
    json_put(summary, "problems", problems);
    json_put(summary, "notes", notes);
    return summary;
}

/* Prints the summary of a run that ends with `code`. Returns the process's exit code. */
static int summary_print(struct running *running, int code)
{
    const struct mirror_run *run = &running->run;
    struct totals totals = { 0 };

    admin_warn(running->admin); /* the summary refers to the errors above it */
    if (code == ADMIN_DONE && run->is_until_caught_up && !run->is_caught_up)
        code = tool_fail(ADMIN_FAILED, "mirror run", "run the same command again to resume",
            "interrupted before the mirror had caught up");
    struct json_value *summary = summary_make(running, code, &totals);

    if (tool_is_json()) {
        (void)tool_print_json(running->admin, summary);
        return code;
    }
    printf("copied %" PRIu64 " messages of %u topic%s in %.1f s", run->copy.copied_count,
        totals.topic_count, totals.topic_count == 1 ? "" : "s",
        (double)json_get_u64(summary, "elapsedMs", 0) / 1000);
    if (run->copy.skipped_count > 0)
        printf(", and skipped %" PRIu64 " that were lost", run->copy.skipped_count);
    if (totals.left_count > 0)
        printf("; %" PRIu64 " are left", totals.left_count);
    if (totals.problem_count > 0)
        printf("; not everything was copied: see the %s above",
            totals.problem_count == 1 ? "error" : "errors");
    printf(
        "%s\n", run->is_until_caught_up && code == ADMIN_DONE ? "; the mirror has caught up" : "");
    json_release(summary);
    return code;
}

/* ---- the command ----------------------------------------------------------------------------- */

/* The cursors are in the target, so ending in the middle of a call loses nothing. */
static void on_exit_timer(struct env_timer *timer)
{
    struct running *running = CONTAINER_OF(timer, struct running, exit_timer);
    int code = summary_print(running, mirror_run_exit_code(&running->run));

    (void)fflush(stdout);
    _exit(code);
}

static void on_signal(void *context, int signal)
{
    struct running *running = (struct running *)context;

    if (signal == SIGHUP) {
        mirror_run_reload_certificates(&running->run);
        return;
    }
    env_timer_after_ms(running->admin->env, &running->exit_timer,
        running->run.is_interrupted ? 0 : EXIT_MS, on_exit_timer);
    mirror_run_interrupt(&running->run);
}

/* A follower waits for topics that do not exist yet. A single pass would hide a typing error. */
static int selection_check(const struct mirror_run *run, const struct admin_args *args)
{
    const struct mirror_catalog *catalog = &run->picture->catalog;
    const char *unmatched = mirror_from_unmatched(args, catalog);

    if (unmatched == NULL || catalog->silent_brokers.size_bytes > 0)
        return ADMIN_DONE;
    if (run->is_until_caught_up)
        return tool_fail(ADMIN_NOT_FOUND, "--topic",
            "`tidectl mirror plan` lists the source's topics, and says which cannot be copied",
            "the source has no topic to copy that matches %s; nothing was changed", unmatched);
    tool_say("note: no topic of the source matches %s yet", unmatched);
    return ADMIN_DONE;
}

/* Writes the patterns of --topic into `out` (MIRROR_FROM_WORDS_BYTES), and returns it. */
static const char *selection_name(const struct admin_args *args, char *out)
{
    const struct admin_flag_value *patterns = admin_args_value(args, "topic");

    out[0] = 0;
    for (unsigned i = 0; i < patterns->list_count; i++) {
        size_t used_bytes = strlen(out);

        (void)text_format(
            out + used_bytes, MIRROR_FROM_WORDS_BYTES - used_bytes, "'%s'", patterns->list[i]);
    }
    return out;
}

static int work(struct running *running, const struct admin_args *args)
{
    struct mirror_run *run = &running->run;

    ADMIN_TRY(mirror_run_begin(run));
    ADMIN_TRY(selection_check(run, args));
    tool_say("mirroring %.*s (%.*s) into instance %s", ADMIN_TEXT(run->picture->catalog.identity),
        ADMIN_TEXT(run->picture->catalog.version), running->target.name);
    return summary_print(running, mirror_run_follow(run));
}

int cmd_mirror_run(struct admin *admin, const struct admin_args *args)
{
    struct running *running = (struct running *)mem_alloc(admin->mem, sizeof(*running));
    struct mirror_problem problem;
    char host[NAME_BYTES_MAX + 1] = "", name[sizeof(running->run.copy.runner.name)];

    (void)gethostname(host, sizeof(host) - 1);
    (void)text_format(name, sizeof(name), "%.*s, pid %d", HOST_BYTES, host, getpid());
    running->from = cmd_mirror_from();
    int code = mirror_from_open(admin, args, true, &running->from);

    if (code == ADMIN_DONE && !mirror_target_open(&running->target, admin->service, &problem))
        code = mirror_problem_fail(admin, &problem, "mirror run");
    if (code == ADMIN_DONE) {
        running->admin = admin;
        running->run = (struct mirror_run){ .source = running->from.source,
            .source_cluster = running->from.cluster,
            .target = &running->target,
            .selection = mirror_from_selection(args, "topic"),
            .selection_name = selection_name(args, running->selection_name),
            .losses = mirror_from_selection(args, "accept-loss"),
            .bytes_per_s = admin_args_number(args, "rate", 0),
            .is_until_caught_up = admin_args_has(args, "until-caught-up") };
        mirror_run_init(&running->run, name);
        env_uv_on_signal(admin->env, on_signal, running);
        code = work(running, args);
        env_uv_on_signal(admin->env, NULL, NULL);
        env_timer_stop(admin->env, &running->exit_timer);
        mirror_run_deinit(&running->run);
    }
    mirror_from_close(&running->from);
    return code; /* the connections and the view still point into `running` until the exit */
}
