/* Gathers the facts for the rules of mirror_safety.h, and puts each reason against a switch into
 * words, with its remedy. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

#define WAIT_HINT "wait until `tidectl mirror status` shows that the topic has caught up"

void mirror_switch_reason_add(
    struct json_value *reasons, const char *code, const char *hint, const char *format, ...)
{
    struct json_value *reason = json_make_object();
    char text[MIRROR_RESULT_LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(text, sizeof(text), format, values);
    va_end(values);
    json_put_text(reason, "code", code);
    mirror_result_put_name(reason, "text", bytes_from_text(text));
    mirror_result_put_name(reason, "hint", bytes_from_text(hint));
    json_append(reasons, reason);
}

/* ---- order ----------------------------------------------------------------------------------- */

static bool has_lock(const struct json_value *locks, struct bytes topic)
{
    for (size_t i = 0; i < json_count(locks); i++) {
        if (bytes_equal_text(topic, json_get_text(json_at(locks, i), "topic", "")))
            return true;
    }
    return false;
}

int mirror_switch_find_ordered(const struct mirror_picture *picture, struct admin_meta *target,
    struct mirror_switch_watch *watches)
{
    for (uint32_t i = 0; i < picture->topic_count; i++)
        watches[i].is_ordered =
            picture->topics[i].row != NULL && picture->topics[i].row->type == META_TOPIC_FIFO;
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];
        bool is_fifo = group->source->settings.fifo || (group->row != NULL && group->row->fifo);
        struct json_value *locks = NULL;
        uint32_t member_count;
        int code = group->row == NULL || is_fifo
                       ? ADMIN_DONE
                       : mirror_summary_members(target, group->row, &member_count, &locks);

        if (code != ADMIN_DONE)
            return code;
        for (uint32_t k = 0; is_fifo && k < group->source->commit_count; k++)
            watches[group->source->commits[k].topic].is_ordered = true;
        for (uint32_t k = 0; json_count(locks) > 0 && k < picture->topic_count; k++)
            watches[k].is_ordered |= has_lock(locks, picture->topics[k].name);
        json_release(locks);
    }
    return ADMIN_DONE;
}

/* ---- the reasons ----------------------------------------------------------------------------- */

static void copy_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_switch_watch watch,
    const char *run_hint, struct json_value *reasons)
{
    const struct mirror_summary sum = mirror_summary_of_topic(topic);
    struct mirror_problem problem;
    const struct mirror_safety_topic facts = { .is_seen = sum.seen_count == sum.lane_count,
        .is_stuck = !mirror_summary_check(picture, topic, &problem),
        .has_every_lane = sum.begun_count >= topic->row->queue_count,
        .has_runner = sum.leased_count == sum.lane_count,
        .is_ordered = watch.is_ordered,
        .is_growing = watch.is_growing,
        .left_count = sum.left_count,
        .lag_ms = sum.lag_ms };
    unsigned bits = mirror_safety_check_topic(&facts);
    const char *are = sum.left_count == 1 ? " is" : "s are";

    if ((bits & MIRROR_SAFETY_STUCK) != 0)
        mirror_switch_reason_add(reasons, "mirror_stuck", problem.hint, "%s", problem.why);
    else if ((bits & MIRROR_SAFETY_UNSEEN) != 0)
        mirror_switch_reason_add(reasons, "broker_silent", "start the source's brokers",
            "%u of its %u queues cannot be read at the source, so it is not known what is left",
            sum.lane_count - sum.seen_count, sum.lane_count);
    if ((bits & MIRROR_SAFETY_NOT_BEGUN) != 0)
        mirror_switch_reason_add(reasons, "not_begun", sum.leased_count > 0 ? WAIT_HINT : run_hint,
            "the copy of %u of its %u queues has not begun, and cannot begin after the switch",
            topic->row->queue_count - sum.begun_count, topic->row->queue_count);
    if ((bits & MIRROR_SAFETY_NO_RUNNER) != 0)
        mirror_switch_reason_add(reasons, "no_mirror", run_hint,
            "%" PRIu64 " message%s not copied yet, and no mirror is running", sum.left_count, are);
    if ((bits & MIRROR_SAFETY_FAR_BEHIND) != 0)
        mirror_switch_reason_add(reasons, "behind", WAIT_HINT,
            "the mirror is %" PRIu64 " s behind, and %" PRIu64 " message%s not copied yet",
            sum.lag_ms / 1000, sum.left_count, are);
    if ((bits & MIRROR_SAFETY_ORDERED_GROWING) != 0)
        mirror_switch_reason_add(reasons, "ordered_producers",
            "stop its producers, switch the topic, and then start them here",
            "the topic is consumed in order, and producers still send to it at the source");
    if ((bits & MIRROR_SAFETY_ORDERED_LEFT) != 0)
        mirror_switch_reason_add(reasons, "ordered_left", WAIT_HINT,
            "the topic is consumed in order, and %" PRIu64 " message%s not copied yet",
            sum.left_count, are);
}

