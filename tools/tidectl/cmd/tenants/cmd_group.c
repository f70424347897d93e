/* Prints the results of `tidectl group`. */
#include "tools/tidectl/cmd/tenants/cmd_group.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/tenants/admin_group.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/tenants/removal.h"

#define CELL_BYTES 200u
#define AGE_BYTES  32u

static void retry_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    uint64_t ordered_ms = json_get_u64(row, "orderedRetryMs", 0);
    const struct meta_group ordered = { .retry = META_RETRY_FIXED, .retry_fixed_ms = ordered_ms };
    char fixed[ROW_SETTINGS_TEXT_BYTES];

    tool_table_cell(table, "%s",
        ordered_ms == 0 ? json_get_text(row, key, "") : row_settings_retry_text(&ordered, fixed));
}

#define SETTINGS_COLUMNS                                                                           \
    { "GROUP", "group", NULL }, { "ORDER", "order", NULL }, { "ATTEMPTS", "maxAttempts", NULL },   \
    {                                                                                              \
        "RETRY", "retry", retry_cell                                                               \
    }

static const struct tool_column columns[] = { SETTINGS_COLUMNS, { 0 } };
static const struct tool_column list_columns[] = {
    SETTINGS_COLUMNS,
    { "LAG", "lag", NULL },
    { "LAG AGE", "lagMs", cmd_group_cell_age },
    { 0 },
};

static void age_text(uint64_t ms, char out[AGE_BYTES])
{
    uint64_t s = ms / 1000;

    if (ms < 1000)
        (void)text_format(out, AGE_BYTES, "%.0" PRIu64 "%s", ms, ms > 0 ? "ms" : "");
    else if (s < 60)
        (void)text_format(out, AGE_BYTES, "%" PRIu64 "s", s);
    else if (s < 3600)
        (void)text_format(out, AGE_BYTES, "%" PRIu64 "m%02" PRIu64 "s", s / 60, s % 60);
    else
        (void)text_format(out, AGE_BYTES, "%" PRIu64 "h%02" PRIu64 "m", s / 3600, s / 60 % 60);
}

void cmd_group_cell_age(struct tool_table *table, const struct json_value *row, const char *key)
{
    char text[AGE_BYTES];

    age_text(json_get_u64(row, key, 0), text);
    tool_table_cell(table, "%s", text);
}

/* Clients choose these texts, so they must not be able to control the terminal. */
static char cleaned(char character)
{
    return (char)(character >= ' ' && character <= '~' ? character : '?');
}

static void print_clean(const char *text)
{
    for (; *text != 0; text++)
        putchar(cleaned(*text));
}

static void cell_clean(struct tool_table *table, char *text)
{
    for (char *at = text; *at != 0; at++)
        *at = cleaned(*at);
    tool_table_cell(table, "%s", text);
}

void cmd_group_cell_told(struct tool_table *table, const struct json_value *row, const char *key)
{
    char text[NAME_BYTES_MAX + 1];

    (void)text_format(text, sizeof(text), "%s", json_get_text(row, key, ""));
    cell_clean(table, text);
}

static void cell_subscriptions(
    struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *list = json_get(row, key);
    char text[CELL_BYTES] = "";

    for (size_t i = 0; i < json_count(list); i++) {
        size_t used = strlen(text);

        if (!text_format(text + used, sizeof(text) - used, "%s%s (%s)", i == 0 ? "" : ", ",
                json_get_text(json_at(list, i), "topic", "?"),
                json_get_text(json_at(list, i), "filter", "?")))
            memcpy(text + sizeof(text) - sizeof("..."), "...", sizeof("..."));
    }
    cell_clean(table, text);
}

static void print_duplicate(const struct json_value *member)
{
    const struct json_value *addresses = json_get(member, "addresses");

    printf("\nWarning: duplicate client id. Consumers on one or several hosts use the id\n");
    print_clean(json_get_text(member, "clientId", "?"));
    for (size_t i = 0; i < json_count(addresses); i++) {
        printf("%s", i == 0 ? " (" : ", ");
        print_clean(json_at_text(addresses, i, "?"));
    }
    printf("). They count as one member, so they\nconsume the same queues. Give each its own "
           "instance name.\n");
}

