/* Linear probing without tombstones. */
#include "compute/shard/core/state/queue_table.h"

#include "base/assert.h"
#include "base/prefetch.h"
#include "compute/shard/core/state/shard_state.h"

#define SLOTS_FIRST   8u
#define CACHED_QUEUES 64u /* so few stay in the cache */
#define FACTOR        UINT64_C(0x9E3779B97F4A7C15)

static uint32_t home_of(const struct queue_table *table, struct topic_id topic, uint32_t queue)
{
    uint64_t mixed = (topic.value * FACTOR + queue) * FACTOR;

    return (uint32_t)((mixed >> 32) * table->slot_count >> 32);
}

/* Where it is, or the free slot where it would be. */
static uint32_t slot_of(const struct queue_table *table, struct topic_id topic, uint32_t queue)
{
    uint32_t i = home_of(table, topic, queue);

    while (table->slots[i] != NULL &&
           (table->slots[i]->queue != queue || table->slots[i]->topic.value != topic.value))
        i = (i + 1) & (table->slot_count - 1);
    return i;
}

static void put(struct queue_table *table, struct shard_queue *queue)
{
    table->slots[slot_of(table, queue->topic, queue->queue)] = queue;
}

void queue_table_deinit(struct queue_table *table, struct mem *mem)
{
    mem_free(mem, table->slots);
    *table = (struct queue_table){ 0 };
}

struct shard_queue *queue_table_find(
    const struct queue_table *table, struct topic_id topic, uint32_t queue)
{
    return table->count == 0 ? NULL : table->slots[slot_of(table, topic, queue)];
}

void queue_table_prefetch_slot(
    const struct queue_table *table, struct topic_id topic, uint32_t queue)
{
    if (table->count > CACHED_QUEUES)
        __builtin_prefetch(&table->slots[home_of(table, topic, queue)]);
}

void queue_table_prefetch(const struct queue_table *table, struct topic_id topic, uint32_t queue)
{
    if (table->count > CACHED_QUEUES)
        prefetch(table->slots[home_of(table, topic, queue)], offsetof(struct shard_queue, halves));
}

void queue_table_add(struct queue_table *table, struct mem *mem, struct shard_queue *queue)
{
    if (2 * table->count == table->slot_count) {
        struct queue_table old = *table;

        table->slot_count = u32_max(2 * old.slot_count, SLOTS_FIRST);
        table->slots =
            (struct shard_queue **)mem_alloc(mem, table->slot_count * sizeof(table->slots[0]));
        for (uint32_t i = 0; i < old.slot_count; i++) {
            if (old.slots[i] != NULL)
                put(table, old.slots[i]);
        }
        mem_free(mem, old.slots);
    }
    put(table, queue);
    table->count++;
}

void queue_table_remove(struct queue_table *table, const struct shard_queue *queue)
{
    uint32_t mask = table->slot_count - 1, i = slot_of(table, queue->topic, queue->queue);

    ASSERT(table->slots[i] == queue);
    table->slots[i] = NULL;
    table->count--;
    for (i = (i + 1) & mask; table->slots[i] != NULL; i = (i + 1) & mask) {
        struct shard_queue *moved = table->slots[i]; /* it may have passed that slot */

        table->slots[i] = NULL;
        put(table, moved);
    }
}
