/* See mirror_target.h. */
#include "tools/mirror/mirror_target.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/mirror_read.h"
#include "net/tls_context.h"
#include "tools/admin/admin_limit.h"
#include "tools/mirror/core/mirror_growth.h"
#include "tools/mirror/core/mirror_layout.h"
#include "tools/mirror/mirror_ask.h"

#define CALL_POSITIONS_MAX 1024u /* the shard writes their records into one block */

static uint64_t deadline_ns(const struct mirror_target *target)
{
    struct admin *admin = target->meta->admin;

    return admin_limit_call_ns(
        admin, env_now_ns(admin->env) + target->patience_ms * MIRROR_NS_PER_MS);
}

bool mirror_target_open(
    struct mirror_target *target, struct admin_meta *meta, struct mirror_problem *problem)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    *target = (struct mirror_target){ .meta = meta,
        .instance = meta->instance.id,
        .shard_count = meta->instance.shard_count,
        .initial_shard_count = meta_instance_initial_shards(&meta->instance),
        .patience_ms = meta->admin->timeout_ms };
    (void)text_copy(target->name, sizeof(target->name), meta->instance.name);
    mirror_link_init(&target->link, meta, target->instance);
    if (cluster != NULL && cluster->cluster.format >= FORMAT_MIRROR)
        return true;
    return mirror_problem_set(problem, ADMIN_CONFLICT,
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "a mirror needs format %u, which the target cluster does not have yet", FORMAT_MIRROR);
}

/* All commands of the mirror are idempotent, so an uncertain outcome only means: try again. */
static bool meta_explain(enum status status, const char *sentence, struct mirror_problem *problem)
{
    enum admin_code code = admin_code_of(status);

    if (code != ADMIN_UNREACHABLE && code != ADMIN_UNCERTAIN)
        return mirror_problem_set(
            problem, code, NULL, "%s", sentence[0] != 0 ? sentence : status_text(status));
    return mirror_ask_explain_meta("target", status, sentence, problem);
}

bool mirror_target_look(struct mirror_target *target, struct mirror_problem *problem)
{
    struct admin_meta *meta = target->meta;
    enum status status = admin_meta_view(meta, deadline_ns(target));

    if (status != STATUS_OK) {
        const char *refusal = tls_context_refusal(meta->tls);

        return meta_explain(status, refusal == NULL ? "" : refusal, problem);
    }
    const struct meta_instance *instance = mirror_target_instance(target);

    if (instance != NULL) {
        target->shard_count = instance->shard_count;
        return true;
    }
    return mirror_problem_set(problem, ADMIN_NOT_FOUND,
        "create the instance again, then start the mirror again",
        "the target's instance %s has been deleted", target->name);
}

bool mirror_target_explain(const struct mirror_call *call, struct mirror_problem *problem)
{
    return mirror_ask_explain(call, "target", mirror_link_is_transient(call), problem);
}

/* ---- asking shards --------------------------------------------------------------------------- */

/* An answer must consist of items of `item_bytes`. Returns false if any question has failed; the
 * others still have their answers. */
static bool asks_run(struct mirror_target *target, struct mirror_ask *asks, uint32_t count,
    size_t item_bytes, struct mirror_problem *problem)
{
    bool is_fine = true;

    mirror_asks_send(&target->link, asks, count, deadline_ns(target), false);
    for (struct mirror_ask *ask = asks; ask < asks + count; ask++) {
        if (ask->answer.used_bytes % item_bytes != 0) {
            ask->call.status = STATUS_CORRUPT;
            ask->answer.used_bytes = 0;
        }
        if (is_fine && ask->call.status != STATUS_OK)
            is_fine = mirror_target_explain(&ask->call, problem);
    }
    return is_fine;
}

static struct mirror_ask *asks_for_all(
    struct mirror_target *target, uint16_t verb, struct bytes bytes)
{
    struct mem *mem = target->meta->admin->mem;
    struct mirror_ask *asks = mirror_asks_create(mem, target->shard_count);

    for (uint32_t i = 0; i < target->shard_count; i++) {
        asks[i] = (struct mirror_ask){ .verb = verb, .shard = i };
        mirror_buffer_add(&asks[i].request, mem, bytes.base, bytes.size_bytes);
    }
    return asks;
}

/* ---- cursors --------------------------------------------------------------------------------- */

static int lane_order(const struct mirror_lane *lane, struct topic_id topic, uint64_t key)
{
    if (lane->topic.value != topic.value)
        return lane->topic.value < topic.value ? -1 : 1;
    return (lane->key > key) - (lane->key < key);
}

