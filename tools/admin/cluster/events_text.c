/* See events_text.h. */
#include "tools/admin/cluster/events_text.h"

#include <inttypes.h>

#include "base/text.h"
#include "net/proto/access_rule.h"
#include "net/proto/api_key.h"
#include "net/proto/ask.h"
#include "net/proto/enrol.h"
#include "net/proto/loss.h"
#include "tools/admin/admin.h"
#include "tools/admin/cluster/audit_details.h"
#include "tools/admin/cluster/cluster_json.h"

#define SAY(...)        (void)text_format(out, out_bytes, __VA_ARGS__)
#define IDENTITY_DIGITS 12 /* in a line; JSON has all */
#define TEXT_BYTES      4096

/* The events whose sentence has no figures. */
static const char *const plain[] = {
    [EVENTS_NODE_LOST] = "the metadata leader gets no heartbeat from the node",
    [EVENTS_NODE_REMOVED] = "the node was removed and cannot rejoin",
    [EVENTS_NODE_DRAINS] = "the node is draining and gets no new work",
    [EVENTS_NODE_TAKES_AGAIN] = "the node gets new work again",
    [EVENTS_NODE_CORDONED] = "the node is cordoned and gets no new work",
    [EVENTS_NODE_UNCORDONED] = "the node is no longer cordoned or marked for a drain",
    [EVENTS_NODE_DRAIN_ASKED] = "an operator requested a drain of the node",
    [EVENTS_NODE_STOPPED] = "the node was no longer needed and has stopped",
    [EVENTS_NODE_SURPLUS] = "the node is no longer needed and hands over its shards",
    [EVENTS_LOSS_ACCEPTED] = "an operator accepted the loss of blocks that no replica has",
    [EVENTS_INSTANCE_FULL] = "the instance has reached its storage limit: sends are refused",
    [EVENTS_INSTANCE_NOT_FULL] =
        "the instance is below its storage limit: sends are accepted again",
    [EVENTS_BUCKET_ATTACHED] = "the cluster uploads sealed segments to its bucket",
    [EVENTS_BUCKET_DETACHING] = "the storage nodes download all segments from the bucket",
    [EVENTS_BUCKET_DETACHED] = "the cluster no longer needs its bucket",
};

static void sentence(const struct events_record *record, char *out, size_t out_bytes)
{
    uint16_t type = record->type;
    char identity[TEXT_UUID_BYTES];

    text_hex(record->detail.base, u64_min(record->detail.size_bytes, sizeof(struct uuid)), false,
        identity);
    if (type == EVENTS_NODE_JOINED || type == EVENTS_NODE_BACK || type == EVENTS_NODE_RESTARTED)
        SAY("the node runs version %.*s", ADMIN_TEXT(record->detail));
    else if (type == EVENTS_NODE_VERSION)
        SAY("the version changed from %.*s", ADMIN_TEXT(record->detail));
    else if (type == EVENTS_OPERATOR_JOINED)
        SAY("the operator logged in as %s with token %016" PRIx64, identity, record->from);
    else if (type == EVENTS_TOKEN_CREATED)
        SAY("a token for one compute node was created by operator %s", identity);
    else if (type == EVENTS_TRANSACTION_GIVEN_UP)
        SAY("transactions %s after their last check: %" PRIu64 ", for example message %.*s",
            record->from != 0 ? "parked" : "rolled back", record->to, ADMIN_TEXT(record->detail));
    else if (type == EVENTS_TRANSACTION_EXPIRED)
        SAY("parked transactions that expired without a decision: %" PRIu64
            ", for example message %.*s",
            record->to, ADMIN_TEXT(record->detail));
    else if (type == EVENTS_GROUP_FILTERS_DIFFER)
        SAY("the group's consumers poll topic %.*s with %" PRIu64 " different filters",
            ADMIN_TEXT(record->detail), record->to);
    else if (type == EVENTS_GROUP_MESSAGES_LOST)
        SAY("the group of instance %.*s lost %s%" PRIu64
            " unfinished messages of topic %.*s (cause: %s)",
            ADMIN_TEXT(record->instance), record->from % 2 != 0 ? "at most " : "", record->to,
            ADMIN_TEXT(record->detail),
            loss_cause_name((enum loss_cause)u64_min(record->from / 2, LOSS_CAUSES)));
    else if (type == EVENTS_LEADER_CHANGED)
        SAY("the node is the leader in term %" PRIu64, record->to);
    else if (type == EVENTS_CLUSTER_FORMAT)
        SAY("the cluster format changed from %" PRIu64 " to %" PRIu64, record->from, record->to);
    else if (type == EVENTS_COMPUTE_SCALED)
        SAY("the wanted number of compute nodes changed from %" PRIu64 " to %" PRIu64, record->from,
            record->to);
    else if (type == EVENTS_STORAGE_SCALED)
        SAY("the wanted number of storage nodes rose from %" PRIu64 " to %" PRIu64 ", because %.*s",
            record->from, record->to, ADMIN_TEXT(record->detail));
    else if (type == EVENTS_INSTANCE_SCALED)
        SAY("the instance's threshold changed from %" PRIu64 " to %" PRIu64 " TPS", record->from,
            record->to);
    else if (type == EVENTS_INSTANCE_GROWN)
        SAY("the instance grew from %" PRIu64 " to %" PRIu64 " shards", record->from, record->to);
    else if (type == EVENTS_TOPIC_GROWN)
        SAY("the topic of instance %.*s grew from %" PRIu64 " to %" PRIu64 " queues",
            ADMIN_TEXT(record->instance), record->from, record->to);
    else if (type == EVENTS_TOPIC_OPENED)
        SAY("the topic of instance %.*s takes sends in %" PRIu64 " queues instead of %" PRIu64,
            ADMIN_TEXT(record->instance), record->to, record->from);
    else
        SAY("%s", type < ARRAY_COUNT(plain) && plain[type] != NULL ? plain[type] : "");
}

