/* See admin_topic.h. */
#include "tools/admin/tenants/admin_topic.h"

#include "base/text.h"
#include "net/proto/growth.h"
#include "net/proto/layout.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/tenants/admin_removal.h"
#include "tools/admin/tenants/client_survey.h"
#include "tools/admin/tenants/list_figures.h"
#include "tools/admin/tenants/row_settings.h"

#define FORMER_QUEUES 8u

static struct json_value *topic_json(const struct admin_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();

    (void)view;
    json_put_bytes(object, "topic", row->topic.name);
    api_json_put_id(object, "id", row->topic.id.value);
    json_put_text(object, "type", row_settings_type_name(&row->topic));
    json_put_u64(object, "queues", row->topic.queue_count);
    json_put_u64(object, "writeQueues", meta_topic_write_queues(&row->topic));
    json_put_text(object, "permission", row_settings_permission_name(&row->topic));
    api_json_put_time(object, "created", row->topic.created_ms);
    json_put_u64(object, "maxSendTps", row->topic.max_send_tps);
    row_settings_put_cap_owner(row, object);
    json_put_u64(object, "number", row->topic.number);
    json_put_text(object, "growth", row_settings_growth_name(&row->topic));
    if (row->topic.open_queue_count != 0)
        json_put_u64(object, "openQueues", meta_topic_open_queues(&row->topic));
    if (row->topic.classic_queue_count != 0)
        json_put_u64(object, "classicQueues", meta_topic_classic_queues(&row->topic));
    if (row->topic.retention_ms != 0)
        json_put_u64(object, "retentionMs", row->topic.retention_ms);
    if (row->topic.type == META_TOPIC_LITE)
        json_put_u64(object, "liteTtlMs", row->topic.lite_ttl_ms);
    if (row->topic.ordered_queue_count != 0)
        json_put_u64(object, "orderedQueues", row->topic.ordered_queue_count);
    if (row->topic.mirror != META_MIRROR_NONE) {
        json_put_text(object, "mirror",
            row->topic.mirror == META_MIRROR_FOLLOWING ? "following" : "switched");
        json_put_bytes(object, "mirrorSource", row->topic.mirror_source);
    }
    return object;
}

static const struct admin_kind topics = { "topic", META_TABLE_TOPIC, true, topic_json };

static void advise_on_queues(struct admin *admin, const struct meta_topic *topic)
{
    if (topic->open_queue_count != 0 && growth_can_open(topic, &admin->service->instance))
        admin_advise(admin, "note: producers get the queues in new shards after the setting "
                            "growth-wait (one minute by default), so that consumers find them "
                            "first");
    if (topic->write_queue_count == 0)
        return;
    admin_advise(admin,
        "note: producers use %u of the %u queues after their next route update; "
        "`--write-queues all` ends that",
        topic->write_queue_count, topic->queue_count);
    if (topic->type == META_TOPIC_MIXED)
        admin_advise(admin,
            "note: gRPC messages with a message group stay in their queues, to keep their order");
}

