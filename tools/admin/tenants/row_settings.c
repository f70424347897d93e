/* See row_settings.h. */
#include "tools/admin/tenants/row_settings.h"

#include <inttypes.h>

#include "base/config/config.h"
#include "base/text.h"
#include "tools/admin/tenants/capacity_text.h"

#define BOOL_HINT "use true or false"
#define CAP_HINT  "use a whole number of units per second, or 0 for no limit"

static_assert(CONFIG_NUMBER_BYTES <= ROW_SETTINGS_TEXT_BYTES, "a duration fits");

static bool read_number(const char *text, uint32_t *out)
{
    uint64_t number;

    if (text_parse_u64(bytes_from_text(text), &number) != STATUS_OK)
        return false;
    *out = (uint32_t)u64_min(number, UINT32_MAX);
    return true;
}

static void write_number(uint32_t number, char *out)
{
    (void)text_format(out, ROW_SETTINGS_TEXT_BYTES, "%u", number);
}

static void write_word(const char *word, char *out)
{
    (void)text_copy(out, ROW_SETTINGS_TEXT_BYTES, bytes_from_text(word));
}

static bool read_bool(const char *text, bool *out)
{
    *out = strcmp(text, "true") == 0;
    return *out || strcmp(text, "false") == 0;
}

static void write_bool(bool value, char *out)
{
    write_word(value ? "true" : "false", out);
}

/* ---- topics ---------------------------------------------------------------------------------- */

static const char *const type_names[] = { [META_TOPIC_NORMAL] = "normal",
    [META_TOPIC_FIFO] = "fifo",
    [META_TOPIC_DELAY] = "delay",
    [META_TOPIC_TRANSACTION] = "transaction",
    [META_TOPIC_LITE] = "lite",
    [META_TOPIC_PRIORITY] = "priority",
    [META_TOPIC_MIXED] = "mixed" };
static const char *const permission_names[] = {
    [META_PERM_READ] = "read", [META_PERM_WRITE] = "write", [META_PERM_READ_WRITE] = "read-write"
};

/* 0: no such word. */
static uint8_t value_of(const char *const *names, unsigned count, const char *word)
{
    for (unsigned i = 1; i < count; i++) {
        if (names[i] != NULL && strcmp(names[i], word) == 0)
            return (uint8_t)i;
    }
    return 0;
}

const char *row_settings_type_name(const struct meta_topic *topic)
{
    return api_json_word(type_names, ARRAY_COUNT(type_names), topic->type);
}

const char *row_settings_permission_name(const struct meta_topic *topic)
{
    return api_json_word(permission_names, ARRAY_COUNT(permission_names), topic->permission);
}

bool row_settings_is_sendable(const char *topic)
{
    return strcmp(topic, "TRANS_CHECK_MAX_TIME_TOPIC") != 0 &&
           strcmp(topic, "CHECKPOINT_TOPIC") != 0;
}

static bool read_type(const char *text, struct meta_row *row)
{
    row->topic.type = value_of(type_names, ARRAY_COUNT(type_names), text);
    return row->topic.type != 0;
}

static void write_type(const struct meta_row *row, char *out)
{
    write_word(row_settings_type_name(&row->topic), out);
}

static bool read_queues(const char *text, struct meta_row *row)
{
    return read_number(text, &row->topic.queue_count);
}

static void write_queues(const struct meta_row *row, char *out)
{
    write_number(row->topic.queue_count, out);
}

static bool read_write_queues(const char *text, struct meta_row *row)
{
    uint32_t *count = &row->topic.write_queue_count;

    *count = ROW_SETTINGS_ALL_QUEUES;
    return strcmp(text, "all") == 0 ||
           (read_number(text, count) && *count >= 1 && *count <= QUEUES_MAX);
}

static void write_write_queues(const struct meta_row *row, char *out)
{
    if (meta_topic_write_queues(&row->topic) >= row->topic.queue_count)
        write_word("all", out);
    else
        write_number(row->topic.write_queue_count, out);
}

