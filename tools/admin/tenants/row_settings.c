/* See row_settings.h. */
#include "tools/admin/tenants/row_settings.h"

#include <inttypes.h>
#include <strings.h>

#include "base/assert.h"
#include "base/config/config.h"
#include "base/text.h"
#include "meta/state/rules/name_rule.h"
#include "net/proto/access_tenant.h"
#include "net/proto/space.h"
#include "tools/admin/tenants/capacity_text.h"

static_assert(CONFIG_NUMBER_BYTES <= ROW_SETTINGS_TEXT_BYTES, "a duration fits");

static bool read_number(const char *text, void *member)
{
    uint64_t number;

    if (text_parse_u64(bytes_from_text(text), &number) != STATUS_OK)
        return false;
    *(uint32_t *)member = (uint32_t)u64_min(number, UINT32_MAX);
    return true;
}

static void write_number(const void *member, char *out)
{
    (void)text_format(out, ROW_SETTINGS_TEXT_BYTES, "%u", *(const uint32_t *)member);
}

static void write_word(const char *word, char *out)
{
    (void)text_copy(out, ROW_SETTINGS_TEXT_BYTES, bytes_from_text(word));
}

static bool read_duration(const char *text, void *member)
{
    return config_parse_duration_ms(text, (uint64_t *)member) == STATUS_OK;
}

static void write_duration(const void *member, char *out)
{
    if (*(const uint64_t *)member == 0)
        write_word("0s", out);
    else
        config_format_duration_ms(*(const uint64_t *)member, out);
}

/* A file names the operator's cap only if the cap that applies is the tenant's own. */
static bool read_ceiling(const char *text, void *member)
{
    uint32_t *ceiling = (uint32_t *)member;

    *ceiling = 0;
    if (strcmp(text, "same") == 0)
        return true;
    if (!read_number(text, ceiling) || *ceiling > CAPACITY_TPS_MAX)
        return false;
    *ceiling = *ceiling == 0 ? CAPACITY_TPS_NONE : *ceiling;
    return true;
}

static void write_ceiling(const void *member, char *out)
{
    uint32_t ceiling = *(const uint32_t *)member;

    if (ceiling == 0 || ceiling == CAPACITY_TPS_NONE)
        write_word(ceiling == 0 ? "same" : "0", out);
    else
        write_number(member, out);
}

