/* `mirror status`: what is left for each topic and group. Without the source it needs only
 * one question to each shard, so that the console can ask for it often. */
#include "base/assert.h"
#include "tools/mirror/mirror_picture_gaps.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

static const struct admin_flag flags[] = {
    MIRROR_TOPIC_FLAG,
    ADMIN_FLAG(BOOL, "verify", "",
        "read all messages on both sides, and compare their counts and checksums"),
    ADMIN_FLAG(BOOL, "drained", "",
        "exit with 0 only if the Apache RocketMQ source can be switched off without a loss"),
    ADMIN_FLAG(LIST, "ignore", "PATTERN",
        "with --drained: accept the reasons that match, such as 'not_copied topic old-*'"),
    MIRROR_FROM_FLAGS,
    { 0 },
};

struct status_report {
    struct json_value *topics, *groups, *runners;
    struct mirror_gaps gaps;
    uint64_t left_count, lag_ms; /* the lag may be MIRROR_STATE_UNKNOWN */
    bool knows_left, knows_lag;  /* of at least one topic */
    bool is_behind;              /* something is left, or may be */
    bool has_unknown;            /* it is not known for some queue what is left */
};

/* ---- topics ---------------------------------------------------------------------------------- */

static void runner_add(struct status_report *report, const char *runner)
{
    for (size_t i = 0; runner != NULL && i < json_count(report->runners); i++) {
        if (strcmp(json_at_text(report->runners, i, ""), runner) == 0)
            return;
    }
    if (runner != NULL)
        json_append_bytes(report->runners, bytes_from_text(runner));
}

static const char *topic_state(
    const struct mirror_picture_topic *topic, const struct mirror_summary *sum, bool is_fine)
{
    uint8_t mark = topic->row != NULL ? topic->row->mirror : META_MIRROR_NONE;

    if (mark == META_MIRROR_SWITCHED && topic->verdict != MIRROR_OTHER_SOURCE)
        return "switched";
    if (topic->verdict >= MIRROR_NOT_ALLOWED)
        return "refused";
    if (mark == META_MIRROR_NONE)
        return "not-started";
    if (sum->leased_count == 0 || sum->expired_count > 0)
        return "stopped";
    return is_fine && sum->left_count == 0 &&
                   sum->begun_count >= mirror_layout_copied_queues(topic->row) &&
                   sum->lag_ms <= MIRROR_SAFETY_LAG_MS_MAX
               ? "caught-up"
               : "copying";
}

static uint64_t topic_lag_ms(const struct status_report *report,
    const struct mirror_picture_topic *topic, const struct mirror_summary *sum)
{
    if (topic->row == NULL || topic->row->mirror == META_MIRROR_NONE)
        return MIRROR_STATE_UNKNOWN;
    /* Only TideMQ has more to copy than the queues, which the source has just shown. */
    if (!mirror_picture_is_of_tidemq(topic->row) && topic->source != NULL &&
        sum->leased_count == 0 && sum->unknown_count == 0 && sum->left_count == 0 &&
        sum->begun_count > 0)
        return 0;
    /* The lanes show too small a lag during the first copy of retries and delayed messages. */
    if (mirror_picture_is_of_tidemq(topic->row) &&
        mirror_gaps_is_unfinished(&report->gaps, topic->row))
        return MIRROR_STATE_UNKNOWN;
    uint64_t reported_ms = mirror_gaps_reported_lag_ms(topic);
    uint64_t stored_ms = mirror_gaps_stored_lag_ms(&report->gaps, topic->row);

    if (reported_ms != MIRROR_STATE_UNKNOWN && sum->leased_count == sum->lane_count)
        return reported_ms;
    return stored_ms != MIRROR_STATE_UNKNOWN ? stored_ms : reported_ms;
}

static void gap_put(struct json_value *object, const struct json_value *gap)
{
    json_put_bool(object, "hasGap", gap != NULL);
    json_put_text(object, "why", json_get_text(gap, "why", NULL));
    json_put_text(object, "hint", json_get_text(gap, "hint", NULL));
}

