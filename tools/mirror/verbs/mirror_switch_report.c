/* What `mirror switch` reports: how far each queue was copied, what the operator should know before
 * the switch, and what to do next. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/mirror/mirror_picture_gaps.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

#define REPORT_DELAY_MS 2000u /* a report to a shard may have been on its way for so long */

/* ---- JSON ------------------------------------------------------------------------------------ */

static struct json_value *queue_json(
    const struct meta_topic *row, uint32_t number, const struct mirror_picture_lane *lane)
{
    static const struct mirror_cursor none = { .next = 0 };
    const struct mirror_cursor *cursor = lane != NULL ? lane->cursor : &none;
    struct json_value *object = json_make_object();
    struct bytes broker = BYTES_LITERAL("");
    char name[NAME_BYTES_MAX + 16];
    uint32_t id = number;

    (void)mirror_layout_origin(row->mirror_queues, number, &broker, &id);
    (void)text_format(
        name, sizeof(name), "%.*s%s%u", ADMIN_TEXT(broker), broker.size_bytes > 0 ? "/" : "", id);
    json_put_u64(object, "queue", number);
    mirror_result_put_name(object, "sourceQueue", bytes_from_text(name));
    mirror_result_put_count(object, "lastOffset", cursor->next - 1, cursor->copied_count > 0);
    mirror_result_put_count(object, "nextOffset", cursor->next, lane != NULL);
    mirror_result_put_time(object, "lastTime", cursor->last_time_ms);
    mirror_result_put_count(object, "targetEnd", cursor->max_offset, lane != NULL);
    /* A mirror's report shows that some messages are left, but only the source that none are. */
    uint64_t left_count = lane != NULL ? mirror_picture_left(lane) : 0;

    mirror_result_put_count(object, "left", left_count,
        left_count > 0 || (lane != NULL && lane->is_asked && mirror_summary_knows_left(lane)));
    json_put_u64(object, "skipped", cursor->skipped_count);
    return object;
}

struct json_value *mirror_switch_queues(const struct mirror_picture_topic *topic)
{
    struct json_value *queues = json_make_array();

    for (uint32_t number = 0; number < mirror_layout_copied_queues(topic->row); number++) {
        const struct mirror_picture_lane *found = NULL;

        for (uint32_t i = 0; i < topic->lane_count && found == NULL; i++) {
            if (topic->lanes[i].cursor != NULL && topic->lanes[i].lane.queue == number)
                found = &topic->lanes[i];
        }
        json_append(queues, queue_json(topic->row, number, found));
    }
    return queues;
}

static void lag_put(struct json_value *object, const struct mirror_gaps *gaps, uint64_t lag_ms)
{
    bool is_known = lag_ms != MIRROR_STATE_UNKNOWN;

    mirror_result_put_count(object, "lagMs", lag_ms, is_known);
    mirror_result_put_time(object, "completeUntil",
        is_known ? gaps->states.now_ms - u64_min(lag_ms, gaps->states.now_ms) : 0);
}

static bool is_missing(const struct mirror_gaps *gaps, struct bytes topic)
{
    return mirror_gaps_find(gaps, "topic", topic, MIRROR_STATE_GAP) != NULL ||
           mirror_gaps_find(gaps, "topic", topic, MIRROR_STATE_UNFINISHED) != NULL;
}

/* During a topic's first copy, its lanes only report for how long that copy has run. A mirror that
 * stores states has not finished the first copy of a topic that they do not list. */
static bool may_be_first_copy(
    const struct mirror_picture_topic *topic, const struct mirror_gaps *gaps)
{
    for (uint32_t i = 0; i < topic->lane_count; i++) {
        const struct mirror_picture_lane *lane = &topic->lanes[i];

        if (lane->cursor != NULL && lane->cursor->last_time_ms == 0 &&
            mirror_picture_left(lane) > 0)
            return true;
    }
    return gaps->states.count > 0;
}

/* Puts the topic's lag. Returns what it adds to the lag of the whole report. */
static uint64_t topic_lag_put(
    struct json_value *object, const struct mirror_picture_topic *topic, struct mirror_gaps *gaps)
{
    if (is_missing(gaps, topic->name)) {
        const struct json_value *queues = json_get(object, "queues");

        /* The lanes of such a topic may be those of an earlier topic, or only some of its lanes. */
        for (size_t i = 0; i < json_count(queues); i++) {
            if (json_get_u64(json_at(queues, i), "left", 0) == 0)
                json_put_text(json_at(queues, i), "left", NULL);
        }
        lag_put(object, gaps, MIRROR_STATE_UNKNOWN);
        return 0;
    }
    uint64_t lag_ms = mirror_gaps_stored_lag_ms(gaps, topic->row);

