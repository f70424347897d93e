/* See audit_details.h. In a command's row, 0 mostly means that a setting was not asked for, and the
 * largest value that it is turned off. */
#include "tools/admin/cluster/audit_details.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/config/config.h"
#include "base/text.h"
#include "meta/console/api_json.h"
#include "net/proto/access_rule.h"
#include "net/proto/ask.h"
#include "net/proto/bucket.h"
#include "net/proto/space.h"
#include "tools/admin/admin.h"
#include "tools/admin/tenants/row_settings.h"

struct line {
    char *text;
    size_t size_bytes;
};

static void PRINTF_LIKE(2, 3) add(struct line line, const char *format, ...)
{
    size_t used_bytes = strlen(line.text);
    va_list values;

    ASSERT(used_bytes < line.size_bytes);
    if (used_bytes > 0 && used_bytes + 1 < line.size_bytes)
        line.text[used_bytes++] = ' ';
    va_start(values, format);
    (void)vsnprintf(line.text + used_bytes, line.size_bytes - used_bytes, format, values);
    va_end(values);
}

static void add_number(struct line line, const char *name, uint64_t value)
{
    if (value != 0)
        add(line, "%s=%" PRIu64, name, value);
}

static void add_cap(struct line line, const char *name, uint32_t tps)
{
    if (tps == CAPACITY_TPS_NONE)
        add(line, "%s=none", name);
    else
        add_number(line, name, tps);
}

static void add_duration(struct line line, const char *name, uint64_t duration_ms)
{
    char text[CONFIG_NUMBER_BYTES];

    if (duration_ms == 0)
        return;
    config_format_duration_ms(duration_ms, text);
    add(line, "%s=%s", name, duration_ms == UINT64_MAX ? "never" : text);
}

static void add_text(struct line line, const char *name, struct bytes text)
{
    const char *quote = text.size_bytes > 0 && memchr(text.base, ' ', text.size_bytes) ? "\"" : "";

    if (text.size_bytes > 0) /* a refused command may have any bytes here */
        add(line, "%s=%s%.*s%s", name, quote,
            ADMIN_TEXT(text_is_utf8(text) ? text : BYTES_LITERAL("?")), quote);
}

static void add_bool(struct line line, const char *name, bool value)
{
    add(line, "%s=%s", name, value ? "true" : "false");
}

static void add_switch(struct line line, const char *name, uint8_t value)
{
    if (value != META_SWITCH_UNSET)
        add_bool(line, name, value == META_SWITCH_ON);
}

/* ---- rows ------------------------------------------------------------------------------------ */

static void add_capacity(struct line line, const struct capacity *capacity)
{
    if (capacity->mode != 0)
        add(line, "mode=%s", capacity_mode_name(capacity_mode(capacity)));
    if (capacity->policy != 0)
        add(line, "policy=%s", capacity_policy_name(capacity_policy(capacity)));
    add_number(line, "reserved", capacity->reserved);
    if (capacity->ratio != 0)
        add(line, "ratio=%g", capacity->ratio / 1000.0);
    add_cap(line, "max-tps", capacity->max_tps);
}

static void add_instance(
    struct line line, const struct events_record *record, const struct meta_instance *instance)
{
    uint64_t sets = record->type == META_INSTANCE_UPDATE ? record->to : 0;
    char size[CONFIG_NUMBER_BYTES];

    add_number(line, "shards", instance->shard_count);
    add_number(line, "replicas", instance->replicas);
    if (instance->route == META_ROUTE_ACCESS_POINT)
        add(line, "route=access-point");
    else if ((sets & META_SETS_ROUTE) != 0)
        add(line, "route=direct");
    add_duration(line, "retention", instance->retention_ms);
    add_capacity(line, &instance->capacity);
    if (instance->max_storage_bytes != 0) {
        config_format_size(instance->max_storage_bytes, size);
        add(line, "max-storage=%s",
            instance->max_storage_bytes == SPACE_LIMIT_DEFAULT ? "default" : size);
    }
    add_duration(line, "max-delay", instance->max_delay_ms);
    add_text(line, "broker-name", instance->broker_name);
    if (instance->auto_create_topics || (sets & META_SETS_AUTO_CREATE) != 0)
        add_bool(line, "auto-create-topics", instance->auto_create_topics);
    add_switch(line, "spare-broker", instance->spare_broker);
    add_text(line, "delay-levels", instance->delay_levels);
    add_number(line, "max-pull-messages", instance->max_pull_messages);
    add_switch(line, "open-routes", instance->open_routes);
    add_switch(line, "auto-queues", instance->auto_queues);
    if ((sets & META_SETS_MIRRORED) != 0)
        add(line, "(copied by a mirror)");
}

static void add_topic(
    struct line line, const struct events_record *record, const struct meta_topic *topic)
{
    static const char *const mirrors[] = { "none", "following", "switched" };

    if (topic->type != 0)
        add(line, "type=%s", row_settings_type_name(topic));
    add_number(line, "queues", topic->queue_count);
    add_number(line, "write-queues", topic->write_queue_count);
    if (topic->permission != 0)
        add(line, "permission=%s", row_settings_permission_name(topic));
    add_cap(line, "max-send-tps", topic->max_send_tps);
    add_duration(line, "lite-ttl", topic->lite_ttl_ms);
    if (topic->growth != META_GROWTH_UNSET &&
        (topic->growth != META_GROWTH_DEFAULT || record->type == META_TOPIC_UPDATE))
        add(line, "growth=%s", row_settings_growth_name(topic));
    if (topic->retention_ms == META_RETENTION_NONE)
        add(line, "retention=0s");
    else
        add_duration(line, "retention", topic->retention_ms);
    if (topic->mirror != META_MIRROR_NONE || record->type == META_TOPIC_MIRROR)
        add(line, "mirror=%s", api_json_word(mirrors, ARRAY_COUNT(mirrors), topic->mirror));
    add_text(line, "source", topic->mirror_source);
}