void row_settings_count_write_queues(struct meta_topic *topic, const struct meta_topic *before)
{
    if (topic->write_queue_count != ROW_SETTINGS_ALL_QUEUES)
        return;
    topic->write_queue_count = before == NULL || before->write_queue_count == 0
                                   ? 0
                                   : u32_max(topic->queue_count, before->queue_count);
}

static bool read_permission(const char *text, struct meta_row *row)
{
    row->topic.permission = value_of(permission_names, ARRAY_COUNT(permission_names), text);
    return row->topic.permission != 0;
}

static void write_permission(const struct meta_row *row, char *out)
{
    write_word(row_settings_permission_name(&row->topic), out);
}

static bool read_send_cap(const char *text, struct meta_row *row)
{
    return read_number(text, &row->topic.max_send_tps);
}

static void write_send_cap(const struct meta_row *row, char *out)
{
    write_number(row->topic.max_send_tps, out);
}

static bool read_lite_ttl(const char *text, struct meta_row *row)
{
    return config_parse_duration_ms(text, &row->topic.lite_ttl_ms) == STATUS_OK;
}

static void write_lite_ttl(const struct meta_row *row, char *out)
{
    if (row->topic.lite_ttl_ms == 0)
        write_word("0s", out);
    else
        config_format_duration_ms(row->topic.lite_ttl_ms, out);
}

const struct row_setting row_settings_topic[] = {
    { "type", "type", "use normal, fifo, delay, transaction, priority, lite or mixed", read_type,
        write_type, NULL, false },
    { "queues", "queues", "use a whole number", read_queues, write_queues, NULL, false },
    { "write-queues", "writeQueues", "use a number from 1 to the number of queues, or all",
        read_write_queues, write_write_queues, "all", false },
    { "permission", "permission", "use read, write or read-write", read_permission,
        write_permission, NULL, false },
    { "max-send-tps", "maxSendTps", CAP_HINT, read_send_cap, write_send_cap, "0", true },
    { "lite-ttl", "liteTtl", "use a duration such as 90s, 15m or 72h, or 0s for never",
        read_lite_ttl, write_lite_ttl, "0s", false },
    { 0 },
};

/* ---- groups ---------------------------------------------------------------------------------- */

const char *row_settings_retry_text(const struct meta_group *group, char *out)
{
    bool is_seconds = group->retry_fixed_ms % 1000 == 0;

    if (group->retry == META_RETRY_FIXED)
        (void)text_format(out, ROW_SETTINGS_TEXT_BYTES, "fixed:%" PRIu64 "%s",
            group->retry_fixed_ms / (is_seconds ? 1000 : 1), is_seconds ? "s" : "ms");
    else if (group->retry == META_RETRY_EXPONENTIAL)
        write_word("exponential", out);
    else
        write_word(group->retry == META_RETRY_LADDER ? "ladder" : "unknown", out);
    return out;
}

uint64_t row_settings_renew_ms(const struct meta_group *group)
{
    uint64_t renew_ms = group_renew_ms(group->max_renew_ms);

    return renew_ms == ROW_SETTINGS_RENEW_MS_15_MINUTES ? GROUP_RENEW_MS_BEFORE : renew_ms;
}

static bool read_order(const char *text, struct meta_row *row)
{
    row->group.fifo = strcmp(text, "fifo") == 0;
    return row->group.fifo || strcmp(text, "concurrent") == 0;
}

static void write_order(const struct meta_row *row, char *out)
{
    write_word(row->group.fifo ? "fifo" : "concurrent", out);
}

static bool read_attempts(const char *text, struct meta_row *row)
{
    return read_number(text, &row->group.max_attempts);
}

static void write_attempts(const struct meta_row *row, char *out)
{
    write_number(row->group.max_attempts, out);
}

