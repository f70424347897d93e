/* tidectl topic: create, list, show, update, delete. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/capacity_text.h"
#include "tools/tidectl/tool_meta.h"

static const char *const type_names[] = { [META_TOPIC_NORMAL] = "normal",
    [META_TOPIC_FIFO] = "fifo",
    [META_TOPIC_DELAY] = "delay",
    [META_TOPIC_TRANSACTION] = "transaction",
    [META_TOPIC_LITE] = "lite",
    [META_TOPIC_PRIORITY] = "priority" };
static const char *const permission_names[] = {
    [META_PERM_READ] = "read", [META_PERM_WRITE] = "write", [META_PERM_READ_WRITE] = "read-write"
};

static const char *name_of(const char *const *names, unsigned count, unsigned value)
{
    return value < count && names[value] != NULL ? names[value] : "unknown";
}

/* 0: no such word. */
static uint8_t value_of(const char *const *names, unsigned count, const char *word)
{
    for (unsigned i = 1; i < count; i++) {
        if (names[i] != NULL && strcmp(names[i], word) == 0)
            return (uint8_t)i;
    }
    return 0;
}

static struct json_value *topic_json(const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    char created[TEXT_TIME_BYTES], id[24];

    text_time(row->topic.created_ms, created);
    (void)text_format(id, sizeof(id), "%" PRIu64, row->topic.id.value);
    json_put_bytes(object, "topic", row->topic.name);
    json_put_text(object, "id", id);
    json_put_text(object, "type", name_of(type_names, ARRAY_COUNT(type_names), row->topic.type));
    json_put_u64(object, "queues", row->topic.queue_count);
    json_put_text(object, "permission",
        name_of(permission_names, ARRAY_COUNT(permission_names), row->topic.permission));
    json_put_text(object, "created", created);
    json_put_u64(object, "maxSendTps", row->topic.max_send_tps);
    return object;
}

/* `no_cap` stands for --max-send-tps 0. */
static int wanted_settings(const struct tool_args *args, uint32_t no_cap, struct meta_topic *topic)
{
    const char *permission = tool_args_text(args, "permission", NULL);
    uint64_t queues = tool_args_number(args, "queues", topic->queue_count);
    int code = capacity_text_cap(args, "max-send-tps", no_cap, &topic->max_send_tps);

    topic->queue_count = (uint32_t)u64_min(queues, UINT32_MAX);
    if (code != TOOL_DONE || permission == NULL)
        return code;
    topic->permission = value_of(permission_names, ARRAY_COUNT(permission_names), permission);
    if (topic->permission == 0)
        return tool_fail(
            TOOL_USAGE, "--permission", "read, write or read-write", "%s is none", permission);
    return TOOL_DONE;
}

static int change(
    struct tool *tool, const struct tool_args *args, struct meta_command *command, const char *done)
{
    struct tool_meta meta;
    const struct meta_row *instance;
    char what[NAME_BYTES_MAX + 16];

    command->row.table = META_TABLE_TOPIC;
    command->row.topic.name = bytes_from_text(args->words[0]);
    int code = tool_meta_begin(tool, args, &meta, &instance);
    if (code != TOOL_DONE)
        return code;
    command->row.topic.instance = instance->instance.id;
    (void)text_format(what, sizeof(what), "topic %s", args->words[0]);
    return tool_meta_change(&meta, command, what, done, topic_json);
}

static int create(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_TOPIC_CREATE };
    const char *type = tool_args_text(args, "type", "normal");

    command.row.topic.queue_count = 8;
    command.row.topic.permission = META_PERM_READ_WRITE;
    command.row.topic.type = value_of(type_names, ARRAY_COUNT(type_names), type);
    if (command.row.topic.type == 0)
        return tool_fail(TOOL_USAGE, "--type", "normal, fifo, delay, transaction, priority or lite",
            "%s is none", type);
    int code = wanted_settings(args, 0, &command.row.topic);
    return code != TOOL_DONE ? code : change(tool, args, &command, "created");
}

static int update(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_TOPIC_UPDATE }; /* zero: as it is */

    if (!tool_args_has(args, "queues") && !tool_args_has(args, "permission") &&
        !tool_args_has(args, "max-send-tps"))
        return tool_fail(TOOL_USAGE, "topic update",
            "--queues N, --permission P or --max-send-tps N", "nothing is to be changed");
    int code = wanted_settings(args, CAPACITY_TPS_NONE, &command.row.topic);
    return code != TOOL_DONE ? code : change(tool, args, &command, "updated");
}

static int remove_one(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_TOPIC_DELETE };

    return change(tool, args, &command, "deleted");
}

static int list(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct tool_table table;
    const struct meta_row *instance, *row = NULL;
    struct json_value *array = json_make_array();
    int code = tool_meta_begin(tool, args, &meta, &instance);

    if (code != TOOL_DONE)
        return code;
    tool_table_init(&table, tool, 4, "TOPIC", "TYPE", "QUEUES", "PERMISSION");
    while ((row = tool_view_next(&meta.view, META_TABLE_TOPIC, row)) != NULL) {
        if (row->topic.instance.value != instance->instance.id.value)
            continue;
        tool_table_cell(
            &table, "%.*s", (int)row->topic.name.size_bytes, (const char *)row->topic.name.base);
        tool_table_cell(
            &table, "%s", name_of(type_names, ARRAY_COUNT(type_names), row->topic.type));
        tool_table_cell(&table, "%u", row->topic.queue_count);
        tool_table_cell(&table, "%s",
            name_of(permission_names, ARRAY_COUNT(permission_names), row->topic.permission));
        json_append(array, topic_json(row));
    }
    if (tool->output == TOOL_JSON)
        tool_print_json(tool, array);
    else
        tool_table_print(&table);
    return TOOL_DONE;
}

