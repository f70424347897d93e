/* See admin_instance_commands.h. */
#include "tools/admin/tenants/admin_instance_commands.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/growth.h"
#include "net/proto/space.h"
#include "tools/admin/admin_file.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/tenants/admin_instance.h"
#include "tools/admin/tenants/admin_removal.h"
#include "tools/admin/tenants/capacity_text.h"
#include "tools/admin/tenants/list_figures.h"
#include "tools/admin/tenants/row_settings.h"

#define FORMER_SHARDS       4u
#define FORMER_REPLICAS     3u
#define FORMER_RETENTION_MS (72ull * 3600 * 1000)

static struct json_value *instance_json(const struct admin_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    const struct meta_instance *instance = &row->instance;

    (void)view;
    json_put_bytes(object, "instance", instance->name);
    api_json_put_id(object, "id", instance->id.value);
    json_put_u64(object, "shards", instance->shard_count);
    json_put_u64(object, "initialShards", meta_instance_initial_shards(instance));
    json_put_u64(object, "replicas", instance->replicas);
    json_put_u64(object, "ackQuorum", instance->ack_quorum);
    json_put_text(
        object, "route", instance->route == META_ROUTE_DIRECT ? "direct" : "access-point");
    json_put_u64(object, "retentionMs", instance->retention_ms);
    json_put_u64(object, "maxDelayMs",
        instance->max_delay_ms != 0 ? instance->max_delay_ms : INSTANCE_DELAY_MS_DEFAULT);
    api_json_put_time(object, "created", instance->created_ms);
    json_put_text(object, "state", instance->is_asleep ? "asleep" : "awake");
    api_json_put_wanted(object, &instance->capacity);
    list_figures_put_count(
        object, "maxStorageBytes", instance->max_storage_bytes != 0, instance->max_storage_bytes);
    json_put_bool(object, "storageFull", instance->is_full);
    json_put_bool(object, "storageReserveUsed", instance->is_reserve_used);
    api_json_put_classic(object, instance);
    return object;
}

const struct admin_kind admin_instance_kind = { "instance", META_TABLE_INSTANCE, false,
    instance_json };
const struct admin_kind admin_instance_any = { "instance", META_TABLE_CLUSTER, false, NULL };

/* ---- create and update ----------------------------------------------------------------------- */

static int wanted_growth(
    struct admin *admin, const struct admin_args *args, struct meta_command *command)
{
    struct meta_instance *instance = &command->row.instance;
    const char *route = admin_args_text(args, "route", "direct");
    const char *consent = admin_args_text(args, "auto-queues", NULL);

    if (strcmp(route, "direct") != 0 && strcmp(route, "access-point") != 0)
        return admin_fail(admin, ADMIN_USAGE, "--route", "use direct or access-point",
            "invalid value \"%s\"", route);
    if (consent != NULL && strcmp(consent, "true") != 0 && strcmp(consent, "false") != 0)
        return admin_fail(admin, ADMIN_USAGE, "--auto-queues", "use true or false",
            "invalid value \"%s\"", consent);
    instance->shard_count = (uint32_t)u64_min(admin_args_number(args, "shards", 0), UINT32_MAX);
    instance->route = strcmp(route, "direct") == 0 ? META_ROUTE_DIRECT : META_ROUTE_ACCESS_POINT;
    if (consent != NULL)
        instance->auto_queues = strcmp(consent, "true") == 0 ? META_SWITCH_ON : META_SWITCH_OFF;
    if (command->type == META_INSTANCE_UPDATE)
        command->position |= (admin_args_has(args, "shards") ? META_SETS_SHARDS : 0) |
                             (admin_args_has(args, "route") ? META_SETS_ROUTE : 0);
    return ADMIN_DONE;
}

/* 0 would be read as "as it is": it becomes a time that is refused. */
static uint64_t max_delay_ms(const struct admin_args *args)
{
    return admin_args_number(args, "max-delay", 1) == 0 ? 1
                                                        : admin_args_number(args, "max-delay", 0);
}

