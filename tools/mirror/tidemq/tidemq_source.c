/* Opens the TideMQ source, and makes its catalog from the metadata view. See tidemq_private.h. */
#include <stdlib.h>

#include "base/bug.h"
#include "base/text.h"
#include "net/proto/member.h"
#include "net/tls_context.h"
#include "tools/mirror/tidemq/tidemq_private.h"

/* ---- the view -------------------------------------------------------------------------------- */

/* The filter outlives the source, so its context is the instance's id in the cluster's struct. */
static bool admits(const struct meta_row *row, const void *context)
{
    struct instance_id instance = meta_row_instance(row);

    return row->table != META_TABLE_SEGMENT &&
           (instance.value == 0 || instance.value == ((const struct instance_id *)context)->value);
}

static bool adopt_instance(struct tidemq *source, struct mirror_problem *problem)
{
    struct admin_meta *meta = source->meta;
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, source->name);
    char uuid[TEXT_UUID_BYTES];

    if (cluster == NULL || cluster->cluster.format < FORMAT_MIRROR)
        return mirror_problem_set(problem, ADMIN_CONFLICT,
            "upgrade all its nodes to this version, then run `tidectl cluster upgrade finalize`",
            "a mirror needs format %u, which the source cluster does not have yet", FORMAT_MIRROR);
    if (row == NULL || row->instance.shard_count == 0 ||
        row->instance.shard_count > SHARDS_PER_INSTANCE_MAX)
        return mirror_problem_set(problem, ADMIN_NOT_FOUND,
            "name the source's instance with --from-instance; `tidectl instance list` for the "
            "source shows the names",
            "the source has no instance %s", source->name);
    source->instance = row->instance.id;
    source->shard_count = row->instance.shard_count;
    source->initial_shard_count = meta_instance_initial_shards(&row->instance);
    text_hex(cluster->cluster.uuid.bytes, sizeof(cluster->cluster.uuid.bytes), false, uuid);
    (void)text_format(
        source->identity, sizeof(source->identity), "tidemq %s/%s", uuid, source->name);
    mirror_link_init(&source->link, meta, source->instance);
    if (meta->instance.id.value == 0) { /* otherwise the view belongs to the target as well */
        meta->instance.id = source->instance;
        admin_meta_narrow(meta, admits, &meta->instance.id);
    }
    return true;
}

bool tidemq_view(struct tidemq *source, struct mirror_problem *problem)
{
    struct admin_meta *meta = source->meta;
    enum status status = admin_meta_view(meta, admin_deadline_ns(source->admin));

    if (status != STATUS_OK)
        return mirror_ask_explain_meta("source", status, tls_context_refusal(meta->tls), problem);
    if (source->instance.value == 0)
        return adopt_instance(source, problem);
    if (admin_view_instance(&meta->view, source->instance) != NULL)
        return true;
    return mirror_problem_set(problem, ADMIN_NOT_FOUND,
        "stop the mirror; `tidectl mirror switch --all --source-gone` opens the copied topics",
        "the source's instance %s has been deleted", source->name);
}

/* ---- the catalog ----------------------------------------------------------------------------- */

/* Takes a new view and its number of shards. Arrays are indexed by the shards of queues, so it
 * fails for a view that has a topic's growth, but not yet that of the instance. */
static bool shards_look(struct tidemq *source, struct mirror_problem *problem)
{
    const struct admin_view *view = &source->meta->view;

    if (!tidemq_view(source, problem))
        return false;
    uint32_t count = admin_view_instance(view, source->instance)->shard_count;
    uint32_t needed_count = source->initial_shard_count;

    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_TOPIC, source->instance)
        needed_count = u32_max(needed_count,
            layout_shard_end(layout_of_topic(&row->topic, source->initial_shard_count)));
    if (needed_count > count || count > SHARDS_PER_INSTANCE_MAX)
        return mirror_problem_set(problem, ADMIN_UNREACHABLE, MIRROR_HEALTH_HINT("source"),
            "the source lists %u shards, and its topics use %u", count, needed_count);
    source->shard_count = count;
    return true;
}