void row_settings_put_cap_owner(const struct meta_row *row, struct json_value *object)
{
    const struct access_tenant_cap cap = access_tenant_cap_of(row);

    if (cap.tps == 0)
        return;
    json_put_text(object, "capOwner", cap.ceiling == 0 ? "operator" : "tenant");
    json_put_u64(object, "operatorCap", access_tenant_operator_tps(cap));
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

static bool read_queues(const char *text, void *member)
{
    struct meta_topic *topic = (struct meta_topic *)member;

    if (strcasecmp(text, "auto") != 0)
        return read_number(text, &topic->queue_count) && topic->queue_count > 0;
    topic->growth = META_GROWTH_AUTO;
    return true;
}

static void write_queues(const void *member, char *out)
{
    write_number(&((const struct meta_topic *)member)->queue_count, out);
}

static const char *const growth_names[] = { [META_GROWTH_UNSET] = "fixed",
    [META_GROWTH_FIXED] = "fixed",
    [META_GROWTH_DEFAULT] = "default",
    [META_GROWTH_AUTO] = "auto",
    [META_GROWTH_NEVER] = "never" };

const char *row_settings_growth_name(const struct meta_topic *topic)
{
    return api_json_word(growth_names, ARRAY_COUNT(growth_names), topic->growth);
}

/* The setting `queues` is read first, and may have set the growth. */
static bool read_growth(const char *text, void *member)
{
    struct meta_topic *topic = (struct meta_topic *)member;

    for (unsigned i = META_GROWTH_FIXED; i < ARRAY_COUNT(growth_names); i++) {
        if (topic->growth == META_GROWTH_UNSET && strcmp(text, growth_names[i]) == 0)
            topic->growth = (uint8_t)i;
    }
    return strcmp(text, row_settings_growth_name(topic)) == 0;
}

static void write_growth(const void *member, char *out)
{
    write_word(row_settings_growth_name((const struct meta_topic *)member), out);
}

static bool read_write_queues(const char *text, void *member)
{
    uint32_t *count = &((struct meta_topic *)member)->write_queue_count;

    *count = ROW_SETTINGS_ALL_QUEUES;
    return strcasecmp(text, "all") == 0 ||
           (read_number(text, count) && *count >= 1 && *count <= QUEUES_MAX);
}

static void write_write_queues(const void *member, char *out)
{
    const struct meta_topic *topic = (const struct meta_topic *)member;

    if (meta_topic_write_queues(topic) >= topic->queue_count)
        write_word("all", out);
    else
        write_number(&topic->write_queue_count, out);
}

void row_settings_count_write_queues(struct meta_topic *topic, const struct meta_topic *before)
{
    if (topic->write_queue_count != ROW_SETTINGS_ALL_QUEUES)
        return;
    topic->write_queue_count = before == NULL || before->write_queue_count == 0
                                   ? 0
                                   : u32_max(topic->queue_count, before->queue_count);
}

/* ---- groups ---------------------------------------------------------------------------------- */

static const char *const order_names[] = { "concurrent", "fifo" };
static const char *const lite_names[] = { "shared", "exclusive" };
static const char *const bool_names[] = { "false", "true" };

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

static bool read_retry(const char *text, void *member)
{
    struct meta_group *group = (struct meta_group *)member;

    group->retry_fixed_ms = 0;
    if (strcmp(text, "ladder") == 0)
        group->retry = META_RETRY_LADDER;
    else if (strcmp(text, "exponential") == 0)
        group->retry = META_RETRY_EXPONENTIAL;
    else if (strncasecmp(text, "fixed:", 6) == 0 &&
             config_parse_duration_ms(text + 6, &group->retry_fixed_ms) == STATUS_OK)
        group->retry = META_RETRY_FIXED;
    else
        return false;
    return true;
}

static void write_retry(const void *member, char *out)
{
    (void)row_settings_retry_text((const struct meta_group *)member, out);
}

static bool read_renew(const char *text, void *member)
{
    uint64_t renew_ms;

    if (config_parse_duration_ms(text, &renew_ms) != STATUS_OK || renew_ms == 0)
        return false;
    ((struct meta_group *)member)->max_renew_ms =
        renew_ms == GROUP_RENEW_MS_BEFORE ? ROW_SETTINGS_RENEW_MS_15_MINUTES : renew_ms;
    return true;
}

static void write_renew(const void *member, char *out)
{
    config_format_duration_ms(row_settings_renew_ms((const struct meta_group *)member), out);
}

/* ---- instances ------------------------------------------------------------------------------- */

static_assert((int)META_SPARE_ON == (int)META_SWITCH_ON, "one function reads both");
static_assert((int)META_SPARE_OFF == (int)META_SWITCH_OFF, "one function reads both");

static bool read_switch(const char *text, void *member)
{
    bool is_on = strcmp(text, "true") == 0;

    *(uint8_t *)member = is_on ? META_SWITCH_ON : META_SWITCH_OFF;
    return is_on || strcmp(text, "false") == 0;
}

static void write_switch(const void *member, char *out)
{
    write_word(bool_names[*(const uint8_t *)member == META_SWITCH_ON], out);
}

static bool read_levels(const char *text, void *member)
{
    struct bytes *list = (struct bytes *)member;
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    *list = bytes_from_text(strcasecmp(text, "default") == 0 ? DELAY_LEVELS_DEFAULT : text);
    return list->size_bytes <= NAME_BYTES_MAX && delay_levels_parse(*list, &levels, why);
}

static void write_levels(const void *member, char *out)
{
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    delay_levels_format(
        delay_levels_parse(*(const struct bytes *)member, &levels, why) ? &levels : NULL, ',', out);
}

static bool read_pull(const char *text, void *member)
{
    uint32_t *count = (uint32_t *)member;

    return read_number(text, count) && *count >= 1 && *count <= PULL_MESSAGES_MAX;
}

static void write_pull(const void *member, char *out)
{
    uint32_t count =
        *(const uint32_t *)member != 0 ? *(const uint32_t *)member : PULL_MESSAGES_DEFAULT;

    write_number(&count, out);
}

static const char *const route_names[] = {
    [META_ROUTE_DIRECT] = "direct", [META_ROUTE_ACCESS_POINT] = "access-point"
};
static const char *const mode_names[] = { [CAPACITY_UNLIMITED] = "unlimited",
    [CAPACITY_CUMULATIVE] = "cumulative",
    [CAPACITY_RESERVED] = "reserved",
    [CAPACITY_DEDICATED] = "dedicated" };
static const char *const policy_names[] = {
    [CAPACITY_INSTANT] = "instant", [CAPACITY_STANDARD] = "standard"
};

struct meta_row row_settings_of_instance(const struct meta_instance *instance)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE, .instance = *instance };

    row.instance.capacity.mode = (uint8_t)capacity_mode(&instance->capacity);
    row.instance.capacity.policy = (uint8_t)capacity_policy(&instance->capacity);
    row.instance.capacity.ratio = capacity_ratio(&instance->capacity);
    if (instance->max_delay_ms == 0)
        row.instance.max_delay_ms = INSTANCE_DELAY_MS_DEFAULT;
    return row;
}

