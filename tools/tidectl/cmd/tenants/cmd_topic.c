/* tidectl topic: create, list, show, update, delete. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"
#include "tools/tidectl/cmd/tenants/list_figures.h"
#include "tools/tidectl/cmd/tenants/row_settings.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_kind.h"
#include "tools/tidectl/tool_usable.h"

#define FORMER_QUEUES 8u

static struct json_value *topic_json(const struct tool_view *view, const struct meta_row *row)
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
    json_put_u64(object, "number", row->topic.number);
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

#define SETTINGS_COLUMNS                                                                           \
    { "TOPIC", "topic", NULL }, { "TYPE", "type", NULL }, { "QUEUES", "queues", NULL },            \
    {                                                                                              \
        "PERMISSION", "permission", NULL                                                           \
    }

static const struct tool_column columns[] = { SETTINGS_COLUMNS, { 0 } };
static const struct tool_column list_columns[] = {
    SETTINGS_COLUMNS,
    { "SENT/S", "sendRate", list_figures_cell_rate },
    { "RECEIVED/S", "receiveRate", list_figures_cell_rate },
    { "SIZE", "storedBytes", list_figures_cell_size },
    { "MESSAGES", "messages", NULL },
    { 0 },
};

static const struct tool_kind topics = { "topic", META_TABLE_TOPIC, true, topic_json, columns };

/* A count of 0 gets the leader's setting. But tidectl 0.12 ignored that setting, so the command
 * that made a topic with its built-in count has to stay a repeat, not a conflict. */
static void keep_former_default(
    const struct tool_meta *meta, const char *name, struct meta_topic *wanted)
{
    const struct meta_row *found =
        tool_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, name);

    if (found != NULL && found->topic.queue_count == FORMER_QUEUES)
        wanted->queue_count = FORMER_QUEUES;
}

/* A message stays in the queue that it got at its send. Returns how many levels a PRIORITY topic
 * has before this update adds some, or else 0. */
static uint32_t levels_before_growth(
    const struct tool_meta *meta, const char *name, const struct meta_command *command)
{
    const struct meta_row *found =
        tool_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, name);

    if (command->type != META_TOPIC_UPDATE || found == NULL ||
        found->topic.type != META_TOPIC_PRIORITY ||
        command->row.topic.queue_count <= found->topic.queue_count)
        return 0;
    return found->topic.queue_count;
}

/* A repeated create of a topic that exists stays valid. */
static int check_sendable(const struct tool_meta *meta, const char *name)
{
    if (row_settings_is_sendable(name) ||
        tool_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, name) != NULL)
        return TOOL_DONE;
    return tool_fail(TOOL_USAGE, "topic create", "choose another name",
        "the topic name %s is reserved for the system", name);
}

static void say_if_draining(const struct meta_topic *topic)
{
    if (topic->write_queue_count == 0)
        return;
    tool_say("note: producers use %u of the %u queues after their next route update; "
             "`--write-queues all` ends that",
        topic->write_queue_count, topic->queue_count);
    if (topic->type == META_TOPIC_MIXED)
        tool_say(
            "note: gRPC messages with a message group stay in their queues, to keep their order");
}

static int change(
    struct tool *tool, const struct tool_args *args, struct meta_command *command, const char *done)
{
    int code = tool_kind_begin(tool, args, &topics);

    if (code == TOOL_DONE && command->type == META_TOPIC_CREATE)
        code = check_sendable(tool->service, args->words[0]);
    if (code != TOOL_DONE)
        return code;
    command->row.topic.name = bytes_from_text(args->words[0]);
    command->row.topic.instance = tool->service->instance.id;
    if (command->type == META_TOPIC_CREATE && command->row.topic.queue_count == 0)
        keep_former_default(tool->service, args->words[0], &command->row.topic);
    const struct meta_row *found = tool_view_find(
        &tool->service->view, META_TABLE_TOPIC, tool->service->instance.id, args->words[0]);
    row_settings_count_write_queues(&command->row.topic, found == NULL ? NULL : &found->topic);
    uint32_t level_count = levels_before_growth(tool->service, args->words[0], command);
    code = tool_kind_change(tool->service, &topics, command, args->words[0], done);
    if (code == TOOL_DONE && level_count > 0)
        tool_say("note: stored messages with a priority above %u stay at level %u, so new messages "
                 "of the added levels are delivered before them",
            level_count - 1, level_count - 1);
    if (code == TOOL_DONE && command->type != META_TOPIC_DELETE && !tool->is_dry_run)
        say_if_draining(&command->row.topic);
    return code;
}

static int create(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_TOPIC_CREATE,
        .row = row_settings_defaults(META_TABLE_TOPIC) };
    int code = row_settings_read_flags(row_settings_topic, args, &command.row);

    if (code == TOOL_DONE)
        code = change(tool, args, &command, "created");
    if (code == TOOL_DONE)
        tool_usable_instance(tool->service, &tool->service->instance);
    return code;
}