/* What names the object, or is the leader's addition, is not what the operator asked for. */
static bool is_asked(struct bytes pair)
{
    static const char *const left_out[] = { "id=", "uuid=", "name=", "instance=", "access_key=",
        "role=", "key_", "created_ms=", "history=", "node_history=", "number=" };
    const uint8_t *value = (const uint8_t *)memchr(pair.base, '=', pair.size_bytes);
    bool is_zero = true;

    if (value == NULL || (value + 1 < pair.base + pair.size_bytes && value[1] == '('))
        return false;
    for (size_t i = 0; i < ARRAY_COUNT(left_out); i++) {
        size_t size_bytes = strlen(left_out[i]);

        if (pair.size_bytes >= size_bytes && memcmp(pair.base, left_out[i], size_bytes) == 0)
            return false;
    }
    for (value++; value < pair.base + pair.size_bytes; value++)
        is_zero = is_zero && *value == '0';
    return !is_zero;
}

static void describe_access(
    uint64_t change, const struct meta_user *user, char *out, size_t out_bytes)
{
    char text[ACCESS_CHANGE_TEXT_BYTES];

    if (change == ACCESS_CHANGE_NETWORKS) {
        access_networks_format(user->networks, text);
        SAY("from=%s", text[0] != 0 ? text : "none");
    } else if ((change == ACCESS_CHANGE_GRANT || change == ACCESS_CHANGE_REVOKE) &&
               access_rules_are_valid(user->rules)) {
        access_change_format((enum access_change)change, user->rules, text);
        SAY("%s", text);
    } else if (change == ACCESS_CHANGE_REPLACE && access_rules_are_valid(user->rules)) {
        access_change_format(ACCESS_CHANGE_GRANT, user->rules, text);
        SAY("replace all rules with: %s", text[0] != 0 ? text : "none");
    }
}

/* "retention_ms=86400000 max_tps=500": the fields of the command's row that are set. Programs may
 * read this text, so it keeps its numbers. People get that of audit_details.h. */
static void arguments(const struct events_record *record, char *out, size_t out_bytes)
{
    static const char *const marks[] = { "uncordon", "cordon", "drain" };
    struct reader in = { record->detail };
    char text[2 * META_ROW_BYTES_MAX];
    struct meta_row row;

    out[0] = 0;
    if (record->type > ASK_AUDIT_BASE) {
        SAY("%.*s", ADMIN_TEXT(record->detail));
        return;
    }
    if (record->type == META_BUCKET_SET || (record->type == META_USER_UPDATE && record->to != 0)) {
        audit_details_write(record, out, out_bytes);
        return;
    }
    if (record->type == META_USERS_MOVE) {
        SAY("from=%.*s to=%.*s", ADMIN_TEXT(record->subject), ADMIN_TEXT(record->instance));
        return;
    }
    if (record->type == META_STORAGE_REBALANCE)
        SAY("%s", record->to != 0 ? "on" : "off");
    if (record->type == META_TOKEN_CREATE && enrol_role_name((uint8_t)record->from) != NULL)
        SAY("role=%s uses=%" PRIu64, enrol_role_name((uint8_t)record->from), record->to);
    if (record->type == META_API_KEY_CREATE &&
        api_key_role_name((enum cluster_role)(uint8_t)record->from) != NULL)
        SAY("role=%s", api_key_role_name((enum cluster_role)(uint8_t)record->from));
    if (meta_row_decode(&in, &row) != STATUS_OK)
        return;
    if (record->type == META_USER_UPDATE && row.table == META_TABLE_USER) {
        SAY("admin=%d", row.user.is_admin);
        return;
    }
    if (record->type == META_USER_ACCESS && row.table == META_TABLE_USER) {
        describe_access(record->to, &row.user, out, out_bytes);
        return;
    }
    if (record->type == META_NODE_MARK && row.table == META_TABLE_NODE) {
        SAY("%s", api_json_word(marks, ARRAY_COUNT(marks), row.node.mark));
        return;
    }
    if (record->type == META_STORAGE_DRAIN && row.table == META_TABLE_NODE) {
        SAY("%s", !uuid_is_zero(row.node.replaced_by) ? "replace"
                  : row.node.mark != 0                ? "drain"
                                                      : "undrain");
        return;
    }
    if (record->type == META_INSTANCE_UPDATE && row.table == META_TABLE_INSTANCE &&
        (record->to & META_SETS_AUTO_CREATE) != 0 && !row.instance.auto_create_topics)
        SAY("auto_create_topics=0"); /* other fields that are 0 were not asked for */
    if (row.table == META_TABLE_USER && row.user.networks.size_bytes > 0)
        describe_access(ACCESS_CHANGE_NETWORKS, &row.user, out, out_bytes);
    meta_row_text(&row, text, sizeof(text));
    for (const char *at = text; *at != 0; at += strspn(at, " ")) {
        struct bytes pair = bytes_make(at, strcspn(at, " "));
        size_t used = strlen(out);

        at += pair.size_bytes;
        if (!is_asked(pair))
            continue;
        if (bytes_equal_text(pair, "spare_broker=2")) /* META_SPARE_OFF */
            pair = BYTES_LITERAL("spare_broker=0");
        if (bytes_equal_text(pair, "open_routes=2")) /* META_SWITCH_OFF */
            pair = BYTES_LITERAL("open_routes=0");
        (void)text_format(
            out + used, out_bytes - used, "%s%.*s", used == 0 ? "" : " ", ADMIN_TEXT(pair));
    }
}

