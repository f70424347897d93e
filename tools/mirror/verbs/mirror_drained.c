/* `mirror status --drained`: decides whether an Apache source can be switched off. The source is
 * *drained* if no client uses it, and if every message that it holds is copied. What cannot be
 * checked counts against that.
 *
 * One picture is not enough: a message can move from a place that is still
 * to be checked into one that has been checked, and some producers show only by their messages. So
 * a clean picture is followed by a pause and a second one, in which no queue may have grown. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

#define WATCH_MS 2000u

struct verdict {
    struct mirror_selection ignored; /* without `has` there is none */
    struct json_value *reasons;
    uint32_t count; /* of the reasons that are not ignored */
};

/* The subject is `kind`, which is empty or ends with a space, followed by `name`. */
PRINTF_LIKE(5, 6)
static void reason_add(struct verdict *verdict, const char *code, const char *kind,
    struct bytes name, const char *format, ...)
{
    struct json_value *reason = json_make_object();
    char text[MIRROR_RESULT_LINE_BYTES];
    va_list values;

    (void)text_format(text, sizeof(text), "%s %s%.*s", code, kind, ADMIN_TEXT(name));
    bool is_counted = verdict->ignored.has == NULL ||
                      !verdict->ignored.has(verdict->ignored.context, bytes_from_text(text));
    json_put_text(reason, "code", code);
    mirror_result_put_name(reason, "subject", bytes_from_text(text + strlen(code) + 1));
    va_start(values, format);
    (void)vsnprintf(text, sizeof(text), format, values);
    va_end(values);
    mirror_result_put_name(reason, "text", bytes_from_text(text));
    json_put_bool(reason, "ignored", !is_counted);
    json_append(verdict->reasons, reason);
    verdict->count += is_counted;
}

/* ---- one picture ----------------------------------------------------------------------------- */

static bool is_note_against(const struct mirror_note *note)
{
    static const char *const codes[] = { "waiting_delayed", "open_transactions", "not_checked",
        "not_copied", "removed_queues" };

    for (size_t i = 0; i < ARRAY_COUNT(codes); i++) {
        if (strcmp(note->code, codes[i]) == 0)
            return true;
    }
    return false;
}

static void topic_judge(struct verdict *verdict, const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic)
{
    const struct mirror_summary sum = mirror_summary_of_topic(topic);
    bool is_empty = sum.unknown_count == 0 && sum.stored_count == 0 && sum.begun_count == 0;
    struct mirror_problem problem;

    if (is_empty)
        return;
    if (!mirror_summary_check(picture, topic, &problem)) {
        /* Added queues do no harm while they are empty. */
        if (topic->verdict != MIRROR_QUEUES_ADDED || sum.left_count > 0 || sum.unknown_count > 0)
            reason_add(verdict, "not_copied", "topic ", topic->name, "%s (hint: %s)", problem.why,
                problem.hint);
        return;
    }
    if (topic->source == NULL) /* it was switched, and then deleted at the source */
        return;
    if (sum.unknown_count > 0)
        reason_add(verdict, "not_checked", "topic ", topic->name,
            "A broker did not show the ends of its queues.");
    else if (topic->kind != MIRROR_RETRY && sum.left_count > 0)
        reason_add(verdict, "left", "topic ", topic->name,
            "Messages that are not copied yet: %" PRIu64 ".%s", sum.left_count,
            sum.leased_count > 0 ? "" : " No mirror is copying them.");
}

static void group_judge(struct verdict *verdict, const struct mirror_picture *picture,
    const struct mirror_picture_group *group)
{
    struct bytes name = group->source->name;
    const struct mirror_safety_group facts = mirror_summary_positions(picture, group, NULL, false);
    uint64_t count = mirror_summary_of_group(picture, name, MIRROR_RETRY).left_count;

    if (count > 0)
        reason_add(verdict, "left", "group ", name,
            "Retries that are not copied yet: %" PRIu64 ". A running mirror copies them when the "
            "group has consumed here, or when one of its topics is switched.",
            count);
    if (!facts.is_seen)
        reason_add(verdict, "not_checked", "group ", name, "A broker did not show its positions.");
    else if (facts.source_member_count == 0 && facts.moved_count == 0 && facts.behind_count > 0)
        reason_add(verdict, "positions", "group ", name,
            "Its positions in %u queues are not copied, so it could skip or repeat messages here.",
            facts.behind_count);
}

