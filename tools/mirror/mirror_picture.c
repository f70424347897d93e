/* See mirror_picture.h. */
#include "tools/mirror/mirror_picture.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/state/rules/name_rule.h"
#include "meta/state/rules/row_rule.h"
#include "net/proto/mirror_retries.h"
#include "tools/mirror/core/mirror_growth.h"
#include "tools/mirror/mirror_catalog.h"
#include "tools/mirror/mirror_problem.h"

/* The picture's size follows from the catalog and the view, which have limits of their own. */
#define ARENA_BYTES (SIZE_MAX / 2)

#define ARRAY_OF(type, picture, count)                                                             \
    ((type *)mirror_catalog_array(&(picture)->arena, count, sizeof(type)))

/* ---- the target's rows ----------------------------------------------------------------------- */

static int topic_row_compare(const void *a, const void *b)
{
    return member_compare(
        ((const struct meta_topic *)a)->name, ((const struct meta_topic *)b)->name);
}

static int group_row_compare(const void *a, const void *b)
{
    return member_compare(
        ((const struct meta_group *)a)->name, ((const struct meta_group *)b)->name);
}

static void rows_copy(struct mirror_picture *picture, const struct mirror_target *target)
{
    const struct admin_view *view = &target->meta->view;
    struct arena *arena = &picture->arena;
    const struct meta_row *row = NULL;
    uint32_t topic_count = mirror_catalog_count(view, META_TABLE_TOPIC, target->instance);
    uint32_t group_count = mirror_catalog_count(view, META_TABLE_GROUP, target->instance);
    struct meta_topic *topic = ARRAY_OF(struct meta_topic, picture, topic_count);
    struct meta_group *group = ARRAY_OF(struct meta_group, picture, group_count);

    picture->topic_rows = topic;
    picture->topic_row_count = topic_count;
    picture->group_rows = group;
    picture->group_row_count = group_count;
    picture->has_mirrors = picture->has_switched = false;
    picture->has_other_source = false;
    for (; (row = admin_view_next_of(view, META_TABLE_TOPIC, target->instance, row)) != NULL;
        topic++) {
        *topic = row->topic;
        topic->name = arena_copy(arena, topic->name);
        topic->mirror_source = arena_copy(arena, topic->mirror_source);
        topic->mirror_queues = arena_copy(arena, topic->mirror_queues);
        topic->placed_shards = arena_copy(arena, topic->placed_shards);
        picture->has_mirrors |= topic->mirror != META_MIRROR_NONE;
        picture->has_switched |= topic->mirror == META_MIRROR_SWITCHED;
        picture->has_other_source |= topic->mirror == META_MIRROR_FOLLOWING &&
                                     !bytes_equal(topic->mirror_source, picture->catalog.identity);
    }
    picture->is_standby = picture->source != NULL && picture->source->is_tidemq &&
                          mirror_target_has_settings(target) && !picture->has_other_source;
    for (; (row = admin_view_next_of(view, META_TABLE_GROUP, target->instance, row)) != NULL;
        group++) {
        *group = row->group;
        group->name = arena_copy(arena, group->name);
    }
    qsort(picture->topic_rows, topic_count, sizeof(*topic), topic_row_compare);
    qsort(picture->group_rows, group_count, sizeof(*group), group_row_compare);
}

const struct meta_topic *mirror_picture_row(const struct mirror_picture *picture, struct bytes name)
{
    const struct meta_topic key = { .name = name };

    return (const struct meta_topic *)bsearch(
        &key, picture->topic_rows, picture->topic_row_count, sizeof(key), topic_row_compare);
}

const struct meta_group *mirror_picture_group_row(
    const struct mirror_picture *picture, struct bytes name)
{
    const struct meta_group key = { .name = name };

    return (const struct meta_group *)bsearch(
        &key, picture->group_rows, picture->group_row_count, sizeof(key), group_row_compare);
}

static int group_compare(const void *name, const void *group)
{
    return member_compare(
        *(const struct bytes *)name, ((const struct mirror_picture_group *)group)->source->name);
}

