/* Finds the topics, groups and settings that the target lacks. See mirror_missing_private.h.
 *
 * Only a TideMQ source's settings are compared, and only until the switch that hands them to the
 * target's operators. The settings of an Apache source are a starting point. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/mirror/core/mirror_growth.h"
#include "tools/mirror/mirror_run_rows.h"
#include "tools/mirror/verbs/missing/mirror_missing_private.h"

#define SETTINGS_HINT "give it the same settings in both clusters, or " MIRROR_MISSING_HINT

static void absence_tell(struct mirror_missing *missing, const char *kind, struct bytes name)
{
    struct mirror_problem problem;

    (void)mirror_problem_set(&problem, ADMIN_FAILED, MIRROR_MISSING_HINT, "it has no copy here");
    mirror_missing_tell(missing, kind, name, &problem);
}

static void differences_tell(
    struct mirror_missing *missing, const char *kind, struct bytes name, const char *list)
{
    struct mirror_problem problem;

    if (list[0] == 0)
        return;
    (void)mirror_problem_set(
        &problem, ADMIN_FAILED, SETTINGS_HINT, "these settings differ from the source's: %s", list);
    mirror_missing_tell(missing, kind, name, &problem);
}

/* Compares two topics or two groups by the table that declares their settings. */
static void settings_compare(
    struct mirror_missing *missing, const struct meta_row *there, const struct meta_row *here)
{
    bool is_topic = here->table == META_TABLE_TOPIC;
    char wanted[ROW_SETTINGS_TEXT_BYTES], found[ROW_SETTINGS_TEXT_BYTES];
    char list[MIRROR_TEXT_BYTES] = "";

    ASSERT(there->table == here->table);
    for (const struct row_setting *setting = is_topic ? row_settings_topic : row_settings_group;
        setting->field != NULL; setting++) {
        row_settings_write(setting, there, wanted);
        row_settings_write(setting, here, found);
        if (strcmp(wanted, found) != 0)
            mirror_problem_list(
                list, bytes_from_text(setting->flag != NULL ? setting->flag : setting->field));
    }
    if (is_topic && here->topic.type != META_TOPIC_LITE &&
        there->topic.ordered_queue_count != here->topic.ordered_queue_count)
        mirror_problem_list(list, BYTES_LITERAL("the queues of its message groups"));
    if (is_topic && here->topic.type != META_TOPIC_LITE && list[0] == 0 &&
        mirror_growth_differs(&here->topic, &there->topic))
        mirror_problem_list(list, BYTES_LITERAL("the state of its growth"));
    differences_tell(missing, is_topic ? "topic" : "group", meta_row_name(here), list);
}

static void topic_settings_compare(
    struct mirror_missing *missing, const struct meta_topic *there, const struct meta_topic *here)
{
    settings_compare(missing, &(struct meta_row){ .table = META_TABLE_TOPIC, .topic = *there },
        &(struct meta_row){ .table = META_TABLE_TOPIC, .topic = *here });
}

/* These are the gaps that `mirror status` lists: what the picture rules out, and what only the
 * mirror knows. Users are compared directly, which is more recent. */
static void gaps_tell(struct mirror_missing *missing)
{
    for (size_t i = 0; i < json_count(missing->gaps.missing); i++) {
        const struct json_value *gap = json_at(missing->gaps.missing, i);
        const char *subject = json_get_text(gap, "subject", "");
        struct mirror_problem problem;

        if (strcmp(json_get_text(gap, "kind", ""), "gap") != 0 ||
            strncmp(subject, "user ", strlen("user ")) == 0)
            continue;
        (void)mirror_problem_set(&problem, ADMIN_FAILED, json_get_text(gap, "hint", NULL), "%s",
            json_get_text(gap, "why", ""));
        mirror_missing_tell(missing, "", bytes_from_text(subject), &problem);
    }
}

static bool has_gap(const struct mirror_missing *missing, const char *kind, struct bytes name)
{
    return mirror_gaps_find(&missing->gaps, kind, name, MIRROR_STATE_GAP) != NULL;
}

static void topic_compare(struct mirror_missing *missing, const struct mirror_picture_topic *topic)
{
    if (topic->kind != MIRROR_TOPIC || has_gap(missing, "topic", topic->name))
        return;
    if (topic->row == NULL || topic->row->mirror == META_MIRROR_NONE) {
        absence_tell(missing, "topic", topic->name);
    } else if (missing->picture.source->is_tidemq && !mirror_picture_is_switched(topic)) {
        struct meta_topic there = topic->source->settings;

        there.queue_count = topic->source->queue_count;
        topic_settings_compare(missing, &there, topic->row);
    }
}

/* The mirror turns the gap into a remark if the operator has accepted the loss of its messages. */
static void lite_compare(struct mirror_missing *missing, const struct mirror_lite *lite)
{
    const struct mirror_picture *picture = &missing->picture;
    const struct meta_topic *row = mirror_picture_row(picture, lite->name);
    struct mirror_problem problem;

    if (has_gap(missing, "topic", lite->name))
        return;
    if (row == NULL)
        absence_tell(missing, "topic", lite->name);
    else if (!mirror_picture_check_lite(picture, lite, &problem) &&
             mirror_gaps_find(&missing->gaps, "topic", lite->name, MIRROR_STATE_REMARK) == NULL)
        mirror_missing_tell(missing, "topic", lite->name, &problem);
    else if (!picture->has_switched)
        topic_settings_compare(missing, &lite->settings, row);
}

static void group_compare(struct mirror_missing *missing, const struct mirror_picture_group *group)
{
    const struct mirror_picture *picture = &missing->picture;
    struct bytes name = group->source->name;
    struct mirror_problem problem;

    if (has_gap(missing, "group", name))
        return;
    if (!mirror_picture_check_group(group, &problem)) {
        /* Apache RocketMQ has many unused groups. Positions and dead letters are told elsewhere. */
        if (picture->source->is_tidemq)
            mirror_missing_tell(missing, "group", name, &problem);
    } else if (group->row == NULL) {
        if (mirror_run_wants_group(picture, group->source))
            absence_tell(missing, "group", name);
    } else if (picture->source->is_tidemq && !picture->has_switched) {
        settings_compare(missing,
            &(struct meta_row){ .table = META_TABLE_GROUP, .group = group->source->settings },
            &(struct meta_row){ .table = META_TABLE_GROUP, .group = *group->row });
    }
}

void mirror_missing_rows(struct mirror_missing *missing)
{
    const struct mirror_picture *picture = &missing->picture;
    const struct mirror_target *target = missing->sides->target;
    char list[MIRROR_TEXT_BYTES];

    ASSERT(picture->has_source);
    gaps_tell(missing);
    for (uint32_t i = 0; i < picture->catalog.topic_count; i++)
        topic_compare(missing, &picture->topics[i]);
    for (uint32_t i = 0; i < picture->catalog.lite_count; i++)
        lite_compare(missing, &picture->catalog.lites[i]);
    for (uint32_t i = 0; i < picture->group_count; i++)
        group_compare(missing, &picture->groups[i]);
    if (!picture->source->is_tidemq || picture->has_switched ||
        (!picture->is_standby && mirror_target_has_settings(target)) ||
        mirror_target_instance(target) == NULL)
        return;
    mirror_run_instance_compare(target, picture, list);
    differences_tell(missing, "instance", bytes_from_text(target->name), list);
}