static void group_check(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_picture_topic *topic,
    const char *run_hint, struct json_value *reasons)
{
    const struct mirror_safety_group facts = mirror_summary_positions(picture, group, topic, true);
    unsigned bits = mirror_safety_check_group(&facts);
    struct bytes name = group->source->name;
    struct mirror_problem problem;

    if ((bits & MIRROR_SAFETY_GROUP_AT_SOURCE) != 0)
        mirror_switch_reason_add(reasons, "group_at_source",
            "stop the group at the source and start it here",
            "group %.*s still has %u consumer%s at the source, where new messages will not arrive",
            ADMIN_TEXT(name), facts.source_member_count,
            mirror_result_plural(facts.source_member_count));
    if ((bits & MIRROR_SAFETY_GROUP_UNSEEN) != 0)
        mirror_switch_reason_add(reasons, "group_unknown", "start the source's brokers",
            "it is not known whether group %.*s has left the source", ADMIN_TEXT(name));
    if (!mirror_picture_check_spared(picture, group, topic, &problem))
        mirror_switch_reason_add(reasons, "group_retries", problem.hint, "group %.*s: %s",
            ADMIN_TEXT(name), problem.why);
    if ((bits & MIRROR_SAFETY_GROUP_BEHIND) == 0)
        return;
    if (!mirror_picture_check_group(group, &problem))
        mirror_switch_reason_add(reasons, "group_refused", problem.hint, "group %.*s: %s",
            ADMIN_TEXT(name), problem.why);
    else
        mirror_switch_reason_add(reasons, "group_ahead",
            mirror_summary_of_topic(topic).leased_count > 0 ? WAIT_HINT : run_hint,
            "group %.*s has consumed messages that are not copied yet, and would get them again",
            ADMIN_TEXT(name));
}

/* Returns the number of copied messages that the group has consumed on neither side. */
static uint64_t unconsumed_count(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_picture_topic *topic)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < group->source->commit_count; i++) {
        const struct mirror_commit *commit = &group->source->commits[i];
        const struct mirror_position *position = &group->positions[i];

        if (&picture->topics[commit->topic] != topic || topic->lanes[commit->queue].cursor == NULL)
            continue;
        const struct mirror_cursor *cursor = topic->lanes[commit->queue].cursor;
        uint64_t left = cursor->next - u64_min(commit->offset, cursor->next);

        if (position->outcome == MIRROR_POSITION_MOVED && position->offset != MIRROR_NO_OFFSET)
            left = cursor->max_offset - u64_min(position->offset, cursor->max_offset);
        count += u64_min(left, cursor->max_offset - cursor->min_offset);
    }
    return count;
}

/* A key of an Apache source can get another queue here: its proxy has another hash than TideMQ, Go
 * producers do not sort the brokers, and Java producers leave out queues that are only read. A new
 * message of that key would then overtake the copied ones. */
static void order_check(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_picture_topic *topic,
    struct json_value *reasons)
{
    uint64_t count = unconsumed_count(picture, group, topic);

    if (count > 0)
        mirror_switch_reason_add(reasons, "ordered_unconsumed",
            "let the group consume them here; if it does not need them, skip them with `tidectl "
            "group reset`",
            "the topic is consumed in order, and group %.*s has %" PRIu64
            " message%s left, which newer ones could overtake",
            ADMIN_TEXT(group->source->name), count, mirror_result_plural(count));
}

/* The catalog lists a group because it consumes one of the topics. If the group has committed
 * nothing yet, each of them may be that topic. */
static bool may_consume(const struct mirror_picture *picture, const struct mirror_group *group,
    const struct mirror_picture_topic *topic)
{
    bool has_topic = false;

    for (uint32_t i = 0; i < group->commit_count; i++) {
        if (&picture->topics[group->commits[i].topic] == topic)
            return true;
        has_topic |= picture->topics[group->commits[i].topic].kind == MIRROR_TOPIC;
    }
    return !has_topic && group->member_count > 0;
}

void mirror_switch_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_switch_watch watch, const char *words,
    struct json_value *reasons)
{
    char run_hint[MIRROR_RESULT_LINE_BYTES];

    (void)text_format(run_hint, sizeof(run_hint), "start `tidectl mirror run%s --topic '%.*s'`",
        words, ADMIN_TEXT(topic->name));
    copy_check(picture, topic, watch, run_hint, reasons);
    for (uint32_t i = 0; i < picture->group_count; i++) {
        if (!may_consume(picture, picture->groups[i].source, topic))
            continue;
        group_check(picture, &picture->groups[i], topic, run_hint, reasons);
        if (watch.is_ordered && !picture->source->is_tidemq)
            order_check(picture, &picture->groups[i], topic, reasons);
    }
}