static int cursor_compare(const void *left, const void *right)
{
    const struct mirror_lane *other = &((const struct mirror_cursor *)right)->lane;

    return lane_order(&((const struct mirror_cursor *)left)->lane, other->topic, other->key);
}

const struct mirror_cursor *mirror_target_cursor_from(
    const struct mirror_cursors *cursors, struct topic_id topic, uint64_t key)
{
    uint32_t low = 0, high = cursors->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (lane_order(&cursors->all[middle].lane, topic, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return cursors->all + low;
}

bool mirror_target_cursors(
    struct mirror_target *target, struct mirror_cursors *out, struct mirror_problem *problem)
{
    struct mirror_ask *asks = asks_for_all(target, ASK_MIRROR_CURSORS, BYTES_NONE);
    bool is_fine = asks_run(target, asks, target->shard_count, sizeof(*out->all), problem);
    size_t size_bytes = 0;

    *out = (struct mirror_cursors){ 0 };
    for (uint32_t i = 0; i < target->shard_count; i++)
        size_bytes += asks[i].answer.used_bytes;
    if (is_fine)
        out->all = (struct mirror_cursor *)mem_alloc(target->meta->admin->mem, size_bytes + 1);
    for (uint32_t i = 0; is_fine && i < target->shard_count; i++) {
        for (size_t at = 0; at < asks[i].answer.used_bytes; at += sizeof(*out->all)) {
            struct mirror_cursor *cursor = &out->all[out->count++];

            memcpy(cursor, asks[i].answer.base + at, sizeof(*cursor));
            cursor->lane.shard = i;
            cursor->runner.name[sizeof(cursor->runner.name) - 1] = 0;
        }
    }
    if (is_fine)
        qsort(out->all, out->count, sizeof(*out->all), cursor_compare);
    mirror_asks_destroy(target->meta->admin->mem, asks, target->shard_count);
    return is_fine;
}

bool mirror_target_has_messages(struct mirror_target *target, const struct meta_topic *row,
    bool *out, struct mirror_problem *problem)
{
    const struct topic_id id = row->id;
    struct mirror_ask *asks = asks_for_all(target, ASK_QUEUES, bytes_make(&id, sizeof(id)));
    const size_t item_bytes = sizeof(uint32_t) + 2 * sizeof(uint64_t); /* number, first, next */
    bool is_fine = asks_run(target, asks, target->shard_count, item_bytes, problem);

    *out = false;
    for (uint32_t i = 0; i < target->shard_count; i++) {
        for (size_t end = item_bytes; end <= asks[i].answer.used_bytes; end += item_bytes) {
            uint64_t next;

            memcpy(&next, asks[i].answer.base + end - sizeof(next), sizeof(next));
            *out = *out || next > 0;
        }
    }
    mirror_asks_destroy(target->meta->admin->mem, asks, target->shard_count);
    return is_fine;
}

/* Returns true if an answer to ASK_MIRROR_LOOK from `first` on shows that the topic holds
 * something, or ends before that is known. */
static bool facts_show_content(struct bytes answer, struct topic_id topic, struct topic_id first)
{
    struct reader in = { answer };
    struct mirror_fact fact;

    while (reader_copy(&in, &fact, sizeof(fact)) == STATUS_OK) {
        if (fact.kind == MIRROR_FACT_MORE ? fact.topic.value == first.value
                                          : fact.topic.value == topic.value && fact.count > 0)
            return true;
    }
    return false;
}

bool mirror_target_is_empty(struct mirror_target *target, const struct meta_topic *row, bool *out,
    struct mirror_problem *problem)
{
    const struct topic_id ids[] = { row->id, topic_timers(row->id), topic_half(row->id) };
    bool is_fine = true, is_empty = true;

    ASSERT(mirror_target_has_settings(target));
    for (size_t i = 0; is_fine && is_empty && i < ARRAY_COUNT(ids); i++) {
        const struct mirror_look look = { .topic = ids[i] };
        struct mirror_ask *asks =
            asks_for_all(target, ASK_MIRROR_LOOK, bytes_make(&look, sizeof(look)));

        is_fine = asks_run(target, asks, target->shard_count, sizeof(struct mirror_fact), problem);
        for (uint32_t k = 0; is_empty && k < target->shard_count; k++)
            is_empty = !facts_show_content(mirror_buffer_bytes(&asks[k].answer), row->id, ids[i]);
        mirror_asks_destroy(target->meta->admin->mem, asks, target->shard_count);
    }
    *out = is_fine && is_empty;
    return is_fine;
}

/* ---- positions ------------------------------------------------------------------------------- */

bool mirror_target_positions(struct mirror_target *target, struct mirror_position *positions,
    uint32_t count, struct mirror_problem *problem)
{
    struct mem *mem = target->meta->admin->mem;
    /* It has the index in `positions` of each position, in the order in which they are sent. */
    uint32_t *origins = (uint32_t *)mem_alloc(mem, (count + 1) * sizeof(*origins));
    struct mirror_ask *asks =
        mirror_asks_create(mem, target->shard_count + count / CALL_POSITIONS_MAX);
    struct mirror_position answer;
    uint32_t sent_count = 0, ask_count = 0;

    for (uint32_t shard = 0; shard < target->shard_count; shard++) {
        for (uint32_t i = 0, shard_count = 0; i < count; i++) {
            if (positions[i].lane.shard != shard)
                continue;
            if (shard_count++ % CALL_POSITIONS_MAX == 0)
                asks[ask_count++] =
                    (struct mirror_ask){ .verb = ASK_MIRROR_POSITIONS, .shard = shard };
            positions[i].outcome = 0;
            origins[sent_count++] = i;
            mirror_buffer_add(&asks[ask_count - 1].request, mem, &positions[i], sizeof(*positions));
        }
    }
    bool is_fine = asks_run(target, asks, ask_count, sizeof(answer), problem);
    for (uint32_t i = 0, first = 0; i < ask_count; i++) {
        struct mirror_ask *ask = &asks[i];
        uint32_t asked_count = (uint32_t)(ask->request.used_bytes / sizeof(answer));
        bool is_whole = ask->answer.used_bytes == ask->request.used_bytes;

        if (is_fine && !is_whole) {
            ask->call.status = STATUS_CORRUPT;
            is_fine = mirror_target_explain(&ask->call, problem);
        }
        for (uint32_t k = 0; is_whole && k < asked_count; k++) {
            struct mirror_position *position = &positions[origins[first + k]];

            memcpy(&answer, ask->answer.base + k * sizeof(answer), sizeof(answer));
            position->outcome = answer.outcome <= MIRROR_POSITION_NO_LANE ? answer.outcome : 0;
            position->offset = answer.offset;
        }
        first += asked_count;
    }
    mirror_asks_destroy(mem, asks, ask_count);
    mem_free(mem, origins);
    return is_fine;
}

/* ---- rows ------------------------------------------------------------------------------------ */

static bool command_run(struct mirror_target *target, const struct meta_command *command,
    struct mirror_problem *problem)
{
    struct admin_answer answer;

    admin_meta_command(target->meta, command, deadline_ns(target), &answer);
    return answer.status == STATUS_OK || meta_explain(answer.status, answer.text, problem);
}

static bool topic_command(struct mirror_target *target, enum meta_command_type type,
    const struct meta_topic *row, struct mirror_problem *problem)
{
    const struct meta_command command = { .type = type,
        .row = { .table = META_TABLE_TOPIC, .topic = *row } };

    return command_run(target, &command, problem);
}

bool mirror_target_topic_row(const struct mirror_target *target, const struct mirror_topic *source,
    struct bytes identity, char *map, struct meta_topic *out, struct mirror_problem *problem)
{
    const struct meta_topic *settings = &source->settings;

    if (!mirror_layout_map(source, map) || identity.size_bytes > META_MIRROR_SOURCE_BYTES_MAX)
        return mirror_problem_set(problem, ADMIN_REFUSED, "leave the topic out with --topic",
            "the names of the source and its brokers are too long to be stored");
    *out = (struct meta_topic){ .instance = target->instance,
        .name = source->name,
        .type = settings->type,
        .permission = settings->permission,
        .queue_count = source->queue_count,
        .write_queue_count = mirror_target_has_settings(target) ? settings->write_queue_count : 0,
        .max_send_tps = settings->max_send_tps,
        .cap_ceiling = mirror_target_ceiling(target, settings->cap_ceiling),
        .ordered_queue_count = settings->ordered_queue_count,
        .mirror = META_MIRROR_FOLLOWING,
        .mirror_source = identity,
        .mirror_queues = bytes_from_text(map) };
    mirror_growth_take(out, settings);
    return true;
}

bool mirror_target_follow(
    struct mirror_target *target, const struct meta_topic *wanted, struct mirror_problem *problem)
{
    ASSERT(wanted->mirror == META_MIRROR_FOLLOWING);
    return topic_command(target, META_TOPIC_MIRROR, wanted, problem);
}

bool mirror_target_topic_create(
    struct mirror_target *target, const struct meta_topic *wanted, struct mirror_problem *problem)
{
    ASSERT(wanted->mirror == META_MIRROR_NONE);
    return topic_command(target, META_TOPIC_CREATE, wanted, problem);
}

static bool topic_adapt(struct mirror_target *target, uint64_t how, const struct meta_topic *row,
    const struct meta_topic *wanted, struct mirror_problem *problem)
{
    struct meta_command command = { .type = META_TOPIC_MIRROR,
        .position = how,
        .row = { .table = META_TABLE_TOPIC, .topic = *wanted } };

    ASSERT(mirror_target_has_settings(target));
    command.row.topic.id = row->id;
    return command_run(target, &command, problem);
}

bool mirror_target_topic_reshape(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *wanted, struct mirror_problem *problem)
{
    return topic_adapt(target, META_MIRROR_UPDATES, row, wanted, problem);
}

bool mirror_target_topic_replace(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *wanted, struct mirror_problem *problem)
{
    return topic_adapt(target, META_MIRROR_REPLACES, row, wanted, problem);
}

bool mirror_target_set_growth(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *source, struct mirror_problem *problem)
{
    struct meta_topic wanted = *row;

    mirror_growth_take(&wanted, source);
    return mirror_target_topic_reshape(target, row, &wanted, problem);
}

bool mirror_target_topic_update(struct mirror_target *target, const struct meta_topic *row,
    const struct meta_topic *wanted, struct mirror_problem *problem)
{
    struct meta_topic update = { .instance = target->instance,
        .name = row->name,
        .permission = wanted->permission,
        .max_send_tps = wanted->max_send_tps != 0 ? wanted->max_send_tps : CAPACITY_TPS_NONE,
        .cap_ceiling = wanted->cap_ceiling };

    if (row->type == META_TOPIC_LITE) {
        update.queue_count = u32_max(wanted->queue_count, row->queue_count);
        update.lite_ttl_ms = wanted->lite_ttl_ms != 0 ? wanted->lite_ttl_ms : META_LITE_TTL_NONE;
        update.growth = wanted->growth;
        update.retention_ms = wanted->retention_ms;
        if (wanted->retention_ms == 0 && row->retention_ms != 0)
            update.retention_ms = META_RETENTION_NONE;
    }
    return topic_command(target, META_TOPIC_UPDATE, &update, problem);
}

bool mirror_target_set_queues(struct mirror_target *target, const struct meta_topic *row,
    uint32_t count, struct mirror_problem *problem)
{
    const struct meta_topic update = {
        .instance = target->instance, .name = row->name, .queue_count = count
    };

    return topic_command(target, META_TOPIC_UPDATE, &update, problem);
}

bool mirror_target_mark(struct mirror_target *target, const struct meta_topic *row,
    enum meta_mirror mark, struct mirror_problem *problem)
{
    struct meta_topic wanted = *row;

    ASSERT(mark != META_MIRROR_FOLLOWING);
    wanted.mirror = (uint8_t)mark;
    return topic_command(target, META_TOPIC_MIRROR, &wanted, problem);
}

static struct meta_command group_command(const struct mirror_target *target,
    enum meta_command_type type, const struct mirror_group *source)
{
    struct meta_command command = { .type = type,
        .row = { .table = META_TABLE_GROUP, .group = source->settings } };
    struct meta_group *row = &command.row.group;

    row->id.value = 0;
    row->number = 0;
    row->mirror_id = 0;
    row->cap_ceiling = mirror_target_ceiling(target, row->cap_ceiling);
    row->instance = target->instance;
    row->name = source->name;
    row->is_paused = row->is_paused && mirror_target_has_settings(target);
    return command;
}

bool mirror_target_group_create(
    struct mirror_target *target, const struct mirror_group *source, struct mirror_problem *problem)
{
    struct meta_command command = group_command(target, META_GROUP_CREATE, source);

    if (mirror_target_has_settings(target))
        command.row.group.mirror_id = source->settings.id.value;
    return command_run(target, &command, problem) || problem->code == ADMIN_CONFLICT;
}

bool mirror_target_group_adopt(struct mirror_target *target, const struct meta_group *row,
    const struct meta_group *source, struct mirror_problem *problem)
{
    const struct mirror_group group = { .name = row->name, .settings = *source };
    struct meta_command command = group_command(target, META_GROUP_MIRROR, &group);

    command.row.group.id = row->id;
    command.row.group.mirror_id = source->id.value;
    return command_run(target, &command, problem);
}

bool mirror_target_group_update(struct mirror_target *target, const struct meta_group *row,
    const struct mirror_group *source, struct mirror_problem *problem)
{
    struct meta_command command = group_command(target, META_GROUP_UPDATE, source);
    const struct meta_group *wanted = &source->settings;

    command.row.group.is_paused = row->is_paused;
    if (row->fifo == wanted->fifo && row->max_attempts == wanted->max_attempts &&
        row->retry == wanted->retry && row->retry_fixed_ms == wanted->retry_fixed_ms &&
        row->max_renew_ms == wanted->max_renew_ms &&
        row->max_receive_tps == wanted->max_receive_tps &&
        row->cap_ceiling == command.row.group.cap_ceiling &&
        row->is_lite_exclusive == wanted->is_lite_exclusive)
        return true;
    return command_run(target, &command, problem);
}

bool mirror_target_group_put(
    struct mirror_target *target, const struct meta_group *row, struct mirror_problem *problem)
{
    const struct mirror_group group = { .name = row->name, .settings = *row };
    const struct meta_command command = group_command(target, META_GROUP_UPDATE, &group);

    return command_run(target, &command, problem);
}

bool mirror_target_set_write_queues(struct mirror_target *target, const struct meta_topic *row,
    uint32_t count, struct mirror_problem *problem)
{
    const struct meta_command command = { .type = META_TOPIC_UPDATE,
        .row = { .table = META_TABLE_TOPIC,
            .topic = {
                .instance = target->instance, .name = row->name, .write_queue_count = count } } };

    return command_run(target, &command, problem);
}

/* ---- the instance ---------------------------------------------------------------------------- */

bool mirror_target_has_settings(const struct mirror_target *target)
{
    const struct meta_row *row = admin_view_next(&target->meta->view, META_TABLE_CLUSTER, NULL);

    return row != NULL && row->cluster.format >= FORMAT_SETTINGS;
}

uint32_t mirror_target_ceiling(const struct mirror_target *target, uint32_t cap_ceiling)
{
    return admin_view_format(&target->meta->view) >= FORMAT_TENANTS ? cap_ceiling : 0;
}

bool mirror_target_can_grow(const struct mirror_target *target)
{
    return admin_view_format(&target->meta->view) >= FORMAT_GROWTH;
}

/* The instance is woken first, because a sleeping one cannot grow. Any question does that. */
bool mirror_target_grow(
    struct mirror_target *target, uint32_t count, struct mirror_problem *problem)
{
    struct meta_command command = { .type = META_INSTANCE_UPDATE,
        .position = META_SETS_SHARDS | META_SETS_MIRRORED,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = bytes_from_text(target->name), .shard_count = count } } };
    struct mirror_cursors cursors;

    if (!mirror_target_cursors(target, &cursors, problem))
        return false;
    mem_free(target->meta->admin->mem, cursors.all);
    if (!mirror_target_look(target, problem))
        return false;
    command.row.instance.mirrored_settings = mirror_target_instance(target)->mirrored_settings;
    return command_run(target, &command, problem) && mirror_target_look(target, problem);
}

