/* See core_renew.h. */
#include "compute/shard/core/custody/core_renew.h"

#include "base/array.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/state/order.h"

void core_renew_deinit(struct shard_core *core)
{
    mem_free(core->mem, core->clients);
    core->clients = NULL;
    core->client_count = core->client_capacity = 0;
}

/* Index of the first client whose id is not below. */
static uint32_t client_index(const struct shard_core *core, uint64_t id)
{
    return BISECT(i, 0, core->client_count, core->clients[i].id < id);
}

static bool client_is_known(const struct shard_core *core, uint64_t id)
{
    uint32_t i = client_index(core, id);

    return i < core->client_count && core->clients[i].id == id;
}

static void client_see(struct shard_core *core, uint64_t id)
{
    uint32_t i = client_index(core, id);

    if (!client_is_known(core, id)) {
        ARRAY_GROW(core->mem, core->clients, core->client_count, core->client_capacity, 8);
        ARRAY_OPEN(core->clients, core->client_count, i);
    }
    core->clients[i] = (struct core_client){ id, core->now_ms };
}

/* Those that were silent for longer, and `gone`. */
static void forget(struct shard_core *core, uint64_t silence_ms, uint64_t gone)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < core->client_count; i++) {
        if (core->now_ms - core->clients[i].seen_ms <= silence_ms && core->clients[i].id != gone)
            core->clients[kept++] = core->clients[i];
    }
    core->client_count = kept;
}

/* ---- records ------------------------------------------------------------------------- */

/* It lives, and can still say at that address what became of the message. */
static bool is_heard(
    const struct shard_core *core, uint64_t receiver, const struct shard_clients *clients)
{
    if (client_is_known(core, receiver)) /* at that address, or any will do */
        return true;
    for (uint32_t i = 0; i < clients->place_count; i++) {
        if (client_is_known(core, receiver ^ clients->places[i]))
            return true;
    }
    return false;
}

static bool is_lost(const struct shard_clients *clients, uint64_t receive)
{
    for (uint32_t i = 0; i < clients->lost_count; i++) {
        if (clients->lost[i] == receive)
            return true;
    }
    return false;
}

static bool has_arrived(const struct shard_clients *clients, uint64_t receive)
{
    return receive >= clients->first && receive < clients->next && !is_lost(clients, receive);
}

/* When it is visible again if it is renewed now; 0: it is not. */
static uint64_t renewed_until_ms(const struct shard_core *core, const struct unacked *unacked,
    const struct shard_clients *clients)
{
    uint64_t now_ms = core->now_ms, at_ms = unacked->by_time.key;
    uint64_t until_ms = u64_min(now_ms + clients->period_ms, unacked->renew_until_ms);

    if (at_ms <= now_ms || !is_heard(core, unacked->client, clients))
        return 0;
    if (unacked->receive != 0 &&
        !BUG(core, renewed_unproven)) /* the first time says that it arrived, whatever it adds */
        return has_arrived(clients, unacked->receive) ? u64_max(at_ms, until_ms) : 0;
    return at_ms - now_ms > clients->period_ms / 2 || until_ms <= at_ms ? 0 : until_ms;
}

typedef void (*renew_visit)(struct custody_batch *batch, const struct unacked *unacked,
    const struct shard_clients *clients);

static void each_delivery(struct shard_core *core, const struct consumption *group,
    renew_visit visit, enum custody custody, const struct shard_clients *clients)
{
    struct custody_batch batch;
    const struct unacked *unacked;

    core_custody_begin(&batch, core, group, custody);
    for (uint32_t at = 0;
         group->renewed_count > 0 && (unacked = consumption_next_watched(group, &at)) != NULL;) {
        if (unacked->client != 0)
            visit(&batch, unacked, clients);
    }
    for (uint32_t i = 0; custody != CUSTODY_OVERDUE && i < order_stale_count(group); i++) {
        if (order_stale_at(group, i)->client != 0)
            visit(&batch, order_stale_at(group, i), clients);
    }
    core_custody_flush(&batch);
}

/* Visits all deliveries that name a client. Those that `visit` adds get this custody. */
static void each_group(struct shard_core *core, renew_visit visit, enum custody custody,
    const struct shard_clients *clients)
{
    for (uint32_t i = 0; i < core->state.queue_count; i++) {
        const struct shard_queue *queue = core->state.queues[i];

        for (uint32_t k = 0; k < queue->group_count; k++) {
            if (queue->groups[k]->renewed_count > 0 || order_stale_count(queue->groups[k]) > 0)
                each_delivery(core, queue->groups[k], visit, custody, clients);
        }
    }
}

static void renew_one(
    struct custody_batch *batch, const struct unacked *unacked, const struct shard_clients *clients)
{
    uint64_t until_ms = renewed_until_ms(batch->core, unacked, clients);

    if (until_ms != 0)
        core_custody_add(batch, unacked, until_ms);
}

/* Its client is alive, but it is renewed no more. So its end will be a failure of its own. */
static void time_out_one(
    struct custody_batch *batch, const struct unacked *unacked, const struct shard_clients *clients)
{
    uint64_t now_ms = batch->core->now_ms, at_ms = unacked->by_time.key;

    if (unacked->custody != CUSTODY_OVERDUE && unacked->receive == 0 && at_ms > now_ms &&
        at_ms - now_ms <= clients->period_ms / 2 && unacked->renew_until_ms <= at_ms &&
        is_heard(batch->core, unacked->client, clients))
        core_custody_add(batch, unacked, at_ms);
}

/* Nobody has it: it comes when its time is over, and is renewed for nobody. */
static void lose_one(
    struct custody_batch *batch, const struct unacked *unacked, const struct shard_clients *clients)
{
    if (unacked->receive != 0 && is_lost(clients, unacked->receive))
        core_custody_add(batch, unacked,
            u64_min(unacked->by_time.key, batch->core->now_ms + clients->period_ms));
}

void core_renew_seen(struct shard_core *core, const struct shard_clients *clients)
{
    for (uint32_t i = 0; i < clients->count; i++) {
        if (clients->ids[i] != 0)
            client_see(core, clients->ids[i]);
    }
    forget(core, 2 * clients->period_ms / CORE_RENEW_TICKS, 0);
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return; /* the next time */
    if (clients->lost_count > 0)
        each_group(core, lose_one, CUSTODY_RETURNED, clients);
    if (core->client_count > 0)
        each_group(core, renew_one, CUSTODY_PLAIN, clients);
    if (core->client_count > 0 && core_custody_is_stored(core))
        each_group(core, time_out_one, CUSTODY_OVERDUE, clients);
}

static void give_back_one(
    struct custody_batch *batch, const struct unacked *unacked, const struct shard_clients *clients)
{
    uint64_t at_ms = batch->core->now_ms + CORE_RENEW_GONE_MS;
    bool is_its = unacked->client == clients->ids[0];

    for (uint32_t i = 0; i < clients->place_count; i++)
        is_its |= (unacked->client ^ clients->places[i]) == clients->ids[0];
    if (is_its && unacked->by_time.key > at_ms)
        core_custody_add(batch, unacked, at_ms);
}

void core_renew_gone(struct shard_core *core, const struct shard_clients *clients)
{
    forget(core, UINT64_MAX, clients->ids[0]);
    if (!shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        each_group(core, give_back_one, CUSTODY_RETURNED, clients);
}