static void topic_add(struct status_report *report, const struct mirror_picture_topic *topic)
{
    static const char *const marks[] = { "none", "following", "switched" };
    const struct json_value *gap =
        mirror_gaps_find(&report->gaps, "topic", topic->name, MIRROR_STATE_GAP);
    bool is_deleted =
        mirror_gaps_find(&report->gaps, "topic", topic->name, MIRROR_STATE_DELETED) != NULL;
    const struct mirror_summary sum = mirror_summary_of_topic(topic);
    const struct meta_topic *row = topic->row;
    uint8_t mark = row != NULL ? (uint8_t)u64_min(row->mirror, META_MIRROR_SWITCHED) : 0;
    uint64_t left_count = gap != NULL ? json_get_u64(gap, "left", 0) : sum.left_count;
    bool knows_left = gap != NULL ? left_count > 0 && sum.seen_count == sum.lane_count
                                  : sum.lane_count > 0 && sum.unknown_count == 0;
    bool is_idle = mark == META_MIRROR_SWITCHED && sum.leased_count == 0;
    uint64_t lag_ms =
        gap != NULL || is_idle ? MIRROR_STATE_UNKNOWN : topic_lag_ms(report, topic, &sum);
    struct json_value *object = json_make_object();

    mirror_result_put_name(object, "topic", topic->name);
    json_put_text(object, "state",
        is_deleted && mark != META_MIRROR_SWITCHED
            ? "deleted"
            : topic_state(topic, &sum, lag_ms != MIRROR_STATE_UNKNOWN));
    json_put_text(object, "mirror", marks[mark]);
    mirror_result_put_name(object, "source", row != NULL ? row->mirror_source : BYTES_NONE);
    mirror_result_put_count(object, "queues", mark != 0 ? row->queue_count : sum.lane_count,
        mark != 0 || topic->source != NULL);
    mirror_result_put_count(object, "copied", sum.copied_count, sum.lane_count > 0);
    mirror_result_put_count(object, "left", left_count, knows_left);
    mirror_result_put_count(object, "skipped", sum.skipped_count, sum.lane_count > 0);
    mirror_result_put_count(object, "lagMs", lag_ms, lag_ms != MIRROR_STATE_UNKNOWN);
    json_put_text(object, "runner", sum.runner);
    mirror_result_put_time(object, "lastMessage", sum.last_time_ms);
    gap_put(object, gap);
    json_append(report->topics, object);
    runner_add(report, sum.runner);
    /* A switched topic that nothing copies or lists any more has finished its migration. */
    bool is_over =
        (is_idle && topic->source == NULL) || (is_deleted && topic->verdict == MIRROR_GONE);

    report->knows_left |= knows_left || (is_over && is_deleted);
    if (is_over)
        return;
    report->left_count += left_count;
    report->has_unknown |= !knows_left;
    report->knows_lag |= !is_idle;
    report->lag_ms = u64_max(report->lag_ms, is_idle ? 0 : lag_ms);
    /* Without the source, only a fresh report of the mirror shows that nothing is left. Only the
     * mirror knows about waiting delayed messages, so its lag also counts with the source. */
    report->is_behind |= left_count > 0 ||
                         (sum.leased_count > 0 && lag_ms == MIRROR_STATE_UNKNOWN) ||
                         sum.begun_count < sum.lane_count ||
                         ((sum.seen_count < sum.lane_count || sum.leased_count > 0) &&
                             sum.lag_ms > MIRROR_SAFETY_LAG_MS_MAX);
}

/* Adds the topics that only a stored state names, because they have no copy here. */
static void uncopied_add(struct status_report *report)
{
    size_t listed_count = json_count(report->topics);

    for (size_t i = 0; i < json_count(report->gaps.missing); i++) {
        const struct json_value *gap = json_at(report->gaps.missing, i);
        const char *name = json_get_text(gap, "topic", "%");
        const struct mirror_picture_topic topic = { .name = bytes_from_text(name),
            .verdict = strcmp(json_get_text(gap, "kind", ""), "gap") == 0 ? MIRROR_NOT_ALLOWED
                                                                          : MIRROR_NEW };
        bool is_listed = name[0] == '%';

        for (size_t k = 0; k < listed_count && !is_listed; k++)
            is_listed = strcmp(json_get_text(json_at(report->topics, k), "topic", ""), name) == 0;
        if (!is_listed)
            topic_add(report, &topic);
    }
}

/* ---- groups ---------------------------------------------------------------------------------- */