/* An update carries the whole group, so it also says when a group is not paused. */
static void add_group(
    struct line line, const struct events_record *record, const struct meta_group *group)
{
    char retry[ROW_SETTINGS_TEXT_BYTES];

    add(line, "order=%s", group->fifo ? "fifo" : "concurrent");
    add_number(line, "max-attempts", group->max_attempts);
    add(line, "retry=%s", row_settings_retry_text(group, retry));
    if (group->max_renew_ms != 0)
        add_duration(line, "max-renew", row_settings_renew_ms(group));
    if (group->is_lite_exclusive)
        add(line, "lite=exclusive");
    add_cap(line, "max-receive-tps", group->max_receive_tps);
    if (group->is_paused || record->type == META_GROUP_UPDATE)
        add_bool(line, "paused", group->is_paused);
}

static void add_user(
    struct line line, const struct events_record *record, const struct meta_user *user)
{
    char networks[ACCESS_CHANGE_TEXT_BYTES];
    uint64_t changes = record->type == META_USER_UPDATE ? record->to : 0;
    const char *role = access_role_name((enum access_role)user->role);

    if (user->is_admin || (record->type == META_USER_UPDATE && changes == 0))
        add_bool(line, "admin", user->is_admin);
    if (role != NULL || (changes & META_USER_SETS_ROLE) != 0)
        add(line, "role=%s", role != NULL ? role : "none");
    if ((changes & META_USER_DROPS_OLD) != 0)
        add_bool(line, "drop-old", true);
    if (user->is_restricted)
        add_bool(line, "restricted", true);
    access_networks_format(user->networks, networks);
    add_text(line, "from", bytes_from_text(networks));
}

/* The record has no names for the replicas that were down, only their places. */
static void add_segment(struct line line, const struct meta_segment *segment)
{
    add_number(line, "segment", segment->id.seq);
    if (segment->lost_end == META_LOST_ALL)
        add(line, "lost-blocks=%" PRIu64 "-end", segment->lost_first);
    else if (segment->lost_end != 0)
        add(line, "lost-blocks=%" PRIu64 "-%" PRIu64, segment->lost_first, segment->lost_end - 1);
    add_number(line, "replicas-down", (uint64_t)__builtin_popcount(segment->lost_without));
}

static void add_bucket(struct line line, struct bytes encoded)
{
    static const char *const encryptions[] = { "default", "s3", "kms" };
    struct bucket_settings settings;
    char keep_local[CONFIG_NUMBER_BYTES], grace[CONFIG_NUMBER_BYTES];

    if (bucket_settings_decode(encoded, &settings) != STATUS_OK)
        return;
    config_format_duration_ms(settings.keep_local_ms, keep_local);
    config_format_duration_ms(settings.grace_ms, grace);
    add(line, "url=%s region=%s keep-local=%s grace=%s encryption=%s", settings.url,
        settings.region, keep_local, grace,
        api_json_word(encryptions, ARRAY_COUNT(encryptions), settings.encryption));
    add_text(line, "kms-key", bytes_from_text(settings.kms_key));
    add_text(line, "credentials-file", bytes_from_text(settings.credentials_file));
    add_text(line, "profile", bytes_from_text(settings.profile));
    add_text(line, "ca-file", bytes_from_text(settings.ca_file));
    add_text(line, "proxy", bytes_from_text(settings.proxy));
    add_number(line, "upload-within-ms", settings.within_ms);
    add_number(line, "upload-rate", settings.upload_rate);
}

static void add_cluster(struct line line, const struct meta_cluster *cluster)
{
    add_number(line, "format", cluster->format);
    add_text(line, "region", cluster->region);
    add_bucket(line, cluster->bucket);
}

/* These commands use only the name in their row, which may have been copied from a stored one. */
static bool has_no_settings(uint16_t type)
{
    return type == META_INSTANCE_DELETE || type == META_TOPIC_DELETE || type == META_TOPIC_DROP ||
           type == META_GROUP_DELETE || type == META_GROUP_DROP || type == META_GROUP_MIRROR ||
           type == META_USER_DELETE || type == META_USER_ROTATE || type == META_USER_SECRET ||
           type == META_MIRROR_FORGET;
}

void audit_details_write(const struct events_record *record, char *out, size_t out_bytes)
{
    const struct line line = { out, out_bytes };
    struct reader in = { record->detail };
    struct meta_row row;

    ASSERT(out_bytes > 0);
    if (record->type > ASK_AUDIT_BASE || record->type == META_USER_ACCESS ||
        record->type == META_NODE_MARK || record->type == META_STORAGE_DRAIN ||
        record->type == META_USERS_MOVE || meta_row_decode(&in, &row) != STATUS_OK)
        return;
    out[0] = 0;
    if (record->type == META_USER_ROTATE)
        add_number(line, "keep-old-ms", record->to);
    if (has_no_settings(record->type))
        return;
    if (row.table == META_TABLE_CLUSTER)
        add_cluster(line, &row.cluster);
    else if (row.table == META_TABLE_INSTANCE)
        add_instance(line, record, &row.instance);
    else if (row.table == META_TABLE_SEGMENT)
        add_segment(line, &row.segment);
    else if (row.table == META_TABLE_TOPIC)
        add_topic(line, record, &row.topic);
    else if (row.table == META_TABLE_GROUP)
        add_group(line, record, &row.group);
    else if (row.table == META_TABLE_USER)
        add_user(line, record, &row.user);
}
