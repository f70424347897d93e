/* `mirror switch`: opens mirrored topics to producers.
 *
 * It checks all named topics first, and changes nothing if one of them is refused. Then it copies
 * the groups' final positions and marks the topics. Each step can be repeated, so an interrupted
 * command is simply run again. */
#include "base/text.h"
#include "tools/mirror/core/mirror_growth.h"
#include "tools/mirror/mirror_picture_gaps.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

#define WHAT       "mirror switch"
#define WHAT_BYTES (NAME_BYTES_MAX + 8)
#define QUIET_MS   2000u /* an ordered topic must get no message at the source for so long */
#define PROBE_MS   3000u /* a failover waits no longer for a source that is said to be gone */

struct switching {
    struct admin *admin;
    const struct admin_args *args;
    struct mirror_source *source;
    char words[MIRROR_FROM_WORDS_BYTES];
    struct mirror_target target;
    struct mirror_selection selection;
    struct mirror_picture picture;
    struct mirror_switch_watch *watches; /* for the topics of the picture */
    bool is_gone, is_answering;          /* the source is said to be gone, but it answers */
    struct json_value *topics;           /* of the report */
};

/* ---- the topics ------------------------------------------------------------------------------ */

static const struct meta_topic *row_find(const struct admin_meta *meta, struct bytes topic)
{
    char name[NAME_BYTES_MAX + 1];
    const struct meta_row *row =
        text_copy(name, sizeof(name), topic)
            ? admin_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, name)
            : NULL;

    return row != NULL ? &row->topic : NULL;
}

static bool is_wanted(const void *context, struct bytes topic)
{
    const struct switching *switching = (const struct switching *)context;
    const struct admin_args *args = switching->args;

    for (unsigned i = 0; i < args->word_count; i++) {
        if (bytes_equal_text(topic, args->words[i]))
            return true;
    }
    const struct meta_topic *row =
        args->word_count == 0 ? row_find(switching->admin->service, topic) : NULL;
    return row != NULL && row->mirror != META_MIRROR_NONE;
}

static bool is_switchable(const struct mirror_picture_topic *topic)
{
    return topic->kind == MIRROR_TOPIC && topic->row != NULL &&
           topic->row->mirror != META_MIRROR_NONE && topic->verdict != MIRROR_OTHER_SOURCE;
}

static bool is_following(const struct mirror_picture_topic *topic)
{
    return is_switchable(topic) && topic->row->mirror == META_MIRROR_FOLLOWING;
}

static const struct mirror_picture_topic *topic_find(
    const struct mirror_picture *picture, struct bytes name)
{
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        if (is_switchable(&picture->topics[i]) && bytes_equal(picture->topics[i].name, name))
            return &picture->topics[i];
    }
    return NULL;
}

/* Checks that the picture has each topic that was asked for. */
static int names_check(const struct switching *switching)
{
    const struct mirror_picture *picture = &switching->picture;
    const struct admin_args *args = switching->args;
    char what[WHAT_BYTES];

    for (unsigned i = 0; i < args->word_count; i++) {
        const struct meta_topic *row = mirror_picture_row(picture, bytes_from_text(args->words[i]));

        (void)text_format(what, sizeof(what), "topic %s", args->words[i]);
        if (row == NULL)
            return admin_fail(switching->admin, ADMIN_NOT_FOUND, what,
                "`tidectl mirror status` lists the mirrored topics",
                "instance %s has no such topic", switching->target.name);
        if (row->mirror == META_MIRROR_NONE)
            return admin_fail(switching->admin, ADMIN_CONFLICT, what,
                "`tidectl mirror status` lists the mirrored topics",
                "it is not a mirrored topic, so it is open to producers already");
        if (topic_find(picture, row->name) == NULL)
            return admin_fail(switching->admin, ADMIN_CONFLICT, what,
                "give the flags of the topic's own source",
                "it is a mirror of %.*s, but this source is %.*s", ADMIN_TEXT(row->mirror_source),
                ADMIN_TEXT(picture->catalog.identity));
    }
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        if (is_switchable(&picture->topics[i]))
            return ADMIN_DONE;
    }
    return admin_fail(switching->admin, ADMIN_NOT_FOUND, WHAT,
        "`tidectl mirror run` begins a mirror", "no topic of instance %s is mirrored%s%.*s",
        switching->target.name, picture->source != NULL ? " from " : "",
        ADMIN_TEXT(picture->catalog.identity));
}