/* Fields that are 0 get the leader's settings. But tidectl 0.12 ignored those settings, so the
 * command that made an instance with its built-in values has to stay a repeat, not a conflict. */
static void keep_former_defaults(const struct meta_instance *found, struct meta_instance *wanted)
{
    if (wanted->shard_count == 0 && meta_instance_initial_shards(found) == FORMER_SHARDS &&
        capacity_mode(&wanted->capacity) == CAPACITY_UNLIMITED)
        wanted->shard_count = FORMER_SHARDS;
    if (wanted->replicas == 0 && found->replicas == FORMER_REPLICAS) {
        wanted->replicas = FORMER_REPLICAS;
        wanted->ack_quorum = found->ack_quorum;
    }
    if (wanted->retention_ms == 0 && found->retention_ms == FORMER_RETENTION_MS)
        wanted->retention_ms = FORMER_RETENTION_MS;
}

static int wanted_classic(
    struct admin *admin, const struct admin_args *args, struct meta_command *command)
{
    struct meta_instance *instance = &command->row.instance;
    const char *name = admin_args_text(args, "broker-name", NULL);
    const char *creates = admin_args_text(args, "auto-create-topics", "false");

    if (name != NULL && (name[0] == 0 || strlen(name) > NAME_BYTES_MAX))
        return admin_fail(admin, ADMIN_USAGE, "--broker-name",
            "to return to the default, give the instance's name",
            "a broker name has 1 to 64 characters");
    if (strcmp(creates, "true") != 0 && strcmp(creates, "false") != 0)
        return admin_fail(admin, ADMIN_USAGE, "--auto-create-topics", "use true or false",
            "invalid value \"%s\"", creates);
    instance->broker_name = name == NULL ? BYTES_NONE : bytes_from_text(name);
    instance->auto_create_topics = strcmp(creates, "true") == 0;
    return row_settings_read_flags(admin, row_settings_instance, args, command);
}

/* A script that predates these flags repeats its create without them, which is no conflict. */
static void keep_classic(
    const struct admin_args *args, const struct meta_instance *found, struct meta_instance *wanted)
{
    if (!admin_args_has(args, "broker-name"))
        wanted->broker_name = found->broker_name;
    if (!admin_args_has(args, "auto-create-topics"))
        wanted->auto_create_topics = found->auto_create_topics;
    if (!admin_args_has(args, "delay-levels"))
        wanted->delay_levels = found->delay_levels;
    if (!admin_args_has(args, "max-pull-messages"))
        wanted->max_pull_messages = found->max_pull_messages;
    if (!admin_args_has(args, "open-routes"))
        wanted->open_routes = found->open_routes;
    if (!admin_args_has(args, "auto-queues"))
        wanted->auto_queues = found->auto_queues;
}

/* This is not an error, because the values are stored for a later change of the mode. */
static void advise_if_unused(
    struct admin *admin, const struct admin_args *args, const struct meta_instance *instance)
{
    bool has_policy = admin_args_has(args, "policy"), has_ratio = admin_args_has(args, "ratio");

    if ((has_policy || has_ratio) && capacity_mode(&instance->capacity) == CAPACITY_UNLIMITED)
        admin_advise(admin,
            "note: mode unlimited is never throttled, so %s no effect until the instance "
            "gets another --mode",
            !has_ratio   ? "--policy has"
            : has_policy ? "--policy and --ratio have"
                         : "--ratio has");
}

