/* See command.h. */
#include "meta/state/command.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/elastic/core/elastic.h"
#include "meta/state/rules/name_rule.h"
#include "net/proto/backup.h"
#include "net/proto/group_defaults.h"

/* What the columns of meta_command.def say. */
#define ROLE(role) (1u << (role))
#define OPERATOR   ROLE(TLS_ROLE_OPERATOR)
#define COMPUTE    ROLE(TLS_ROLE_COMPUTE)
#define STORAGE    ROLE(TLS_ROLE_STORAGE)
#define META       ROLE(TLS_ROLE_META)
#define CONSOLE    (1u << 31) /* a voter that names an actor */
#define LEADER     0u /* nobody over the wire */
#define OF_OWNER   1u
#define WAITS      2u
#define GROWS      4u

#define META_TABLE_NONE ((enum meta_table)0)
#define ACCESS_DIGITS   20
#define SECRET_DIGITS   40

struct fill {
    struct env *env;
    const struct command_defaults *defaults;
    struct meta_command *command;
    struct command_scratch *scratch;
};

struct rule {
    uint32_t callers;
    enum meta_table table; /* the row it must carry */
    uint32_t traits;
    void (*fill)(const struct fill *fill); /* NULL: no such command */
};

static uint8_t role_of(enum tls_role role)
{
    if (role == TLS_ROLE_META)
        return META_ROLE_META;
    if (role == TLS_ROLE_STORAGE)
        return META_ROLE_STORAGE;
    return role == TLS_ROLE_COMPUTE ? META_ROLE_COMPUTE : 0;
}

bool command_speaks_for(const struct tls_peer *peer, struct uuid node)
{
    return peer->role == TLS_ROLE_NONE ||
           memcmp(node.bytes, peer->node_uuid, sizeof(node.bytes)) == 0;
}

/* The certificate says who asks. */
static enum status check_caller(const struct tls_peer *peer, const struct rule *rule,
    const struct meta_command *command, const char **why)
{
    if (peer->role == TLS_ROLE_NONE)
        return STATUS_OK;
    bool has_actor = command->actor.size_bytes > 0;
    if (has_actor && peer->role != TLS_ROLE_META) {
        *why = "only a metadata node may name the user of a command";
        return STATUS_DENIED;
    }
    if ((rule->callers & (has_actor ? CONSOLE : ROLE(peer->role))) == 0) {
        *why = "the certificate's role may not run this command";
        return STATUS_DENIED;
    }
    if (meta_actor_is_tenant(command->actor) &&
        (command->type == META_INSTANCE_CREATE || command->type == META_INSTANCE_DELETE)) {
        *why = "a tenant may not create or delete an instance";
        return STATUS_DENIED;
    }
    if ((rule->traits & OF_OWNER) != 0 && !command_speaks_for(peer, command->owner.node)) {
        *why = "the certificate does not belong to the owner";
        return STATUS_DENIED;
    }
    if (command->type == META_SEGMENT_COPIED &&
        !command_speaks_for(peer, command->row.segment.incoming)) {
        *why = "the certificate does not belong to the incoming node";
        return STATUS_DENIED;
    }
    if (rule->table == META_TABLE_NODE && peer->role != TLS_ROLE_OPERATOR &&
        (command->row.node.role != role_of(peer->role) ||
            !command_speaks_for(peer, command->row.node.uuid))) {
        *why = "the certificate belongs to another node";
        return STATUS_DENIED;
    }
    return STATUS_OK;
}

static enum status check_region(
    const char *regions, struct bytes region, struct command_scratch *scratch, const char **why)
{
    const char *known = regions == NULL ? "" : regions;

    for (const char *at = known + strspn(known, ", "); *at != 0; at += strspn(at, ", ")) {
        size_t size_bytes = strcspn(at, ", ");

        if (bytes_equal(bytes_make(at, size_bytes), region))
            return STATUS_OK;
        at += size_bytes;
    }
    (void)text_format(scratch->why, sizeof(scratch->why),
        "no such region; the metadata node's setting `regions` has: %s", known);
    *why = scratch->why;
    return STATUS_INVALID;
}

/* Letters and digits, drawn evenly. */
static struct bytes draw_key(struct env *env, char *out, size_t digits)
{
    static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    const size_t count = sizeof(alphabet) - 1;