    if (mirror_states_find(&gaps->states, topic->row->id) != NULL) {
        lag_put(object, gaps, lag_ms);
        return lag_ms;
    }
    uint64_t reported_ms =
        may_be_first_copy(topic, gaps) ? MIRROR_STATE_UNKNOWN : mirror_gaps_reported_lag_ms(topic);

    lag_put(object, gaps, reported_ms + u64_min(REPORT_DELAY_MS, UINT64_MAX - reported_ms));
    mirror_gaps_remark(gaps, "this report",
        "no mirror has stored its state for some topics, so more may be missing than is named");
    return MIRROR_STATE_UNKNOWN;
}

/* Without the source, no report can name the topics that a mirror was told to leave out. */
static void selections_remark(struct mirror_gaps *gaps)
{
    for (uint32_t i = 0; i < gaps->states.count; i++) {
        if (gaps->is_relevant[i] && gaps->states.all[i].selection.size_bytes > 0)
            mirror_gaps_remark(gaps, "other topics",
                "a mirror ran with --topic, so the source may have topics that are neither "
                "copied nor named here");
    }
}

void mirror_switch_gaps_put(
    struct json_value *report, const struct mirror_picture *picture, struct mirror_gaps *gaps)
{
    const struct json_value *objects = json_get(report, "topics");
    uint64_t lag_ms = mirror_gaps_lag_ms(gaps);
    struct mirror_problem problem;

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];
        uint64_t skipped_count = mirror_summary_of_topic(topic).skipped_count;

        /* The queues of a topic show their accepted losses themselves. */
        if (topic->kind != MIRROR_TOPIC && skipped_count > 0) {
            (void)mirror_problem_set(
                &problem, ADMIN_DONE, NULL, "an operator has accepted the loss of some messages");
            mirror_gaps_add(gaps, "topic", topic->name, &problem, skipped_count);
        }
        for (size_t k = 0; topic->row != NULL && k < json_count(objects); k++) {
            if (bytes_equal_text(topic->name, json_get_text(json_at(objects, k), "topic", "")))
                lag_ms = u64_max(lag_ms, topic_lag_put(json_at(objects, k), topic, gaps));
        }
    }
    if (!picture->has_source)
        selections_remark(gaps);
    lag_put(report, gaps, lag_ms);
    mirror_gaps_put(gaps, report);
}

/* Returns true if a topic of the instance still follows a TideMQ source. */
static bool are_users_copied(const struct mirror_target *target)
{
    ADMIN_VIEW_EACH_OF (row, &target->meta->view, META_TABLE_TOPIC, target->instance) {
        if (row->topic.mirror == META_MIRROR_FOLLOWING && mirror_picture_is_of_tidemq(&row->topic))
            return true;
    }
    return false;
}