const struct mirror_picture_group *mirror_picture_group(
    const struct mirror_picture *picture, struct bytes name)
{
    return (const struct mirror_picture_group *)bsearch(
        &name, picture->groups, picture->group_count, sizeof(*picture->groups), group_compare);
}

bool mirror_picture_has_switched_group(
    const struct mirror_picture *picture, const struct mirror_group *group)
{
    for (uint32_t i = 0; i < group->commit_count; i++) {
        if (mirror_picture_is_switched(&picture->topics[group->commits[i].topic]))
            return true;
    }
    return group->commit_count == 0 && picture->has_switched;
}

/* ---- lanes ----------------------------------------------------------------------------------- */

/* Returns the cursors of one topic. They are borrowed from the picture. */
static struct mirror_cursors cursors_of(const struct mirror_picture *picture, struct topic_id topic)
{
    const struct mirror_cursors *all = &picture->cursors;
    const struct mirror_cursor *first = mirror_target_cursor_from(all, topic, 0);
    const struct mirror_cursor *end =
        mirror_target_cursor_from(all, (struct topic_id){ topic.value + 1 }, 0);

    return (struct mirror_cursors){ all->all + (first - all->all), (uint32_t)(end - first) };
}

static const struct mirror_cursor *cursor_find(
    const struct mirror_picture *picture, const struct mirror_lane *lane)
{
    const struct mirror_cursors own = cursors_of(picture, lane->topic);
    const struct mirror_cursor *found = mirror_target_cursor_from(&own, lane->topic, lane->key);

    return found < own.all + own.count && found->lane.key == lane->key ? found : NULL;
}

/* A queue of a topic has only one lane. Returns its cursor, whatever key that has, or NULL. */
static const struct mirror_cursor *cursor_of_queue(
    const struct mirror_picture *picture, const struct mirror_lane *lane)
{
    const struct mirror_cursors own = cursors_of(picture, lane->topic);

    for (uint32_t i = 0; i < own.count; i++) {
        if (own.all[i].lane.queue == lane->queue)
            return &own.all[i];
    }
    return NULL;
}

static int lane_compare(const void *left, const void *right)
{
    const struct mirror_lane *a = &((const struct mirror_picture_lane *)left)->lane;
    const struct mirror_lane *b = &((const struct mirror_picture_lane *)right)->lane;

    if (a->queue != b->queue)
        return a->queue < b->queue ? -1 : 1;
    return (a->key > b->key) - (a->key < b->key);
}

static void lane_place(const struct mirror_picture *picture, uint32_t shard_count,
    struct mirror_picture_topic *topic, uint32_t index)
{
    struct mirror_picture_lane *lane = &topic->lanes[index];
    const struct meta_topic *row = topic->row;
    uint32_t place;

    lane->source = &topic->source->queues[index];
    if (topic->group != NULL)
        lane->lane = mirror_layout_group_lane(topic->source, topic->group->id, shard_count, index);
    else if (row != NULL && row->mirror != META_MIRROR_NONE &&
             topic->verdict != MIRROR_OTHER_SOURCE &&
             mirror_layout_place(row->mirror_queues, lane->source, &place))
        lane->lane = mirror_layout_topic_lane(row, shard_count, place, lane->source->key);
    else
        return;
    if (topic->kind == MIRROR_RETRY && !topic->is_deferred)
        lane->lane.queue = mirror_retries_queue(index, shard_count);
    lane->cursor = cursor_find(picture, &lane->lane);
    if (lane->cursor == NULL && topic->kind == MIRROR_TOPIC) {
        lane->cursor = cursor_of_queue(picture, &lane->lane);
        if (lane->cursor != NULL)
            topic->verdict = MIRROR_REPLACED;
    }
    if (lane->cursor != NULL)
        lane->lane = lane->cursor->lane;
}