const struct meta_instance *mirror_target_instance(const struct mirror_target *target)
{
    return admin_view_instance(&target->meta->view, target->instance);
}

bool mirror_target_allows_levels(const struct mirror_target *target, const char *table)
{
    uint64_t max_ms = mirror_target_instance(target)->max_delay_ms;
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    return delay_levels_parse(bytes_from_text(table), &levels, why) &&
           delay_levels_longest_ms(&levels) <= (max_ms != 0 ? max_ms : INSTANCE_DELAY_MS_DEFAULT);
}

bool mirror_target_tune(struct mirror_target *target, const char *table, uint32_t max_pull_messages,
    struct mirror_problem *problem)
{
    const struct meta_command command = { .type = META_INSTANCE_UPDATE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = bytes_from_text(target->name),
                .delay_levels = bytes_from_text(table),
                .max_pull_messages = max_pull_messages } } };

    return command_run(target, &command, problem);
}

bool mirror_target_instance_update(struct mirror_target *target, const struct meta_instance *wanted,
    struct mirror_problem *problem)
{
    const struct meta_command command = { .type = META_INSTANCE_UPDATE,
        .position = META_SETS_AUTO_CREATE | META_SETS_MIRRORED,
        .row = { .table = META_TABLE_INSTANCE, .instance = *wanted } };

    return command_run(target, &command, problem);
}

void mirror_target_flags(
    const struct admin *admin, struct bytes instance, char *out, size_t out_bytes)
{
    const char *context = admin->place.context;
    bool has_context = context != NULL && context[0] != 0;
    bool is_default = bytes_equal_text(instance, "default");

    (void)text_format(out, out_bytes, "%s%.*s%s%s", is_default ? "" : " --instance ",
        is_default ? 0 : (int)instance.size_bytes, (const char *)instance.base,
        has_context ? " --context " : "", has_context ? context : "");
}
