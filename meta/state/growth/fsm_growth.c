/* See fsm_growth.h. */
#include "meta/state/growth/fsm_growth.h"

#include "meta/state/placement.h"
#include "net/proto/growth.h"
#include "net/proto/layout.h"

/* ---- shards ---------------------------------------------------------------------------------- */

struct owners {
    struct placement_node *nodes;
    uint32_t count;
};

static bool node_visit(void *context, const struct meta_row *row)
{
    struct owners *owners = (struct owners *)context;

    if (row->node.role != META_ROLE_COMPUTE || row->node.state == META_NODE_REMOVED)
        return true;
    owners->nodes[owners->count++] = (struct placement_node){ .uuid = row->node.uuid,
        .id = row->node.id,
        .is_live = row->node.state == META_NODE_ACTIVE && row->node.mark == META_MARK_NONE };
    return owners->count < PLACEMENT_NODES_MAX;
}

enum status fsm_growth_make_shards(
    struct fsm_call *call, const struct meta_instance *instance, uint32_t first)
{
    struct owners owners = { .nodes = (struct placement_node *)arena_alloc(call->arena,
                                 PLACEMENT_NODES_MAX * sizeof(struct placement_node)) };

    ASSERT(owners.nodes != NULL);
    TRY(store_all(call->store, META_TABLE_NODE, node_visit, &owners));
    for (uint32_t i = 0; i < owners.count; i++)
        TRY(store_desired_count(call->store, owners.nodes[i].uuid, &owners.nodes[i].load));
    for (uint32_t i = first; i < instance->shard_count; i++) {
        struct meta_row row = { .table = META_TABLE_SHARD };
        /* The leader's plan places an added shard, because only it respects dedicated nodes. */
        int owner = first > 0 ? -1 : placement_owner(owners.nodes, owners.count);

        TRY(store_count(call->store, BYTES_LITERAL("shard"), 1, &row.shard.id.value));
        row.shard.instance = instance->id;
        row.shard.number = i;
        row.shard.next_seq = 1;
        if (owner >= 0)
            row.shard.desired = owners.nodes[owner].uuid;
        TRY(store_put(call->store, &row));
    }
    return STATUS_OK;
}

enum status fsm_growth_add_shards(
    struct fsm_call *call, struct meta_instance *instance, uint32_t shard_count)
{
    uint32_t first = instance->shard_count;
    uint64_t queues;

    if (shard_count <= first)
        return STATUS_OK;
    if (shard_count > SHARDS_PER_INSTANCE_MAX)
        return fsm_call_refuse(
            call, STATUS_INVALID, "an instance has 1 to %d shards", SHARDS_PER_INSTANCE_MAX);
    if (instance->is_asleep)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "the instance is asleep, so nothing was changed: run `tidectl instance wake %.*s` "
            "first",
            FSM_NAME(instance->name));
    TRY(fsm_restore_check_none(call));
    instance->initial_shard_count = meta_instance_initial_shards(instance);
    instance->shard_count = shard_count;
    instance->grown_ms = call->command->time_ms;
    /* Without traffic all loads are equal. The next topic then begins at the first new shard. */
    TRY(fsm_call_count(call, "queues", instance->id.value, 0, &queues));
    TRY(fsm_call_count(call, "queues", instance->id.value,
        first + shard_count - layout_spread(queues, shard_count), &queues));
    return fsm_growth_make_shards(call, instance, first);
}

/* ---- queues ---------------------------------------------------------------------------------- */

static struct layout layout_in(const struct meta_instance *instance, const struct meta_topic *topic)
{
    return layout_of_topic(topic, meta_instance_initial_shards(instance));
}

static uint32_t count_shards(const struct meta_instance *instance, const struct meta_topic *topic)
{
    struct layout_shards used;

    layout_used_shards(layout_in(instance, topic), &used);
    return used.count;
}

/* Readers compute the shard of a priority level or a lite topic, so these have no table. */
static void place(struct fsm_call *call, const struct meta_instance *instance,
    struct meta_topic *topic, uint32_t queue_count, uint32_t used_max)
{
    const struct layout_choice choice = { instance->shard_count, used_max, call->command->shards };
    struct layout layout = layout_in(instance, topic);

    topic->queue_count = queue_count;
    if (topic->type == META_TOPIC_PRIORITY || topic->type == META_TOPIC_LITE)
        return;
    uint8_t *table = (uint8_t *)arena_alloc(call->arena, META_PLACED_QUEUES_MAX);
    ASSERT(table != NULL);
    layout = layout_extend(layout, queue_count, &choice, table);
    topic->placed_first = layout.placed_first;
    topic->placed_shards = layout.placed;
}

void fsm_growth_place_topic(
    struct fsm_call *call, const struct meta_instance *instance, struct meta_topic *topic)
{
    uint32_t queue_count = topic->queue_count;

    if (call->format < FORMAT_GROWTH)
        return;
    topic->shard_span = instance->initial_shard_count != 0 ? instance->shard_count : 0;
    topic->placed_first = 0;
    topic->placed_shards = BYTES_NONE;
    topic->shard_base = layout_lightest_base(layout_in(instance, topic), call->command->shards);
    /* Whole rounds leave no choice, so they need no space in the table. */
    topic->queue_count -= layout_spread(queue_count, instance->shard_count);
    place(call, instance, topic, queue_count, SHARDS_PER_INSTANCE_MAX);
}