/* `id` is the topic whose cursors are listed even without a queue at the source, or 0. */
static void lanes_make(struct mirror_picture *picture, uint32_t shard_count,
    struct mirror_picture_topic *topic, struct topic_id id)
{
    const struct mirror_cursors own = cursors_of(picture, id);
    uint32_t queue_count = topic->source == NULL ? 0 : topic->source->queue_count;
    bool *is_used = ARRAY_OF(bool, picture, own.count);

    topic->lanes = ARRAY_OF(struct mirror_picture_lane, picture, queue_count + own.count);
    topic->lane_count = queue_count;
    for (uint32_t i = 0; i < queue_count; i++) {
        lane_place(picture, shard_count, topic, i);
        if (own.count > 0 && topic->lanes[i].cursor != NULL)
            is_used[topic->lanes[i].cursor - own.all] = true;
    }
    for (uint32_t i = 0; i < own.count; i++) {
        if (!is_used[i])
            topic->lanes[topic->lane_count++] =
                (struct mirror_picture_lane){ .lane = own.all[i].lane, .cursor = &own.all[i] };
    }
    for (uint32_t i = 0; i < topic->lane_count; i++)
        topic->lanes[i].is_asked = picture->source != NULL;
    qsort(topic->lanes + queue_count, topic->lane_count - queue_count, sizeof(*topic->lanes),
        lane_compare);
}

bool mirror_picture_handled(
    const struct mirror_picture_topic *topic, uint32_t lane_index, struct mirror_letters *out)
{
    const struct mirror_picture_lane *lane = &topic->lanes[lane_index];

    if (topic->kind != MIRROR_DEAD || lane->source == NULL || lane->source->handled_count == 0 ||
        lane->lane.topic.value == 0)
        return false;
    *out = (struct mirror_letters){ .queue = lane->source,
        .group = topic_owner_group(topic->source->settings.id),
        .lane = lane->lane };
    return true;
}

uint64_t mirror_picture_left(const struct mirror_picture_lane *lane)
{
    const struct mirror_queue *queue = lane->source;
    uint64_t end = queue != NULL ? queue->max_offset : 0;
    uint64_t next = queue != NULL ? queue->min_offset : 0;

    if (lane->cursor != NULL) {
        next = lane->cursor->next;
        if (queue == NULL || !queue->is_seen)
            end = u64_max(end, lane->cursor->source_end);
    }
    return end - u64_min(next, end);
}

/* ---- verdicts -------------------------------------------------------------------------------- */

static const char *topic_refusal(
    const struct mirror_topic *topic, const struct mirror_target *target)
{
    uint32_t format = mirror_target_has_settings(target) ? FORMAT_SETTINGS : FORMAT_MIRROR;
    const char *refusal = name_rule_topic(topic->name, format);
    struct meta_topic settings = topic->settings;
    char map[MIRROR_MAP_BYTES];

    settings.queue_count = topic->queue_count;
    if (refusal == NULL && settings.type == META_TOPIC_LITE)
        refusal = "a mirror does not copy lite topics";
    if (refusal == NULL)
        refusal = row_rule_topic(&settings);
    if (refusal == NULL && !mirror_layout_map(topic, map))
        refusal = "the list of a topic's brokers has at most 4096 characters and no name with ','";
    return refusal;
}

/* Returns true if the row copies an earlier group of the same name. A row without the source's id
 * has only its creation time to show that. */
static bool is_earlier(const struct mirror_picture *picture, const struct meta_group *row,
    const struct meta_group *source)
{
    if (!picture->source->is_tidemq || picture->has_other_source)
        return false;
    if (row->mirror_id != 0)
        return row->mirror_id != source->id.value;
    return source->reused_ms != 0 && source->created_ms > row->created_ms;
}