static struct json_value *side_json(struct status_report *report,
    const struct mirror_picture *picture, struct bytes group, enum mirror_kind kind)
{
    const struct mirror_summary sum = mirror_summary_of_group(picture, group, kind);
    struct json_value *object = json_make_object();
    /* Without the source, only a running mirror vouches for the lanes that have not begun. */
    bool knows_left = sum.unknown_count == 0 &&
                      (picture->source != NULL || json_count(report->runners) > 0) &&
                      mirror_gaps_find(&report->gaps, "group", group, MIRROR_STATE_GAP) == NULL;

    json_put_u64(object, "copied", sum.copied_count);
    mirror_result_put_count(object, "left", sum.left_count, knows_left);
    json_put_u64(object, "skipped", sum.skipped_count);
    /* Retries whose copy has not begun still belong to the group at the source. */
    if (kind == MIRROR_DEAD || sum.begun_count > 0) {
        report->left_count += sum.left_count;
        report->is_behind |= sum.left_count > 0;
    }
    if (sum.leased_count > 0 && sum.left_count > 0)
        report->lag_ms = u64_max(report->lag_ms, sum.lag_ms);
    return object;
}

/* Returns false if the group needs the operator's attention. */
static bool group_check(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_safety_group *facts,
    struct mirror_problem *problem)
{
    if (!mirror_picture_check_group(group, problem) ||
        !mirror_picture_check_spared(picture, group, NULL, problem))
        return false;
    if (facts->source_member_count > 0 && facts->target_member_count > 0)
        return mirror_problem_set(problem, ADMIN_CONFLICT, "stop its consumers on one side",
            "it runs on both sides, so messages are consumed twice");
    for (uint32_t i = 0; facts->source_member_count > 0 && i < group->source->commit_count; i++) {
        const struct mirror_picture_topic *topic =
            &picture->topics[group->source->commits[i].topic];

        if (mirror_picture_is_switched(topic) && topic->verdict != MIRROR_OTHER_SOURCE)
            return mirror_problem_set(problem, ADMIN_CONFLICT,
                "stop it at the source and start it here",
                "it runs at the source, so it does not get what is sent to the switched topic %.*s "
                "here",
                ADMIN_TEXT(topic->name));
    }
    if (facts->source_member_count > 0 && facts->moved_count > 0)
        return mirror_problem_set(problem, ADMIN_CONFLICT,
            "if you move it again, it repeats what it has consumed at the source since then",
            "it has consumed here before, so its positions are no longer copied");
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->kind != MIRROR_TOPIC && bytes_equal(topic->source->group, group->source->name) &&
            !mirror_summary_check(picture, topic, problem))
            return false;
    }
    return true;
}

/* `group` is NULL if the source was not asked. Returns an enum admin_code. */
static int group_add(struct status_report *report, struct admin_meta *meta,
    const struct mirror_picture *picture, struct bytes name,
    const struct mirror_picture_group *group)
{
    struct json_value *object = json_make_object();
    struct mirror_safety_group facts = { 0 };
    struct mirror_problem problem;
    int code = ADMIN_DONE;

    if (group != NULL)
        facts = mirror_summary_positions(picture, group, NULL, false);
    if (group != NULL && group->row != NULL)
        code = mirror_summary_members(meta, group->row, &facts.target_member_count, NULL);
    else
        facts.behind_count++; /* the group itself is still to be copied */
    mirror_result_put_name(object, "group", name);
    json_put_text(object, "state",
        group != NULL ? mirror_safety_place_name(mirror_safety_place_of(&facts)) : NULL);
    json_put(object, "topics",
        group != NULL ? mirror_summary_topics(picture, group->source) : json_make_array());
    mirror_result_put_count(object, "sourceMembers", facts.source_member_count, group != NULL);
    mirror_result_put_count(object, "members", facts.target_member_count, group != NULL);
    json_put(object, "deadLetters", side_json(report, picture, name, MIRROR_DEAD));
    json_put(object, "retries", side_json(report, picture, name, MIRROR_RETRY));
    bool is_fine = group == NULL || group_check(picture, group, &facts, &problem);
    mirror_result_put_problem(object, is_fine ? NULL : &problem);
    json_append(report->groups, object);
    return code;
}

static int picture_add(
    struct status_report *report, struct admin_meta *meta, const struct mirror_picture *picture)
{
    const struct meta_group *last = NULL;
    int code = ADMIN_DONE;