static struct mirror_topic *topic_add(
    struct mirror_catalog *catalog, struct bytes name, const struct meta_topic *settings)
{
    struct mirror_topic *topic = &catalog->topics[catalog->topic_count++];

    topic->name = arena_copy(&catalog->arena, name);
    topic->settings = *settings;
    topic->settings.name = topic->name;
    topic->settings.mirror = META_MIRROR_NONE;
    topic->settings.mirror_source = topic->settings.mirror_queues = BYTES_NONE;
    topic->settings.placed_shards = arena_copy(&catalog->arena, settings->placed_shards);
    topic->queue_count = settings->queue_count;
    topic->queues = (struct mirror_queue *)mirror_catalog_array(
        &catalog->arena, topic->queue_count, sizeof(*topic->queues));
    /* The id in the keys gives away a topic that was created again, even before its first message.
     * Dead letters and retries keep their keys, because a new key would begin a second lane. */
    uint64_t key = topic_owner_group(settings->id).value == 0 ? settings->id.value * QUEUES_MAX : 0;
    for (uint32_t i = 0; i < topic->queue_count; i++)
        topic->queues[i] = (struct mirror_queue){ .id = i, .key = key + i + 1 };
    return topic;
}

static void lite_add(
    const struct tidemq *source, struct mirror_catalog *catalog, const struct meta_topic *settings)
{
    const struct meta_row *cluster = admin_view_next(&source->meta->view, META_TABLE_CLUSTER, NULL);
    struct mirror_lite *lite = &catalog->lites[catalog->lite_count++];

    lite->settings = *settings;
    lite->name = lite->settings.name = arena_copy(&catalog->arena, settings->name);
    if (cluster == NULL || cluster->cluster.format < FORMAT_SETTINGS)
        mirror_catalog_note(catalog, "topic_left_out", "topic", lite->name,
            "A mirror does not copy the messages of a LITE topic, and a source before format 17 "
            "does not tell whether it has any.");
}

static void lites_look(struct mirror_catalog *catalog, const struct mirror_buffer *facts)
{
    struct mirror_fact fact;

    for (size_t at = 0; at < facts->used_bytes; at += sizeof(fact)) {
        memcpy(&fact, facts->base + at, sizeof(fact));
        for (uint32_t i = 0; fact.kind == MIRROR_FACT_LITE && i < catalog->lite_count; i++)
            catalog->lites[i].has_messages |=
                catalog->lites[i].settings.id.value == fact.topic.value;
    }
}

/* Returns true if the selection has all topics. */
static bool topics_add(
    struct tidemq *source, const struct mirror_selection *selection, struct mirror_catalog *catalog)
{
    const struct admin_view *view = &source->meta->view;

    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_TOPIC, source->instance) {
        if (selection->has != NULL && !selection->has(selection->context, row->topic.name))
            continue;
        if (row->topic.type == META_TOPIC_LITE)
            lite_add(source, catalog, &row->topic);
        else
            (void)topic_add(catalog, row->topic.name, &row->topic);
    }
    return selection->has == NULL;
}

/* A group's dead letters and retries have one queue in each shard, with the shard's number. */
static void group_topic_add(const struct tidemq *source, struct mirror_catalog *catalog,
    const struct mirror_group *group, enum mirror_kind kind)
{
    const struct group_id id = group->settings.id;
    const struct meta_topic settings = { .id =
                                             kind == MIRROR_DEAD ? topic_dead(id) : topic_retry(id),
        .shard_span = source->shard_count,
        .queue_count = BUG(source->admin->env, mirror_ignores_new_shards)
                           ? source->initial_shard_count
                           : source->shard_count };
    char name[NAME_BYTES_MAX + 16];

    (void)text_format(name, sizeof(name), "%s%.*s", kind == MIRROR_DEAD ? "%DLQ%" : "%RETRY%",
        ADMIN_TEXT(group->name));
    struct mirror_topic *topic = topic_add(catalog, bytes_from_text(name), &settings);
    topic->kind = kind;
    topic->group = group->name;
}