static void groups_relate(struct mirror_picture *picture)
{
    picture->group_count = picture->catalog.group_count;
    picture->groups = ARRAY_OF(struct mirror_picture_group, picture, picture->group_count);
    for (uint32_t i = 0; i < picture->group_count; i++) {
        struct mirror_picture_group *group = &picture->groups[i];

        group->source = &picture->catalog.groups[i];
        group->row = mirror_picture_group_row(picture, group->source->name);
        if (group->row == NULL)
            group->refusal = name_rule_group(group->source->name, FORMAT_MIRROR);
        if (group->row == NULL && group->refusal == NULL)
            group->refusal = row_rule_group(&group->source->settings);
        if (group->row == NULL || !is_earlier(picture, group->row, &group->source->settings))
            continue;
        group->earlier = group->row;
        if (picture->is_standby)
            group->row = NULL;
    }
}

static void group_topic_relate(struct mirror_picture *picture, const struct mirror_target *target,
    struct mirror_picture_topic *topic)
{
    uint32_t shard_count = target->initial_shard_count;
    /* From format 17 on, the retries of each source shard get a queue of their own. */
    uint32_t retry_count =
        mirror_target_has_settings(target) ? SHARDS_PER_INSTANCE_MAX : shard_count;
    struct bytes name = topic->source->group;
    const struct mirror_picture_group *group = mirror_picture_group(picture, name);

    topic->group = group != NULL ? group->row : mirror_picture_group_row(picture, name);
    topic->is_deferred =
        mirror_layout_is_deferred(topic->source, picture->source->is_tidemq, retry_count);
    topic->refusal = group != NULL ? group->refusal : NULL;
    if (topic->group != NULL)
        topic->verdict = MIRROR_RESUMABLE;
    else
        topic->verdict = topic->refusal != NULL ? MIRROR_NOT_ALLOWED : MIRROR_NEW;
    lanes_make(picture, shard_count, topic, (struct topic_id){ 0 });
}

/* A standby gives an empty topic the source's type and more queues. */
static bool shape_judge(struct mirror_target *target, struct mirror_picture_topic *topic,
    struct mirror_problem *problem)
{
    bool is_empty = false;

    if (topic->verdict != MIRROR_OTHER_SHAPE &&
        (topic->verdict != MIRROR_EMPTY || topic->row->type == topic->source->settings.type))
        return true;
    if (!mirror_target_is_empty(target, topic->row, &is_empty, problem))
        return false;
    bool can_adapt = topic->row->type != META_TOPIC_LITE &&
                     topic->row->queue_count <= topic->source->queue_count;

    topic->verdict = !is_empty   ? MIRROR_HAS_MESSAGES
                     : can_adapt ? MIRROR_EMPTY
                                 : MIRROR_OTHER_SHAPE;
    return true;
}

static bool topic_relate(struct mirror_picture *picture, struct mirror_target *target,
    struct mirror_picture_topic *topic, struct mirror_problem *problem)
{
    const struct meta_topic *row = mirror_picture_row(picture, topic->name);
    bool is_marked = row != NULL && row->mirror != META_MIRROR_NONE;
    struct mirror_facts facts = { .source = topic->source,
        .row = row,
        .identity = picture->catalog.identity,
        .has_silent_brokers = picture->catalog.silent_brokers.size_bytes > 0 };

    topic->row = row;
    if (topic->source != NULL && !is_marked)
        topic->refusal = topic_refusal(topic->source, target);
    facts.is_allowed = topic->refusal == NULL;
    if (row != NULL && !is_marked &&
        !mirror_target_has_messages(target, row, &facts.has_messages, problem))
        return false;
    topic->verdict = picture->source == NULL ? MIRROR_RESUMABLE : mirror_layout_verdict(&facts);
    /* A TideMQ topic never loses queues. */
    if (topic->verdict == MIRROR_QUEUES_CHANGED && picture->source->is_tidemq)
        topic->verdict = MIRROR_REPLACED;
    if (picture->is_standby && !shape_judge(target, topic, problem))
        return false;
    bool is_ours = is_marked && topic->verdict != MIRROR_OTHER_SOURCE;
    lanes_make(
        picture, target->initial_shard_count, topic, is_ours ? row->id : (struct topic_id){ 0 });
    return true;
}

