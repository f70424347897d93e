/* Core. A shard's queues by (topic, queue), in about one access to memory. A search in the sorted
 * list misses the processor's cache at each step. Nothing here has an order, or is of the log. */
#pragma once

#include "base/mem.h"
#include "net/proto/record.h"

struct shard_queue;

/* All zero at first. */
struct queue_table {
    uint32_t count;

    /* private */
    struct shard_queue **slots; /* borrowed; at most half are taken */
    uint32_t slot_count;
};

void queue_table_deinit(struct queue_table *table, struct mem *mem);
struct shard_queue *queue_table_find(
    const struct queue_table *table, struct topic_id topic, uint32_t queue);
/* It is looked for soon: see base/prefetch.h. First its slot, a while later the queue. */
void queue_table_prefetch_slot(
    const struct queue_table *table, struct topic_id topic, uint32_t queue);
void queue_table_prefetch(const struct queue_table *table, struct topic_id topic, uint32_t queue);
/* It is not there yet. */
void queue_table_add(struct queue_table *table, struct mem *mem, struct shard_queue *queue);
/* It is there. */
void queue_table_remove(struct queue_table *table, const struct shard_queue *queue);
