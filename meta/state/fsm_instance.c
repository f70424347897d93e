/* Instances and the shards that come with them. */
#include "meta/elastic/core/elastic.h"
#include "meta/state/fsm_call.h"
#include "meta/state/rules/name_rule.h"
#include "meta/state/growth/fsm_growth.h"
#include "meta/state/store/store_instance.h"
#include "net/proto/space.h"
#include "net/proto/sleep.h"
#include "net/proto/delay_levels.h"
#include "net/proto/spare_broker.h"

static bool has_same_tuning(const struct meta_instance *a, const struct meta_instance *b)
{
    return bytes_equal(a->delay_levels, b->delay_levels) &&
           a->max_pull_messages == b->max_pull_messages && a->open_routes == b->open_routes &&
           a->auto_queues == b->auto_queues;
}

static bool has_same_settings(const struct meta_instance *a, const struct meta_instance *b)
{
    return (a->shard_count == b->shard_count || a->initial_shard_count == b->shard_count) &&
           a->replicas == b->replicas && a->ack_quorum == b->ack_quorum && a->route == b->route &&
           a->retention_ms == b->retention_ms && a->max_storage_bytes == b->max_storage_bytes &&
           bytes_equal(a->broker_name, b->broker_name) &&
           a->auto_create_topics == b->auto_create_topics && a->max_delay_ms == b->max_delay_ms &&
           (b->spare_broker == META_SPARE_UNSET || a->spare_broker == b->spare_broker) &&
           has_same_tuning(a, b) && elastic_is_same(&a->capacity, &b->capacity);
}

static void add_without_secrets(struct fsm_call *call, struct meta_row row)
{
    meta_row_hide_secrets(&row);
    fsm_call_add(call, &row);
}

/* What is asked for goes into `instance`, and into its history, which is in `buffer` then. */
static MUST_USE enum status specify(
    struct fsm_call *call, struct meta_instance *instance, uint8_t *buffer)
{
    const struct meta_command *command = call->command;
    const struct capacity before = instance->capacity;
    static const struct capacity_rules published = CAPACITY_RULES_PUBLISHED;
    const struct capacity_rules *rules =
        command->rules.unit_bytes != 0 ? &command->rules : &published;
    char why[ELASTIC_WHY_BYTES];

    if (!elastic_specify(rules, &command->row.instance.capacity, &instance->capacity, why))
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    const struct capacity_change change = { .at_ms = command->time_ms,
        .from = before.threshold,
        .to = instance->capacity.threshold,
        .reason = command->type == META_INSTANCE_UPDATE ? CAPACITY_UPDATED : CAPACITY_CREATED };
    if (instance->capacity.revision != before.revision && (change.from != 0 || change.to != 0))
        instance->history = capacity_history_add(instance->history, &change, buffer);
    return STATUS_OK;
}

static MUST_USE enum status limit_storage(struct fsm_call *call, struct meta_instance *instance)
{
    uint64_t wanted = call->command->row.instance.max_storage_bytes;

    if (wanted != 0 && wanted < SPACE_LIMIT_BYTES_MIN)
        return fsm_call_refuse(call, STATUS_INVALID, "a limit on storage is 1MiB or more");
    if (wanted == SPACE_LIMIT_DEFAULT || call->command->type == META_INSTANCE_CREATE)
        instance->has_default_limit = call->format >= SPACE_FORMAT;
    if (wanted != 0)
        instance->max_storage_bytes = wanted == SPACE_LIMIT_DEFAULT ? 0 : wanted;
    return STATUS_OK;
}

/* The default is stored as 0, however it was said. */
static MUST_USE enum status limit_delay(struct fsm_call *call, struct meta_instance *instance)
{
    uint64_t wanted = call->command->row.instance.max_delay_ms;

    if (wanted == 0)
        return STATUS_OK;
    if (wanted < INSTANCE_DELAY_MS_MIN || wanted > INSTANCE_DELAY_MS_MAX)
        return fsm_call_refuse(call, STATUS_INVALID, "a limit on delays is from 1s to 3650d");
    instance->max_delay_ms = wanted == INSTANCE_DELAY_MS_DEFAULT ? 0 : wanted;
    return STATUS_OK;
}