static int create(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct meta_command command = { .type = META_INSTANCE_CREATE };
    struct meta_instance *instance = &command.row.instance;
    uint64_t replicas = admin_args_number(args, "replicas", 0);

    ADMIN_TRY(wanted_growth(admin, args, &command));
    if (admin_args_has(args, "replicas") && (replicas < 1 || replicas > REPLICAS_MAX))
        return admin_fail(
            admin, ADMIN_USAGE, "--replicas", "use 1, 2 or 3", "invalid value %" PRIu64, replicas);
    ADMIN_TRY(capacity_text_wanted(admin, args, 0, &instance->capacity));
    ADMIN_TRY(wanted_classic(admin, args, &command));
    ADMIN_TRY(admin_kind_begin(admin, args, &admin_instance_any));
    struct admin_meta *meta = admin->service;
    instance->name = bytes_from_text(args->words[0]);
    instance->replicas = (uint8_t)replicas;
    instance->ack_quorum = replicas == 0 ? 0 : (uint8_t)(replicas / 2 + 1);
    instance->retention_ms = admin_args_number(args, "retention", 0);
    instance->max_storage_bytes = admin_args_number(args, "max-storage", 0);
    instance->max_delay_ms = max_delay_ms(args);
    const struct meta_row *found = admin_view_find(
        &meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, args->words[0]);
    if (found != NULL) {
        keep_former_defaults(&found->instance, instance);
        keep_classic(args, &found->instance, instance);
    }
    ADMIN_TRY(
        admin_kind_change(meta, &admin_instance_kind, &command, args->words[0], "created", out));
    admin_usable_instance(meta, instance);
    char flaw[ADMIN_USABLE_BYTES];
    if (admin->actor != NULL && /* The API has no notes. */
        admin_usable_storage_flaw(&meta->view, instance, (struct uuid){ 0 }, false, flaw))
        json_put_text(*out, "warning", flaw);
    advise_if_unused(admin, args, instance);
    return ADMIN_DONE;
}

/* A limit below what is stored closes the instance for sends within seconds. */
static void advise_if_full(struct admin_meta *meta, const struct meta_instance *instance)
{
    if (admin_meta_view(meta, admin_deadline_ns(meta->admin)) != STATUS_OK)
        return;
    struct admin_instance_stored stored = admin_instance_ask_stored(meta, instance->id);
    if (stored.is_known && stored.bytes > instance->max_storage_bytes)
        admin_advise(meta->admin,
            "note: the instance stores %.1f MiB, which is above this limit, so its sends are "
            "refused. Raise --max-storage, shorten --retention, or delete topics",
            (double)stored.bytes / (double)MIB(1));
}

static void advise_on_growth(struct admin *admin, const struct admin_args *args)
{
    if (admin_args_has(args, "shards"))
        admin_advise(admin,
            "note: existing queues stay in their shards. New topics use new shards, and so do "
            "the queues of `tidectl topic update NAME --queues N`");
    if (admin_args_has(args, "route"))
        admin_advise(
            admin, "note: clients follow the route after their next route update, usually in 30 s");
    if (strcmp(admin_args_text(args, "auto-queues", ""), "true") == 0)
        admin_advise(admin,
            "note: the server cannot see whether a classic producer chooses its queue by a "
            "key. Leave such a topic out with `tidectl topic update NAME --growth never`");
}

struct json_value *admin_instance_unknown_topics(const struct admin_view *view, const char *name)
{
    const struct meta_row *found =
        admin_view_find(view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, name);
    struct json_value *names = json_make_array();

    if (found == NULL || found->instance.auto_queues == META_SWITCH_ON ||
        admin_view_format(view) < FORMAT_GROWTH)
        return names;
    struct meta_instance instance = found->instance;
    instance.auto_queues = META_SWITCH_ON;
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_TOPIC, instance.id) {
        struct meta_topic topic = row->topic;

        /* A mirror and a drain only postpone the growth. */
        topic.mirror = META_MIRROR_NONE;
        topic.write_queue_count = 0;
        if (topic.growth == META_GROWTH_UNSET && growth_has_consent(&topic, &instance))
            json_append_bytes(names, topic.name);
    }
    return names;
}

static int wanted_update(
    struct admin *admin, const struct admin_args *args, struct meta_command *command)
{
    struct meta_instance *instance = &command->row.instance;