struct json_value *events_text_json(const struct events_record *record, const char *name)
{
    struct json_value *object = json_make_object();
    char text[TEXT_BYTES];

    api_json_put_id(object, "id", record->key);
    api_json_put_time(object, "at", record->time_ms);
    json_put_u64(object, "index", record->index);
    if (uuid_is_zero(record->caller) && record->user.size_bytes == 0) {
        json_put_text(object, "event", events_name(record->type));
        cluster_json_name(object, "subject", record->subject);
        sentence(record, text, sizeof(text));
        json_put_text(object, "message", text);
        if (record->type >= EVENTS_INSTANCE_GROWN && record->type <= EVENTS_TOPIC_OPENED) {
            cluster_json_name(object, "instance",
                record->type == EVENTS_INSTANCE_GROWN ? record->subject : record->instance);
            json_put_u64(object, "from", record->from);
            json_put_u64(object, "to", record->to);
        }
        return object;
    }
    text_hex(record->caller.bytes, sizeof(record->caller.bytes), false, text);
    json_put_text(object, "operator", uuid_is_zero(record->caller) ? NULL : text);
    json_put_text(object, "operatorName", name);
    cluster_json_name(object, "user", record->user);
    json_put_text(object, "command", events_command_name(record->type));
    cluster_json_name(object, "object", record->subject);
    cluster_json_name(object, "instance", record->instance);
    arguments(record, text, sizeof(text));
    json_put_text(object, "arguments", text);
    json_put_text(object, "outcome",
        record->is_unchanged ? "UNCHANGED" : status_name(status_from_u32(record->status)));
    audit_details_write(record, text, sizeof(text));
    json_put_text(object, "details", text);
    return object;
}

void events_text_line(const struct json_value *record, char out[EVENTS_LINE_BYTES])
{
    const size_t out_bytes = EVENTS_LINE_BYTES;
    const char *at = json_get_text(record, "at", "-");
    const char *object = json_get_text(record, "object", "-");
    const char *instance = json_get_text(record, "instance", object);
    const char *name = json_get_text(record, "operatorName", NULL);
    const char *user = json_get_text(record, "user", NULL);
    bool is_within = strcmp(instance, object) != 0;
    char user_name[NAME_BYTES_MAX + 8];

    if (user != NULL) {
        (void)text_format(user_name, sizeof(user_name), "user:%s", user);
        name = user_name;
    }
    if (json_get(record, "event") != NULL)
        SAY("%s  %-17s  %-12s  %s", at, json_get_text(record, "event", ""),
            json_get_text(record, "subject", "-"), json_get_text(record, "message", ""));
    else
        SAY("%s  %-12.*s  %-9s  %s %s%s%s  %s", at, name != NULL ? NAME_BYTES_MAX : IDENTITY_DIGITS,
            name != NULL ? name : json_get_text(record, "operator", ""),
            json_get_text(record, "outcome", ""), json_get_text(record, "command", ""),
            is_within ? instance : "", is_within ? "/" : "", object,
            json_get_text(record, "details", ""));
    size_t end = strlen(out);
    for (; end > 0 && out[end - 1] == ' '; end--)
        out[end - 1] = 0;
    for (size_t i = 0; i < end; i++) {
        if ((unsigned char)out[i] < ' ' || (unsigned char)out[i] > '~')
            out[i] = '?';
    }
}