/* The default, which is the instance's name, is stored as empty. */
static MUST_USE enum status name_broker(struct fsm_call *call, struct meta_instance *instance)
{
    struct bytes wanted = call->command->row.instance.broker_name;

    if (wanted.size_bytes == 0)
        return STATUS_OK;
    const char *why = name_rule_broker(wanted);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    instance->broker_name = bytes_equal(wanted, instance->name) ? BYTES_NONE : wanted;
    return STATUS_OK;
}

/* Applies the settings that Apache's broker has too. A default is stored as 0 or as empty. */
static MUST_USE enum status tune(struct fsm_call *call, struct meta_instance *instance)
{
    const struct meta_instance *wanted = &call->command->row.instance;
    char text[DELAY_LEVELS_TEXT_BYTES], why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    if (wanted->max_pull_messages > PULL_MESSAGES_MAX)
        return fsm_call_refuse(
            call, STATUS_INVALID, "the limit of a pull is 1 to %u messages", PULL_MESSAGES_MAX);
    if (wanted->max_pull_messages != 0)
        instance->max_pull_messages =
            wanted->max_pull_messages == PULL_MESSAGES_DEFAULT ? 0 : wanted->max_pull_messages;
    if (wanted->delay_levels.size_bytes == 0)
        return STATUS_OK;
    if (!delay_levels_parse(wanted->delay_levels, &levels, why))
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    delay_levels_format(&levels, ',', text);
    instance->delay_levels = BYTES_NONE;
    if (strcmp(text, DELAY_LEVELS_DEFAULT) == 0)
        return STATUS_OK;
    instance->delay_levels = arena_copy(call->arena, bytes_from_text(text));
    ASSERT(instance->delay_levels.base != NULL);
    return STATUS_OK;
}

/* Otherwise a send with that level would be refused, long after the setting was accepted. */
static MUST_USE enum status check_levels(
    struct fsm_call *call, const struct meta_instance *instance)
{
    uint64_t max_ms =
        instance->max_delay_ms != 0 ? instance->max_delay_ms : INSTANCE_DELAY_MS_DEFAULT;
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    if (!delay_levels_parse(instance->delay_levels, &levels, why) ||
        delay_levels_longest_ms(&levels) <= max_ms)
        return STATUS_OK;
    return fsm_call_refuse(call, STATUS_INVALID,
        "a delay level of %llu s is longer than the instance's longest delay of %llu s "
        "(--max-delay)",
        (unsigned long long)(delay_levels_longest_ms(&levels) / 1000),
        (unsigned long long)(max_ms / 1000));
}

enum status fsm_instance_set_classic(struct fsm_call *call, struct meta_instance *instance)
{
    TRY(tune(call, instance));
    return check_levels(call, instance);
}

static void set_switch(uint8_t *stored, uint8_t wanted)
{
    if (wanted != META_SWITCH_UNSET)
        *stored = wanted == META_SWITCH_ON ? META_SWITCH_ON : META_SWITCH_UNSET;
}

static void set_switches(const struct fsm_call *call, struct meta_instance *instance)
{
    set_switch(&instance->open_routes, call->command->row.instance.open_routes);
    set_switch(&instance->auto_queues, call->command->row.instance.auto_queues);
}

enum status fsm_instance_new(struct fsm_call *call, struct meta_row *row, uint8_t *history)
{
    const char *why;

