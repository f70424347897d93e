/* Finds what `mirror plan` has to warn of: all that is not carried over, and the target's limits
 * that are too small for the source. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/config/config.h"
#include "base/text.h"
#include "meta/state/rules/row_rule.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/mirror/mirror_catalog.h"
#include "tools/mirror/verbs/mirror_digests.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

#define AGE_SAMPLES_MAX 16u /* topics whose oldest message is read */
#define MINUTE_MS       UINT64_C(60000)
#define HOUR_MS         (60 * MINUTE_MS)

/* The subject is `kind` and `name`, as in "group billing". */
PRINTF_LIKE(5, 6)
static void note_add(struct json_value *notes, const char *code, const char *kind,
    struct bytes name, const char *format, ...)
{
    char text[MIRROR_RESULT_LINE_BYTES];
    struct json_value *note = json_make_object();
    va_list values;

    json_put_text(note, "code", code);
    (void)text_format(text, sizeof(text), "%s%s%.*s", kind,
        kind[0] != 0 && name.size_bytes > 0 ? " " : "", ADMIN_TEXT(name));
    mirror_result_put_name(note, "subject", bytes_from_text(text));
    va_start(values, format);
    (void)vsnprintf(text, sizeof(text), format, values);
    va_end(values);
    mirror_result_put_name(note, "text", bytes_from_text(text));
    json_append(notes, note);
}

/* ---- topics and groups ----------------------------------------------------------------------- */

static void topics_note(struct json_value *notes, const struct mirror_picture *picture)
{
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->verdict == MIRROR_EMPTY && topic->row->type != topic->source->settings.type)
            note_add(notes, "other_type", "topic", topic->name,
                "It exists here with the type %s, but has the type %s at the source. Delete the "
                "empty topic here if it is to get the source's type.",
                row_settings_type_name(topic->row),
                row_settings_type_name(&topic->source->settings));
        if (topic->is_deferred && picture->source->is_tidemq) {
            note_add(notes, "retries_deferred", "all groups", BYTES_LITERAL(""),
                "The source has more shards than this instance, so the retries of classic "
                "consumers are copied only after their group has left the source. They are lost "
                "if the source is lost. Mirror into an instance with at least %u shards to avoid "
                "that.",
                topic->source->queue_count);
            break;
        }
    }
}

static void groups_note(struct json_value *notes, const struct mirror_picture *picture)
{
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_group *group = picture->groups[i].source;
        const struct meta_group *row = picture->groups[i].row;

        if (group->other_topics.size_bytes > 0)
            note_add(notes, "other_topics", "group", group->name,
                "It also consumes topics that are not copied: %.*s. A group moves with all its "
                "topics, so select those too, or give their consumers another group.",
                ADMIN_TEXT(group->other_topics));
        if (row != NULL && row->fifo != group->settings.fifo)
            note_add(notes, "other_order", "group", group->name,
                "It exists here with another order than at the source. Change that with `tidectl "
                "group update %.*s --order %s`.",
                ADMIN_TEXT(group->name), group->settings.fifo ? "fifo" : "concurrent");
    }
}

/* ---- settings -------------------------------------------------------------------------------- */

/* Tells what `run` does with a setting of the instance. An empty `there` is not carried over. */
static void tuning_note(struct json_value *notes, const char *subject, const char *flag,
    struct bytes here, const char *there, const char *standard)
{
    if (there[0] == 0 || bytes_equal_text(here, there))
        return;
    if (strcmp(there, standard) == 0)
        note_add(notes, "setting_kept", subject, BYTES_LITERAL(""),
            "The instance keeps its own value, %.*s. The source has the default, %s. To take that "
            "over, use `tidectl instance update %s`.",
            ADMIN_TEXT(here), there, flag);
    else
        note_add(notes, "setting_copied", subject, BYTES_LITERAL(""),
            "The mirror changes the instance's value from %.*s to the source's, %s.",
            ADMIN_TEXT(here), there);
}