/* ---- looking --------------------------------------------------------------------------------- */

static int picture_take(struct switching *switching, struct mirror_source *source)
{
    struct mirror_problem problem;

    mirror_picture_free(&switching->picture, switching->admin->mem);
    if (mirror_summary_take(&switching->picture, source, &switching->target, &switching->selection,
            source != NULL ? MIRROR_PICTURE_POSITIONS | MIRROR_PICTURE_SURVEY : 0, &problem))
        return names_check(switching);
    if (source == NULL || problem.code != ADMIN_UNREACHABLE)
        return mirror_problem_fail(switching->admin, &problem, WHAT);
    (void)mirror_problem_fail(switching->admin, &problem, WHAT);
    return admin_fail(switching->admin, ADMIN_UNREACHABLE, WHAT,
        "if the source is lost, add --source-gone",
        "nothing was switched, because the checks need both sides");
}

static int source_watch(struct switching *switching)
{
    struct mem *mem = switching->admin->mem;

    ADMIN_TRY(picture_take(switching, switching->source));
    mem_free(mem, switching->watches);
    switching->watches = (struct mirror_switch_watch *)mem_alloc(
        mem, (switching->picture.topic_count + 1) * sizeof(*switching->watches));
    return mirror_switch_find_ordered(
        &switching->picture, switching->admin->service, switching->watches);
}

/* A source does not say which topics its producers send to. So if a topic is ordered, this looks a
 * second time after a pause, to see whether its queues have grown. */
static int source_look(struct switching *switching)
{
    const struct mirror_picture *picture = &switching->picture;
    int code = source_watch(switching);
    bool has_ordered = false;

    for (uint32_t i = 0; code == ADMIN_DONE && i < picture->topic_count; i++)
        has_ordered |= is_following(&picture->topics[i]) && switching->watches[i].is_ordered;
    if (!has_ordered)
        return code;
    struct mirror_picture before = *picture;
    switching->picture = (struct mirror_picture){ 0 };
    uint64_t until_ns = env_now_ns(switching->admin->env) + QUIET_MS * UINT64_C(1000000);
    while (admin_wait(switching->admin, until_ns))
        ;
    code = source_watch(switching);
    for (uint32_t i = 0; code == ADMIN_DONE && i < picture->topic_count; i++) {
        const struct mirror_picture_topic *now = &picture->topics[i];
        const struct mirror_picture_topic *then = topic_find(&before, now->name);

        switching->watches[i].is_growing = then == NULL || mirror_summary_of_topic(then).end_sum <
                                                               mirror_summary_of_topic(now).end_sum;
    }
    mirror_picture_free(&before, switching->admin->mem);
    return code;
}

/* A refusal is an answer too, and a wrong flag must not pass for a lost source. */
static bool source_answers(struct switching *switching)
{
    struct mirror_source *source = switching->source;
    struct admin *admin = switching->admin;
    uint64_t timeout_ms = admin->timeout_ms;
    struct mirror_catalog catalog = { 0 };
    struct mirror_problem problem;

    arena_init(&catalog.arena, admin->mem, SIZE_MAX / 2);
    admin->timeout_ms = u64_min(timeout_ms / 3, PROBE_MS);
    bool is_read = source->ops->catalog(source, &switching->selection, &catalog, &problem) &&
                   source->ops->look(source, &catalog, &problem);
    admin->timeout_ms = timeout_ms;
    arena_deinit(&catalog.arena);
    return is_read || problem.code != ADMIN_UNREACHABLE;
}