    report->has_unknown = picture->absent_brokers[0] != 0;
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->kind == MIRROR_TOPIC) {
            topic_add(report, topic);
        } else if (picture->source == NULL && topic->group != last) {
            last = topic->group;
            (void)group_add(report, meta, picture, topic->group->name, NULL);
        }
    }
    for (uint32_t i = 0; i < picture->group_count && code == ADMIN_DONE; i++)
        code =
            group_add(report, meta, picture, picture->groups[i].source->name, &picture->groups[i]);
    return code;
}

/* ---- the command ----------------------------------------------------------------------------- */

/* Returns true if the rows are all that is needed, and adds them then. A question would wake the
 * instance, which neither an instance without mirrors nor the console's refresh should do. */
static bool rows_suffice(struct status_report *report, const struct admin_meta *meta,
    const struct mirror_selection *selection, bool may_wake)
{
    const struct meta_row **rows = admin_kind_sorted(meta, META_TABLE_TOPIC, NULL);
    bool is_spared = meta->instance.is_asleep && !may_wake, has_mirror = false;

    if (is_spared)
        mirror_gaps_collect(&report->gaps, &(struct mirror_picture){ 0 }, selection);
    for (size_t i = 0; rows[i] != NULL; i++) {
        const struct meta_topic *row = &rows[i]->topic;
        const struct mirror_picture_topic topic = {
            .name = row->name, .row = row, .verdict = MIRROR_RESUMABLE
        };

        if (row->mirror == META_MIRROR_NONE ||
            (selection->has != NULL && !selection->has(selection->context, row->name)))
            continue;
        has_mirror = true;
        if (is_spared)
            topic_add(report, &topic);
    }
    mem_free(meta->admin->mem, (void *)rows);
    if (!is_spared && !has_mirror)
        mirror_gaps_collect(&report->gaps, &(struct mirror_picture){ 0 }, selection);
    return is_spared || !has_mirror;
}

static void report_put(struct json_value *status, const struct status_report *report)
{
    const struct mirror_gaps *gaps = &report->gaps;
    bool knows_left = report->knows_left && !report->has_unknown && !gaps->has_unknown_amount;

    json_put_bool(status, "caughtUp", knows_left && !report->is_behind && !gaps->lacks_messages);
    mirror_result_put_count(status, "left", report->left_count, knows_left);
    mirror_result_put_count(status, "lagMs", report->lag_ms,
        report->knows_lag && report->lag_ms != MIRROR_STATE_UNKNOWN && !gaps->lacks_messages);
    json_put(status, "runners", report->runners);
    json_put(status, "topics", report->topics);
    json_put(status, "groups", report->groups);
    mirror_gaps_put(gaps, status);
}

static bool is_about(const struct json_value *row, const char *prefix)
{
    return strncmp(json_get_text(row, "subject", ""), prefix, strlen(prefix)) == 0;
}

/* A finding about the instance may mean that the verification has not reached the users. */
static bool may_be_missing(const struct json_value *missing, const char *subject)
{
    for (size_t i = 0; i < json_count(missing); i++) {
        const struct json_value *row = json_at(missing, i);

        if (is_about(row, "instance ") || strcmp(json_get_text(row, "subject", ""), subject) == 0)
            return true;
    }
    return false;
}

/* A stored gap stays until a mirror runs again, but a verification has just compared the users. */
static void outdated_gaps_remove(struct json_value *status)
{
    const struct json_value *missing = json_get(json_get(status, "verify"), "missing");
    const struct json_value *gaps = json_get(status, "gaps");

    if (missing == NULL)
        return;
    struct json_value *kept = json_make_array();
    for (size_t i = 0; i < json_count(gaps); i++) {
        struct json_value *gap = json_at(gaps, i);

        if (!is_about(gap, "user ") || may_be_missing(missing, json_get_text(gap, "subject", "")))
            json_append(kept, json_share(gap));
    }
    json_put(status, "gaps", kept);
}

/* Takes the picture with the source, or without it if it does not answer; `unreachable` then says
 * why. Returns an enum admin_code. */
static int picture_take(struct mirror_picture *picture, struct mirror_source *source,
    struct mirror_target *target, const struct mirror_selection *selection, unsigned parts,
    struct mirror_problem *unreachable)
{
    struct mirror_problem problem;