static int update(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_TOPIC_UPDATE }; /* zero: as it is */

    if (!tool_args_has(args, "queues") && !tool_args_has(args, "permission") &&
        !tool_args_has(args, "max-send-tps") && !tool_args_has(args, "lite-ttl") &&
        !tool_args_has(args, "write-queues"))
        return tool_fail(TOOL_USAGE, "topic update",
            "use --queues, --write-queues, --permission, --max-send-tps or --lite-ttl",
            "give at least one setting to change");
    int code = row_settings_read_flags(row_settings_topic, args, &command.row);
    if (tool_args_has(args, "max-send-tps") && command.row.topic.max_send_tps == 0)
        command.row.topic.max_send_tps = CAPACITY_TPS_NONE;
    if (tool_args_has(args, "lite-ttl") && command.row.topic.lite_ttl_ms == 0)
        command.row.topic.lite_ttl_ms = META_LITE_TTL_NONE;
    return code != TOOL_DONE ? code : change(tool, args, &command, "updated");
}

static int remove_one(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_TOPIC_DELETE };
    int code = change(tool, args, &command, "deleted");

    if (code == TOOL_DONE)
        cmd_instance_say_after_deletion(tool->service);
    return code;
}

static int list(struct tool *tool, const struct tool_args *args)
{
    return list_figures_print(tool, args, &topics, list_columns);
}

/* `figures` may be NULL. */
static struct json_value *queue_json(const struct tool_meta *meta, const struct meta_topic *topic,
    uint32_t queue, const struct list_figures *figures)
{
    const struct meta_instance *instance = &meta->instance;
    uint32_t number = (topic->shard_base + queue) % instance->shard_count;
    struct json_value *object = json_make_object();
    const struct meta_row *row = NULL;
    char broker[NAME_BYTES_MAX + 24];

    do
        row = tool_view_next_of(&meta->view, META_TABLE_SHARD, instance->id, row);
    while (row != NULL && row->shard.number != number);
    (void)text_format(broker, sizeof(broker), "%.*s-s%u", (int)instance->name.size_bytes,
        (const char *)instance->name.base, number);
    json_put_u64(object, "queue", queue);
    json_put_text(object, "broker", broker);
    json_put_u64(object, "brokerQueue", queue / instance->shard_count);
    json_put_bytes(object, "owner",
        row == NULL ? BYTES_LITERAL("-") : tool_view_node_name(&meta->view, row->shard.owner.node));
    if (figures != NULL)
        list_figures_put_queue(figures, topic->id, queue, number, object);
    return object;
}

static void broker_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(
        table, "%s/%" PRIu64, json_get_text(row, key, ""), json_get_u64(row, "brokerQueue", 0));
}

#define OWNER_COLUMNS                                                                              \
    { "QUEUE", "queue", NULL }, { "BROKER", "broker", broker_cell },                               \
    {                                                                                              \
        "OWNER", "owner", NULL                                                                     \
    }

static const struct tool_column owner_columns[] = { OWNER_COLUMNS, { 0 } };
static const struct tool_column queue_columns[] = {
    OWNER_COLUMNS,
    { "MIN", "minOffset", NULL },
    { "MAX", "maxOffset", NULL },
    { "LAST MESSAGE", "lastMessage", NULL },
    { 0 },
};
static const struct tool_column reader_columns[] = {
    { "GROUP", "group", NULL },
    { "LAG", "lag", NULL },
    { "LAG AGE", "lagMs", cmd_group_cell_age },
    { 0 },
};

static void put_readers(
    const struct tool_meta *meta, const struct list_figures *figures, struct json_value *object)
{
    if (!figures->knows_lag) {
        json_put_text(object, "groups", NULL);
        return;
    }
    const struct meta_row **rows = tool_kind_sorted(meta, META_TABLE_GROUP, NULL);
    struct json_value *readers = json_make_array();
    for (size_t i = 0; rows[i] != NULL; i++) {
        if (!list_figures_is_reader(figures, rows[i]->group.id))
            continue;
        struct json_value *reader = json_make_object();
        json_put_bytes(reader, "group", rows[i]->group.name);
        list_figures_put_lag(figures, rows[i]->group.id, reader);
        json_append(readers, reader);
    }
    mem_free(meta->tool->mem, (void *)rows);
    json_put(object, "groups", readers);
}