static bool read_time_limit(const char *text, void *member)
{
    return read_duration(text, member) && *(uint64_t *)member > 0;
}

static bool read_count(const char *text, void *member)
{
    return read_number(text, member) && *(uint32_t *)member > 0 &&
           *(uint32_t *)member <= CAPACITY_TPS_MAX;
}

static bool read_bound(const char *text, void *member)
{
    return strcmp(text, "same") != 0 && read_ceiling(text, member);
}

static void write_bound(const void *member, char *out)
{
    uint32_t bound = *(const uint32_t *)member == CAPACITY_TPS_NONE ? 0 : *(const uint32_t *)member;

    write_number(&bound, out);
}

static bool read_storage(const char *text, void *member)
{
    uint64_t *size_bytes = (uint64_t *)member;

    if (config_parse_size(text, size_bytes) != STATUS_OK)
        return false;
    *size_bytes = *size_bytes == 0 ? SPACE_LIMIT_DEFAULT : *size_bytes;
    return true;
}

static void write_storage(const void *member, char *out)
{
    uint64_t size_bytes = *(const uint64_t *)member;

    if (size_bytes == 0 || size_bytes == SPACE_LIMIT_DEFAULT)
        write_word("0", out);
    else
        config_format_size(size_bytes, out);
}

static bool read_ratio(const char *text, void *member)
{
    return capacity_text_parse_ratio(text, (uint32_t *)member) == STATUS_OK;
}

static void write_ratio(const void *member, char *out)
{
    (void)text_format(out, ROW_SETTINGS_TEXT_BYTES, "%g", *(const uint32_t *)member / 1000.0);
}

static bool read_name(const char *text, void *member)
{
    *(struct bytes *)member = bytes_from_text(text);
    return name_rule_broker(*(struct bytes *)member) == NULL;
}

static void write_name(const void *member, char *out)
{
    (void)text_copy(out, ROW_SETTINGS_TEXT_BYTES, *(const struct bytes *)member);
}

/* ---- the tables ------------------------------------------------------------------------------ */

static_assert(CAPACITY_TPS_NONE == UINT32_MAX, "see is_none_sent_as_max");
static_assert(META_LITE_TTL_NONE == UINT64_MAX, "see is_none_sent_as_max");
static_assert(META_RETENTION_NONE == UINT64_MAX, "see is_none_sent_as_max");
static_assert(QUEUES_MAX == 4096, "as in the table");
static_assert(DELAY_LEVELS_MAX == 64, "as in the table");
static_assert(PULL_MESSAGES_MAX == 1024, "as in the table");
static_assert(PULL_MESSAGES_DEFAULT == 32, "as in the table");

