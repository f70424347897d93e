/* See epochs.h. */
#define uthash_malloc(size)    mem_alloc(epochs->env->mem, size)
#define uthash_free(ptr, size) mem_free(epochs->env->mem, ptr)

#include "storage/epochs.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"

#define NS_PER_MS UINT64_C(1000000)

struct epochs_shard {
    uint64_t id, epoch;
    UT_hash_handle hh;
};

static struct epochs_shard *find(const struct epochs *epochs, struct shard_id id)
{
    struct epochs_shard *shard;

    HASH_FIND(hh, epochs->shards, &id.value, sizeof(id.value), shard);
    return shard;
}

static void drop(struct epochs *epochs, struct epochs_shard *shard)
{
    HASH_DEL(epochs->shards, shard);
    mem_free(epochs->env->mem, shard);
}

void epochs_deinit(struct epochs *epochs)
{
    struct epochs_shard *shard, *next;

    ASSERT(epochs->waiters == NULL);
    env_timer_stop(epochs->env, &epochs->timer);
    HASH_ITER(hh, epochs->shards, shard, next)
    {
        drop(epochs, shard);
    }
}

void epochs_on_row(struct epochs *epochs, const struct meta_row *row)
{
    if (row->table != META_TABLE_SHARD)
        return;
    struct epochs_shard *shard = find(epochs, row->shard.id);
    if (shard == NULL) {
        shard = (struct epochs_shard *)mem_alloc(epochs->env->mem, sizeof(*shard));
        shard->id = row->shard.id.value;
        HASH_ADD(hh, epochs->shards, id, sizeof(shard->id), shard);
    }
    shard->epoch = u64_max(shard->epoch, row->shard.epoch);
    if (row->deleted)
        drop(epochs, shard);
}

bool epochs_is_issued(struct epochs *epochs, struct shard_id id, uint64_t epoch)
{
    const struct epochs_shard *shard = find(epochs, id);
    uint64_t known = shard == NULL ? 0 : shard->epoch;

    if (epoch <= known || BUG(epochs->env, any_epoch_believed))
        return true;
    return epoch - known <= EPOCHS_AHEAD_MAX &&
           env_now_ns(epochs->env) - epochs->heard_ns >= EPOCHS_SILENCE_MS * NS_PER_MS;
}

/* ---- waiting --------------------------------------------------------------------------------- */

/* Does a request of the same node wait before it? */
static bool is_behind(const struct epochs *epochs, const struct epochs_waiter *waiter)
{
    for (const struct epochs_waiter *at = epochs->waiters; at != NULL && at != waiter;
        at = at->next)
        if (memcmp(&at->request->peer, &waiter->request->peer, sizeof(struct tls_peer)) == 0)
            return true;
    return false;
}

static void release(struct epochs_waiter *waiter, bool is_ready)
{
    DL_DELETE(waiter->epochs->waiters, waiter);
    waiter->request->on_cancel = NULL;
    waiter->done(waiter, is_ready);
}

static void on_cancel(struct rpc_request *request)
{
    release((struct epochs_waiter *)request->context, false);
}

static void on_timer(struct env_timer *timer);

static void look(struct epochs *epochs)
{
    struct epochs_waiter *waiter, *next;

    DL_FOREACH_SAFE(epochs->waiters, waiter, next)
    {
        const uint8_t *node = waiter->request->peer.node_uuid;

        if (is_behind(epochs, waiter))
            continue;
        if (waiter->is_ready(waiter)) {
            release(waiter, true);
        } else if (env_now_ns(epochs->env) >= waiter->until_ns) {
            epochs->refused_count++; /* a line for each doubling */
            if ((epochs->refused_count & (epochs->refused_count - 1)) == 0)
                LOG_EVENT(epochs->env, LOG_WARN, "storage_service.epoch_refused",
                    "node=%02x%02x%02x%02x count=%llu", node[0], node[1], node[2], node[3],
                    (unsigned long long)epochs->refused_count);
            release(waiter, false);
        }
    }
    if (epochs->waiters != NULL)
        env_timer_start(epochs->env, &epochs->timer, epochs->waiters->until_ns, on_timer);
}

static void on_timer(struct env_timer *timer)
{
    look(CONTAINER_OF(timer, struct epochs, timer));
}

void epochs_on_index(struct epochs *epochs)
{
    epochs->heard_ns = env_now_ns(epochs->env);
    look(epochs);
}

void epochs_admit(struct epochs *epochs, struct epochs_waiter *waiter)
{
    if (!is_behind(epochs, waiter) && waiter->is_ready(waiter)) {
        waiter->done(waiter, true);
        return;
    }
    waiter->epochs = epochs;
    waiter->until_ns = env_now_ns(epochs->env) + EPOCHS_WAIT_MS * NS_PER_MS;
    waiter->request->context = waiter;
    waiter->request->on_cancel = on_cancel;
    DL_APPEND(epochs->waiters, waiter);
    env_timer_start(epochs->env, &epochs->timer, epochs->waiters->until_ns, on_timer);
}
