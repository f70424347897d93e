/* See sim_outage.h. */
#include "cluster-tests/sim/scenarios/messages/sim_outage.h"

#include "base/text.h"
#include "compute/ownership.h"
#include "compute/shard/shard_private.h"

#define HELD_MAX     100u
#define PART_BYTES   1024u
#define LOOK_MS      50u
#define SOUND_PERIOD 5u      /* one value in so many does not fail */
#define LASTS_MS     150000u /* after the faults; a lost delivery returns well before that */
#define MARGIN_MS    5000u

struct sim_outage {
    struct sim_clients *clients; /* borrowed */
    struct env_timer timer;
    uint64_t end_ms;
    bool was_blocked;
    bool is_delivered[SIM_VALUES_MAX];
};

void sim_outage_draw(struct sim_options *options)
{
    options->topics = options->groups = options->queues = options->batch = 1;
    options->attempts = 16;
    options->producers = 4;
    options->consumers = 3;
    options->think_ms = 100;
    options->checkpoint_kib = 32;
    options->body_bytes = u64_min(options->body_bytes, 500);
    options->retention_s = options->secrets = options->stays_full = options->sleep_ms = 0;
}

static void on_blocked(const struct blocked_group *blocked, void *context)
{
    ((struct sim_outage *)context)->was_blocked |= blocked->cause == BLOCKED_RETRIES;
}

static void look_at_shard(struct shard *shard, void *context)
{
    shard->core.limits.unacked_max = HELD_MAX;
    shard->core.limits.checkpoint_part_bytes = PART_BYTES;
    shard_each_blocked(shard, on_blocked, context);
}

static void on_look(struct env_timer *timer)
{
    struct sim_outage *outage = CONTAINER_OF(timer, struct sim_outage, timer);
    struct sim_world *world = outage->clients->world;

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];

        if (node->role == SIM_COMPUTE && node->env != NULL && node->compute != NULL)
            ownership_each_serving(node->compute->ownership, look_at_shard, outage);
    }
    env_timer_after_ms(world->operator_env, timer, LOOK_MS, on_look);
}

void sim_outage_begin(struct sim_clients *clients)
{
    struct sim_world *world = clients->world;

    if (world->options.outage == 0)
        return;
    clients->outage =
        (struct sim_outage *)mem_alloc(world->operator_env->mem, sizeof(*clients->outage));
    clients->outage->clients = clients;
    clients->outage->end_ms = sim_world_now_ms(world) + world->options.seconds * 1000 + LASTS_MS;
    on_look(&clients->outage->timer);
}

uint64_t sim_outage_delay_ms(const struct sim_process *process, uint64_t value)
{
    struct sim_outage *outage = process->clients->outage;
    uint64_t now_ms = sim_world_now_ms(process->clients->world);

    if (outage == NULL || process->group != 0 || value >= SIM_VALUES_MAX)
        return 0;
    outage->is_delivered[value] = true;
    return value % SOUND_PERIOD == 0 || now_ms + MARGIN_MS > outage->end_ms
               ? 0
               : outage->end_ms - now_ms;
}

static uint64_t count_starved(const struct sim_clients *clients)
{
    uint64_t count = 0;

    for (uint64_t value = 1; value < u64_min(clients->next_value, SIM_VALUES_MAX); value++)
        count += (clients->values[value] & 1) != 0 && !clients->outage->is_delivered[value];
    return count;
}

static void wait_until(struct sim_world *world, uint64_t at_ms)
{
    uint64_t ms = at_ms - u64_min(at_ms, sim_world_now_ms(world));

    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * 1000000);
}

const char *sim_outage_end(struct sim_clients *clients)
{
    struct sim_outage *outage = clients->outage;
    struct sim_world *world = clients->world;

    if (outage == NULL)
        return NULL;
    clients->only_drain = true;
    wait_until(world, outage->end_ms - MARGIN_MS);
    uint64_t starved_count = count_starved(clients);
    bool was_blocked = outage->was_blocked;
    env_timer_stop(world->operator_env, &outage->timer);
    wait_until(world, outage->end_ms);
    clients->outage = NULL;
    mem_free(world->operator_env->mem, outage);
    if (starved_count == 0)
        return was_blocked ? "a shard has reported that waiting retries block a group" : NULL;
    (void)text_format(clients->refusal, sizeof(clients->refusal),
        "%llu new messages were starved by waiting retries", (unsigned long long)starved_count);
    return clients->refusal;
}