/* Adds a group's dead letters or retries, as the target alone knows them. */
static void group_topic_add(struct mirror_picture *picture, uint32_t shard_count,
    const struct meta_group *group, enum mirror_kind kind)
{
    struct topic_id id = kind == MIRROR_DEAD ? topic_dead(group->id) : topic_retry(group->id);
    char name[NAME_BYTES_MAX + 16];

    if (cursors_of(picture, id).count == 0)
        return;
    struct mirror_picture_topic *topic = &picture->topics[picture->topic_count++];

    (void)text_format(name, sizeof(name), "%s%.*s", kind == MIRROR_DEAD ? "%DLQ%" : "%RETRY%",
        ADMIN_TEXT(group->name));
    *topic = (struct mirror_picture_topic){ .kind = kind,
        .name = arena_copy(&picture->arena, bytes_from_text(name)),
        .group = group,
        .verdict = MIRROR_RESUMABLE };
    lanes_make(picture, shard_count, topic, id);
}

static bool is_mirror_of_source(const struct mirror_picture *picture, const struct meta_topic *row)
{
    const struct mirror_selection *selection = &picture->selection;

    return row->mirror != META_MIRROR_NONE &&
           (picture->source == NULL ||
               bytes_equal(row->mirror_source, picture->catalog.identity)) &&
           (selection->has == NULL || selection->has(selection->context, row->name));
}

static bool topics_relate(
    struct mirror_picture *picture, struct mirror_target *target, struct mirror_problem *problem)
{
    const struct mirror_catalog *catalog = &picture->catalog;
    bool *is_listed = ARRAY_OF(bool, picture, picture->topic_row_count);
    uint32_t group_count = picture->source == NULL ? picture->group_row_count : 0;

    picture->topics = ARRAY_OF(struct mirror_picture_topic, picture,
        catalog->topic_count + picture->topic_row_count + 2 * group_count);
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        struct mirror_picture_topic *topic = &picture->topics[picture->topic_count++];

        topic->source = &catalog->topics[i];
        topic->name = topic->source->name;
        topic->kind = topic->source->kind;
        if (topic->kind != MIRROR_TOPIC)
            group_topic_relate(picture, target, topic);
        else if (!topic_relate(picture, target, topic, problem))
            return false;
        if (topic->row != NULL)
            is_listed[topic->row - picture->topic_rows] = true;
    }
    for (uint32_t i = 0; i < picture->topic_row_count; i++) {
        if (is_listed[i] || !is_mirror_of_source(picture, &picture->topic_rows[i]))
            continue;
        struct mirror_picture_topic *topic = &picture->topics[picture->topic_count++];

        topic->name = picture->topic_rows[i].name;
        if (!topic_relate(picture, target, topic, problem))
            return false;
    }
    for (uint32_t i = 0; i < group_count; i++) {
        group_topic_add(picture, target->initial_shard_count, &picture->group_rows[i], MIRROR_DEAD);
        group_topic_add(
            picture, target->initial_shard_count, &picture->group_rows[i], MIRROR_RETRY);
    }
    return true;
}

/* ---- positions ------------------------------------------------------------------------------- */

static struct mirror_position position_question(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_commit *commit)
{
    const struct mirror_picture_topic *topic = &picture->topics[commit->topic];
    const struct mirror_picture_lane *lane = &topic->lanes[commit->queue];
    struct mirror_position position = {
        .lane = lane->lane, .source_offset = commit->offset, .offset = MIRROR_NO_OFFSET
    };

    if (topic->kind == MIRROR_DEAD || topic->is_deferred)
        return position;
    position.outcome = MIRROR_POSITION_NO_LANE;
    if (group->row != NULL && lane->cursor != NULL) {
        position.group = group->row->id;
        position.is_question = 1;
    }
    return position;
}

bool mirror_picture_ask_positions(
    struct mirror_picture *picture, struct mirror_target *target, struct mirror_problem *problem)
{
    size_t count = 0;
    uint32_t asked_count = 0;

