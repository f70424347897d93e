/* See sim_priority.h. */
#include "cluster-tests/sim/scenarios/messages/sim_priority.h"

#include "cluster-tests/sim/scenarios/messages/sim_filter.h"
#include "compute/ownership.h"

#define LOOK_MS 20u
#define TOLD_US 500000u /* for all nodes to hear of an owner and connect to it */

static bool has_other_trouble(const struct sim_options *options)
{
    return (options->drains | options->sleep_ms | options->stays_full | options->elastic |
               options->turnover | options->scrub | options->voters | options->restore |
               options->secrets | options->grey | options->stale) != 0;
}

static bool are_all_served(const struct sim_operator *op)
{
    const struct sim_world *world = op->world;
    uint64_t count = 0;

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];

        if (node->env == NULL)
            return false;
        for (uint32_t k = 0; node->role == SIM_COMPUTE && k < op->shard_count; k++)
            count += ownership_serving(node->compute->ownership, op->shards[k].id) != NULL;
    }
    return count == world->options.shards;
}

static void on_look(struct env_timer *timer)
{
    struct sim_priority *priority = CONTAINER_OF(timer, struct sim_priority, timer);
    struct history *history = &priority->clients->history;
    const struct sim_operator *op = priority->op;
    uint64_t now_us = sim_client_now_us(priority->clients);
    uint32_t move_count = op->failovers + op->handovers;

    if (history->calm_from_us == 0 || move_count != priority->move_count || !are_all_served(op))
        history->calm_from_us = now_us + TOLD_US;
    /* A move that has just begun may not be visible here yet. */
    history->calm_until_us = now_us - u64_min(now_us, TOLD_US);
    priority->move_count = move_count;
    env_timer_after_ms(op->world->operator_env, timer, LOOK_MS, on_look);
}

void sim_priority_begin(struct sim_priority *priority, struct sim_operator *op,
    struct sim_clients *clients, const struct sim_nemesis *nemesis)
{
    const struct sim_options *options = &op->world->options;

    if (options->filters != SIM_FILTERS_PRIORITY || nemesis->count > 0 ||
        has_other_trouble(options))
        return;
    *priority = (struct sim_priority){ .op = op, .clients = clients };
    on_look(&priority->timer);
}

void sim_priority_end(struct sim_priority *priority)
{
    if (priority->op != NULL)
        env_timer_stop(priority->op->world->operator_env, &priority->timer);
}