static void print_namespaces(const struct json_value *members)
{
    printf("\nWarning: the classic members have different namespaces. namespaceV2 separates "
           "nothing, so they\nshare the same topics and this group. Give each stage its own "
           "instance.\n");
    for (size_t i = 0; i < json_count(members); i++) {
        const struct json_value *member = json_at(members, i);

        if (strcmp(json_get_text(member, "protocol", ""), "classic") != 0)
            continue;
        printf("  ");
        print_clean(json_get_text(member, "clientId", "?"));
        printf(": ");
        print_clean(json_get_text(member, "namespace", "(none)"));
        printf("\n");
    }
}

static void print_classic_faults(const struct json_value *object)
{
    const struct json_value *members = json_get(object, "members");

    if (json_get_bool(object, "subscriptionsDiffer", false))
        printf("\nThe subscriptions of the classic members differ. Each queue belongs to one "
               "member, so messages\ncan stay unread or be skipped. Give each application its own "
               "group.\n");
    if (json_get_bool(object, "namespacesDiffer", false))
        print_namespaces(members);
    for (size_t i = 0; i < json_count(members); i++) {
        if (json_get_bool(json_at(members, i), "duplicate", false))
            print_duplicate(json_at(members, i));
    }
}

static void print_filters(const struct json_value *object)
{
    const struct json_value *topics = json_get(object, "differingFilters");

    for (size_t i = 0; i < json_count(topics); i++) {
        const struct json_value *filters = json_get(json_at(topics, i), "filters");

        printf("\nThe members' filters for topic %s differ. A message waits for a member whose "
               "filter matches it:\n",
            json_get_text(json_at(topics, i), "topic", "?"));
        for (size_t k = 0; k < json_count(filters); k++) {
            const struct json_value *filter = json_at(filters, k);

            printf("  %s ", json_get_text(filter, "filterType", "?"));
            print_clean(json_get_text(filter, "filter", "?"));
            printf(
                "  (active for another %" PRIu64 " s)\n", json_get_u64(filter, "liveMs", 0) / 1000);
        }
    }
}

static const char *consumer_name(const struct json_value *consumer)
{
    return json_get_text(consumer, "clientId", json_get_text(consumer, "address", "?"));
}

static void cell_consumers(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *consumers = json_get(row, key);
    char text[NAME_BYTES_MAX + 32] = "";

    if (json_count(consumers) == 1)
        (void)text_format(text, sizeof(text), "%s", consumer_name(json_at(consumers, 0)));
    else if (json_count(consumers) > 1)
        (void)text_format(text, sizeof(text), "%s and %zu more",
            consumer_name(json_at(consumers, 0)), json_count(consumers) - 1);
    cell_clean(table, text);
}

/* The table is left out if it would say the same about every queue. */
static void print_assignments(struct admin *admin, const struct json_value *object)
{
    static const struct tool_column assignment_columns[] = { { "ASSIGNED TOPIC", "topic", NULL },
        { "QUEUE", "queue", NULL }, { "STATE", "state", NULL },
        { "CONSUMER", "consumers", cell_consumers }, { 0 } };
    const struct json_value *assignments = json_get(object, "assignments");
    size_t shared_count = 0, alone_count = 0;

    for (size_t i = 0; i < json_count(assignments); i++) {
        const struct json_value *row = json_at(assignments, i);
        bool is_shared = json_get_bool(row, "shared", false);

        shared_count += is_shared;
        alone_count += json_count(json_get(row, "consumers")) > 0 ||
                       (!is_shared && json_count(json_get(object, "members")) > 0);
    }
    if (alone_count > 0) {
        printf("\n");
        tool_print_table(admin, assignment_columns, assignments);
    }
    if (shared_count > 0)
        printf("\ngRPC and POP consumers hold no queues. They share all queues of their topics.\n");
}

/* A shard that did not respond may have more dead letters. */
static void print_dead_letters(const struct json_value *object, bool is_complete)
{
    uint64_t dead_count = json_get_u64(object, "deadLetters", 0);
    uint64_t unhandled_count = json_get_u64(object, "unhandledDeadLetters", dead_count);

    if (!is_complete && dead_count == 0)
        printf("\nDead letters: unknown\n");
    else
        printf("\nDead letters: %s%" PRIu64 "\n", is_complete ? "" : "at least ", dead_count);
    if (unhandled_count < dead_count)
        printf("Unhandled dead letters: %" PRIu64 "\n", unhandled_count);
}