static void print_settings(const struct meta_topic *topic, const struct json_value *object)
{
    printf("topic %s: %s, %u queues, %s", json_get_text(object, "topic", ""),
        json_get_text(object, "type", ""), topic->queue_count,
        json_get_text(object, "permission", ""));
    if (topic->write_queue_count != 0)
        printf(", producers use the first %u queues", topic->write_queue_count);
    if (topic->max_send_tps != 0)
        printf(", sends capped at %u TPS", topic->max_send_tps);
    if (topic->lite_ttl_ms != 0)
        printf(", lite topics expire after %" PRIu64 " s", topic->lite_ttl_ms / 1000);
    if (topic->ordered_queue_count != 0)
        printf(", message groups stay in the first %u queues", topic->ordered_queue_count);
    printf("\n");
    if (topic->mirror == META_MIRROR_NONE)
        return;
    /* The source has chosen its own name, so it must not be able to control the terminal. */
    const char *source = text_is_printable_ascii(topic->mirror_source)
                             ? json_get_text(object, "mirrorSource", "")
                             : "another cluster";
    if (topic->mirror == META_MIRROR_FOLLOWING)
        printf("mirror: follows %s; it refuses sends until `tidectl mirror switch`\n", source);
    else
        printf("mirror: switched from %s; it accepts sends\n", source);
}

static int show(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta *meta = tool->service;
    bool has_figures = !tool_args_has(args, "settings");
    struct list_figures figures;
    struct meta_row row;
    int code = tool_kind_find(tool, args, &row);

    if (code != TOOL_DONE)
        return code;
    if (has_figures)
        list_figures_ask(meta, row.topic.id, &figures);
    struct json_value *object = topic_json(&meta->view, &row), *queues = json_make_array();
    for (uint32_t i = 0; i < row.topic.queue_count; i++)
        json_append(queues, queue_json(meta, &row.topic, i, has_figures ? &figures : NULL));
    json_put(object, "owners", queues);
    if (has_figures) {
        list_figures_put_topic(&figures, row.topic.id, object);
        put_readers(meta, &figures, object);
        list_figures_free(&figures);
    }
    if (tool->output == TOOL_JSON)
        return tool_print_json(tool, object);
    print_settings(&row.topic, object);
    tool_print_table(tool, has_figures ? queue_columns : owner_columns, queues);
    if (json_count(json_get(object, "groups")) > 0) {
        printf("\n");
        tool_print_table(tool, reader_columns, json_get(object, "groups"));
    }
    json_release(object);
    return TOOL_DONE;
}

static const struct tool_flag create_flags[] = {
    { "type", 0, TOOL_FLAG_TEXT, "TYPE",
        "message type: normal (default), fifo, delay, transaction, priority, lite, or mixed, which "
        "accepts the first four" },
    { "queues", 0, TOOL_FLAG_NUMBER, "N",
        "number of queues (default: 8, from the setting default-queues)" },
    { "write-queues", 0, TOOL_FLAG_TEXT, "N",
        "producers use only the first N queues (default: all)" },
    { "permission", 0, TOOL_FLAG_TEXT, "P",
        "what clients may do: read, write or read-write (default)" },
    { "max-send-tps", 0, TOOL_FLAG_NUMBER, "N",
        "limit on sends, in units per second (default: no limit)" },
    { "lite-ttl", 0, TOOL_FLAG_DURATION, "TIME",
        "a lite topic expires after this time without a new message; 0s means never" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag update_flags[] = {
    { "queues", 0, TOOL_FLAG_NUMBER, "N",
        "new number of queues, which can only grow; message groups stay in their queues" },
    { "write-queues", 0, TOOL_FLAG_TEXT, "N",
        "producers use only the first N queues, so that the others drain; all ends that" },
    { "permission", 0, TOOL_FLAG_TEXT, "P", "what clients may do: read, write or read-write" },
    { "max-send-tps", 0, TOOL_FLAG_NUMBER, "N",
        "limit on sends, in units per second; 0 means no limit" },
    { "lite-ttl", 0, TOOL_FLAG_DURATION, "TIME",
        "a lite topic expires after this time without a new message; 0s means never" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_topic[] = {
    { "topic", "create", "NAME [--type T] [--queues N]",
        "Create a topic, unless an identical one exists", "tidectl topic create orders --queues 16",
        create_flags, 1, 1, NULL, create },
    { "topic", "list", "[PATTERN]", "List the topics of an instance, with their rates and sizes",
        "tidectl topic list 'orders*' -o json", tool_kind_figures_flags, 0, 1, &topics, list },
    { "topic", "show", "NAME", "Show a topic's queues, their offsets, and the groups that read it",
        "tidectl topic show orders", tool_kind_figures_flags, 1, 1, &topics, show },
    { "topic", "update", "NAME [--queues N] [--permission P]",
        "Add queues to a topic, or change its settings",
        "tidectl topic update orders --permission read", update_flags, 1, 1, NULL, update },
    { "topic", "delete", "NAME", "Delete a topic and its messages", "tidectl topic delete orders",
        tool_kind_flags, 1, 1, NULL, remove_one },
    { 0 },
};