/* Name of the node that owns shard `number` of the instance now; "-" for none. */
static struct bytes owner_name(
    const struct tool_view *view, const struct meta_row *instance, uint32_t number)
{
    const struct meta_row *row = NULL, *node = NULL;

    while ((row = tool_view_next(view, META_TABLE_SHARD, row)) != NULL) {
        if (row->shard.instance.value != instance->instance.id.value || row->shard.number != number)
            continue;
        while ((node = tool_view_next(view, META_TABLE_NODE, node)) != NULL) {
            if (uuid_equal(node->node.uuid, row->shard.owner.node))
                return node->node.name;
        }
    }
    return BYTES_LITERAL("-");
}

static int show(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct tool_table table;
    const struct meta_row *instance;
    int code = tool_meta_begin(tool, args, &meta, &instance);

    if (code != TOOL_DONE)
        return code;
    const struct meta_row *row =
        tool_view_find(&meta.view, META_TABLE_TOPIC, instance->instance.id, args->words[0]);
    if (row == NULL)
        return tool_fail(TOOL_NOT_FOUND, "topic", "tidectl topic list shows all",
            "there is no topic %s", args->words[0]);
    struct json_value *object = topic_json(row);
    struct json_value *queues = json_make_array();
    tool_table_init(&table, tool, 3, "QUEUE", "BROKER", "OWNER");
    for (uint32_t i = 0; i < row->topic.queue_count; i++) {
        uint32_t shards = instance->instance.shard_count;
        uint32_t shard = (row->topic.shard_base + i) % shards;
        struct bytes owner = owner_name(&meta.view, instance, shard);
        struct json_value *queue = json_make_object();
        char broker[NAME_BYTES_MAX + 24];

        (void)text_format(broker, sizeof(broker), "%.*s-s%u",
            (int)instance->instance.name.size_bytes, (const char *)instance->instance.name.base,
            shard);
        tool_table_cell(&table, "%u", i);
        tool_table_cell(&table, "%s/%u", broker, i / shards);
        tool_table_cell(&table, "%.*s", (int)owner.size_bytes, (const char *)owner.base);
        json_put_u64(queue, "queue", i);
        json_put_text(queue, "broker", broker);
        json_put_u64(queue, "brokerQueue", i / shards);
        json_put_bytes(queue, "owner", owner);
        json_append(queues, queue);
    }
    json_put(object, "owners", queues);
    if (tool->output == TOOL_JSON) {
        tool_print_json(tool, object);
        return TOOL_DONE;
    }
    printf("topic %s: %s, %u queues, %s", args->words[0],
        name_of(type_names, ARRAY_COUNT(type_names), row->topic.type), row->topic.queue_count,
        name_of(permission_names, ARRAY_COUNT(permission_names), row->topic.permission));
    if (row->topic.max_send_tps != 0)
        printf(", sends capped at %u TPS", row->topic.max_send_tps);
    printf("\n");
    tool_table_print(&table);
    return TOOL_DONE;
}

static const struct tool_flag create_flags[] = {
    { "type", 0, TOOL_FLAG_TEXT, "TYPE",
        "normal (default), fifo, delay, transaction, priority, lite" },
    { "queues", 0, TOOL_FLAG_NUMBER, "N", "queues (default 8)" },
    { "permission", 0, TOOL_FLAG_TEXT, "P", "read, write or read-write (default)" },
    { "max-send-tps", 0, TOOL_FLAG_NUMBER, "N", "cap on its sends, in units a second (none)" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag update_flags[] = {
    { "queues", 0, TOOL_FLAG_NUMBER, "N", "more queues than now" },
    { "permission", 0, TOOL_FLAG_TEXT, "P", "read, write or read-write" },
    { "max-send-tps", 0, TOOL_FLAG_NUMBER, "N", "cap on its sends, in units a second; 0: none" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag only_instance[] = {
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_topic[] = {
    { "topic", "create", "NAME [--type T] [--queues N]",
        "Makes a topic; an equal one is left alone", "tidectl topic create orders --queues 16",
        create_flags, 1, 1, false, create },
    { "topic", "list", "", "Lists the topics of an instance", "tidectl topic list -o json",
        only_instance, 0, 0, false, list },
    { "topic", "show", "NAME", "Shows a topic's queues and who owns them",
        "tidectl topic show orders", only_instance, 1, 1, false, show },
    { "topic", "update", "NAME [--queues N] [--permission P]",
        "Adds queues, opens or closes a topic", "tidectl topic update orders --permission read",
        update_flags, 1, 1, false, update },
    { "topic", "delete", "NAME", "Deletes a topic with its messages", "tidectl topic delete orders",
        only_instance, 1, 1, false, remove_one },
    { 0 },
};