static bool read_retry(const char *text, struct meta_row *row)
{
    struct meta_group *group = &row->group;

    group->retry_fixed_ms = 0;
    if (strcmp(text, "ladder") == 0)
        group->retry = META_RETRY_LADDER;
    else if (strcmp(text, "exponential") == 0)
        group->retry = META_RETRY_EXPONENTIAL;
    else if (strncmp(text, "fixed:", 6) == 0 &&
             config_parse_duration_ms(text + 6, &group->retry_fixed_ms) == STATUS_OK)
        group->retry = META_RETRY_FIXED;
    else
        return false;
    return true;
}

static void write_retry(const struct meta_row *row, char *out)
{
    (void)row_settings_retry_text(&row->group, out);
}

static bool read_renew(const char *text, struct meta_row *row)
{
    uint64_t renew_ms;

    if (config_parse_duration_ms(text, &renew_ms) != STATUS_OK || renew_ms == 0)
        return false;
    row->group.max_renew_ms =
        renew_ms == GROUP_RENEW_MS_BEFORE ? ROW_SETTINGS_RENEW_MS_15_MINUTES : renew_ms;
    return true;
}

static void write_renew(const struct meta_row *row, char *out)
{
    config_format_duration_ms(row_settings_renew_ms(&row->group), out);
}

static bool read_lite(const char *text, struct meta_row *row)
{
    row->group.is_lite_exclusive = strcmp(text, "exclusive") == 0;
    return row->group.is_lite_exclusive || strcmp(text, "shared") == 0;
}

static void write_lite(const struct meta_row *row, char *out)
{
    write_word(row->group.is_lite_exclusive ? "exclusive" : "shared", out);
}

static bool read_receive_cap(const char *text, struct meta_row *row)
{
    return read_number(text, &row->group.max_receive_tps);
}

static void write_receive_cap(const struct meta_row *row, char *out)
{
    write_number(row->group.max_receive_tps, out);
}

static bool read_paused(const char *text, struct meta_row *row)
{
    return read_bool(text, &row->group.is_paused);
}

static void write_paused(const struct meta_row *row, char *out)
{
    write_bool(row->group.is_paused, out);
}

const struct row_setting row_settings_group[] = {
    { "order", "order", "use concurrent or fifo", read_order, write_order, NULL, false },
    { "max-attempts", "maxAttempts", "use a whole number", read_attempts, write_attempts, NULL,
        false },
    { "retry", "retry", "use ladder, exponential, or a fixed delay such as fixed:10s", read_retry,
        write_retry, NULL, false },
    { "max-renew", "maxRenew", "use a duration above 0, such as 90s, 15m or 3h", read_renew,
        write_renew, NULL, false },
    { "lite", "lite", "use shared or exclusive", read_lite, write_lite, NULL, false },
    { "max-receive-tps", "maxReceiveTps", CAP_HINT, read_receive_cap, write_receive_cap, "0",
        true },
    { "paused", "paused", BOOL_HINT, read_paused, write_paused, "false", false },
    { 0 },
};

/* ---- instances ------------------------------------------------------------------------------- */

static_assert((int)META_SPARE_ON == (int)META_SWITCH_ON, "one function reads both");
static_assert((int)META_SPARE_OFF == (int)META_SWITCH_OFF, "one function reads both");

static bool read_switch(const char *text, uint8_t *out)
{
    bool is_on;
    bool is_valid = read_bool(text, &is_on);

    *out = is_on ? META_SWITCH_ON : META_SWITCH_OFF;
    return is_valid;
}

static bool read_spare(const char *text, struct meta_row *row)
{
    return read_switch(text, &row->instance.spare_broker);
}

static void write_spare(const struct meta_row *row, char *out)
{
    write_bool(row->instance.spare_broker == META_SPARE_ON, out);
}

static bool read_open_routes(const char *text, struct meta_row *row)
{
    return read_switch(text, &row->instance.open_routes);
}

static void write_open_routes(const struct meta_row *row, char *out)
{
    write_bool(row->instance.open_routes == META_SWITCH_ON, out);
}