static void instance_note(struct json_value *notes, const struct mirror_catalog *catalog,
    const struct mirror_target *target)
{
    const struct meta_instance *instance = mirror_target_instance(target);
    struct bytes levels = instance->delay_levels;
    char here[CONFIG_NUMBER_BYTES], there[CONFIG_NUMBER_BYTES] = "", standard[CONFIG_NUMBER_BYTES];

    if (catalog->delay_levels[0] != 0 && strcmp(catalog->delay_levels, DELAY_LEVELS_DEFAULT) != 0 &&
        !mirror_target_allows_levels(target, catalog->delay_levels))
        note_add(notes, "delay_levels", "instance", instance->name,
            "The source's delay levels %s are not copied, because one is longer than the "
            "instance's longest delay. Raise that with `tidectl instance update --max-delay`.",
            catalog->delay_levels);
    else
        tuning_note(notes, "delay levels", "--delay-levels",
            levels.size_bytes > 0 ? levels : BYTES_LITERAL(DELAY_LEVELS_DEFAULT),
            catalog->delay_levels, DELAY_LEVELS_DEFAULT);
    (void)text_format(here, sizeof(here), "%u", meta_instance_pull_messages(instance));
    (void)text_format(standard, sizeof(standard), "%u", PULL_MESSAGES_DEFAULT);
    if (catalog->max_pull_messages != 0)
        (void)text_format(there, sizeof(there), "%u", catalog->max_pull_messages);
    tuning_note(notes, "pull limit", "--max-pull-messages", bytes_from_text(here), there, standard);
}

/* Asks only for what the target lacks, and what `run` does not give it (mirror_run_instance.c). */
static void standby_note(struct json_value *notes, const struct mirror_picture *picture,
    const struct mirror_target *target)
{
    const struct meta_instance *here = mirror_target_instance(target);
    const struct meta_instance *there = &picture->catalog.instance;
    struct bytes broker = meta_instance_broker_name(there);
    bool is_followed = picture->is_standby && !picture->has_switched;
    char shards[96] = "", retention[128] = "", name[NAME_BYTES_MAX + 64] = "";
    char duration[CONFIG_NUMBER_BYTES];

    if (here == NULL)
        return;
    if (target->shard_count < picture->catalog.shard_count &&
        !(picture->is_standby && mirror_target_can_grow(target)))
        (void)text_format(shards, sizeof(shards), " Use a target instance with at least %u shards.",
            picture->catalog.shard_count);
    config_format_duration_ms(there->retention_ms, duration);
    if (here->retention_ms < there->retention_ms && !is_followed)
        (void)text_format(retention, sizeof(retention),
            " Give the target's instance a retention of at least %s.", duration);
    /* A broker name that is only the source instance's own name is a default, and is not copied. */
    if (!bytes_equal(broker, meta_instance_broker_name(here)) &&
        !(is_followed && there->broker_name.size_bytes > 0))
        (void)text_format(name, sizeof(name), " Give the target's instance the broker name %.*s.",
            ADMIN_TEXT(broker));
    note_add(notes, "instance_settings", "instance", there->name,
        "The instance's capacity, storage limit and spare broker are not copied.%s%s%s", shards,
        retention, name);
}

static void settings_note(struct json_value *notes, const struct mirror_picture *picture,
    const struct mirror_target *target)
{
    if (!mirror_target_has_settings(target)) {
        if (mirror_picture_has_settings(picture))
            note_add(notes, "target_format", "instance", bytes_from_text(target->name), "%s",
                MIRROR_PICTURE_FORMAT_TEXT);
        return;
    }
    if (!picture->has_switched)
        instance_note(notes, &picture->catalog, target);
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];

        if (group->source->settings.is_paused && (group->row == NULL || group->row->is_paused))
            note_add(notes, "group_paused", "group", group->source->name,
                "It is paused at the source, so it is paused here too. Its consumers get no "
                "messages until you run `tidectl group resume %.*s`.",
                ADMIN_TEXT(group->source->name));
    }
}