/* Each loss is one line, so that a search of the output finds it with its topic. */
static void print_losses(const struct json_value *object)
{
    const struct json_value *losses = json_get(object, "losses");

    for (size_t i = 0; i < json_count(losses); i++) {
        const struct json_value *loss = json_at(losses, i);
        char age[AGE_BYTES];

        age_text(u64_max(json_get_u64(loss, "lastAgeMs", 0), 1000), age);
        printf("Lost messages: %s%" PRIu64 " of topic %s (cause: %s, last %s ago)\n",
            json_get_bool(loss, "upperBound", false) ? "at most " : "",
            json_get_u64(loss, "count", 0), json_get_text(loss, "topic", "?"),
            json_get_text(loss, "cause", "?"), age);
    }
}

static void print_stale(const struct json_value *object)
{
    const struct json_value *members = json_get(object, "members");
    uint64_t count = json_get_u64(object, "staleBatches", 0);

    if (count == 0)
        return;
    printf("Message groups that wait for deliveries from before a reset: %" PRIu64 "\n", count);
    for (size_t i = 0; i < json_count(members); i++) {
        if (json_get_u64(json_at(members, i), "staleBatches", 0) == 0)
            continue;
        printf("  Restart this consumer if it is stuck: ");
        print_clean(json_get_text(json_at(members, i), "clientId", "?"));
        printf("\n");
    }
}

#define COUNT_COLUMNS                                                                              \
    { "LAG", "lag", NULL }, { "IN FLIGHT", "inflight", NULL }, { "READY", "ready", NULL },         \
        { "LAG AGE", "lagMs", cmd_group_cell_age },                                                \
        { "IN FLIGHT AGE", "inflightMs", cmd_group_cell_age },                                     \
    {                                                                                              \
        "READY AGE", "readyMs", cmd_group_cell_age                                                 \
    }

void cmd_group_print_cap(const struct json_value *object, const char *key)
{
    uint64_t tps = json_get_u64(object, key, 0);
    uint64_t operator_tps = json_get_u64(object, "operatorCap", 0);

    if (tps == 0)
        return;
    printf("The cap of %" PRIu64 " TPS is the %s's", tps, json_get_text(object, "capOwner", ""));
    if (operator_tps > tps)
        printf(", below the operator's cap of %" PRIu64 " TPS", operator_tps);
    printf(".\n");
}

static void print_group(
    struct admin *admin, const struct admin_args *args, const struct json_value *object)
{
    static const struct tool_column topic_columns[] = { { "TOPIC", "topic", NULL }, COUNT_COLUMNS,
        { 0 } };
    static const struct tool_column queue_columns[] = { { "QUEUE", "queue", NULL },
        { "SHARD", "shard", NULL }, { "MIN", "minOffset", NULL }, { "CONSUMED", "consumed", NULL },
        { "MAX", "maxOffset", NULL }, COUNT_COLUMNS, { 0 } };
    static const struct tool_column member_columns[] = { { "MEMBER", "clientId",
                                                             cmd_group_cell_told },
        { "TYPE", "type", NULL }, { "ADDRESS", "address", cmd_group_cell_told },
        { "LANGUAGE", "language", cmd_group_cell_told },
        { "VERSION", "version", cmd_group_cell_told }, { "CONNECTED", "connected", NULL },
        { "SILENT", "silentMs", cmd_group_cell_age },
        { "SUBSCRIPTIONS", "subscriptions", cell_subscriptions }, { 0 } };
    static const struct tool_column lock_columns[] = { { "LOCKED TOPIC", "topic", NULL },
        { "QUEUE", "queue", NULL }, { "MEMBER", "clientId", cmd_group_cell_told },
        { "EXPIRES IN", "expiresMs", cmd_group_cell_age }, { 0 } };
    const struct json_value *topics = json_get(object, "topics"),
                            *members = json_get(object, "members");
    bool is_complete = json_get_bool(object, "complete", false);
    bool with_queues = admin_args_has(args, "topic");

