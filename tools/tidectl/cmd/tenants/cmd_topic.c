/* Prints the results of `tidectl topic`. */
#include <inttypes.h>
#include <stdio.h>

#include "base/config/config.h"
#include "base/text.h"
#include "net/proto/growth.h"
#include "tools/admin/tenants/admin_topic.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"
#include "tools/tidectl/cmd/tenants/cmd_purge.h"
#include "tools/tidectl/cmd/tenants/removal.h"
#include "tools/tidectl/tool_print.h"

#define SETTINGS_COLUMNS                                                                           \
    { "TOPIC", "topic", NULL }, { "TYPE", "type", NULL }, { "QUEUES", "queues", NULL },            \
    {                                                                                              \
        "PERMISSION", "permission", NULL                                                           \
    }

static const struct tool_column columns[] = { SETTINGS_COLUMNS, { 0 } };
static const struct tool_column list_columns[] = {
    SETTINGS_COLUMNS,
    { "SENT/S", "sendRate", tool_cell_rate },
    { "RECEIVED/S", "receiveRate", tool_cell_rate },
    { "SIZE", "storedBytes", tool_cell_size },
    { "MESSAGES", "messages", NULL },
    { 0 },
};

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
static const struct tool_column producer_columns[] = {
    { "PRODUCER", "clientId", cmd_group_cell_told },
    { "PROTOCOL", "protocol", NULL },
    { "ADDRESS", "address", cmd_group_cell_told },
    { "LANGUAGE", "language", cmd_group_cell_told },
    { "VERSION", "version", cmd_group_cell_told },
    { "IDLE", "idleMs", cmd_group_cell_age },
    { 0 },
};

static void print_list(
    struct admin *admin, const struct admin_args *args, const struct json_value *topics)
{
    tool_print_table(admin, admin_args_has(args, "settings") ? columns : list_columns, topics);
}

static const char *queues(uint64_t count)
{
    return count == 1 ? "queue" : "queues";
}

static void print_growth(const struct json_value *topic)
{
    const char *stopped_by = json_get_text(topic, "growthStoppedBy", NULL);
    uint64_t count;

    if (stopped_by == NULL)
        printf("growth: it gets more queues under load%s",
            json_get_bool(topic, "canGrowForClassic", false)
                ? ""
                : ", for gRPC producers; `--queues auto` includes classic producers");
    for (unsigned i = GROWTH_FREE + 1; stopped_by != NULL && i <= GROWTH_BAR_FIXED; i++) {
        const enum growth_bar bar = (enum growth_bar)i;

        if (strcmp(stopped_by, growth_bar_name(bar)) == 0)
            printf("growth: it cannot grow by itself, because %s%s", growth_bar_text(bar),
                growth_bar_yields_to_consent(bar) ? "; `--queues auto` allows it" : "");
    }
    if ((count = json_get_u64(topic, "openQueues", 0)) != 0)
        printf("; %" PRIu64 " %s open for sends", count, count == 1 ? "queue is" : "queues are");
    if ((count = json_get_u64(topic, "classicQueues", 0)) != 0)
        printf("; classic producers use %" PRIu64 " %s", count, queues(count));
    printf("\n");
}

static void print_settings(const struct json_value *topic)
{
    uint64_t queue_count = json_get_u64(topic, "queues", 0);
    const char *mirror = json_get_text(topic, "mirror", NULL);
    const char *source = json_get_text(topic, "mirrorSource", NULL);
    char retention[CONFIG_NUMBER_BYTES];
    uint64_t number;

    printf("topic %s: %s, %" PRIu64 " %s, %s", json_get_text(topic, "topic", ""),
        json_get_text(topic, "type", ""), queue_count, queues(queue_count),
        json_get_text(topic, "permission", ""));
    if ((number = json_get_u64(topic, "writeQueues", 0)) != queue_count)
        printf(", producers use the first %" PRIu64 " %s", number, queues(number));
    if ((number = json_get_u64(topic, "maxSendTps", 0)) != 0)
        printf(", sends capped at %" PRIu64 " TPS", number);
    if ((number = json_get_u64(topic, "liteTtlMs", 0)) != 0)
        printf(", lite topics expire after %" PRIu64 " s", number / 1000);
    if ((number = json_get_u64(topic, "orderedQueues", 0)) != 0)
        printf(", message groups stay in the first %" PRIu64 " %s", number, queues(number));
    if ((number = json_get_u64(topic, "retentionMs", 0)) != 0) {
        config_format_duration_ms(number, retention);
        printf(", messages are kept for at most %s", retention);
    }
    printf("\n");
    cmd_group_print_cap(topic, "maxSendTps");
    print_growth(topic);
    if (mirror == NULL)
        return;
    /* The source has chosen its own name, so it must not be able to control the terminal. */
    if (source == NULL || !text_is_printable_ascii(bytes_from_text(source)))
        source = "another cluster";
    if (strcmp(mirror, "following") == 0)
        printf("mirror: follows %s; it refuses sends until `tidectl mirror switch`\n", source);
    else
        printf("mirror: switched from %s; it accepts sends\n", source);
}

static void print_topic(
    struct admin *admin, const struct admin_args *args, const struct json_value *topic)
{
    print_settings(topic);
    tool_print_table(admin, admin_args_has(args, "settings") ? owner_columns : queue_columns,
        json_get(topic, "owners"));
    if (json_count(json_get(topic, "groups")) > 0) {
        printf("\n");
        tool_print_table(admin, reader_columns, json_get(topic, "groups"));
    }
    if (json_count(json_get(topic, "producers")) > 0) {
        printf("\n");
        tool_print_table(admin, producer_columns, json_get(topic, "producers"));
    }
    if (!json_get_bool(topic, "producersComplete", true))
        printf(
            "\nThe list of producers is incomplete: a compute node did not give all of its own.\n");
}

static int update(struct admin *admin, const struct admin_args *args)
{
    return removal_run(admin, args, tool_print_outcome);
}

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    ADMIN_TRY(removal_run(admin, args, tool_print_outcome));
    cmd_instance_say_after_deletion(admin->service);
    return ADMIN_DONE;
}

const struct tool_command tool_cmd_topic[] = {
    { &admin_topic_create, .print = tool_print_outcome },
    { &admin_topic_list, .print = print_list },
    { &admin_topic_show, .print = print_topic },
    { &admin_topic_update, .run = update },
    { &admin_purge_topic, .run = cmd_purge_run },
    { &admin_topic_delete, .run = remove_one },
    { 0 },
};