    instance->retention_ms = admin_args_number(args, "retention", 0);
    instance->max_storage_bytes = admin_args_number(args, "max-storage", 0);
    instance->max_delay_ms = max_delay_ms(args);
    if (admin_args_number(args, "max-storage", 1) == 0)
        instance->max_storage_bytes = SPACE_LIMIT_DEFAULT;
    if (admin_args_number(args, "retention", 1) == 0) /* it would be read as "as it is" */
        return admin_fail(
            admin, ADMIN_USAGE, "--retention", NULL, "the retention must be at least one minute");
    if (!row_settings_has_any(admin, args))
        return admin_fail(admin, ADMIN_USAGE, "instance",
            "tidectl instance update NAME --retention 24h", "give at least one setting to change");
    ADMIN_TRY(capacity_text_wanted(admin, args, CAPACITY_TPS_NONE, &instance->capacity));
    instance->name = bytes_from_text(args->words[0]);
    command->position = admin_args_has(args, "auto-create-topics") ? META_SETS_AUTO_CREATE : 0;
    ADMIN_TRY(wanted_classic(admin, args, command));
    return wanted_growth(admin, args, command);
}

static int update(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct meta_command command = { .type = META_INSTANCE_UPDATE };
    struct admin_removal sum = { 0 };

    ADMIN_TRY(wanted_update(admin, args, &command));
    ADMIN_TRY(admin_kind_begin(admin, args, &admin_instance_kind));
    struct admin_meta *meta = admin->service;
    uint64_t wanted_ms = command.row.instance.retention_ms;
    if (meta->instance.is_asleep && command.row.instance.shard_count > meta->instance.shard_count &&
        admin_view_format(&meta->view) >= FORMAT_GROWTH) /* only an instance that is awake grows */
        ADMIN_TRY(admin_meta_report(admin,
            admin_instance_wake(meta, meta->instance.id, admin_deadline_ns(admin)), "instance",
            ""));
    ADMIN_TRY(
        admin_kind_change(meta, &admin_instance_kind, &command, args->words[0], "updated", out));
    if (wanted_ms != 0 && wanted_ms < meta->instance.retention_ms) {
        if (admin->is_dry_run)
            admin_removal_add_instance(admin, wanted_ms, &sum);
        admin_removal_put_shrinking(
            admin, &sum, "retention", meta->instance.retention_ms, wanted_ms, *out);
    }
    if (admin->is_dry_run)
        return ADMIN_DONE;
    advise_if_unused(admin, args, &command.row.instance);
    advise_on_growth(admin, args);
    if (admin_args_number(args, "max-storage", 0) != 0)
        advise_if_full(meta, &command.row.instance);
    return ADMIN_DONE;
}

/* ---- show and delete ------------------------------------------------------------------------- */

static int show(struct admin *admin, UNUSED const struct admin_args *args, struct json_value **out)
{
    const struct meta_row row = { .instance = admin->service->instance };
    struct admin_instance_stored stored =
        admin_instance_ask_stored(admin->service, row.instance.id);

    *out = instance_json(&admin->service->view, &row);
    list_figures_put_count(*out, "storedBytes", stored.is_known, stored.bytes);
    list_figures_put_count(*out, "storageLimitBytes", stored.limit_bytes != 0, stored.limit_bytes);
    list_figures_put_count(*out, "deletedBytes", stored.is_known, stored.deleted_bytes);
    return ADMIN_DONE;
}

static void put_row_count(const struct admin_meta *meta, enum meta_table table,
    struct json_value *object, const char *key)
{
    unsigned count = 0;

    ADMIN_VIEW_EACH_OF (row, &meta->view, table, meta->instance.id)
        count++;
    json_put_u64(object, key, count);
}