    if (source != NULL) {
        if (mirror_summary_take(picture, source, target, selection, parts, &problem))
            return ADMIN_DONE;
        if (problem.code != ADMIN_UNREACHABLE)
            return mirror_problem_fail(target->meta->admin, &problem, "mirror status");
        *unreachable = problem;
        mirror_picture_free(picture, target->meta->admin->mem);
    }
    if (mirror_picture_take(picture, NULL, target, selection, 0, &problem))
        return ADMIN_DONE;
    return mirror_problem_fail(target->meta->admin, &problem, "mirror status");
}

static int status_make(struct admin *admin, const struct admin_args *args,
    struct mirror_source *source, bool may_wake, struct json_value **out)
{
    const struct mirror_selection selection = mirror_from_selection(args, "topic");
    struct mirror_picture picture = { 0 };
    struct status_report report = { json_make_array(), json_make_array(), json_make_array(),
        .left_count = 0 };
    struct mirror_problem problem, unreachable = { .code = ADMIN_DONE };
    struct json_value *status = json_make_object();
    struct mirror_target *target = (struct mirror_target *)mem_alloc(admin->mem, sizeof(*target));
    bool is_drained_asked = admin_args_has(args, "drained");
    unsigned parts = MIRROR_PICTURE_POSITIONS | (is_drained_asked ? MIRROR_PICTURE_SURVEY : 0);
    int code = ADMIN_DONE;

    json_put_bytes(status, "instance", admin->service->instance.name);
    json_put_text(status, "source", NULL);
    if (!mirror_gaps_init(&report.gaps, admin->service, &problem)) {
        code = mirror_problem_fail(admin, &problem, "mirror status");
    } else if (source != NULL || !rows_suffice(&report, admin->service, &selection, may_wake)) {
        code = mirror_target_open(target, admin->service, &problem)
                   ? picture_take(&picture, source, target, &selection, parts, &unreachable)
                   : mirror_problem_fail(admin, &problem, "mirror status");
        if (code == ADMIN_DONE) {
            mirror_gaps_collect(&report.gaps, &picture, &selection);
            code = picture_add(&report, admin->service, &picture);
        }
    }
    uncopied_add(&report);
    report.is_behind |= unreachable.code != ADMIN_DONE;
    report_put(status, &report);
    *out = code == ADMIN_DONE ? json_share(status) : NULL;
    if (code == ADMIN_DONE && source != NULL) {
        struct json_value *object = mirror_result_source(&picture.catalog);

        json_put_bool(object, "reachable", unreachable.code == ADMIN_DONE);
        mirror_result_put_problem(object, &unreachable);
        json_put(status, "source", object);
        if (unreachable.code == ADMIN_DONE && is_drained_asked)
            code = mirror_drained_run(&picture, target, args, status);
        if (unreachable.code == ADMIN_DONE && admin_args_has(args, "verify"))
            code = mirror_verify_run(&picture, target, status);
        outdated_gaps_remove(status);
        admin_warn(admin); /* the rest of the status is valid */
        if (unreachable.code != ADMIN_DONE)
            code = mirror_problem_fail(admin, &unreachable, "source");
    }
    json_release(status);
    mirror_gaps_deinit(&report.gaps);
    mirror_picture_free(&picture, admin->mem);
    return code;
}

int mirror_status(struct admin *admin, const struct admin_args *args, struct mirror_source *source,
    struct json_value **out)
{
    ASSERT(source != NULL || !admin_args_has(args, "verify"));
    ASSERT(source != NULL || !admin_args_has(args, "drained"));
    return status_make(admin, args, source, true, out);
}

static int target_status(
    struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    if (mirror_from_is_named(args) || admin_args_has(args, "verify") ||
        admin_args_has(args, "drained"))
        return admin_fail(
            admin, ADMIN_USAGE, "mirror status", NULL, "only tidectl can ask a source");
    ADMIN_TRY(mirror_from_open(admin, args, false, &(struct mirror_from){ 0 }));
    return status_make(admin, args, NULL, false, out);
}

const struct admin_command mirror_status_command =
    ADMIN_COMMAND("mirror", "status", "[--from NAMESRV] [--verify | --drained]",
        "Show what is left to copy for each topic, and where each group runs",
        "tidectl mirror status --from namesrv-1:9876 --watch", flags, 0, 0, .is_view = true,
        .run = target_status);