static bool read_levels(const char *text, struct meta_row *row)
{
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    row->instance.delay_levels =
        bytes_from_text(strcmp(text, "default") == 0 ? DELAY_LEVELS_DEFAULT : text);
    return row->instance.delay_levels.size_bytes <= NAME_BYTES_MAX &&
           delay_levels_parse(row->instance.delay_levels, &levels, why);
}

static void write_levels(const struct meta_row *row, char *out)
{
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    delay_levels_format(
        delay_levels_parse(row->instance.delay_levels, &levels, why) ? &levels : NULL, ',', out);
}

static bool read_pull(const char *text, struct meta_row *row)
{
    uint32_t *count = &row->instance.max_pull_messages;

    return read_number(text, count) && *count >= 1 && *count <= PULL_MESSAGES_MAX;
}

static void write_pull(const struct meta_row *row, char *out)
{
    write_number(meta_instance_pull_messages(&row->instance), out);
}

static_assert(DELAY_LEVELS_MAX == 64, "as in the table");
static_assert(PULL_MESSAGES_MAX == 1024, "as in the table");
static_assert(PULL_MESSAGES_DEFAULT == 32, "as in the table");

const struct row_setting row_settings_instance[] = {
    { "spare-broker", "spareBroker", BOOL_HINT, read_spare, write_spare, NULL, false },
    { "delay-levels", "delayLevels",
        "use default, or up to 64 delays in s, m, h or d, such as 1s,30s,5m,2h,1d; the list has at "
        "most 255 characters",
        read_levels, write_levels, DELAY_LEVELS_DEFAULT, false },
    { "max-pull-messages", "maxPullMessages", "use a number from 1 to 1024", read_pull, write_pull,
        "32", false },
    { "open-routes", "openRoutes", BOOL_HINT, read_open_routes, write_open_routes, "false", false },
    { 0 },
};

static_assert(ARRAY_COUNT(row_settings_topic) <= ROW_SETTINGS_MAX + 1 &&
                  ARRAY_COUNT(row_settings_group) <= ROW_SETTINGS_MAX + 1 &&
                  ARRAY_COUNT(row_settings_instance) <= ROW_SETTINGS_MAX + 1,
    "readers have space for all");

/* ---- all ------------------------------------------------------------------------------------- */

struct meta_row row_settings_defaults(enum meta_table table)
{
    struct meta_row row;

    memset(&row, 0, sizeof(row));
    row.table = table;
    if (table == META_TABLE_TOPIC) {
        row.topic.type = META_TOPIC_NORMAL;
        row.topic.permission = META_PERM_READ_WRITE;
    } else {
        row.group.max_attempts = GROUP_ATTEMPTS_DEFAULT;
        row.group.max_renew_ms = GROUP_RENEW_MS_DEFAULT;
    }
    return row;
}

/* Not every command has every flag: a topic's type cannot be updated. */
static const char *flag_text(const struct admin_args *args, const char *flag)
{
    for (unsigned i = 0; i < args->flag_count; i++) {
        if (strcmp(args->flags[i]->name, flag) == 0)
            return admin_args_text(args, flag, NULL);
    }
    return NULL;
}

int row_settings_read_flags(struct admin *admin, const struct row_setting *settings,
    const struct admin_args *args, struct meta_row *row)
{
    for (const struct row_setting *setting = settings; setting->flag != NULL; setting++) {
        const char *text = flag_text(args, setting->flag);
        char what[32];
        uint32_t cap;

        if (text == NULL)
            continue;
        if (setting->is_cap && capacity_text_cap(admin, args, setting->flag, 0, &cap) != ADMIN_DONE)
            return ADMIN_USAGE;
        (void)text_format(what, sizeof(what), "--%s", setting->flag);
        if (!setting->read(text, row))
            return admin_fail(
                admin, ADMIN_USAGE, what, setting->hint, "invalid value \"%s\"", text);
    }
    return ADMIN_DONE;
}