    if (row->table != META_TABLE_INSTANCE)
        return fsm_call_refuse(call, STATUS_INVALID, "an instance's settings are missing");
    why = name_rule_instance(row->instance.name);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    if (row->instance.shard_count < 1 || row->instance.shard_count > SHARDS_PER_INSTANCE_MAX)
        return fsm_call_refuse(
            call, STATUS_INVALID, "an instance has 1 to %d shards", SHARDS_PER_INSTANCE_MAX);
    if (row->instance.replicas < 1 || row->instance.ack_quorum < 1 ||
        row->instance.ack_quorum > row->instance.replicas ||
        row->instance.ack_quorum * 2 <= row->instance.replicas)
        return fsm_call_refuse(call, STATUS_INVALID,
            "an instance has 1 to %d replicas and a majority of them as its quorum", REPLICAS_MAX);
    row->instance.capacity = (struct capacity){ 0 };
    row->instance.history = BYTES_NONE;
    row->instance.is_full = row->instance.is_reserve_used = false;
    row->instance.full_bytes = row->instance.purged_bytes = 0;
    row->instance.is_asleep = row->instance.has_deletion = false;
    row->instance.asleep_at_ms = 0;
    TRY(specify(call, &row->instance, history));
    TRY(limit_delay(call, &row->instance));
    TRY(name_broker(call, &row->instance));
    TRY(fsm_instance_set_classic(call, &row->instance));
    set_switches(call, &row->instance);
    return limit_storage(call, &row->instance);
}

enum status fsm_instance_create(struct fsm_call *call)
{
    struct meta_row row = call->command->row;
    struct meta_row before;
    uint8_t history[CAPACITY_HISTORY_BYTES];

    TRY(fsm_instance_new(call, &row, history));
    enum status status =
        store_find(call->store, call->arena, META_TABLE_INSTANCE, 0, row.instance.name, &before);
    if (status == STATUS_OK) {
        bool is_same = has_same_settings(&before.instance, &row.instance);

        add_without_secrets(call, before);
        if (!is_same)
            return fsm_call_refuse(call, STATUS_CONFLICT,
                "instance %.*s is there with other settings", FSM_NAME(before.instance.name));
        return fsm_call_unchanged(call, NULL);
    }
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(fsm_restore_check_none(call));
    TRY(store_count(call->store, BYTES_LITERAL("instance"), 1, &row.instance.id.value));
    row.instance.created_ms = call->command->time_ms;
    row.instance.grown_ms = row.instance.initial_shard_count = 0;
    if (row.instance.spare_broker == META_SPARE_UNSET && call->format >= FORMAT_CLIENTS)
        row.instance.spare_broker = META_SPARE_ON;
    TRY(fsm_call_put(call, &row));
    return fsm_growth_make_shards(call, &row.instance, 0);
}

static bool sets(const struct fsm_call *call, uint64_t bit)
{
    return call->format >= FORMAT_GROWTH && (call->command->position & bit) != 0;
}

static MUST_USE enum status set_shards(struct fsm_call *call, struct meta_instance *instance)
{
    uint32_t wanted = call->command->row.instance.shard_count;

    /* A mirror does not know max-shards, and takes as many shards as it can get. */
    if (sets(call, META_SETS_MIRRORED))
        return fsm_growth_add_shards(
            call, instance, (uint32_t)u64_min(wanted, call->command->epoch));
    if (wanted < instance->shard_count)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "the instance has %u shards, and shards cannot be removed, because they hold messages. "
            "Quiet shards share one compute node, so leave the number as it is",
            instance->shard_count);
    if (wanted > u64_max(instance->shard_count, call->command->epoch))
        return fsm_call_refuse(call, STATUS_INVALID,
            "an instance may grow to %llu shards, so nothing was changed: raise the setting "
            "max-shards of the metadata nodes, up to %d",
            (unsigned long long)call->command->epoch, SHARDS_PER_INSTANCE_MAX);
    return fsm_growth_add_shards(call, instance, wanted);
}

/* Only what may change later is looked at, and what is 0 stays. */
enum status fsm_instance_update(struct fsm_call *call)
{
    const struct meta_instance *wanted = &call->command->row.instance;
    uint8_t history[CAPACITY_HISTORY_BYTES];
    struct meta_row row;