    ASSERT(digits < COMMAND_KEY_BYTES_MAX);
    for (size_t i = 0; i < digits;) {
        uint8_t byte;

        env_secret(env, &byte, sizeof(byte));
        if (byte < count * (256 / count))
            out[i++] = alphabet[byte % count];
    }
    out[digits] = 0;
    return bytes_make(out, digits);
}

void command_draw_secrets(
    struct env *env, struct meta_row *row, char scratch[COMMAND_KEY_BYTES_MAX])
{
    meta_row_hide_secrets(row);
    if (row->table == META_TABLE_USER) {
        row->user.secret_key = draw_key(env, scratch, SECRET_DIGITS);
        return;
    }
    ASSERT(row->table == META_TABLE_INSTANCE);
    row->instance.receipt_keys[0].id = 1;
    env_secret(env, row->instance.receipt_keys[0].key, sizeof(row->instance.receipt_keys[0].key));
}

/* ---- filling in: a function for each word in the last column of the table -------------------- */

static void fill_nothing(UNUSED const struct fill *fill)
{
}

static void fill_user(const struct fill *fill)
{
    struct meta_user *user = &fill->command->row.user;

    if (user->access_key.size_bytes == 0 && fill->command->type == META_USER_CREATE)
        user->access_key = draw_key(fill->env, fill->scratch->access_key, ACCESS_DIGITS);
    if (user->secret_key.size_bytes == 0)
        command_draw_secrets(fill->env, &fill->command->row, fill->scratch->secret_key);
}

static void fill_rules(const struct fill *fill)
{
    fill->command->rules = fill->defaults->rules;
    if (fill->command->type == META_INSTANCE_UPDATE &&
        (fill->command->position & META_SETS_SHARDS) != 0)
        fill->command->epoch = fill->defaults->shard_count_max;
}

/* An instance with a quota gets the shards that its maximum needs, because growth takes time. */
static uint32_t shard_count_for(
    const struct command_defaults *defaults, const struct capacity *wanted)
{
    struct capacity capacity = { 0 };
    char why[ELASTIC_WHY_BYTES];

    if (!elastic_specify(&defaults->rules, wanted, &capacity, why) || capacity.threshold == 0)
        return defaults->shard_count;
    return elastic_shard_count(&capacity, defaults->node_tps);
}

static void fill_instance(const struct fill *fill)
{
    const struct command_defaults *defaults = fill->defaults;
    struct meta_instance *instance = &fill->command->row.instance;

    fill_rules(fill);
    if (instance->shard_count == 0)
        instance->shard_count = shard_count_for(defaults, &instance->capacity);
    if (instance->replicas == 0) {
        instance->replicas = defaults->replicas;
        if (instance->ack_quorum == 0)
            instance->ack_quorum = defaults->ack_quorum;
    }
    if (instance->ack_quorum == 0)
        instance->ack_quorum = (uint8_t)(instance->replicas / 2 + 1);
    if (instance->retention_ms == 0)
        instance->retention_ms = defaults->retention_ms;
    const struct meta_receipt_key restored = instance->receipt_keys[1];
    command_draw_secrets(fill->env, &fill->command->row, fill->scratch->secret_key);
    if (fill->command->type == META_RESTORE_INSTANCE && restored.id == BACKUP_KEY_ID &&
        !BUG(fill->env, recall_key_not_restored))
        instance->receipt_keys[1] = restored;
}

static void fill_topic(const struct fill *fill)
{
    struct meta_topic *topic = &fill->command->row.topic;

    if (topic->type == 0)
        topic->type = META_TOPIC_NORMAL;
    if (topic->permission == 0)
        topic->permission = META_PERM_READ_WRITE;
    if (topic->queue_count == 0 && topic->growth == META_GROWTH_UNSET)
        topic->growth = META_GROWTH_DEFAULT;
    if (topic->queue_count == 0)
        topic->queue_count = fill->defaults->queue_count;
}

static void fill_group(const struct fill *fill)
{
    struct meta_group *group = &fill->command->row.group;

    if (group->max_attempts == 0)
        group->max_attempts = GROUP_ATTEMPTS_DEFAULT;
    if (group->max_renew_ms == 0)
        group->max_renew_ms = GROUP_RENEW_MS_DEFAULT;
}