static int change(struct admin *admin, const struct admin_args *args, struct meta_command *command,
    const char *done, struct json_value **out)
{
    const char *name = args->words[0];

    ADMIN_TRY(admin_kind_begin(admin, args, &topics));
    struct admin_meta *meta = admin->service;
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, name);
    const struct meta_topic *found = row == NULL ? NULL : &row->topic;
    struct meta_topic *wanted = &command->row.topic;

    /* A repeated create of a topic that exists stays valid. */
    if (command->type == META_TOPIC_CREATE && found == NULL && !row_settings_is_sendable(name))
        return admin_fail(admin, ADMIN_USAGE, "topic create", "choose another name",
            "the topic name %s is reserved for the system", name);
    wanted->name = bytes_from_text(name);
    wanted->instance = meta->instance.id;
    /* A count of 0 gets the leader's setting. But tidectl 0.12 ignored that setting, so the command
     * that made a topic with its built-in count has to stay a repeat, not a conflict. */
    if (command->type == META_TOPIC_CREATE && wanted->queue_count == 0 && found != NULL &&
        meta_topic_asked_queues(found) == FORMER_QUEUES)
        wanted->queue_count = FORMER_QUEUES;
    row_settings_count_write_queues(wanted, found);
    /* A message stays in the queue that it got at its send, also if the topic gets more levels. */
    bool adds_levels = command->type == META_TOPIC_UPDATE && found != NULL &&
                       found->type == META_TOPIC_PRIORITY &&
                       wanted->queue_count > found->queue_count;
    uint32_t top_level = adds_levels ? found->queue_count - 1 : 0;
    bool ends_growth = command->type == META_TOPIC_UPDATE && found != NULL &&
                       found->growth == META_GROWTH_DEFAULT && growth_type_can_grow(found->type) &&
                       wanted->growth == META_GROWTH_UNSET &&
                       wanted->queue_count > found->queue_count;
    ADMIN_TRY(admin_kind_change(meta, &topics, command, name, done, out));
    if (ends_growth)
        admin_advise(admin, "note: the number of queues is now fixed. To let the topic grow by "
                            "itself again, update it with --growth default");
    if (adds_levels)
        admin_advise(admin,
            "note: stored messages with a priority above %u stay at level %u, so new messages "
            "of the added levels are delivered before them",
            top_level, top_level);
    if (command->type != META_TOPIC_DELETE && !admin->is_dry_run)
        advise_on_queues(admin, wanted);
    return ADMIN_DONE;
}

static int create(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct meta_command command = { .type = META_TOPIC_CREATE,
        .row = row_settings_defaults(META_TABLE_TOPIC) };

    ADMIN_TRY(row_settings_read_flags(admin, row_settings_topic, args, &command));
    ADMIN_TRY(change(admin, args, &command, "created", out));
    admin_usable_instance(admin->service, &admin->service->instance);
    return ADMIN_DONE;
}

static int refuse_empty_update(struct admin *admin)
{
    char hint[ADMIN_HINT_BYTES] = "use";

    /* The last flag is --instance, which is no setting. */
    for (const struct admin_flag *flag = admin->command->flags; flag[1].name != NULL; flag++) {
        const char *joint = flag == admin->command->flags ? "" : flag[2].name == NULL ? " or" : ",";
        size_t used = strlen(hint);

        (void)text_format(hint + used, sizeof(hint) - used, "%s --%s", joint, flag->name);
    }
    return admin_fail(
        admin, ADMIN_USAGE, "topic update", hint, "give at least one setting to change");
}

/* `stored` is the topic before the update, and `wanted` the command's row. */
static void put_shrinking(struct admin *admin, const struct meta_topic *stored,
    const struct meta_topic *wanted, struct json_value *result)
{
    uint64_t before_ms = admin->service->instance.retention_ms;
    struct admin_removal sum = { 0 };

    if (stored->retention_ms != 0)
        before_ms = u64_min(before_ms, stored->retention_ms);
    if (wanted->retention_ms != 0 && wanted->retention_ms < before_ms) {
        if (admin->is_dry_run)
            admin_removal_add_topic(admin, stored->id, wanted->retention_ms, &sum);
        admin_removal_put_shrinking(
            admin, &sum, "retention", before_ms, wanted->retention_ms, result);
    } else if (wanted->lite_ttl_ms != 0 &&
               wanted->lite_ttl_ms <
                   (stored->lite_ttl_ms != 0 ? stored->lite_ttl_ms : META_LITE_TTL_NONE)) {
        sum.is_partial = true; /* The shards do not tell which lite topics are idle. */
        admin_removal_put_shrinking(
            admin, &sum, "lite TTL", stored->lite_ttl_ms, wanted->lite_ttl_ms, result);
    }
}