    enum status status =
        store_find(call->store, call->arena, META_TABLE_INSTANCE, 0, wanted->name, &row);
    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND,
            "there is no instance %.*s; `tidectl instance list` shows all", FSM_NAME(wanted->name));
    TRY(status);
    if (wanted->retention_ms != 0 && wanted->retention_ms < META_RETENTION_MS_MIN)
        return fsm_call_refuse(call, STATUS_INVALID, "a retention is one minute or more");
    const struct meta_instance before = row.instance;
    if (wanted->retention_ms != 0)
        row.instance.retention_ms = wanted->retention_ms;
    TRY(specify(call, &row.instance, history));
    TRY(limit_storage(call, &row.instance));
    TRY(limit_delay(call, &row.instance));
    TRY(name_broker(call, &row.instance));
    TRY(fsm_instance_set_classic(call, &row.instance));
    set_switches(call, &row.instance);
    if ((call->command->position & META_SETS_AUTO_CREATE) != 0)
        row.instance.auto_create_topics = wanted->auto_create_topics;
    if ((call->command->position & META_SETS_MIRRORED) != 0 && call->format >= FORMAT_SETTINGS)
        row.instance.mirrored_settings = wanted->mirrored_settings;
    if (wanted->spare_broker != META_SPARE_UNSET)
        row.instance.spare_broker = wanted->spare_broker;
    if (sets(call, META_SETS_ROUTE))
        row.instance.route = wanted->route;
    if (sets(call, META_SETS_SHARDS))
        TRY(set_shards(call, &row.instance));
    if (row.instance.retention_ms == before.retention_ms && row.instance.route == before.route &&
        row.instance.shard_count == before.shard_count &&
        row.instance.spare_broker == before.spare_broker &&
        row.instance.mirrored_settings == before.mirrored_settings &&
        has_same_tuning(&row.instance, &before) &&
        bytes_equal(row.instance.broker_name, before.broker_name) &&
        row.instance.auto_create_topics == before.auto_create_topics &&
        row.instance.max_storage_bytes == before.max_storage_bytes &&
        row.instance.max_delay_ms == before.max_delay_ms &&
        row.instance.has_default_limit == before.has_default_limit &&
        row.instance.capacity.revision == before.capacity.revision) {
        add_without_secrets(call, row);
        return fsm_call_unchanged(call, NULL);
    }
    return fsm_call_put(call, &row);
}

enum status fsm_instance_full(struct fsm_call *call)
{
    const struct meta_instance *wanted = &call->command->row.instance;
    struct meta_row row;

    TRY(fsm_call_get(call, META_TABLE_INSTANCE, wanted->id.value, &row));
    if (wanted->max_storage_bytes != row.instance.max_storage_bytes)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the limit was changed meanwhile");
    row.instance.is_full = wanted->is_full;
    row.instance.is_reserve_used = wanted->is_reserve_used;
    row.instance.full_bytes = wanted->full_bytes;
    row.instance.purged_bytes = wanted->purged_bytes;
    return store_put(call->store, &row);
}

enum status fsm_instance_scale(struct fsm_call *call)
{
    const struct meta_instance *wanted = &call->command->row.instance;
    struct reader entry = { wanted->history };
    uint8_t history[CAPACITY_HISTORY_BYTES];
    struct capacity_change change;
    struct meta_row row;

    TRY(fsm_call_get(call, META_TABLE_INSTANCE, wanted->id.value, &row));
    struct capacity *capacity = &row.instance.capacity;
    if (wanted->capacity.revision != capacity->revision)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the capacity was changed meanwhile");
    capacity->threshold = wanted->capacity.threshold;
    capacity->target = wanted->capacity.target;
    capacity->ready_ms = wanted->capacity.ready_ms;
    capacity->step_in = wanted->capacity.step_in;
    capacity->stopped_by = wanted->capacity.stopped_by;
    capacity->revision++;
    if (capacity_change_decode(&entry, &change) == STATUS_OK)
        row.instance.history = capacity_history_add(row.instance.history, &change, history);
    return store_put(call->store, &row);
}

/* ---- the spare broker of an instance from before FORMAT_CLIENTS ------------------------------ */

#define ROW_ARENA_BYTES MIB(1)

static bool note_provisioner(void *context, const struct meta_row *row)
{
    *(bool *)context = row->cluster.provisioner != POOL_NONE;
    return true;
}

static bool note_node(void *context, const struct meta_row *row)
{
    spare_broker_add_node((struct spare_broker_census *)context, &row->node);
    return true;
}

enum status fsm_instance_inherit_spare(struct fsm_call *call, struct meta_instance *instance)
{
    struct spare_broker_census census = { .instance = instance->id };
    bool is_elastic = false;