static const struct rule rules[] = {
#define META_COMMAND(number, NAME, name, since, callers, table, traits, fill)                      \
    [number] = { (callers), META_TABLE_##table, (traits), fill_##fill },
#include "net/proto/meta_command.def"
#undef META_COMMAND
};

static const struct rule *rule_of(enum meta_command_type type)
{
    return (unsigned)type < ARRAY_COUNT(rules) && rules[type].fill != NULL ? &rules[type] : NULL;
}

enum status command_prepare(struct env *env, const struct tls_peer *peer, bool is_leader_own,
    const struct command_defaults *defaults, struct meta_command *command,
    struct command_scratch *scratch, const char **why)
{
    *why = "";
    const struct rule *rule = rule_of(command->type);
    if (rule == NULL) {
        *why = "unknown command";
        return STATUS_UNSUPPORTED;
    }
    if (!is_leader_own) {
        if (rule->callers == LEADER) {
            *why = "only the leader issues this command";
            return STATUS_DENIED;
        }
        TRY(check_caller(peer, rule, command, why));
    }
    if (command->row.table != rule->table) {
        *why = "the command carries no row of its kind";
        return STATUS_INVALID;
    }
    if (command->type == META_CLUSTER_REGION)
        TRY(check_region(defaults->regions, command->row.cluster.region, scratch, why));
    command->row.deleted = false;
    command->rules = (struct capacity_rules){ 0 };
    const struct fill fill = { env, defaults, command, scratch };
    rule->fill(&fill);
    return STATUS_OK;
}

/* Returns true if the command creates a topic or group whose name only FORMAT_CLASSIC allows. The
 * state machine would refuse it too, but without a word about the upgrade. */
static bool creates_classic_name(const struct meta_command *command)
{
    const char *(*rule)(struct bytes name, uint32_t format) =
        command->row.table == META_TABLE_TOPIC ? name_rule_topic : name_rule_group;

    if (command->type != META_TOPIC_CREATE && command->type != META_TOPIC_ENSURE &&
        command->type != META_GROUP_CREATE && command->type != META_GROUP_ENSURE)
        return false;
    struct bytes name = meta_row_name(&command->row);
    return rule(name, FORMAT_CLASSIC) == NULL && rule(name, FORMAT_CLASSIC - 1) != NULL;
}

enum status command_fit(uint32_t cluster_format, struct meta_command *command,
    struct command_scratch *scratch, const char **why)
{
    if (command->type == META_NODE_REGISTER) {
        uint32_t format = u32_max(command->row.node.format, FORMAT_FIRST);

        if (format < cluster_format) {
            (void)text_format(scratch->why, sizeof(scratch->why),
                "the cluster has moved on to format %u and this version reads up to %u: start a"
                " later version of TideMQ here",
                cluster_format, format);
            *why = scratch->why;
            return STATUS_VERSION;
        }
    }
    if (command->row.table == META_TABLE_NODE) /* says what it reads before it knows the cluster */
        meta_row_limit(&command->row, cluster_format);
    if (cluster_format < 7) /* what asks for no capacity needs none */
        command->rules = (struct capacity_rules){ 0 };
    /* Before FORMAT_GROWTH all topics are fixed, and a plain creation has to work. */
    if (cluster_format < FORMAT_GROWTH && command->type == META_TOPIC_CREATE &&
        command->row.topic.growth <= META_GROWTH_DEFAULT)
        command->row.topic.growth = META_GROWTH_UNSET;
    uint32_t format = meta_command_format(command);
    if (creates_classic_name(command))
        format = u32_max(format, FORMAT_CLASSIC);
    if (format <= cluster_format || command->type == META_CLUSTER_RAISE ||
        command->type == META_CLUSTER_FINALIZE)
        return STATUS_OK;
    (void)text_format(scratch->why, sizeof(scratch->why),
        "this needs format %u and the cluster is at %u: upgrade every node, then run"
        " `tidectl cluster upgrade finalize`",
        format, cluster_format);
    *why = scratch->why;
    return STATUS_VERSION;
}

bool command_waits_for_nodes(enum meta_command_type type)
{
    return rule_of(type) != NULL && (rules[type].traits & WAITS) != 0;
}

bool command_grows(enum meta_command_type type)
{
    return rule_of(type) != NULL && (rules[type].traits & GROWS) != 0;
}