static int update(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct meta_command command = { .type = META_TOPIC_UPDATE,
        .row.table = META_TABLE_TOPIC }; /* zero: as it is */

    if (!row_settings_has_any(admin, args))
        return refuse_empty_update(admin);
    ADMIN_TRY(row_settings_read_flags(admin, row_settings_topic, args, &command));
    ADMIN_TRY(admin_kind_begin(admin, args, &topics));
    const struct meta_row *row = admin_view_find(
        &admin->service->view, META_TABLE_TOPIC, admin->service->instance.id, args->words[0]);
    const struct meta_topic wanted = command.row.topic, stored = row != NULL ? row->topic : wanted;
    ADMIN_TRY(change(admin, args, &command, "updated", out));
    put_shrinking(admin, &stored, &wanted, *out);
    return ADMIN_DONE;
}

static const struct admin_flag delete_flags[] = {
    ADMIN_FLAG_IF_STANDBY,
    ADMIN_FLAG_IF_EMPTY,
    ADMIN_FLAG(NUMBER, "id", "ID", "refuse unless the topic has this id"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

static int remove_one(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const struct topic_id id = { admin_args_number(args, "id", 0) };
    struct meta_command command = { .type = META_TOPIC_DELETE, .row.topic.id = id };
    struct admin_removal sum = { 0 };
    char what[NAME_BYTES_MAX + 32];

    ADMIN_TRY(admin_kind_check_standby(admin, args, &topics));
    ADMIN_TRY(admin_kind_begin(admin, args, &topics));
    const struct meta_row *row = admin_view_find(
        &admin->service->view, META_TABLE_TOPIC, admin->service->instance.id, args->words[0]);

    /* The service compares the id too, but not before format 17. */
    if (admin_args_has(args, "id") && row != NULL && row->topic.id.value != id.value)
        return admin_fail(admin, ADMIN_CONFLICT, "topic delete", NULL,
            "topic %s has another id, so it was not deleted", args->words[0]);
    if (row != NULL && (admin->is_dry_run || admin_args_has(args, "if-empty")))
        admin_removal_add_topic(admin, row->topic.id, 0, &sum);
    (void)text_format(what, sizeof(what), "topic %s", args->words[0]);
    if (admin_args_has(args, "if-empty"))
        ADMIN_TRY(admin_removal_check_none(admin, &sum, what));
    ADMIN_TRY(change(admin, args, &command, "deleted", out));
    (void)text_format(what, sizeof(what), "messages of topic %s", args->words[0]);
    if (admin->is_dry_run || !admin_args_has(args, "if-empty"))
        admin_removal_put_deletion(admin, &sum, what, *out);
    return ADMIN_DONE;
}

/* `figures` may be NULL. */
static struct json_value *queue_json(const struct admin_meta *meta, const struct meta_topic *topic,
    uint32_t queue, const struct list_figures *figures)
{
    const struct meta_instance *instance = &meta->instance;
    const struct layout layout = layout_of_topic(topic, meta_instance_initial_shards(instance));
    uint32_t number = layout_shard(layout, queue);
    struct json_value *object = json_make_object();
    const struct meta_row *row = NULL;
    char broker[NAME_BYTES_MAX + 24];

    do
        row = admin_view_next_of(&meta->view, META_TABLE_SHARD, instance->id, row);
    while (row != NULL && row->shard.number != number);
    (void)text_format(broker, sizeof(broker), "%.*s-s%u", ADMIN_TEXT(instance->name), number);
    json_put_u64(object, "queue", queue);
    json_put_text(object, "broker", broker);
    json_put_u64(object, "brokerQueue", layout_rank(layout, queue));
    json_put_bytes(object, "owner",
        row == NULL ? BYTES_LITERAL("-")
                    : admin_view_node_name(&meta->view, row->shard.owner.node));
    if (figures != NULL)
        list_figures_put_queue(figures, topic->id, queue, number, object);
    return object;
}

static void put_readers(
    const struct admin_meta *meta, const struct list_figures *figures, struct json_value *object)
{
    if (!figures->knows_lag) {
        json_put_text(object, "groups", NULL);
        return;
    }
    const struct meta_row **rows = admin_kind_sorted(meta, META_TABLE_GROUP, NULL);
    struct json_value *readers = json_make_array();
    for (size_t i = 0; rows[i] != NULL; i++) {
        if (!list_figures_is_reader(figures, rows[i]->group.id))
            continue;
        struct json_value *reader = json_make_object();
        json_put_bytes(reader, "group", rows[i]->group.name);
        list_figures_put_lag(figures, rows[i]->group.id, reader);
        json_append(readers, reader);
    }
    mem_free(meta->admin->mem, (void *)rows);
    json_put(object, "groups", readers);
}

static void put_growth(
    const struct admin_meta *meta, const struct meta_topic *topic, struct json_value *object)
{
    enum growth_bar bar = growth_bar_of(topic, &meta->instance);

    json_put_bool(object, "canGrow", bar == GROWTH_FREE);
    json_put_bool(object, "canGrowForClassic",
        bar == GROWTH_FREE && growth_has_consent(topic, &meta->instance));
    if (topic->grown_ms != 0)
        api_json_put_time(object, "grown", topic->grown_ms);
    if (bar != GROWTH_FREE)
        json_put_text(object, "growthStoppedBy", growth_bar_name(bar));
}

static int show(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct admin_meta *meta = admin->service;
    bool has_figures = !admin_args_has(args, "settings");
    struct list_figures figures;
    struct meta_row row;

    ADMIN_TRY(admin_kind_find(admin, args, &row));
    if (has_figures)
        list_figures_ask(meta, row.topic.id, &figures);
    struct json_value *queues = json_make_array();
    for (uint32_t i = 0; i < row.topic.queue_count; i++)
        json_append(queues, queue_json(meta, &row.topic, i, has_figures ? &figures : NULL));
    *out = topic_json(&meta->view, &row);
    put_growth(meta, &row.topic, *out);
    json_put(*out, "owners", queues);
    if (has_figures) {
        list_figures_put_topic(&figures, row.topic.id, *out);
        put_readers(meta, &figures, *out);
        client_survey_put_producers(meta, row.topic.id, !figures.knows_traffic, *out);
        list_figures_free(&figures);
    }
    return ADMIN_DONE;
}

const struct admin_command admin_topic_create = ADMIN_COMMAND("topic", "create",
    "NAME [--type T] [--queues N]", "Create a topic, unless an identical one exists",
    "tidectl topic create orders", row_settings_topic_create_flags, 1, 1, .run = create);
const struct admin_command admin_topic_list = ADMIN_COMMAND("topic", "list", "[PATTERN]",
    "List the topics of an instance, with their rates and sizes",
    "tidectl topic list 'orders*' -o json", admin_kind_figures_flags, 0, 1, .kind = &topics,
    .run = list_figures_list, .is_view = true);
const struct admin_command admin_topic_show = ADMIN_COMMAND("topic", "show", "NAME",
    "Show a topic's queues, their offsets, its producers, and the groups that read it",
    "tidectl topic show orders", admin_kind_figures_flags, 1, 1, .kind = &topics, .run = show,
    .is_view = true);
const struct admin_command admin_topic_update = ADMIN_COMMAND("topic", "update",
    "NAME [--queues N] [--permission P]", "Add queues to a topic, or change its settings",
    "tidectl topic update orders --permission read", row_settings_topic_update_flags, 1, 1,
    .run = update);
const struct admin_command admin_topic_delete =
    ADMIN_COMMAND("topic", "delete", "NAME", "Delete a topic and its messages",
        "tidectl topic delete orders", delete_flags, 1, 1, .run = remove_one);