    tool_print_table(admin, columns, object);
    cmd_group_print_cap(object, "maxReceiveTps");
    if (topics == NULL)
        return;
    printf("\n");
    if (json_count(topics) > 0)
        tool_print_table(admin, topic_columns, topics);
    else if (is_complete)
        printf("The group has not read %s yet.\n", with_queues ? "this topic" : "any topic");
    for (size_t i = 0; with_queues && i < json_count(topics); i++) {
        printf("\n");
        tool_print_table(admin, queue_columns, json_get(json_at(topics, i), "queues"));
    }
    print_dead_letters(object, is_complete);
    print_losses(object);
    print_stale(object);
    printf("\n");
    if (json_count(members) > 0)
        tool_print_table(admin, member_columns, members);
    else
        printf("The group has no known members.\n");
    if (json_count(json_get(object, "locks")) > 0) {
        printf("\n");
        tool_print_table(admin, lock_columns, json_get(object, "locks"));
    }
    print_assignments(admin, object);
    print_classic_faults(object);
    print_filters(object);
    if (!is_complete)
        printf("\nThis output is incomplete: some shards or nodes did not respond.\n");
}

/* Scripts read the table's columns, so a pause is told beside it. */
static void say_paused(const char *name)
{
    (void)fflush(stdout);
    tool_say(
        "note: group %s is paused, so its consumers get no messages until `tidectl group resume`",
        name);
}

static void print_list(
    struct admin *admin, const struct admin_args *args, const struct json_value *groups)
{
    tool_print_table(admin, admin_args_has(args, "settings") ? columns : list_columns, groups);
    for (size_t i = 0; i < json_count(groups); i++) {
        if (json_get_bool(json_at(groups, i), "paused", false))
            say_paused(json_get_text(json_at(groups, i), "group", ""));
    }
}

/* The note on a pause comes first, and also if the operation fails. */
static int show(struct admin *admin, const struct admin_args *args)
{
    struct json_value *result;
    struct meta_row row;

    ADMIN_TRY(admin_kind_find(admin, args, &row));
    if (row.group.is_paused && !tool_is_json())
        say_paused(args->words[0]);
    int code = admin_command_run(admin, admin->command, args, &result);
    return tool_print_result(admin, args, code, result, print_group);
}

static void print_reset(
    struct admin *admin, const struct admin_args *args, const struct json_value *reset)
{
    static const struct tool_column reset_columns[] = { { "TOPIC", "topic", NULL },
        { "QUEUES", "queueCount", NULL }, { "LAG BEFORE", "lagBefore", NULL },
        { "LAG AFTER", "lag", NULL }, { 0 } };

    printf("group %s %s reset to %s%s\n", args->words[0], admin->is_dry_run ? "would be" : "is",
        json_get_text(reset, "to", ""),
        json_get_bool(reset, "complete", false)
            ? ""
            : ", but not in all queues: run this command again");
    tool_print_table(admin, reset_columns, json_get(reset, "topics"));
}

static void print_deleted(
    struct admin *admin, const struct admin_args *args, const struct json_value *object)
{
    const char *topic = json_get_text(object, "topic", NULL);

    if (topic == NULL)
        tool_print_outcome(admin, args, object);
    else if (strcmp(json_get_text(object, "outcome", ""), "unchanged") == 0)
        printf("group %s does not read topic %s, so nothing was changed\n", args->words[0], topic);
    else
        printf("group %s %s from topic %s, where its lag was %" PRIu64 "\n", args->words[0],
            admin->is_dry_run ? "would be unsubscribed" : "is unsubscribed", topic,
            json_get_u64(object, "lag", 0));
}

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    return removal_run(admin, args, print_deleted);
}

const struct tool_command tool_cmd_group[] = {
    { &admin_group_create, .print = tool_print_outcome },
    { &admin_group_list, .print = print_list },
    { &admin_group_show, .run = show },
    { &admin_group_reset, .print = print_reset },
    { &admin_group_update, .print = tool_print_outcome },
    { &admin_group_pause, .print = tool_print_outcome },
    { &admin_group_resume, .print = tool_print_outcome },
    { &admin_group_delete, .run = remove_one },
    { 0 },
};