/* clang-format off */
#define MEMBER(name) .member_position = offsetof(struct meta_row, name), \
    .member_bytes = sizeof(((struct meta_row *)NULL)->name)
#define WORDS(names) .words = (names), .word_count = ARRAY_COUNT(names)
#define WHOLE_NUMBER .read = read_number, .write = write_number, .hint = "use a whole number"
#define CAP          .read = read_number, .write = write_number, .none = "0", .is_cap = true, \
    .hint = "use a whole number of units per second, or 0 for no limit"
#define CEILING      .read = read_ceiling, .write = write_ceiling, .none = "same", \
    .hint = "use the operator's cap in units per second, 0 if there is none, or same"
#define SWITCH       .read = read_switch, .write = write_switch, .hint = "use true or false"
#define BOTH(help)   help, help
#define LIST(...)    __VA_ARGS__
#define SETTING(...) ENTRY(__VA_ARGS__) /* this step expands BOTH() */
#define FIXED_SETTING SETTING

#define ENTRY(kind, flag, value, create, update, traits, ...) { flag, __VA_ARGS__ },
const struct row_setting row_settings_topic[] = {
#include "tools/admin/tenants/topic_settings.def"
    { NULL, "operatorCap", MEMBER(topic.cap_ceiling), CEILING },
    { 0 },
};
const struct row_setting row_settings_group[] = {
#include "tools/admin/tenants/group_settings.def"
    { NULL, "paused", MEMBER(group.is_paused), WORDS(bool_names), .none = "false",
        .hint = "use true or false" },
    { NULL, "operatorCap", MEMBER(group.cap_ceiling), CEILING },
    { 0 },
};
/* An instance keeps what a file omits, so `export` also writes its defaults. */
const struct row_setting row_settings_instance[] = {
    { "spare-broker", "spareBroker", MEMBER(instance.spare_broker), SWITCH },
    { "delay-levels", "delayLevels", MEMBER(instance.delay_levels), .read = read_levels,
        .write = write_levels,
        .hint = "use default, or up to 64 delays in s, m, h or d, such as 1s,30s,5m,2h,1d; the "
                "list has at most 255 characters" },
    { "max-pull-messages", "maxPullMessages", MEMBER(instance.max_pull_messages), .read = read_pull,
        .write = write_pull, .hint = "use a number from 1 to 1024" },
    { "open-routes", "openRoutes", MEMBER(instance.open_routes), SWITCH },
    { NULL, "mode", MEMBER(instance.capacity.mode), WORDS(mode_names),
        .hint = "use unlimited, cumulative, reserved or dedicated" },
    { NULL, "policy", MEMBER(instance.capacity.policy), WORDS(policy_names),
        .hint = "use instant or standard" },
    { NULL, "reserved", MEMBER(instance.capacity.reserved), .read = read_count,
        .write = write_number, .none = "0",
        .hint = "use 1 TPS or more; the modes unlimited and cumulative have no reservation" },
    { NULL, "ratio", MEMBER(instance.capacity.ratio), .read = read_ratio, .write = write_ratio, .hint = "use a number from 0.05 to 0.95" },
    { NULL, "maxTps", MEMBER(instance.capacity.max_tps), .read = read_bound, .write = write_bound, .hint = "use a whole number of TPS, or 0 for no bound" },
    { NULL, "shards", MEMBER(instance.shard_count), .read = read_count, .write = write_number,
        .hint = "use a number of 1 or more" },
    { NULL, "route", MEMBER(instance.route), WORDS(route_names),
        .hint = "use direct or access-point" },
    { NULL, "retention", MEMBER(instance.retention_ms), .read = read_time_limit,
        .write = write_duration, .hint = "use a duration such as 72h" },
    { NULL, "maxStorage", MEMBER(instance.max_storage_bytes), .read = read_storage,
        .write = write_storage, .hint = "use a size such as 500GiB, or 0 for the default" },
    { NULL, "maxDelay", MEMBER(instance.max_delay_ms), .read = read_time_limit,
        .write = write_duration, .hint = "use a duration such as 7d" },
    { NULL, "brokerName", MEMBER(instance.broker_name), .read = read_name, .write = write_name, .none = "", .hint = "use 1 to 64 letters, digits, - and _" },
    { NULL, "autoCreateTopics", MEMBER(instance.auto_create_topics), WORDS(bool_names), .hint = "use true or false" },
    { NULL, "autoQueues", MEMBER(instance.auto_queues), SWITCH },
    { 0 },
};

