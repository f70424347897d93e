/* See sim_upgrade.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_upgrade.h"

#include <string.h>

#include "net/proto/format.h"

#define SETTLE_MS    3000u /* nobody is replaced before */
#define BACK_CHANCE  400   /* in 1000: a node goes back once */
#define RISE_TRIES   100   /* of 200 ms */
#define RISE_STEP_NS 200000000ull
#define FORGOTTEN_NS 4000000000ull /* a node is replaced, and has registered */

/* One that is planted in the next version alone. */
static bool is_of_next(const struct sim_world *world)
{
    static const char *const bugs[] = { "format_not_awaited", "finalize_not_awaited",
        "finalize_ignores_nodes" };

    for (size_t i = 0; world->options.bug != NULL && i < ARRAY_COUNT(bugs); i++) {
        if (strcmp(world->options.bug, bugs[i]) == 0)
            return true;
    }
    return false;
}

static bool is_upgrade(const struct sim_world *world)
{
    return is_of_next(world) ||
           (world->options.bug != NULL && strcmp(world->options.bug, SIM_UPGRADE) == 0);
}

/* In half of the runs all nodes have the next version for a while, and then some go back: nothing
 * but the operator's word may end that way. In the others, versions mix until the last moment. */
void sim_upgrade_draw(struct sim_world *world)
{
    uint64_t end_ms = SETTLE_MS + world->options.seconds * 1000 * 9 / 10;
    struct prng prng;

    if (!is_upgrade(world))
        return;
    prng_init(&prng, world->options.seed ^ 0x0979ade5u);
    bool is_regretted = prng_chance(&prng, 500);
    uint32_t last = (uint32_t)prng_below(&prng, world->count);
    uint64_t all_ms = is_regretted ? SETTLE_MS + (end_ms - SETTLE_MS) / 5 : end_ms;
    uint64_t back_ms = is_regretted ? end_ms - (end_ms - SETTLE_MS) / 5 : 0;
    for (uint32_t i = 0; i < world->count; i++) {
        struct sim_node *node = &world->nodes[i];

        node->next_ms = i == last ? all_ms : prng_between(&prng, SETTLE_MS, all_ms);
        if (i == last ? !is_regretted : !prng_chance(&prng, BACK_CHANCE))
            continue;
        node->back_ms = prng_between(&prng, u64_max(node->next_ms, back_ms), end_ms);
        node->again_ms = i == last ? end_ms : prng_between(&prng, node->back_ms, end_ms);
    }
}

const char *sim_upgrade_bug(const struct sim_node *node)
{
    uint64_t now_ms = sim_world_now_ms(node->world);

    if (!is_upgrade(node->world))
        return node->world->options.bug;
    return now_ms < node->next_ms || (now_ms >= node->back_ms && now_ms < node->again_ms)
               ? SIM_UPGRADE
           : is_of_next(node->world) ? node->world->options.bug
                                     : NULL;
}

#ifdef TIDE_BUGS
static enum status mark(struct sim_operator *op)
{
    char name[16];
    const struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .instance = op->instance,
            .name = bytes_from_text(sim_operator_topic(0, name)),
            .mark = 7 } };

    return sim_operator_command(op, &row, META_TOPIC_MARK);
}

const char *sim_upgrade_refused(struct sim_operator *op)
{
    if (!is_upgrade(op->world))
        return NULL;
    return mark(op) == STATUS_VERSION ? NULL : "a command of the next version was not refused";
}

static enum status finalize(struct sim_operator *op)
{
    const struct meta_row row = { .table = META_TABLE_CLUSTER };

    return sim_operator_command(op, &row, META_CLUSTER_FINALIZE);
}

/* One node has gone back once more, and the operator has forgotten it. */
static const char *finalize_too_early(struct sim_operator *op)
{
    struct sim_world *world = op->world;
    struct sim_node *node = &world->nodes[world->options.seed % world->count];
    uint64_t now_ms = sim_world_now_ms(world);

    if (node->env == NULL) /* it is out for good */
        return NULL;
    node->back_ms = now_ms;
    node->again_ms = UINT64_MAX;
    sim_world_run_until(world, env_sim_now_ns(world->sim) + FORGOTTEN_NS);
    enum status status = finalize(op);
    node->again_ms = sim_world_now_ms(world);
    sim_world_say(world, "finalize beside the older %s: %s", node->name, status_name(status));
    sim_world_run_until(world, env_sim_now_ns(world->sim) + FORGOTTEN_NS);
    return status == STATUS_CONFLICT ? NULL : "finalize was not refused beside an older node";
}

const char *sim_upgrade_taken(struct sim_operator *op)
{
    if (!is_upgrade(op->world))
        return NULL;
    if (mark(op) != STATUS_VERSION)
        return "a command of the next version was taken before finalize";
    const char *wrong = finalize_too_early(op);
    for (uint32_t i = 0; wrong == NULL && finalize(op) != STATUS_OK; i++) {
        if (i == RISE_TRIES)
            return "all nodes are of the next version, and finalize is still refused";
        sim_operator_replace(op); /* who is lost with its disk is waited for until then */
        sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + RISE_STEP_NS);
    }
    if (wrong == NULL && mark(op) != STATUS_OK)
        return "the upgrade is finalized, and a command of the next version is still refused";
    op->world->deeds[SIM_DEED_UPGRADE] += wrong == NULL;
    return wrong;
}
#else
const char *sim_upgrade_refused(struct sim_operator *op)
{
    (void)op;
    return NULL;
}

const char *sim_upgrade_taken(struct sim_operator *op)
{
    (void)op;
    return NULL;
}
#endif
