/* Queues and their groups in sorted arrays of pointers. */
#include "compute/shard/core/state/shard_state.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/prefetch.h"
#include "compute/shard/core/state/lane_set.h"
#include "compute/shard/core/state/reader_set.h"
#include "compute/shard/core/state/runs/tag_list.h"
#include "compute/shard/core/state/timers/timer_fold.h"

#define PREFETCH_FROM        1024u /* queues; fewer are usually in the cache */
#define PREFETCH_MAX         16u   /* queues, and groups of each */
#define CAPACITY_FIRST       4
#define PREFETCHED_BYTES_MAX 2048 /* of an index: in a longer one the CPU sees what comes */

int shard_state_key_compare(struct state_key a, struct state_key b)
{
    if (a.topic != b.topic)
        return a.topic < b.topic ? -1 : 1;
    if (a.queue != b.queue)
        return a.queue < b.queue ? -1 : 1;
    if (a.group != b.group)
        return a.group < b.group ? -1 : 1;
    return 0;
}

void shard_state_init(struct shard_state *state, struct mem *mem, bool from_checkpoint)
{
    *state = (struct shard_state){ .mem = mem, .is_loading = from_checkpoint };
    state->footprints.is_partial = from_checkpoint;
    state->has_new_queue = from_checkpoint;
    heap_init(&state->due, mem);
    heap_init(&state->timers.due, mem);
}

static void consumption_destroy(struct shard_state *state, struct consumption *consumption)
{
    if (heap_contains(&consumption->due))
        heap_remove(&state->due, &consumption->due);
    lite_state_drop_group(state, consumption);
    consumption_deinit(consumption);
    mem_free(state->mem, consumption);
}

void shard_state_handled_trim(struct shard_state *state, struct shard_queue *queue, uint64_t end)
{
    if (queue->handled == NULL)
        return;
    offset_set_trim(queue->handled, state->mem, end);
    if (queue->handled->count > 0)
        return;
    mem_free(state->mem, queue->handled);
    queue->handled = NULL;
}

static void queue_destroy(struct shard_state *state, struct shard_queue *queue)
{
    state->new_queues = NULL;
    for (uint32_t i = 0; i < queue->group_count; i++)
        consumption_destroy(state, queue->groups[i]);
    mem_free(state->mem, queue->groups);
    mem_free(state->mem, queue->lanes);
    mem_free(state->mem, queue->readers);
    shard_state_handled_trim(state, queue, UINT64_MAX);
    timer_fold_drop(state, queue);
    tag_list_drop(state, queue);
    half_set_destroy(queue->halves, state->mem);
    lite_state_drop_queue(state, queue);
    queue_index_deinit(&queue->index, state->mem);
    if (state->table.count > 0) /* not when all go */
        queue_table_remove(&state->table, queue);
    mem_free(state->mem, queue);
}

void shard_state_deinit(struct shard_state *state)
{
    lite_state_drop_names(state, (struct topic_id){ 0 });
    queue_table_deinit(&state->table, state->mem);
    for (uint32_t i = 0; i < state->queue_count; i++)
        queue_destroy(state, state->queues[i]);
    mem_free(state->mem, state->queues);
    lite_state_deinit(state);
    filter_sets_deinit(&state->filters, state->mem);
    member_set_deinit(&state->members, state->mem);
    sent_ids_deinit(&state->ids, state->mem);
    meter_deinit(&state->meter, state->mem);
    footprint_deinit(&state->footprints, state->mem);
    mem_free(state->mem, state->removals.at);
    account_deinit_all(&state->accounts, state->mem);
    log_index_deinit(&state->index, state->mem);
    run_directory_deinit(&state->runs, state->mem);
    heap_deinit(&state->due);
    heap_deinit(&state->timers.due);
    *state = (struct shard_state){ .mem = state->mem };
}

void shard_state_prefetch_behind(const struct shard_state *state, uint32_t i)
{
    if (i + 2 >= state->queue_count)
        return;
    const struct queue_index *next = &state->queues[i + 1]->index;

    prefetch(state->queues[i + 2], sizeof(*state->queues[0]));
    prefetch(queue_index_first(next),
        u64_min(next->count * sizeof(struct queue_index_entry), PREFETCHED_BYTES_MAX));
}

uint32_t shard_state_queue_index(
    const struct shard_state *state, struct topic_id topic, uint32_t queue)
{
    return BISECT(i, 0, state->queue_count,
        state->queues[i]->topic.value < topic.value ||
            (state->queues[i]->topic.value == topic.value && state->queues[i]->queue < queue));
}

static uint32_t group_index(const struct shard_queue *queue, struct group_id group)
{
    return BISECT(i, 0, queue->group_count, queue->groups[i]->group.value < group.value);
}