/* ---- users ----------------------------------------------------------------------------------- */

static void on_taken_key(void *context, struct bytes key, const struct mirror_problem *problem)
{
    note_add((struct json_value *)context, "user_taken", "user", key,
        "It is not copied, because the target has a user of its own with this access key. To "
        "copy it, %s.",
        problem->hint);
}

static void users_note(
    struct json_value *notes, struct mirror_source *source, const struct mirror_target *target)
{
    struct mirror_users_step step = {
        .is_read_only = true, .is_plan = true, .tell = on_taken_key, .context = notes
    };
    struct mirror_problem problem;

    if (source->ops->copy_users != NULL &&
        (!source->ops->copy_users(source, target->meta, &step, &problem) || !step.is_complete))
        note_add(notes, "not_checked", "users", BYTES_LITERAL(""),
            "The users of the two clusters could not be compared. Make the plan again.");
}

/* ---- the target's limits --------------------------------------------------------------------- */

/* Returns the age of the oldest message in a sample of the topics, or 0. A source keeps all its
 * topics for about the same time. */
static uint64_t oldest_age_ms(struct admin *admin, const struct mirror_picture *picture)
{
    struct mirror_digests *read = (struct mirror_digests *)mem_alloc(admin->mem, sizeof(*read));
    uint64_t now_ms = env_wall_ms(admin->env), oldest_ms = now_ms;
    uint32_t sample_count = 0;

    read->admin = admin;
    read->source = picture->source;
    for (uint32_t i = 0; i < picture->catalog.topic_count && sample_count < AGE_SAMPLES_MAX; i++) {
        const struct mirror_topic *topic = &picture->catalog.topics[i];
        const struct mirror_queue *queue = topic->queues, *end = queue + topic->queue_count;

        while (queue < end && (!queue->is_seen || queue->min_offset >= queue->max_offset))
            queue++;
        if (topic->kind != MIRROR_TOPIC || queue == end)
            continue;
        sample_count++;
        read->topic = topic;
        read->queue = (uint32_t)(queue - topic->queues);
        mirror_digests_start(read, queue->min_offset, 1);
        mirror_digests_wait(read);
        if (read->status == STATUS_TIMEOUT)
            break;
        if (read->status == STATUS_OK && read->first_time_ms != 0)
            oldest_ms = u64_min(oldest_ms, read->first_time_ms);
    }
    mem_free(admin->mem, read);
    return now_ms - oldest_ms;
}

static void retention_note(
    struct json_value *notes, const struct mirror_picture *picture, const struct admin_meta *meta)
{
    const struct meta_instance *instance = &meta->instance;
    uint64_t age_ms = oldest_age_ms(meta->admin, picture);
    uint64_t unit_ms = age_ms > HOUR_MS ? HOUR_MS : MINUTE_MS;
    char has[CONFIG_NUMBER_BYTES], needs[CONFIG_NUMBER_BYTES];

    if (age_ms <= instance->retention_ms)
        return;
    config_format_duration_ms(instance->retention_ms, has);
    config_format_duration_ms((age_ms + unit_ms - 1) / unit_ms * unit_ms, needs);
    note_add(notes, "retention", "instance", instance->name,
        "It keeps a message for %s after its copy, but the source has messages of an age of up to "
        "%s. A group that is so far behind would lose messages here. Raise the retention with "
        "`tidectl instance update %.*s --retention %s`.",
        has, needs, ADMIN_TEXT(instance->name), needs);
}