/* `wanted` has the sorted ids of the groups to add. NULL means all groups. */
static void groups_add(
    struct tidemq *source, struct mirror_catalog *catalog, const struct mirror_buffer *wanted)
{
    const struct admin_view *view = &source->meta->view;

    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_GROUP, source->instance) {
        uint64_t id = row->group.id.value;

        if (wanted != NULL && mirror_buffer_find(wanted, sizeof(id), id) == NULL) {
            struct meta_group *other = &catalog->other_groups[catalog->other_group_count++];

            *other = row->group;
            other->name = arena_copy(&catalog->arena, row->group.name);
            continue;
        }
        struct mirror_group *group = &catalog->groups[catalog->group_count++];
        group->settings = row->group;
        group->name = group->settings.name = arena_copy(&catalog->arena, row->group.name);
        group_topic_add(source, catalog, group, MIRROR_DEAD);
        group_topic_add(source, catalog, group, MIRROR_RETRY);
    }
}

/* Adds the groups that have a position in one of the catalog's topics. */
static void consumers_add(
    struct tidemq *source, struct mirror_catalog *catalog, const struct mirror_buffer *facts)
{
    struct mem *mem = source->admin->mem;
    struct mirror_buffer wanted = { 0 };
    struct tidemq_index index;
    struct mirror_fact fact;

    tidemq_index_init(&index, mem, catalog);
    for (size_t at = 0; at < facts->used_bytes; at += sizeof(fact)) {
        memcpy(&fact, facts->base + at, sizeof(fact));
        if (fact.kind == MIRROR_FACT_POSITION &&
            tidemq_index_find(&index.topics, fact.topic.value) != UINT32_MAX)
            mirror_buffer_add(&wanted, mem, &fact.group.value, sizeof(fact.group.value));
    }
    mirror_buffer_sort(&wanted, sizeof(uint64_t));
    groups_add(source, catalog, &wanted);
    mirror_buffer_free(&wanted, mem);
    tidemq_index_deinit(&index, mem);
}

static struct bytes version_of(const struct tidemq *source, struct mirror_catalog *catalog)
{
    char text[NAME_BYTES_MAX + 1] = "TideMQ";

    ADMIN_VIEW_EACH (row, &source->meta->view, META_TABLE_NODE) {
        if (row->node.role == META_ROLE_COMPUTE && row->node.state == META_NODE_ACTIVE)
            (void)text_format(text, sizeof(text), "TideMQ %.*s", ADMIN_TEXT(row->node.version));
    }
    return arena_copy(&catalog->arena, bytes_from_text(text));
}

static void settings_take(const struct meta_instance *instance, struct mirror_catalog *catalog)
{
    struct bytes levels = instance->delay_levels;

    (void)text_copy(catalog->delay_levels, sizeof(catalog->delay_levels),
        levels.size_bytes > 0 ? levels : BYTES_LITERAL(DELAY_LEVELS_DEFAULT));
    catalog->max_pull_messages = meta_instance_pull_messages(instance);
    catalog->instance = (struct meta_instance){ .name = arena_copy(&catalog->arena, instance->name),
        .retention_ms = instance->retention_ms,
        .max_delay_ms = instance->max_delay_ms,
        .broker_name = arena_copy(&catalog->arena, instance->broker_name),
        .auto_create_topics = instance->auto_create_topics,
        .delay_levels = arena_copy(&catalog->arena, levels),
        .max_pull_messages = instance->max_pull_messages,
        .auto_queues = instance->auto_queues,
        .open_routes = instance->open_routes };
}