/* The command has the id, so it cannot delete a newer instance of that name. */
static int remove_one(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct admin_meta *meta = admin->service;
    const struct meta_command command = { .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = meta->instance.id, .name = meta->instance.name } } };
    bool must_be_empty = admin_args_has(args, "if-empty");
    struct admin_removal sum = { 0 };
    char what[NAME_BYTES_MAX + 32];

    ASSERT(bytes_equal_text(meta->instance.name, args->words[0]));
    (void)text_format(what, sizeof(what), "instance %s", args->words[0]);
    if (admin->is_dry_run || must_be_empty)
        admin_removal_add_instance(admin, 0, &sum);
    if (must_be_empty)
        ADMIN_TRY(admin_removal_check_none(admin, &sum, what));
    struct json_value *object = json_make_object();
    json_put_bytes(object, "instance", meta->instance.name);
    api_json_put_id(object, "id", meta->instance.id.value);
    put_row_count(meta, META_TABLE_USER, object, "users");
    put_row_count(meta, META_TABLE_TOPIC, object, "topics");
    put_row_count(meta, META_TABLE_GROUP, object, "groups");
    put_row_count(meta, META_TABLE_SHARD, object, "shards");
    json_put_text(object, "outcome", admin->is_dry_run ? "would be deleted" : "deleted");
    int code = admin_meta_submit(meta, &command, admin_deadline_ns(admin), what);
    (void)text_format(what, sizeof(what), "messages of instance %s", args->words[0]);
    if (admin->is_dry_run)
        admin_removal_put_deletion(admin, &sum, what, object);
    if (code == ADMIN_DONE)
        *out = object;
    else
        json_release(object);
    return code;
}

/* ---- endpoints ------------------------------------------------------------------------------- */

/* Any compute node takes any instance's requests, so these are the addresses of all that serve.
 * Nodes behind one access point advertise the same one. */
static struct json_value *endpoints_json(const struct admin_view *view)
{
    struct json_value *array = json_make_array();

    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        bool is_new = row->node.role == META_ROLE_COMPUTE && row->node.state == META_NODE_ACTIVE;

        for (size_t i = 0; i < json_count(array) && is_new; i++)
            is_new = !bytes_equal_text(row->node.advertise, json_at_text(array, i, ""));
        if (is_new)
            json_append_bytes(array, row->node.advertise);
    }
    return array;
}

static int endpoints(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct admin_meta *meta = admin->service;
    char ca_path[ADMIN_PATH_BYTES + 16], *ca;
    size_t ca_bytes;

    (void)text_format(ca_path, sizeof(ca_path), "%s/ca.pem", meta->context.tls);
    enum status status = admin_file_load(admin, ca_path, &ca, &ca_bytes);
    if (status != STATUS_OK)
        return admin_fail(admin, ADMIN_FAILED, ca_path, NULL, "%s", status_text(status));
    *out = json_make_object();
    json_put_text(*out, "instance", args->words[0]);
    json_put_bytes(*out, "region", admin_view_region(&meta->view));
    json_put(*out, "endpoints", endpoints_json(&meta->view));
    json_put_bytes(*out, "ca", bytes_make(ca, ca_bytes));
    mem_free(admin->mem, ca);
    if (json_count(json_get(*out, "endpoints")) == 0)
        admin_note(admin, "note: there are no endpoints, because no compute node is serving");
    return ADMIN_DONE;
}

/* ---- commands -------------------------------------------------------------------------------- */

/* The flags that `create` and `update` share. Only the help of --spare-broker differs. */
/* clang-format off */
#define SETTING_FLAGS(spare_help) \
    ADMIN_FLAG(SIZE, "max-storage", "SIZE", "storage limit, above which sends are refused; 0 " \
        "means the default: half of the cluster's space if other instances store data", .is_http = true), \
    ADMIN_FLAG(DURATION, "max-delay", "TIME", "longest delay of a DELAY message (default: 40d)", .is_http = true), \
    ADMIN_FLAG(TEXT, "broker-name", "NAME", \
        "broker name that classic clients see (default: the instance's name)", .is_http = true), \
    ADMIN_FLAG(TEXT, "auto-create-topics", "BOOL", \
        "true: a classic client's send creates a missing topic (default: false)", \
        .choices = "true|false", .is_http = true), \
    ADMIN_FLAG(TEXT, "spare-broker", "BOOL", spare_help, .choices = "true|false", .is_http = true), \
    ADMIN_FLAG(TEXT, "delay-levels", "LIST", "delays of the levels that classic messages and " \
        "retries use, such as 1s,30s,5m,1d; default means Apache's 18 levels", .is_http = true), \
    ADMIN_FLAG(TEXT, "max-pull-messages", "N", \
        "most messages that a classic pull returns, 1 to 1024 (default: 32)", .is_http = true), \
    ADMIN_FLAG(TEXT, "open-routes", "BOOL", "true: classic route queries need no credentials, " \
        "as Go's pull consumer requires (default: false)", .choices = "true|false", .is_http = true), \
    ADMIN_FLAG(TEXT, "auto-queues", "BOOL", "true: topics get more queues under load, also for " \
        "classic producers, unless a consumer depends on their number (default: false)", \
        .choices = "true|false", .is_http = true), \
    CAPACITY_TEXT_FLAGS