struct consumption *shard_state_group(const struct shard_queue *queue, struct group_id group)
{
    uint32_t i = group_index(queue, group);

    if (i == queue->group_count || queue->groups[i]->group.value != group.value)
        return NULL;
    return queue->groups[i];
}

/* Each loop only reads what the one before it has asked for, so the cache misses overlap. */
void shard_state_prefetch(
    const struct shard_state *state, struct topic_id topic, struct group_id group)
{
    if (state->queue_count < PREFETCH_FROM)
        return;
    uint32_t first = shard_state_queue_index(state, topic, 0), count = 0;
    uint32_t count_max = (uint32_t)u64_min(state->queue_count - first, PREFETCH_MAX);
    struct shard_queue *const *queues = state->queues + first;

    for (uint32_t i = 0; i < count_max; i++)
        prefetch(queues[i], offsetof(struct shard_queue, timers));
    for (; count < count_max && queues[count]->topic.value == topic.value; count++)
        __builtin_prefetch((const void *)queues[count]->groups);
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; queues[i]->group_count <= PREFETCH_MAX && k < queues[i]->group_count;
            k++)
            __builtin_prefetch(queues[i]->groups[k]);
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct consumption *found = shard_state_group(queues[i], group);

        if (found != NULL)
            prefetch(found, sizeof(*found));
    }
}

struct consumption *shard_state_consumption(
    const struct shard_state *state, struct group_id group, struct topic_id topic, uint32_t queue)
{
    const struct shard_queue *found = shard_state_queue(state, topic, queue);

    return found == NULL ? NULL : shard_state_group(found, group);
}

/* Space for one more pointer at `index` of a sorted array. */
static void *insert_at(
    struct mem *mem, void *array, uint32_t *count, uint32_t *capacity, uint32_t index)
{
    const size_t size_bytes = sizeof(void *);

    if (*count == *capacity) {
        *capacity = *capacity == 0 ? CAPACITY_FIRST : 2 * *capacity;
        array = mem_realloc(mem, array, *capacity * size_bytes);
    }
    uint8_t *at = (uint8_t *)array + index * size_bytes;
    memmove(at + size_bytes, at, (*count - index) * size_bytes);
    (*count)++;
    return array;
}

struct shard_queue *shard_state_queue_make(
    struct shard_state *state, struct topic_id topic, uint32_t queue)
{
    struct shard_queue *found = shard_state_queue(state, topic, queue);

    if (found != NULL)
        return found;
    uint32_t i = shard_state_queue_index(state, topic, queue);
    found = (struct shard_queue *)mem_alloc(state->mem, sizeof(*found));
    found->topic = topic;
    found->queue = queue;
    state->queues = (struct shard_queue **)insert_at(
        state->mem, state->queues, &state->queue_count, &state->queue_capacity, i);
    queue_table_add(&state->table, state->mem, found);
    state->queues[i] = found;
    return found;
}

void shard_state_queue_drop(struct shard_state *state, struct shard_queue *queue)
{
    uint32_t i = shard_state_queue_index(state, queue->topic, queue->queue);

    queue_destroy(state, queue);
    state->queue_count--;
    memmove(state->queues + i, state->queues + i + 1,
        (state->queue_count - i) * sizeof(state->queues[0]));
}

struct consumption *shard_state_consumption_make(
    struct shard_state *state, struct shard_queue *queue, struct group_id group)
{
    struct consumption *found = shard_state_group(queue, group);

    if (found != NULL)
        return found;
    uint32_t i = group_index(queue, group);
    found = (struct consumption *)mem_alloc(state->mem, sizeof(*found));
    consumption_init(found, state->mem, group);
    found->queue = queue;
    queue->groups = (struct consumption **)insert_at(
        state->mem, queue->groups, &queue->group_count, &queue->group_capacity, i);
    queue->groups[i] = found;
    return found;
}

static void forget_group(
    struct shard_state *state, struct shard_queue *queue, struct group_id group)
{
    uint32_t i = group_index(queue, group);

    if (shard_state_group(queue, group) == NULL)
        return;
    consumption_destroy(state, queue->groups[i]);
    queue->group_count--;
    memmove(queue->groups + i, queue->groups + i + 1,
        (queue->group_count - i) * sizeof(queue->groups[0]));
}