/* The message groups stay in the queues that the topic had before it first grew. In another queue,
 * a later message could overtake an earlier one. */
static void add_queues(struct fsm_call *call, const struct meta_instance *instance,
    struct meta_topic *topic, uint32_t queue_count, uint32_t used_max)
{
    ASSERT(queue_count > topic->queue_count);
    ASSERT(queue_count <= QUEUES_MAX);
    if (topic->ordered_queue_count == 0 && call->format >= FORMAT_TYPES &&
        (topic->type == META_TOPIC_FIFO || topic->type == META_TOPIC_LITE ||
            topic->type == META_TOPIC_MIXED))
        topic->ordered_queue_count = topic->queue_count;
    if (call->format < FORMAT_GROWTH) {
        topic->queue_count = queue_count;
        return;
    }
    if (topic->initial_queue_count == 0)
        topic->initial_queue_count = topic->queue_count;
    topic->grown_ms = call->command->time_ms;
    place(call, instance, topic, queue_count, used_max);
}

void fsm_growth_add_queues(struct fsm_call *call, const struct meta_instance *instance,
    struct meta_topic *topic, uint32_t queue_count)
{
    if (queue_count > topic->queue_count)
        add_queues(call, instance, topic, queue_count, SHARDS_PER_INSTANCE_MAX);
}

enum status fsm_growth_ask_for_queues(
    struct fsm_call *call, struct meta_topic *topic, uint32_t queue_count)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE };
    const struct meta_topic before = *topic;

    if (queue_count <= meta_topic_asked_queues(topic))
        return STATUS_OK;
    topic->asked_queue_count = queue_count < topic->queue_count ? queue_count : 0;
    if (topic->classic_queue_count != 0 && topic->classic_queue_count < queue_count)
        topic->classic_queue_count = topic->asked_queue_count;
    if (queue_count <= topic->queue_count)
        return STATUS_OK;
    if (call->format >= FORMAT_GROWTH)
        TRY(fsm_call_get(call, META_TABLE_INSTANCE, topic->instance.value, &row));
    fsm_growth_add_queues(call, &row.instance, topic, queue_count);
    /* In an instance that has never grown, scripts rely on using the new queues at once. */
    if (row.instance.initial_shard_count != 0 && growth_type_can_grow(topic->type) &&
        count_shards(&row.instance, topic) > count_shards(&row.instance, &before) &&
        !BUG(call, queues_opened_early))
        topic->open_queue_count = meta_topic_open_queues(&before);
    return STATUS_OK;
}

/* ---- the commands ---------------------------------------------------------------------------- */

/* Reads the command's topic and its instance. Refuses if the topic has grown since the leader
 * decided, so a repeated or delayed command is harmless. */
static MUST_USE enum status find_unchanged(
    struct fsm_call *call, struct meta_row *topic, struct meta_row *instance)
{
    TRY(fsm_call_get(call, META_TABLE_TOPIC, call->command->row.topic.id.value, topic));
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, topic->topic.instance.value, instance));
    if (topic->topic.queue_count != call->command->position)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the topic has grown meanwhile");
    return STATUS_OK;
}

enum status fsm_topic_grow(struct fsm_call *call)
{
    uint32_t queue_count = call->command->row.topic.queue_count;
    struct meta_row row, instance;
    struct meta_topic *topic = &row.topic;

    TRY(find_unchanged(call, &row, &instance));
    if (queue_count <= topic->queue_count || queue_count > QUEUES_MAX)
        return fsm_call_refuse(call, STATUS_INVALID, "a growth adds queues, up to %d", QUEUES_MAX);
    if (growth_bar_of(topic, &instance.instance) != GROWTH_FREE || topic->open_queue_count != 0)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the topic may not grow now");
    if (call->command->epoch > instance.instance.shard_count) {
        TRY(fsm_growth_add_shards(
            call, &instance.instance, (uint32_t)u64_min(call->command->epoch, UINT32_MAX)));
        TRY(store_put(call->store, &instance));
    }
    topic->asked_queue_count = meta_topic_asked_queues(topic);
    topic->classic_queue_count = meta_topic_classic_queues(topic);
    if (!BUG(call, queues_opened_early))
        topic->open_queue_count = topic->queue_count;
    add_queues(
        call, &instance.instance, topic, queue_count, 2 * count_shards(&instance.instance, topic));
    return fsm_call_put(call, &row);
}

enum status fsm_topic_open(struct fsm_call *call)
{
    struct meta_row row, instance;

    TRY(find_unchanged(call, &row, &instance));
    if (!growth_can_open(&row.topic, &instance.instance))
        return fsm_call_refuse(call, STATUS_CONFLICT, "the topic has no queues that may be opened");
    if (growth_has_consent(&row.topic, &instance.instance))
        row.topic.classic_queue_count = 0;
    row.topic.open_queue_count = 0;
    return fsm_call_put(call, &row);
}

enum status fsm_topic_used(struct fsm_call *call)
{
    const struct meta_topic *told = &call->command->row.topic;
    struct meta_row row;

    call->is_read = true;
    TRY(fsm_call_get(call, META_TABLE_TOPIC, told->id.value, &row));
    if ((told->uses & ~row.topic.uses) == 0)
        return fsm_call_unchanged(call, NULL);
    row.topic.uses |= told->uses;
    return store_put(call->store, &row);
}