static int look(struct switching *switching)
{
    const struct mirror_picture *picture = &switching->picture;
    const struct meta_topic *first = NULL;
    int code = picture_take(switching, NULL);

    for (uint32_t i = 0; code == ADMIN_DONE && i < picture->topic_count; i++) {
        const struct meta_topic *row = picture->topics[i].row;

        if (!is_following(&picture->topics[i]))
            continue;
        if (first == NULL)
            first = row;
        if (switching->is_gone && switching->args->word_count == 0 &&
            !bytes_equal(first->mirror_source, row->mirror_source))
            return admin_fail(switching->admin, ADMIN_USAGE, "--all",
                "name the topics of the source that is gone",
                "the instance mirrors several sources, such as %.*s and %.*s",
                ADMIN_TEXT(first->mirror_source), ADMIN_TEXT(row->mirror_source));
    }
    if (code != ADMIN_DONE || first == NULL) /* a repeated switch does not need the source */
        return code;
    if (!switching->is_gone)
        return source_look(switching);
    switching->is_answering = switching->source != NULL && source_answers(switching);
    return ADMIN_DONE;
}

/* Fills switching->topics. Returns the number of topics that have a reason against them. */
static uint32_t topics_check(struct switching *switching)
{
    const struct mirror_picture *picture = &switching->picture;
    uint32_t unsafe_count = 0;

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (!is_switchable(topic))
            continue;
        struct json_value *object = json_make_object(), *reasons = json_make_array();
        if (is_following(topic) && switching->is_answering)
            mirror_switch_reason_add(reasons, "source_answers",
                "leave out --source-gone, so that the switch is checked",
                "the source is not gone: it answers");
        else if (is_following(topic) && picture->source != NULL &&
                 !mirror_picture_is_deleted(picture, topic))
            mirror_switch_check(picture, topic, switching->watches[i], switching->words, reasons);
        unsafe_count += json_count(reasons) > 0;
        json_put_bytes(object, "topic", topic->name);
        json_put_text(object, "outcome", is_following(topic) ? "refused" : "unchanged");
        json_put_bool(object, "forced", false);
        json_put(object, "reasons", reasons);
        json_append(switching->topics, object);
    }
    return unsafe_count;
}

/* ---- changing -------------------------------------------------------------------------------- */

/* Also creates the groups that have appeared since a mirror last ran. */
static bool positions_copy(struct switching *switching, struct mirror_problem *problem)
{
    struct mirror_picture *picture = &switching->picture;
    struct mem *mem = switching->admin->mem;
    size_t count = 0;
    bool is_created = false;

    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];

        count += group->source->commit_count;
        if (group->row != NULL || group->refusal != NULL)
            continue;
        if (!mirror_target_group_create(&switching->target, group->source, problem))
            return false;
        is_created = true;
    }
    if (is_created && !mirror_picture_retake_target(picture, &switching->target, problem))
        return false;
    struct mirror_position *all =
        (struct mirror_position *)mem_alloc(mem, (count + 1) * sizeof(*all));
    uint32_t used = 0;
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];

        for (uint32_t k = 0; group->row != NULL && k < group->source->commit_count; k++) {
            const struct mirror_commit *commit = &group->source->commits[k];
            const struct mirror_picture_topic *topic = &picture->topics[commit->topic];
            const struct mirror_picture_lane *lane = &topic->lanes[commit->queue];

            if (lane->cursor != NULL && topic->kind != MIRROR_DEAD && !topic->is_deferred &&
                topic->verdict != MIRROR_REPLACED)
                all[used++] = (struct mirror_position){
                    .lane = lane->lane, .group = group->row->id, .source_offset = commit->offset
                };
        }
    }
    bool is_copied = mirror_target_positions(&switching->target, all, used, problem);
    mem_free(mem, all);
    return is_copied;
}

/* The source may have opened queues, or noted a use, since a mirror last looked. */
static bool growth_copy(struct switching *switching, struct mirror_problem *problem)
{
    const struct mirror_picture *picture = &switching->picture;

    for (uint32_t i = 0; i < picture->catalog.topic_count && picture->source->is_tidemq; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (is_following(topic) && topic->verdict == MIRROR_RESUMABLE &&
            mirror_growth_differs(topic->row, &topic->source->settings) &&
            !mirror_target_set_growth(
                &switching->target, topic->row, &topic->source->settings, problem) &&
            problem->code != ADMIN_CONFLICT) /* a mirror has stored a later growth */
            return false;
    }
    return true;
}