    for (uint32_t i = 0; i < picture->group_count; i++)
        count += picture->groups[i].source->commit_count;
    struct mirror_position *all = ARRAY_OF(struct mirror_position, picture, count), *next = all;
    struct mirror_position *asked = ARRAY_OF(struct mirror_position, picture, count);

    for (uint32_t i = 0; i < picture->group_count; i++) {
        struct mirror_picture_group *group = &picture->groups[i];

        group->positions = next;
        for (uint32_t k = 0; k < group->source->commit_count; k++, next++) {
            *next = position_question(picture, group, &group->source->commits[k]);
            if (next->is_question)
                asked[asked_count++] = *next;
        }
    }
    if (!mirror_target_positions(target, asked, asked_count, problem))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (all[i].is_question)
            all[i] = *asked++;
    }
    return true;
}

/* ---- the whole ------------------------------------------------------------------------------- */

bool mirror_picture_has_settings(const struct mirror_picture *picture)
{
    const struct mirror_catalog *catalog = &picture->catalog;

    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        if (catalog->topics[i].settings.write_queue_count != 0)
            return true;
    }
    for (uint32_t i = 0; i < catalog->group_count; i++) {
        if (catalog->groups[i].settings.is_paused)
            return true;
    }
    return (catalog->delay_levels[0] != 0 &&
               strcmp(catalog->delay_levels, DELAY_LEVELS_DEFAULT) != 0) ||
           (catalog->max_pull_messages != 0 && catalog->max_pull_messages != PULL_MESSAGES_DEFAULT);
}

static bool is_registered(const struct mirror_catalog *catalog, struct bytes broker)
{
    for (uint32_t i = 0; i < catalog->broker_count; i++) {
        if (bytes_equal(catalog->brokers[i], broker))
            return true;
    }
    return false;
}

static void absent_brokers_find(struct mirror_picture *picture)
{
    const struct mirror_catalog *catalog = &picture->catalog;

    (void)text_copy(
        picture->absent_brokers, sizeof(picture->absent_brokers), catalog->silent_brokers);
    for (uint32_t i = 0; catalog->broker_count > 0 && i < picture->topic_row_count; i++) {
        struct bytes map = picture->topic_rows[i].mirror_queues, broker;

        if (!is_mirror_of_source(picture, &picture->topic_rows[i]))
            continue;
        while (mirror_layout_next_broker(&map, &broker)) {
            if (!is_registered(catalog, broker))
                mirror_problem_list(picture->absent_brokers, broker);
        }
    }
}

/* Removes from the catalog what needs format 19, so that it is neither sent nor compared. */
static void growth_remove(struct mirror_catalog *catalog)
{
    bool is_noticed = catalog->instance.auto_queues == META_SWITCH_ON;

    catalog->instance.auto_queues = META_SWITCH_UNSET;
    for (uint32_t i = 0; i < catalog->topic_count; i++)
        is_noticed |= mirror_growth_remove(&catalog->topics[i].settings);
    for (uint32_t i = 0; i < catalog->lite_count; i++)
        is_noticed |= mirror_growth_remove(&catalog->lites[i].settings);
    if (is_noticed)
        mirror_catalog_note(catalog, "growth_settings", "growth", BYTES_NONE,
            "The topics' growth and own retention, and the instance's --auto-queues, are not "
            "copied until the target has format 19. Upgrade its nodes, and run `tidectl cluster "
            "upgrade finalize` before the switch.");
}

/* Compares the catalog with the rows and cursors that the picture has. */
static bool relate(
    struct mirror_picture *picture, struct mirror_target *target, struct mirror_problem *problem)
{
    picture->topic_count = picture->group_count = 0;
    if (!mirror_target_can_grow(target))
        growth_remove(&picture->catalog);
    absent_brokers_find(picture);
    groups_relate(picture);
    if (!topics_relate(picture, target, problem))
        return false;
    for (uint32_t i = 0; i < picture->group_count; i++) {
        if (picture->groups[i].earlier != NULL)
            picture->groups[i].remedy = mirror_picture_group_remedy(picture, &picture->groups[i]);
    }
    return true;
}