#undef ENTRY
#define ENTRY(kind, flag, value, create, update, traits, ...) \
    ADMIN_FLAG(kind, flag, value, create, LIST traits),
const struct admin_flag row_settings_topic_create_flags[] = {
#include "tools/admin/tenants/topic_settings.def"
    ADMIN_FLAG_INSTANCE, { 0 } };
const struct admin_flag row_settings_group_flags[] = {
#include "tools/admin/tenants/group_settings.def"
    ADMIN_FLAG_INSTANCE, { 0 } };

#undef ENTRY
#undef FIXED_SETTING
#define FIXED_SETTING(...)
#define ENTRY(kind, flag, value, create, update, traits, ...) \
    ADMIN_FLAG(kind, flag, value, update, LIST traits),
const struct admin_flag row_settings_topic_update_flags[] = {
#include "tools/admin/tenants/topic_settings.def"
    ADMIN_FLAG_INSTANCE, { 0 } };
/* clang-format on */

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

bool row_settings_read(const struct row_setting *setting, const char *text, struct meta_row *row)
{
    uint8_t *member = (uint8_t *)row + setting->member_position;

    if (setting->words == NULL)
        return setting->read(text, member);
    ASSERT(setting->member_bytes == 1);
    for (unsigned i = 0; i < setting->word_count; i++) {
        if (setting->words[i] != NULL && strcmp(setting->words[i], text) == 0) {
            *member = (uint8_t)i;
            return true;
        }
    }
    return false;
}

void row_settings_write(const struct row_setting *setting, const struct meta_row *row, char *out)
{
    const uint8_t *member = (const uint8_t *)row + setting->member_position;

    if (setting->words == NULL)
        setting->write(member, out);
    else
        write_word(api_json_word(setting->words, setting->word_count, *member), out);
}

int row_settings_read_flags(struct admin *admin, const struct row_setting *settings,
    const struct admin_args *args, struct meta_command *command)
{
    for (const struct row_setting *setting = settings; setting->flag != NULL; setting++) {
        unsigned index = admin_args_index(args, setting->flag);
        char what[32], written[ROW_SETTINGS_TEXT_BYTES];
        uint32_t cap;

        if (index == args->flag_count || !args->values[index].is_set)
            continue;
        const char *text = args->values[index].text;
        if (setting->is_cap) {
            ADMIN_TRY(capacity_text_cap(admin, args, setting->flag, 0, &cap));
            /* A cap that an operator names is the operator's, even if a tenant has set the same. */
            access_tenant_cap_put(&command->row, (struct access_tenant_cap){ 0, 0 });
        }
        (void)text_format(what, sizeof(what), "--%s", setting->flag);
        if (!row_settings_read(setting, text, &command->row))
            return admin_fail(
                admin, ADMIN_USAGE, what, setting->hint, "invalid value \"%s\"", text);
        row_settings_write(setting, &command->row, written);
        if (command->type == META_TOPIC_UPDATE && setting->is_none_sent_as_max &&
            strcmp(written, setting->none) == 0)
            memset(
                (uint8_t *)&command->row + setting->member_position, 0xFF, setting->member_bytes);
    }
    return ADMIN_DONE;
}

bool row_settings_has_any(const struct admin *admin, const struct admin_args *args)
{
    for (const struct admin_flag *flag = admin->command->flags; flag->name != NULL; flag++) {
        if (strcmp(flag->name, "instance") != 0 && admin_args_has(args, flag->name))
            return true;
    }
    return false;
}