PRINTF_LIKE(2, 3) static void step_add(struct json_value *next, const char *format, ...)
{
    char text[MIRROR_RESULT_LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(text, sizeof(text), format, values);
    va_end(values);
    json_append_bytes(next, bytes_from_text(text));
}

struct json_value *mirror_switch_next(const struct mirror_picture *picture,
    const struct mirror_target *target, const char *words, bool is_gone)
{
    const char *instance = target->name;
    struct json_value *next = json_make_array();
    bool is_running = false, is_tidemq = false;

    for (uint32_t i = 0; i < picture->topic_count; i++)
        is_running |= mirror_summary_of_topic(&picture->topics[i]).leased_count > 0;
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct meta_topic *row = picture->topics[i].row;

        is_tidemq |= row != NULL && mirror_picture_is_of_tidemq(row);
        if (row != NULL && row->mirror == META_MIRROR_SWITCHED &&
            (row->permission & META_PERM_WRITE) == 0)
            step_add(next,
                "The permission of topic %.*s still refuses sends. To allow them, run `tidectl "
                "topic update %.*s --permission read-write --instance %s`.",
                ADMIN_TEXT(row->name), ADMIN_TEXT(row->name), instance);
    }
    step_add(next,
        "Move the %s to this cluster. `tidectl instance endpoints %s` shows its addresses.",
        is_gone ? "consumers and the producers"
                : "producers, and any group that has not started here,",
        instance);
    if (are_users_copied(target))
        step_add(next,
            "Other topics are not switched yet, so a running mirror still copies the "
            "source's changes of users. It no longer undoes the changes that you make here.");
    if (is_gone) {
        step_add(next, "Send again what is not here: %s",
            is_tidemq ? "what is listed as not copied, what the source stored within "
                        "the lag, and its open transactions."
                      : "the messages behind each queue's last copied offset, the "
                        "source's open transactions, and the delayed messages that "
                        "waited at an Apache RocketMQ source.");
        step_add(next, "If the source comes back, keep clients away from it. A running mirror then "
                       "appends the rest of its messages here, behind the newer ones.");
        return next;
    }
    if (is_running)
        step_add(next, "Keep the mirror running. It copies what still appears at the source: late "
                       "sends, delayed messages, transactions and retries.");
    else
        step_add(next,
            "No mirror is running. Start one for what still appears at the source, such as late "
            "sends, delayed messages, transactions and retries: `tidectl mirror run%s`.",
            words);
    step_add(next,
        "Stop the mirror when `tidectl mirror plan%s` lists no clients, no delayed messages and no "
        "open transactions, and `tidectl mirror status` with the same flags shows that nothing is "
        "left, also no retries.",
        words);
    return next;
}

/* ---- notes and warnings ---------------------------------------------------------------------- */

static void source_tell(struct admin *admin, const struct mirror_catalog *catalog)
{
    static const char *const codes[] = { "waiting_delayed", "open_transactions", "proxy_clients" };

    for (uint32_t i = 0; i < catalog->note_count; i++) {
        const struct mirror_note *note = &catalog->notes[i];

        for (size_t k = 0; k < ARRAY_COUNT(codes); k++) {
            if (strcmp(note->code, codes[k]) == 0)
                admin_note(
                    admin, "note: %.*s: %.*s", ADMIN_TEXT(note->subject), ADMIN_TEXT(note->text));
        }
    }
}

/* The switch does not copy these settings, because an operator may have set either side on purpose,
 * for example to stop the source's consumers permanently. */
static void settings_tell(struct admin *admin, const struct mirror_picture *picture)
{
    if (picture->source == NULL)
        return;
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];
        bool is_paused_there = group->source->settings.is_paused;

        if (group->row != NULL ? group->row->is_paused : is_paused_there)
            admin_note(admin,
                "note: group %.*s is paused here%s: it gets no messages until `tidectl group "
                "resume`",
                ADMIN_TEXT(group->source->name), is_paused_there ? "" : ", but not at the source");
        else if (is_paused_there)
            admin_note(admin,
                "note: group %.*s is paused at the source, but not here: `tidectl group "
                "pause` pauses it",
                ADMIN_TEXT(group->source->name));
    }
    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->row != NULL && topic->row->mirror == META_MIRROR_FOLLOWING &&
            topic->row->write_queue_count != topic->source->settings.write_queue_count)
            admin_note(admin,
                "note: topic %.*s has other write queues here than at the source: `tidectl topic "
                "update --write-queues` changes them",
                ADMIN_TEXT(topic->name));
    }
}

void mirror_switch_tell(struct admin *admin, const struct mirror_picture *picture,
    const struct json_value *topics, bool is_forced)
{
    char what[NAME_BYTES_MAX + 8];

    source_tell(admin, &picture->catalog);
    settings_tell(admin, picture);
    for (size_t i = 0; i < json_count(topics); i++) {
        const struct json_value *topic = json_at(topics, i), *reasons = json_get(topic, "reasons");

        (void)text_format(what, sizeof(what), "topic %s", json_get_text(topic, "topic", "?"));
        for (size_t k = 0; k < json_count(reasons); k++) {
            const char *text = json_get_text(json_at(reasons, k), "text", "");

            if (is_forced)
                admin_note(admin, "note: %s: %s", what, text);
            else
                (void)admin_fail(admin, ADMIN_CONFLICT, what,
                    json_get_text(json_at(reasons, k), "hint", NULL), "%s", text);
        }
    }
    admin_warn(admin);
}