bool mirror_picture_retake_target(
    struct mirror_picture *picture, struct mirror_target *target, struct mirror_problem *problem)
{
    struct mem *mem = target->meta->admin->mem;

    arena_reset(&picture->arena);
    mem_free(mem, picture->cursors.all);
    picture->cursors = (struct mirror_cursors){ 0 };
    picture->topic_count = picture->group_count = 0;
    if (!mirror_target_look(target, problem))
        return false;
    rows_copy(picture, target);
    /* An instance without mirrors and groups has no cursors, and a question would wake it. */
    if (!picture->has_mirrors && picture->group_row_count == 0)
        picture->cursors.all =
            (struct mirror_cursor *)mem_alloc(mem, sizeof(*picture->cursors.all));
    else if (!mirror_target_cursors(target, &picture->cursors, problem))
        return false;
    return relate(picture, target, problem);
}

static bool source_look(
    struct mirror_picture *picture, unsigned parts, struct mirror_problem *problem)
{
    struct mirror_source *source = picture->source;
    struct mirror_catalog *catalog = &picture->catalog;

    if (!source->ops->catalog(source, &picture->selection, catalog, problem) ||
        !source->ops->look(source, catalog, problem))
        return false;
    if ((parts & (MIRROR_PICTURE_GROUPS | MIRROR_PICTURE_POSITIONS)) != 0 &&
        !source->ops->look_groups(source, catalog, problem))
        return false;
    return (parts & MIRROR_PICTURE_SURVEY) == 0 || source->ops->survey(source, catalog, problem);
}

/* A running mirror may copy a grown or new topic after the look at the source, and before the look
 * at the target. That copy seems to be of an earlier topic, and the remedy would delete it. So such
 * a verdict needs a catalog that is newer than the target's rows. */
static bool replaced_confirm(struct mirror_picture *picture, struct mirror_target *target,
    unsigned parts, struct mirror_problem *problem)
{
    bool has_replaced = false;

    for (uint32_t i = 0; i < picture->topic_count; i++)
        has_replaced |= picture->topics[i].verdict == MIRROR_REPLACED;
    if (!has_replaced || picture->source == NULL || !picture->source->is_tidemq)
        return true;
    picture->topic_count = picture->group_count = 0;
    picture->has_source = false;
    arena_deinit(&picture->catalog.arena);
    picture->catalog = (struct mirror_catalog){ 0 };
    arena_init(&picture->catalog.arena, target->meta->admin->mem, ARENA_BYTES);
    picture->has_source = source_look(picture, parts, problem);
    return picture->has_source && relate(picture, target, problem);
}

/* An operator's current context may be the source, where a remedy would delete the live topic. */
bool mirror_picture_take(struct mirror_picture *picture, struct mirror_source *source,
    struct mirror_target *target, const struct mirror_selection *selection, unsigned parts,
    struct mirror_problem *problem)
{
    struct mem *mem = target->meta->admin->mem;

    *picture = (struct mirror_picture){ .source = source, .selection = *selection };
    picture->began_ms = env_now_ns(target->meta->admin->env) / MIRROR_NS_PER_MS + 1;
    mirror_target_flags(
        target->meta->admin, bytes_from_text(target->name), picture->flags, sizeof(picture->flags));
    arena_init(&picture->arena, mem, ARENA_BYTES);
    arena_init(&picture->catalog.arena, mem, ARENA_BYTES);
    if (source != NULL && !source_look(picture, parts, problem))
        return false;
    picture->has_source = source != NULL;
    return mirror_picture_retake_target(picture, target, problem) &&
           replaced_confirm(picture, target, parts, problem) &&
           ((parts & MIRROR_PICTURE_POSITIONS) == 0 ||
               mirror_picture_ask_positions(picture, target, problem));
}

void mirror_picture_free(struct mirror_picture *picture, struct mem *mem)
{
    arena_deinit(&picture->catalog.arena);
    arena_deinit(&picture->arena);
    mem_free(mem, picture->cursors.all);
    picture->cursors.all = NULL;
}