void shard_state_forget(struct shard_state *state, struct topic_id topic, struct group_id group)
{
    uint32_t kept = 0;

    account_forget(&state->accounts, topic, topic.value == 0 ? group : (struct group_id){ 0 });
    if (topic.value != 0)
        lite_state_drop_names(state, topic);
    for (uint32_t i = 0; i < state->queue_count; i++) {
        struct shard_queue *queue = state->queues[i];

        if (topic.value == 0 && queue_is_resent(queue->queue) &&
            queue_is_for(queue->queue, group)) {
            queue_destroy(state, queue);
            continue;
        }
        if (topic.value != 0 && topic_of_timers(queue->topic).value == topic.value) {
            queue_destroy(state, queue);
            continue;
        }
        if (topic.value == 0)
            forget_group(state, queue, group);
        state->queues[kept++] = queue;
    }
    state->queue_count = kept;
}

void shard_state_unsubscribe(
    struct shard_state *state, struct topic_id topic, struct group_id group)
{
    account_forget(&state->accounts, topic, group);
    for (uint32_t i = shard_state_queue_index(state, topic, 0);
         i < state->queue_count && state->queues[i]->topic.value == topic.value;) {
        struct shard_queue *queue = state->queues[i];

        if (queue_is_resent(queue->queue) && queue_is_for(queue->queue, group)) {
            shard_state_queue_drop(state, queue);
            continue;
        }
        forget_group(state, queue, group);
        i++;
    }
}

void shard_state_schedule(struct shard_state *state, struct consumption *consumption)
{
    uint64_t at_ms = consumption_wake_at_ms(consumption);

    if (heap_contains(&consumption->due)) {
        if (consumption->due.key == at_ms)
            return;
        heap_remove(&state->due, &consumption->due);
    }
    if (at_ms == UINT64_MAX)
        return;
    consumption->due.key = at_ms;
    heap_insert(&state->due, &consumption->due);
}

struct consumption *shard_state_announce(
    struct shard_state *state, uint64_t now_ms, uint32_t *count)
{
    struct heap_node *first = heap_first(&state->due);

    if (first == NULL || first->key > now_ms)
        return NULL;
    struct consumption *consumption = CONTAINER_OF(first, struct consumption, due);
    *count = consumption_announce(consumption, now_ms);
    shard_state_schedule(state, consumption);
    return consumption;
}

/* By what is in use, not by the capacity of arrays: that does not fall when deliveries end. */
static uint64_t queue_memory(const struct shard_queue *queue)
{
    uint64_t bytes = sizeof(*queue) + queue->index.count * sizeof(struct queue_index_entry) +
                     reader_set_bytes(queue->readers);

    if (queue->halves != NULL)
        bytes += half_set_memory(queue->halves);
    if (queue->lanes != NULL)
        bytes += queue->lanes->count * sizeof(struct lane);
    if (queue->handled != NULL)
        bytes += queue->handled->word_count * sizeof(struct offset_word);
    if (queue->timers != NULL)
        bytes += timer_page_memory(queue->timers);
    for (uint32_t k = 0; k < queue->group_count; k++)
        bytes += consumption_memory(queue->groups[k]);
    return bytes;
}

bool shard_state_measure(struct shard_state *state, uint64_t look_count)
{
    if (state->measured_count == 0) {
        if (state->memory_raw_bytes == state->raw_bytes)
            return true; /* only a record changes it */
        state->memory_raw_bytes = state->raw_bytes;
        state->measured_bytes = 0;
    }
    for (uint64_t looked = 0; state->measured_count < state->queue_count;) {
        const struct shard_queue *queue = state->queues[state->measured_count];

        if (looked >= look_count)
            return false;
        looked += 1 + queue->group_count;
        state->measured_bytes += queue_memory(queue);
        state->measured_count++;
    }
    state->measured_count = 0;
    state->memory_bytes = state->measured_bytes + lite_state_memory(state) +
                          state->filters.memory_bytes + state->members.memory_bytes +
                          state->accounts.count * sizeof(struct account) +
                          state->index.count * sizeof(uint32_t) +
                          state->runs.count * sizeof(struct run);
    return true;
}

uint64_t shard_state_memory(struct shard_state *state)
{
    (void)shard_state_measure(state, UINT64_MAX);
    return state->memory_bytes;
}

uint64_t shard_state_trimmed_offset(const struct shard_queue *queue, uint64_t position)
{
    if (queue->next_offset > 0 && queue->last_position < position)
        return queue->next_offset;
    const struct queue_index_entry *entry = queue_index_first(&queue->index);
    if (entry == NULL)
        return queue->min_offset;
    while (entry != queue_index_last(&queue->index) && entry[1].position < position)
        entry++;
    return entry->offset;
}

bool shard_state_has_messages(const struct shard_state *state, uint64_t position)
{
    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct queue_index_entry *first = queue_index_first(&state->queues[i]->index);

        if (first != NULL && first->position < position)
            return true;
    }
    return false;
}