/* clang-format on */

static const struct admin_flag flags[] = {
    ADMIN_FLAG(NUMBER, "shards", "N",
        "initial number of shards (default: 4, from the setting default-shards; "
        "with a quota, 4 to 16)",
        .is_positive = true, .is_http = true),
    ADMIN_FLAG(NUMBER, "replicas", "N",
        "number of copies of the data, 1 to 3 (default: 3, from the setting default-replicas)",
        .is_http = true),
    ADMIN_FLAG(TEXT, "route", "KIND",
        "direct (default): clients connect to each compute node; access-point: only to their "
        "endpoint, such as a load balancer",
        .choices = "direct|access-point", .is_http = true),
    ADMIN_FLAG(DURATION, "retention", "TIME",
        "how long messages are kept (default: 72h, from the setting default-retention)",
        .is_positive = true, .is_http = true),
    SETTING_FLAGS(
        "true: classic producers can retry at a second broker (default: true; false in a local "
        "cluster that was started with one compute node and without --elastic)"),
    { 0 },
};

static const struct admin_flag update_flags[] = {
    ADMIN_FLAG(NUMBER, "shards", "N",
        "new number of shards, which can only grow, up to the setting max-shards",
        .is_positive = true, .is_http = true),
    ADMIN_FLAG(TEXT, "route", "KIND",
        "direct: clients connect to each compute node; access-point: only to their "
        "endpoint, such as a load balancer",
        .choices = "direct|access-point", .is_http = true),
    ADMIN_FLAG(DURATION, "retention", "TIME", "how long messages are kept", .is_http = true),
    SETTING_FLAGS(
        "true: classic producers can retry at a second broker; false: they have only one; a change "
        "doubles or halves their list of queues"),
    { 0 },
};

static const struct admin_flag delete_flags[] = { ADMIN_FLAG_IF_EMPTY, { 0 } };

const struct admin_command admin_instance_create = ADMIN_COMMAND("instance", "create",
    "NAME [--mode M] [--shards N] [--replicas N]", "Create an instance (a tenant)",
    "tidectl instance create shop --replicas 1", flags, 1, 1, .run = create);
const struct admin_command admin_instance_update =
    ADMIN_COMMAND("instance", "update", "NAME [--retention TIME] [--mode M] [--reserved TPS]",
        "Change an instance's quota, retention, shards or limits",
        "tidectl instance update shop --retention 24h", update_flags, 1, 1, .run = update);
const struct admin_command admin_instance_list =
    ADMIN_COMMAND("instance", "list", "[PATTERN]", "List the instances", "tidectl instance list",
        NULL, 0, 1, .kind = &admin_instance_kind, .is_view = true, .run = admin_kind_list);
const struct admin_command admin_instance_show = ADMIN_COMMAND("instance", "show", "NAME",
    "Show an instance's settings, state and storage use", "tidectl instance show default -o json",
    NULL, 1, 1, .kind = &admin_instance_kind, .is_view = true, .run = show);
const struct admin_command admin_instance_delete = ADMIN_COMMAND("instance", "delete",
    "NAME [--dry-run] [--yes]", "Delete an instance with its users, topics, groups and messages",
    "tidectl instance delete shop --dry-run", delete_flags, 1, 1, .kind = &admin_instance_kind,
    .run = remove_one);
const struct admin_command admin_instance_endpoints = ADMIN_COMMAND("instance", "endpoints", "NAME",
    "Show the endpoints and the CA certificate that clients need",
    "tidectl instance endpoints default -o json", NULL, 1, 1, .kind = &admin_instance_kind,
    .is_view = true, .run = endpoints);