static void picture_judge(struct verdict *verdict, const struct mirror_picture *picture)
{
    const struct mirror_catalog *catalog = &picture->catalog;

    if (picture->absent_brokers[0] != 0)
        reason_add(verdict, "silent_brokers", "", bytes_from_text(picture->absent_brokers),
            "These brokers do not answer, and may hold messages. Start them.");
    for (uint32_t i = 0; i < catalog->note_count; i++) {
        const struct mirror_note *note = &catalog->notes[i];

        if (is_note_against(note))
            reason_add(verdict, note->code, "", note->subject, "%.*s", ADMIN_TEXT(note->text));
    }
    for (uint32_t i = 0; i < catalog->client_count; i++) {
        const struct mirror_client *client = &catalog->clients[i];

        reason_add(verdict, "connected", client->is_producer ? "producer " : "consumer ",
            client->group, "The client %.*s at %.*s is connected to the source.",
            ADMIN_TEXT(client->id), ADMIN_TEXT(client->address));
    }
    for (uint32_t i = 0; i < picture->topic_count; i++)
        topic_judge(verdict, picture, &picture->topics[i]);
    for (uint32_t i = 0; i < picture->group_count; i++)
        group_judge(verdict, picture, &picture->groups[i]);
    if (!picture->has_mirrors)
        reason_add(verdict, "not_copied", "", BYTES_LITERAL("source"),
            "The instance mirrors no topic. Check --instance.");
}

/* ---- the second picture ---------------------------------------------------------------------- */

static bool hides_clients(const struct mirror_catalog *catalog)
{
    for (uint32_t i = 0; i < catalog->note_count; i++) {
        if (strcmp(catalog->notes[i].code, "producers_unlisted") == 0 ||
            strcmp(catalog->notes[i].code, "proxy_clients") == 0)
            return true;
    }
    return false;
}

static uint64_t end_sum_of(const struct mirror_picture *picture, struct bytes name)
{
    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        if (bytes_equal(picture->topics[i].name, name))
            return mirror_summary_of_topic(&picture->topics[i]).end_sum;
    }
    return 0;
}

/* Replaces the verdict's reasons with those of a second picture. Returns an enum admin_code. */
static int watch(struct verdict *verdict, const struct mirror_picture *before,
    struct mirror_target *target, uint64_t watch_ms)
{
    const struct mirror_selection all = { 0 };
    struct admin *admin = target->meta->admin;
    uint64_t until_ns = env_now_ns(admin->env) + watch_ms * MIRROR_NS_PER_MS;
    struct mirror_problem problem;
    struct mirror_picture after;

    if (until_ns >= admin_limit_end_ns(admin))
        return admin_fail(admin, ADMIN_FAILED, "--drained", "give a longer --timeout",
            "the check has to watch the source for %" PRIu64 " s", watch_ms / 1000);
    while (admin_wait(admin, until_ns))
        ;
    bool is_taken = mirror_summary_take(&after, before->source, target, &all,
        MIRROR_PICTURE_POSITIONS | MIRROR_PICTURE_SURVEY, &problem);
    if (is_taken) {
        json_release(verdict->reasons);
        verdict->reasons = json_make_array();
        picture_judge(verdict, &after);
    }
    for (uint32_t i = 0; is_taken && i < after.catalog.topic_count; i++) {
        const struct mirror_picture_topic *topic = &after.topics[i];

        if (mirror_summary_of_topic(topic).end_sum > end_sum_of(before, topic->name))
            reason_add(verdict, "still_written", "topic ", topic->name,
                "The topic got a message at the source during this check.");
    }
    mirror_picture_free(&after, admin->mem);
    return is_taken ? ADMIN_DONE : mirror_problem_fail(admin, &problem, "--drained");
}

int mirror_drained_run(const struct mirror_picture *picture, struct mirror_target *target,
    const struct admin_args *args, struct json_value *status)
{
    const struct mirror_catalog *catalog = &picture->catalog;
    struct verdict verdict = { .ignored = mirror_from_selection(args, "ignore"),
        .reasons = json_make_array() };
    struct json_value *object = json_make_object(), *brokers = json_make_array();
    int code = ADMIN_DONE;

    picture_judge(&verdict, picture);
    if (verdict.count == 0)
        code = watch(&verdict, picture, target,
            hides_clients(catalog) ? MIRROR_DRAINED_LONG_WATCH_MS : WATCH_MS);
    if (code == ADMIN_DONE && verdict.count > 0)
        code = ADMIN_CHECK_FAILED;
    for (uint32_t i = 0; i < catalog->broker_count; i++)
        json_append_bytes(brokers, catalog->brokers[i]);
    json_put_bool(object, "isDrained", code == ADMIN_DONE);
    json_put_bool(object, "listsAllClients", !hides_clients(catalog));
    json_put(object, "brokers", brokers);
    json_put(object, "reasons", verdict.reasons);
    json_put(status, "drained", object);
    return code;
}