static void storage_note(struct json_value *notes, struct admin_meta *meta, uint64_t size_bytes)
{
    const struct meta_instance *instance = &meta->instance;
    char needs[MIRROR_RESULT_SIZE_BYTES], has[MIRROR_RESULT_SIZE_BYTES];
    uint64_t stored_bytes = 0, limit_bytes = 0;
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    struct admin_answer answer;

    if (instance->max_storage_bytes == 0 && cluster != NULL &&
        meta_cluster_uploads(&cluster->cluster))
        return; /* The default limit leaves cold bytes out. */
    admin_meta_call_id(
        meta, META_STORED, instance->id.value, admin_deadline_ns(meta->admin), &answer);
    struct reader in = { answer.result };
    if (reader_u64_le(&in, &stored_bytes) != STATUS_OK ||
        reader_u64_le(&in, &limit_bytes) != STATUS_OK)
        limit_bytes = instance->max_storage_bytes; /* a new leader does not know the sizes yet */
    uint64_t free_bytes = limit_bytes - u64_min(stored_bytes, limit_bytes);
    if (limit_bytes != 0 && size_bytes > free_bytes)
        note_add(notes, "storage_limit", "instance", instance->name,
            "About %s are to be copied, before compression, but its storage limit leaves only %s. "
            "The mirror waits at that limit. Raise it with `tidectl instance update %.*s "
            "--max-storage SIZE`.",
            mirror_result_size(size_bytes, needs), mirror_result_size(free_bytes, has),
            ADMIN_TEXT(instance->name));
}

static void count_note(struct json_value *notes, const struct admin_meta *meta,
    enum meta_table table, uint32_t limit, uint32_t new_count)
{
    bool is_topic = table == META_TABLE_TOPIC;
    uint32_t count = new_count + mirror_catalog_count(&meta->view, table, meta->instance.id);

    if (count > limit)
        note_add(notes, is_topic ? "topic_limit" : "group_limit", "instance", meta->instance.name,
            "It would have %u %s, but an instance can have only %u. Divide the topics among "
            "several instances with --topic and --instance.",
            count, is_topic ? "topics" : "groups", limit);
}

struct json_value *mirror_plan_notes(const struct mirror_picture *picture,
    const struct mirror_target *target, const struct admin_args *args, uint64_t size_bytes)
{
    const struct mirror_catalog *catalog = &picture->catalog;
    const char *unmatched = mirror_from_unmatched(args, catalog);
    struct json_value *notes = json_make_array();
    uint32_t topic_count = 0, group_count = 0;

    if (unmatched != NULL)
        note_add(notes, "no_match", "--topic", bytes_from_text(unmatched),
            "No topic of the source matches this pattern.");
    if (picture->absent_brokers[0] != 0)
        note_add(notes, "silent_brokers", "source", BYTES_LITERAL(""),
            "These brokers do not answer, so this plan lacks their part: %s. Start them, and "
            "make the plan again.",
            picture->absent_brokers);
    if (picture->source->is_tidemq)
        standby_note(notes, picture, target);
    for (uint32_t i = 0; i < catalog->note_count; i++)
        note_add(notes, catalog->notes[i].code, "", catalog->notes[i].subject, "%.*s",
            ADMIN_TEXT(catalog->notes[i].text));
    if (!picture->source->is_tidemq)
        note_add(notes, "clear_text", "applications", BYTES_LITERAL(""),
            "TideMQ refuses credentials that another host sends without TLS, and classic clients "
            "use no TLS by default. Before applications with credentials move, switch on their "
            "TLS, or start the compute nodes with --allow-clear. The classic Go client has no "
            "TLS.");
    settings_note(notes, picture, target);
    topics_note(notes, picture);
    groups_note(notes, picture);
    retention_note(notes, picture, target->meta);
    storage_note(notes, target->meta, size_bytes);
    for (uint32_t i = 0; i < picture->topic_count; i++)
        topic_count +=
            picture->topics[i].kind == MIRROR_TOPIC && picture->topics[i].verdict == MIRROR_NEW;
    for (uint32_t i = 0; i < picture->group_count; i++)
        group_count += picture->groups[i].row == NULL && picture->groups[i].refusal == NULL;
    count_note(notes, target->meta, META_TABLE_TOPIC, FSM_TOPICS_MAX, topic_count);
    count_note(notes, target->meta, META_TABLE_GROUP, FSM_GROUPS_MAX, group_count);
    users_note(notes, picture->source, target);
    return notes;
}