static int topics_switch(struct switching *switching)
{
    bool is_dry_run = switching->admin->is_dry_run;
    struct mirror_problem problem;
    char what[WHAT_BYTES];

    if (!is_dry_run && (!growth_copy(switching, &problem) || !positions_copy(switching, &problem)))
        return mirror_problem_fail(switching->admin, &problem, WHAT);
    for (size_t i = 0; i < json_count(switching->topics); i++) {
        struct json_value *object = json_at(switching->topics, i);
        const char *name = json_get_text(object, "topic", "");
        const struct mirror_picture_topic *topic =
            topic_find(&switching->picture, bytes_from_text(name));

        if (strcmp(json_get_text(object, "outcome", ""), "unchanged") == 0)
            continue;
        if (topic == NULL)
            return admin_meta_unknown(switching->admin, "topic", name);
        if (!is_dry_run &&
            !mirror_target_mark(&switching->target, topic->row, META_MIRROR_SWITCHED, &problem)) {
            (void)text_format(what, sizeof(what), "topic %s", name);
            (void)mirror_problem_fail(switching->admin, &problem, what);
            return admin_fail(switching->admin,
                problem.code == ADMIN_UNREACHABLE ? ADMIN_UNCERTAIN : problem.code, WHAT,
                "run the same command again", "some topics may have been switched, and others not");
        }
        json_put_text(object, "outcome", is_dry_run ? "would-switch" : "switched");
        json_put_bool(object, "forced", json_count(json_get(object, "reasons")) > 0);
    }
    /* A mirror may have appended meanwhile, and the report is to name the last copied offsets. */
    if (is_dry_run ||
        mirror_picture_retake_target(&switching->picture, &switching->target, &problem))
        return ADMIN_DONE;
    (void)mirror_problem_fail(switching->admin, &problem, WHAT);
    return admin_fail(switching->admin, problem.code, WHAT,
        "run the same command again for the report",
        "the topics are switched, but their queues could not be read");
}

/* ---- the command ----------------------------------------------------------------------------- */

/* The picture of --all has only the mirrored topics, but the source may have others. */
static void unmirrored_add(struct switching *switching, struct mirror_gaps *gaps)
{
    struct mirror_source *source = switching->source;
    struct mirror_catalog catalog = { 0 };
    struct mirror_problem problem;

    arena_init(&catalog.arena, switching->admin->mem, SIZE_MAX / 2);
    if (!source->ops->catalog(source, &(struct mirror_selection){ 0 }, &catalog, &problem)) {
        catalog.topic_count = 0;
        mirror_gaps_remark(gaps, "source", problem.why);
    }
    (void)mirror_problem_set(&problem, ADMIN_NOT_FOUND,
        "if you need it here, copy it with `tidectl mirror run`, and then switch it",
        "the source has this topic, but it is not mirrored");
    for (uint32_t i = 0; i < catalog.topic_count; i++) {
        const struct mirror_topic *topic = &catalog.topics[i];

        if (topic->kind == MIRROR_TOPIC && topic_find(&switching->picture, topic->name) == NULL)
            mirror_gaps_add(gaps, "topic", topic->name, &problem, 0);
    }
    arena_deinit(&catalog.arena);
}

/* A switch does not fail for lack of the states. Its report then promises no lag. */
static void gaps_read(struct switching *switching, struct mirror_gaps *gaps)
{
    bool is_all = switching->args->word_count == 0;
    const struct mirror_selection all = { 0 };
    struct mirror_problem problem;

    if (!mirror_gaps_init(gaps, switching->admin->service, &problem))
        mirror_gaps_remark(gaps, "target", problem.why);
    mirror_gaps_collect(gaps, &switching->picture, is_all ? &all : &switching->selection);
    if (is_all && switching->picture.has_source)
        unmirrored_add(switching, gaps);
}

