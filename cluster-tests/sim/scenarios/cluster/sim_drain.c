/* See sim_drain.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_drain.h"

#define MS           1000000ull
#define PAUSE_US_MAX 1500000u
#define CALL_MS      1000u
#define END_TRIES    100u /* of 100 ms: a drained node has stopped by then */

void sim_drain_begin(struct sim_drain *drain, struct sim_operator *op)
{
    *drain = (struct sim_drain){ .op = op, .next_us = UINT64_MAX };
    prng_init(&drain->prng, op->world->options.seed ^ 0xd4a125u);
    if (op->world->options.drains != 0)
        drain->next_us = prng_between(&drain->prng, 1, PAUSE_US_MAX);
}

static struct meta_row mark_row(const struct sim_node *node, enum meta_node_mark mark)
{
    return (struct meta_row){ .table = META_TABLE_NODE,
        .node = { .uuid = node->uuid, .role = META_ROLE_COMPUTE, .mark = (uint8_t)mark } };
}

static void on_marked(struct meta_client_call *call)
{
    struct sim_drain *drain = (struct sim_drain *)call->context;
    uint8_t mark = call->command.row.node.mark;

    drain->is_calling = false;
    sim_world_say(drain->op->world, "compute-%u: mark %u: %s", drain->number, mark,
        status_name(call->status));
    if (mark == META_MARK_NONE && call->status == STATUS_OK)
        drain->marked &= ~(1u << drain->number);
}

static void set_mark(struct sim_drain *drain, const struct sim_node *node, enum meta_node_mark mark)
{
    if (drain->is_calling)
        return;
    drain->is_calling = true;
    drain->number = node->number;
    drain->marked |= 1u << node->number;
    drain->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_NODE_MARK, .row = mark_row(node, mark) },
        .deadline_ns = env_now_ns(drain->op->world->operator_env) + CALL_MS * MS,
        .done = on_marked,
        .context = drain };
    meta_client_call(drain->op->meta, &drain->call);
}

uint64_t sim_drain_step(struct sim_drain *drain, uint64_t now_us)
{
    if (drain->op == NULL)
        return UINT64_MAX;
    if (now_us < drain->next_us)
        return drain->next_us;
    struct sim_world *world = drain->op->world;
    uint32_t number = (uint32_t)prng_between(&drain->prng, 1, world->options.compute);
    struct sim_node *node = sim_world_node(world, SIM_COMPUTE, number);
    uint64_t lot = prng_below(&drain->prng, 100);

    if ((drain->marked >> number & 1) != 0) {
        set_mark(drain, node, META_MARK_NONE);
    } else if (lot < 70) {
        set_mark(drain, node, lot < 60 ? META_MARK_DRAIN : META_MARK_CORDON);
    } else if (node->env != NULL && !node->has_stopped && env_sim_node_is_up(node->machine)) {
        sim_world_say(world, "%s is asked to stop", node->name);
        compute_node_stop(node->compute);
    }
    drain->next_us = now_us + prng_between(&drain->prng, 1, PAUSE_US_MAX);
    return drain->next_us;
}

const char *sim_drain_end(struct sim_drain *drain)
{
    struct sim_world *world = drain->op->world;

    while (drain->is_calling)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + MS);
    for (uint32_t tries = 0; drain->marked != 0; tries++) {
        /* A node waits up to 30 s longer for the one-way sends of classic clients. */
        if (tries == (world->options.classic ? 4 * END_TRIES : END_TRIES))
            return "a compute node that was drained has not stopped after the heal";
        for (uint32_t number = 1; number <= world->options.compute; number++) {
            const struct meta_row row =
                mark_row(sim_world_node(world, SIM_COMPUTE, number), META_MARK_NONE);

            if ((drain->marked >> number & 1) != 0 &&
                sim_operator_command(drain->op, &row, META_NODE_MARK) == STATUS_OK)
                drain->marked &= ~(1u << number);
        }
        sim_world_run_until(world, env_sim_now_ns(world->sim) + 100 * MS);
    }
    return NULL;
}