    TRY(store_all(call->store, META_TABLE_CLUSTER, note_provisioner, &is_elastic));
    TRY(store_all(call->store, META_TABLE_NODE, note_node, &census));
    instance->spare_broker =
        is_elastic || spare_broker_has_second_node(&census) ? META_SPARE_ON : META_SPARE_OFF;
    return STATUS_OK;
}

static MUST_USE enum status inherit_stored(struct fsm_call *call, struct arena *arena, uint64_t id)
{
    struct meta_row row;

    TRY(store_get(call->store, arena, META_TABLE_INSTANCE, id, 0, &row));
    TRY(fsm_instance_inherit_spare(call, &row.instance));
    return store_put(call->store, &row);
}

static bool take_first_id(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    *(uint64_t *)context = row->instance.id.value;
    return false;
}

/* A visitor may not write, and the call's arena could not hold all rows. So each row is read by
 * itself. */
enum status fsm_instance_inherit_spares(struct fsm_call *call)
{
    for (uint64_t a = 0, b = 0;;) {
        struct arena arena;
        uint64_t id = 0;
        bool is_done;

        TRY(store_each(call->store, META_TABLE_INSTANCE, &a, &b, take_first_id, &id, &is_done));
        if (id == 0)
            return STATUS_OK;
        arena_init(&arena, call->mem, ROW_ARENA_BYTES);
        enum status status = inherit_stored(call, &arena, id);
        arena_deinit(&arena);
        TRY(status);
    }
}

/* ---- scale to zero (net/proto/sleep.h): it touches no epoch, so no safety hangs on it -------- */

/* The instance of the command's shard. */
static MUST_USE enum status instance_of(struct fsm_call *call, struct meta_row *instance)
{
    struct meta_row row;
    enum status status =
        store_get(call->store, call->arena, META_TABLE_SHARD, call->command->shard.value, 0, &row);

    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "the instance was deleted");
    TRY(status);
    return store_get(
        call->store, call->arena, META_TABLE_INSTANCE, row.shard.instance.value, 0, instance);
}

enum status fsm_instance_sleep(struct fsm_call *call)
{
    struct meta_row instance = { .table = META_TABLE_INSTANCE }, row;

    TRY(instance_of(call, &instance));
    if (instance.instance.is_asleep)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the instance is asleep already");
    for (uint32_t i = 0; i < instance.instance.shard_count; i++) {
        TRY(store_instance_shard(call->store, call->arena, instance.instance.id, i, &row));
        row.shard.is_asleep = true;
        row.shard.desired = row.shard.standby = (struct uuid){ { 0 } };
        TRY(store_put(call->store, &row));
    }
    instance.instance.is_asleep = true;
    instance.instance.asleep_at_ms = call->command->position;
    TRY(fsm_call_put(call, &instance));
    return fsm_cluster_uptime(call);
}

/* The shards get their nodes as all do that have none. */
enum status fsm_instance_wake(struct fsm_call *call)
{
    const struct meta_command *command = call->command;
    struct meta_row instance = { .table = META_TABLE_INSTANCE }, row;

    TRY(instance_of(call, &instance));
    if (!instance.instance.is_asleep)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the instance is awake already");
    uint64_t slept_ms =
        command->position - u64_min(command->position, instance.instance.asleep_at_ms);
    for (uint32_t i = 0; i < instance.instance.shard_count; i++) {
        TRY(store_instance_shard(call->store, call->arena, instance.instance.id, i, &row));
        struct meta_shard_sleep sleep = { .kept_ms = row.shard.sleep.kept_ms };

        if (row.shard.sleep.is_sealed && !BUG(call, sleep_is_pause))
            sleep.kept_ms = sleep_kept_ms(&row.shard.sleep, slept_ms, command->time_ms);
        if (command->epoch != 0)
            sleep.brief_epoch = row.shard.epoch + 1;
        row.shard.is_asleep = false;
        row.shard.sleep = sleep;
        TRY(store_put(call->store, &row));
    }
    instance.instance.is_asleep = instance.instance.has_deletion = false;
    return fsm_call_put(call, &instance);
}