/* Without a topic to switch there is no report, but a mirror may know why nothing was copied. */
static void gaps_tell(struct switching *switching)
{
    struct mirror_gaps gaps;

    gaps_read(switching, &gaps);
    for (size_t i = 0; i < json_count(gaps.missing); i++)
        admin_note(switching->admin, "note: %s is not copied: %s",
            json_get_text(json_at(gaps.missing, i), "subject", "?"),
            json_get_text(json_at(gaps.missing, i), "why", ""));
    mirror_gaps_deinit(&gaps);
}

static struct json_value *report_make(struct switching *switching, bool is_refused)
{
    struct json_value *report = json_make_object();
    struct admin *admin = switching->admin;
    struct mirror_gaps gaps;

    for (size_t i = 0; i < json_count(switching->topics); i++) {
        struct json_value *object = json_at(switching->topics, i);
        const struct mirror_picture_topic *topic =
            topic_find(&switching->picture, bytes_from_text(json_get_text(object, "topic", "")));

        json_put(object, "queues", topic != NULL ? mirror_switch_queues(topic) : json_make_array());
    }
    json_put_text(report, "instance", switching->target.name);
    json_put_bool(report, "dryRun", admin->is_dry_run);
    json_put_bool(report, "sourceGone", switching->is_gone);
    json_put(report, "topics", json_share(switching->topics));
    json_put(report, "next",
        is_refused || admin->is_dry_run
            ? json_make_array()
            : mirror_switch_next(
                  &switching->picture, &switching->target, switching->words, switching->is_gone));
    gaps_read(switching, &gaps);
    mirror_switch_gaps_put(report, &switching->picture, &gaps);
    mirror_gaps_deinit(&gaps);
    return report;
}

static int switch_run(struct switching *switching, int (*confirm)(const struct admin_args *args),
    struct json_value **out)
{
    const struct admin_args *args = switching->args;
    bool is_forced = admin_args_has(args, "force");
    struct mirror_problem problem;
    int code = mirror_target_open(&switching->target, switching->admin->service, &problem)
                   ? look(switching)
                   : mirror_problem_fail(switching->admin, &problem, WHAT);

    if (code == ADMIN_NOT_FOUND && args->word_count == 0)
        gaps_tell(switching);
    if (code != ADMIN_DONE)
        return code;
    uint32_t unsafe_count = topics_check(switching);
    mirror_switch_tell(switching->admin, &switching->picture, switching->topics, is_forced);
    if (unsafe_count > 0 && !is_forced) {
        *out = report_make(switching, true);
        return admin_fail(switching->admin, ADMIN_CONFLICT, WHAT,
            "--force switches in spite of these reasons",
            "nothing was switched, because it is not safe for %u topic%s", unsafe_count,
            mirror_result_plural(unsafe_count));
    }
    if (unsafe_count > 0 && !switching->admin->is_dry_run)
        code = confirm(args);
    if (code == ADMIN_DONE)
        code = topics_switch(switching);
    if (code == ADMIN_DONE)
        *out = report_make(switching, false);
    return code;
}

int mirror_switch(struct admin *admin, const struct admin_args *args, struct mirror_source *source,
    int (*confirm)(const struct admin_args *args), struct json_value **out)
{
    if (source == NULL && !admin_args_has(args, "source-gone"))
        return admin_fail(admin, ADMIN_USAGE, WHAT,
            "add --from NAMESRV or --from-context NAME; if the source is lost, add --source-gone",
            "no source is named, and the checks need it");
    struct switching *switching = (struct switching *)mem_alloc(admin->mem, sizeof(*switching));

    *switching = (struct switching){ .admin = admin,
        .args = args,
        .source = source,
        .selection = { is_wanted, switching },
        .is_gone = admin_args_has(args, "source-gone"),
        .topics = json_make_array() };
    (void)mirror_from_words(args, switching->words);
    int code = switch_run(switching, confirm, out);
    json_release(switching->topics);
    mirror_picture_free(&switching->picture, admin->mem);
    mem_free(admin->mem, switching->watches);
    return code; /* `switching` stays, because the target's connections point into it */
}
