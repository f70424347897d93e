/* See core_park.h. */
#define uthash_malloc(size)    mem_alloc(core->mem, size)
#define uthash_free(ptr, size) mem_free(core->mem, ptr)

#include "compute/shard/core/ops/core_park.h"

#include "base/hash.h"
#include "base/list.h"

struct park_key {
    uint64_t topic, queue;
};

/* It exists while it has a pull. */
struct parked_queue {
    struct park_key key;
    struct pull_work *pulls; /* oldest first */
    UT_hash_handle hh;
};

static struct park_key key_of(struct topic_id topic, uint32_t queue)
{
    return (struct park_key){ topic.value, topic_is_retry(topic) ? 0 : queue };
}

static struct parked_queue *queue_find(const struct shard_core *core, struct park_key key)
{
    struct parked_queue *found;

    HASH_FIND(hh, core->parked_queues, &key, sizeof(key), found);
    return found;
}

static void queue_drop(struct shard_core *core, struct parked_queue *queue)
{
    HASH_DELETE(hh, core->parked_queues, queue);
    mem_free(core->mem, queue);
}

void core_park_add(struct shard_core *core, struct pull_work *work)
{
    const struct shard_pull *op = work->op;
    struct park_key key = key_of(op->topic, op->queue);
    struct parked_queue *queue = queue_find(core, key);

    if (queue == NULL) {
        queue = (struct parked_queue *)mem_alloc(core->mem, sizeof(*queue));
        queue->key = key;
        HASH_ADD(hh, core->parked_queues, key, sizeof(key), queue);
    }
    DL_APPEND(queue->pulls, work);
    work->parked_in = queue;
}

void core_park_remove(struct shard_core *core, struct pull_work *work)
{
    struct parked_queue *queue = work->parked_in;

    work->parked_in = NULL;
    if (queue == NULL) {
        DL_DELETE(core->due_pulls, work);
        return;
    }
    DL_DELETE(queue->pulls, work);
    if (queue->pulls == NULL)
        queue_drop(core, queue);
}

void core_park_wake(struct shard_core *core, struct topic_id topic, uint32_t queue)
{
    struct parked_queue *found = queue_find(core, key_of(topic, queue));

    if (found == NULL)
        return;
    for (struct pull_work *work = found->pulls; work != NULL; work = work->next)
        work->parked_in = NULL;
    DL_CONCAT(core->due_pulls, found->pulls);
    queue_drop(core, found);
}
