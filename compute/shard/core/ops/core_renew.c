/* See core_renew.h. */
#include "compute/shard/core/ops/core_renew.h"

void core_renew_deinit(struct shard_core *core)
{
    mem_free(core->mem, core->clients);
    core->clients = NULL;
    core->client_count = core->client_capacity = 0;
}

/* Index of the first client whose id is not below. */
static uint32_t client_index(const struct shard_core *core, uint64_t id)
{
    uint32_t low = 0, high = core->client_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (core->clients[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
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
        if (core->client_count == core->client_capacity) {
            core->client_capacity = core->client_capacity == 0 ? 8 : 2 * core->client_capacity;
            core->clients = (struct core_client *)mem_realloc(
                core->mem, core->clients, core->client_capacity * sizeof(core->clients[0]));
        }
        memmove(core->clients + i + 1, core->clients + i,
            (core->client_count - i) * sizeof(core->clients[0]));
        core->client_count++;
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

/* Deliveries of one group in one queue that go into one record: they have one time. */
struct renewal {
    struct shard_core *core;
    const struct consumption *group;
    struct record record;
};

static void renewal_write(struct renewal *renewal)
{
    struct record_consume *record = &renewal->record.consume;

    if (record->count == 0)
        return;
    record->group = renewal->group->group;
    record->topic = renewal->group->queue->topic;
    record->queue = renewal->group->queue->queue;
    (void)shard_core_write(renewal->core, &renewal->record);
    renewal->core->renew_count += renewal->record.type == RECORD_RENEW ? record->count : 0;
    record->count = 0;
}

static void renewal_add(
    struct renewal *renewal, const struct unacked *unacked, uint64_t visible_at_ms)
{
    struct record_consume *record = &renewal->record.consume;

    if (record->count == RECORD_ENTRIES_MAX || record->visible_at_ms != visible_at_ms)
        renewal_write(renewal);
    record->visible_at_ms = visible_at_ms;
    record->entries[record->count++] = (struct record_entry){ unacked->offset, unacked->attempt };
}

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

static void each_group(struct shard_core *core,
    void (*visit)(struct renewal *renewal, const struct unacked *unacked, const void *argument),
    enum record_type type, const void *argument)
{
    for (uint32_t i = 0; i < core->state.queue_count; i++) {
        const struct shard_queue *queue = core->state.queues[i];

        for (uint32_t k = 0; k < queue->group_count; k++) {
            struct renewal renewal = {
                .core = core, .group = queue->groups[k], .record.type = type
            };
            struct unacked *found[RECORD_ENTRIES_MAX];
            uint64_t from = 0;
            uint32_t count;

            while ((count = consumption_renewed(
                        queue->groups[k], from, found, ARRAY_COUNT(found))) > 0) {
                from = found[count - 1]->offset + 1;
                for (uint32_t n = 0; n < count; n++)
                    visit(&renewal, found[n], argument);
                renewal_write(&renewal);
            }
        }
    }
}

static void renew_one(struct renewal *renewal, const struct unacked *unacked, const void *argument)
{
    uint64_t until_ms =
        renewed_until_ms(renewal->core, unacked, (const struct shard_clients *)argument);

    if (until_ms != 0)
        renewal_add(renewal, unacked, until_ms);
}

/* Nobody has it: it comes when its time is over, and is renewed for nobody. */
static void lose_one(struct renewal *renewal, const struct unacked *unacked, const void *argument)
{
    const struct shard_clients *clients = (const struct shard_clients *)argument;

    if (unacked->receive != 0 && is_lost(clients, unacked->receive))
        renewal_add(renewal, unacked,
            u64_min(unacked->by_time.key, renewal->core->now_ms + clients->period_ms));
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
        each_group(core, lose_one, RECORD_INVISIBLE, clients);
    if (core->client_count > 0)
        each_group(core, renew_one, RECORD_RENEW, clients);
}

static void give_back_one(
    struct renewal *renewal, const struct unacked *unacked, const void *argument)
{
    uint64_t at_ms = renewal->core->now_ms + CORE_RENEW_GONE_MS;
    const struct shard_clients *clients = (const struct shard_clients *)argument;
    bool is_its = unacked->client == clients->ids[0];

    for (uint32_t i = 0; i < clients->place_count; i++)
        is_its |= (unacked->client ^ clients->places[i]) == clients->ids[0];
    if (is_its && unacked->by_time.key > at_ms)
        renewal_add(renewal, unacked, at_ms);
}

void core_renew_gone(struct shard_core *core, const struct shard_clients *clients)
{
    forget(core, UINT64_MAX, clients->ids[0]);
    if (!shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        each_group(core, give_back_one, RECORD_INVISIBLE, clients);
}