static bool catalog_make(struct mirror_source *base, const struct mirror_selection *selection,
    struct mirror_catalog *out, struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);
    struct mirror_buffer facts = { 0 };

    *out = (struct mirror_catalog){ 0 };
    arena_init(&out->arena, source->admin->mem, SIZE_MAX / 2); /* the view has limits of its own */
    /* The view goes on changing while the shards are asked. */
    if (!shards_look(source, problem) ||
        (selection->has != NULL &&
            (!tidemq_facts(source, true, &facts, problem) || !shards_look(source, problem)))) {
        mirror_buffer_free(&facts, source->admin->mem);
        return false;
    }
    uint32_t topic_count =
        mirror_catalog_count(&source->meta->view, META_TABLE_TOPIC, source->instance);
    uint32_t group_count =
        mirror_catalog_count(&source->meta->view, META_TABLE_GROUP, source->instance);
    out->identity = arena_copy(&out->arena, bytes_from_text(source->identity));
    out->shard_count = source->shard_count;
    out->version = version_of(source, out);
    settings_take(admin_view_instance(&source->meta->view, source->instance), out);
    out->topics = (struct mirror_topic *)mirror_catalog_array(
        &out->arena, topic_count + 2 * (size_t)group_count, sizeof(*out->topics));
    out->groups =
        (struct mirror_group *)mirror_catalog_array(&out->arena, group_count, sizeof(*out->groups));
    out->lites =
        (struct mirror_lite *)mirror_catalog_array(&out->arena, topic_count, sizeof(*out->lites));
    out->other_groups = (struct meta_group *)mirror_catalog_array(
        &out->arena, group_count, sizeof(*out->other_groups));
    if (topics_add(source, selection, out))
        groups_add(source, out, NULL);
    else
        consumers_add(source, out, &facts);
    qsort(out->topics, out->topic_count, sizeof(*out->topics), mirror_catalog_compare);
    qsort(out->groups, out->group_count, sizeof(*out->groups), mirror_catalog_compare);
    bool is_fine = out->lite_count == 0 || selection->has != NULL ||
                   tidemq_facts(source, false, &facts, problem);

    if (is_fine)
        lites_look(out, &facts);
    mirror_buffer_free(&facts, source->admin->mem);
    return is_fine;
}

/* ---- the source ------------------------------------------------------------------------------ */

static bool copy_extras(struct mirror_source *base, struct admin_meta *target,
    const struct mirror_pair *pairs, uint32_t pair_count, bool *has_more,
    struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);

    *has_more = false;
    if (source->instance.value == 0 && !tidemq_view(source, problem))
        return false;
    return tidemq_timers_copy(source, target, pairs, pair_count, has_more, problem);
}

static void source_close(struct mirror_source *base)
{
    struct tidemq *source = tidemq_of(base);
    struct mem *mem = source->admin->mem;

    tidemq_read_close(source);
    tidemq_clients_close(source);
    tidemq_users_close(source);
    tidemq_timers_close(source);
    tidemq_copies_close(source);
    tidemq_handled_close(source);
    mirror_buffer_free(&source->starts, mem);
    mem_free(mem, source);
}

struct mirror_source *mirror_tidemq_open(
    struct admin_meta *cluster, const char *instance, struct mirror_problem *problem)
{
    static const struct mirror_source_ops ops = { .catalog = catalog_make,
        .look = tidemq_look,
        .look_groups = tidemq_look_groups,
        .survey = tidemq_survey,
        .read = tidemq_read,
        .cancel = tidemq_read_cancel,
        .copy_extras = copy_extras,
        .timers_copied_ms = tidemq_timers_copied_ms,
        .copy_copies = tidemq_copies_copy,
        .copy_handled = tidemq_handled_copy,
        .compare_handled = tidemq_handled_compare,
        .copy_users = tidemq_users_copy,
        .close = source_close };

    if (instance[0] == 0 || strlen(instance) > NAME_BYTES_MAX) {
        (void)mirror_problem_set(problem, ADMIN_USAGE, "name the instance with --from-instance",
            "the name of the source's instance must have 1 to %d characters", NAME_BYTES_MAX);
        return NULL;
    }
    struct tidemq *source = (struct tidemq *)mem_alloc(cluster->admin->mem, sizeof(*source));
    source->base = (struct mirror_source){ .ops = &ops, .is_tidemq = true };
    source->admin = cluster->admin;
    source->meta = cluster;
    (void)text_copy(source->name, sizeof(source->name), bytes_from_text(instance));
    return &source->base;
}
