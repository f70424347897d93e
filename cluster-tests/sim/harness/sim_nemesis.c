/* See sim_nemesis.h. */
#include "cluster-tests/sim/harness/sim_nemesis.h"

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "storage/journal/volumes.h"

#define MS         1000000ull
#define US         1000ull
#define HOUR_MS    3600000
#define MINUTE_MS  60000
#define FULL_SLACK (64u << 10)
/* Of a disk that stays full: one that is written, the one before it, and what is kept back. */
#define VOLUMES_AT_LEAST (2 + VOLUMES_KEPT_BACK)
#define ROT_BITS_MAX     8

/* ---- the list ----------------------------------------------------------------------------------
 */

static uint32_t of_role(const struct sim_world *world, enum sim_role role)
{
    uint32_t set = 0;

    for (uint32_t i = 0; i < world->count; i++)
        set |= (uint32_t)(world->nodes[i].role == role) << i;
    return set;
}

static uint32_t one_of(struct prng *prng, uint32_t set)
{
    uint32_t count = (uint32_t)__builtin_popcount(set);
    uint64_t skip = prng_below(prng, count);

    for (uint32_t i = 0; i < 32; i++) {
        if ((set >> i & 1) != 0 && skip-- == 0)
            return 1u << i;
    }
    return 0;
}

/* One machine, two, a role, or all. */
static uint32_t draw_nodes(struct prng *prng, const struct sim_world *world)
{
    uint32_t all = (1u << world->count) - 1;
    uint64_t lot = prng_below(prng, 100);

    if (lot < 55)
        return one_of(prng, all);
    if (lot < 75)
        return one_of(prng, all) | one_of(prng, all);
    if (lot < 80)
        return of_role(world, SIM_STORAGE);
    if (lot < 84)
        return of_role(world, SIM_COMPUTE);
    if (lot < 87)
        return of_role(world, SIM_META);
    if (lot < 92)
        return all;
    return (uint32_t)prng_next(prng) & all;
}

static uint32_t draw_others(struct prng *prng, const struct sim_world *world, uint32_t nodes)
{
    uint32_t machines = ((1u << SIM_MACHINES) - 1) << SIM_NODES_OF_CLUSTER;
    uint32_t everyone = ((1u << world->count) - 1) | machines;
    uint64_t lot = prng_below(prng, 100);
    uint32_t others = everyone;

    if (lot < 30)
        others = one_of(prng, everyone & ~nodes);
    else if (lot < 45)
        others = of_role(world, (enum sim_role)prng_below(prng, 3));
    else if (lot < 55)
        others = machines;
    else if (lot < 75)
        others = (uint32_t)prng_next(prng) & everyone;
    return others & ~nodes;
}

static void fill(struct sim_nemesis *nemesis, struct prng *prng, struct sim_op *op)
{
    struct sim_world *world = nemesis->world;
    uint64_t longest_us = world->options.fault_ms * US;

    op->nodes = draw_nodes(prng, world);
    op->until_us = op->at_us + prng_between(prng, 1, longest_us);
    switch (op->fault) {
    case SIM_FAULT_CUT:
    case SIM_FAULT_ONE_WAY:
    case SIM_FAULT_RESET:
        op->nodes = one_of(prng, (1u << world->count) - 1);
        op->others = draw_others(prng, world, op->nodes);
        break;
    case SIM_FAULT_MID_OP:
        op->nodes = one_of(prng, (1u << world->count) - 1);
        op->argument = prng_between(prng, 1, 40);
        break;
    case SIM_FAULT_SLOW:
        op->argument = prng_between(prng, 2, 100);
        break;
    case SIM_FAULT_CLOCK:
        op->nodes = nemesis->clocks;
        op->argument = prng_below(prng, 2 * HOUR_MS);
        if (world->options.all_clocks != 0)
            op->nodes = (1u << world->count) - 1;
        break;
    case SIM_FAULT_DISK:
        op->nodes = 1u << nemesis->atlas;
        op->argument = prng_between(prng, 1, 40);
        break;
    case SIM_FAULT_ROT:
    case SIM_FAULT_WIPE:
        op->nodes = 1u << nemesis->atlas;
        op->argument = prng_next(prng);
        break;
    case SIM_FAULT_FULL:
        op->nodes = of_role(world, SIM_STORAGE);
        if (prng_chance(prng, 700))
            op->nodes = one_of(prng, op->nodes);
        if (world->options.stays_full != 0) {
            op->nodes = nemesis->full;
            op->until_us = UINT64_MAX;
        }
        break;
    case SIM_FAULT_POWER:
    case SIM_FAULT_KILL:
        if (world->options.pairs != 0) {
            op->nodes = one_of(prng, of_role(world, SIM_STORAGE));
            op->nodes |= one_of(prng, of_role(world, SIM_STORAGE) & ~op->nodes);
        }
        break;
    case SIM_FAULT_PAUSE:
    case SIM_FAULT_COUNT:
        break;
    }
}

/* Drawn apart: seeds mean what they meant when one clock alone was wrong. */
static void add_clocks(struct sim_nemesis *nemesis)
{
    const struct sim_world *world = nemesis->world;
    uint32_t all = (1u << world->count) - 1;
    struct prng prng;

    prng_init(&prng, world->options.seed ^ 0xc10c45u);
    for (uint64_t i = 1; i < world->options.clocks && nemesis->clocks != all; i++)
        nemesis->clocks |= one_of(&prng, all & ~nemesis->clocks);
}

/* The same ones each time. */
static void choose_full(struct sim_nemesis *nemesis)
{
    const struct sim_world *world = nemesis->world;
    struct prng prng;

    prng_init(&prng, world->options.seed ^ 0xf0110u);
    nemesis->full = 1u << nemesis->atlas;
    for (uint64_t i = 1; i < world->options.stays_full; i++)
        nemesis->full |= one_of(&prng, of_role(world, SIM_STORAGE) & ~nemesis->full);
}

void sim_nemesis_draw(struct sim_nemesis *nemesis, struct sim_world *world)
{
    const struct sim_options *options = &world->options;
    struct prng prng;
    uint64_t now_us = 0;

    memset(nemesis, 0, sizeof(*nemesis));
    nemesis->world = world;
    prng_init(&prng, options->seed ^ 0x9e4e515u);
    for (uint32_t bit = one_of(&prng, of_role(world, SIM_STORAGE)); bit > 1; bit >>= 1)
        nemesis->atlas++;
    nemesis->clocks = one_of(&prng, (1u << world->count) - 1);
    add_clocks(nemesis);
    choose_full(nemesis);
    while (options->faults != 0 && nemesis->count < SIM_OPS_MAX) {
        struct sim_op *op = &nemesis->ops[nemesis->count];
        struct prng own;

        now_us += prng_between(&prng, 1, 2 * options->period_ms * US);
        if (now_us >= options->seconds * 1000000u)
            break;
        prng_init(&own, prng_next(&prng)); /* how much one draws moves no other */
        op->at_us = now_us;
        do {
            op->fault = (enum sim_fault)prng_below(&own, SIM_FAULT_COUNT);
        } while ((options->faults >> op->fault & 1) == 0);
        fill(nemesis, &own, op);
        nemesis->count++;
    }
}

void sim_nemesis_print(const struct sim_nemesis *nemesis, uint32_t number, FILE *out)
{
    const struct sim_op *op = &nemesis->ops[number];

    (void)fprintf(
        out, "  %3u %8.3f s %-6s", number, (double)op->at_us / 1e6, sim_fault_name(op->fault));
    for (uint32_t i = 0; i < nemesis->world->count; i++) {
        if ((op->nodes >> i & 1) != 0)
            (void)fprintf(out, " %s", nemesis->world->nodes[i].name);
    }
    if (op->others != 0)
        (void)fprintf(out, " |");
    for (uint32_t i = 0; i < nemesis->world->count; i++) {
        if ((op->others >> i & 1) != 0)
            (void)fprintf(out, " %s", nemesis->world->nodes[i].name);
    }
    for (uint32_t i = 0; i < SIM_MACHINES; i++) {
        if ((op->others >> (SIM_NODES_OF_CLUSTER + i) & 1) != 0)
            (void)fprintf(out, " k%u", i + 1);
    }
    (void)fprintf(out, " for %llu ms argument %llu\n",
        (unsigned long long)(op->until_us - op->at_us) / 1000, (unsigned long long)op->argument);
}

/* ---- doing it ----------------------------------------------------------------------------------
 */

static struct env_sim_node *machine_of(struct sim_world *world, uint32_t bit)
{
    return bit < SIM_NODES_OF_CLUSTER ? world->nodes[bit].machine
                                      : world->machines[bit - SIM_NODES_OF_CLUSTER];
}

static void each_link(struct sim_nemesis *nemesis, const struct sim_op *op,
    void (*act)(struct env_sim_node *a, struct env_sim_node *b, bool flag), bool flag)
{
    for (uint32_t a = 0; a < 32; a++) {
        for (uint32_t b = 0; b < 32; b++) {
            if ((op->nodes >> a & 1) != 0 && (op->others >> b & 1) != 0)
                act(machine_of(nemesis->world, a), machine_of(nemesis->world, b), flag);
        }
    }
}

static void cut_both(struct env_sim_node *a, struct env_sim_node *b, bool is_cut)
{
    env_sim_cut(a, b, is_cut);
    env_sim_cut(b, a, is_cut);
}

static void reset(struct env_sim_node *a, struct env_sim_node *b, bool flag)
{
    (void)flag;
    env_sim_reset(a, b);
}

/* Cuts may overlap: what is over is what no other one still holds. */
static void cuts_again(struct sim_nemesis *nemesis)
{
    uint32_t storage = of_role(nemesis->world, SIM_STORAGE);

    for (uint32_t a = 0; a < 32 && nemesis->world->options.no_repair != 0; a++) {
        const struct sim_op apart = { .nodes = storage & 1u << a, .others = storage & ~(1u << a) };

        each_link(nemesis, &apart, env_sim_cut, true);
    }
    for (uint32_t i = 0; i < nemesis->count; i++) {
        const struct sim_op *op = &nemesis->ops[i];

        if (!op->is_begun || op->is_over)
            continue;
        if (op->fault == SIM_FAULT_CUT)
            each_link(nemesis, op, cut_both, true);
        else if (op->fault == SIM_FAULT_ONE_WAY)
            each_link(nemesis, op, env_sim_cut, true);
    }
}

/* The atlas's disk changes while its node is down: bits of it, or all of it. */
static void damage(struct sim_nemesis *nemesis, const struct sim_op *op)
{
    struct sim_node *node = &nemesis->world->nodes[nemesis->atlas];
    uint64_t volume_bytes = node->storage_config.volume_bytes;
    struct prng prng;
    char path[64];

    prng_init(&prng, op->argument);
    sim_world_stop(node, true);
    node->restart_ns = env_sim_now_ns(nemesis->world->sim) + (op->until_us - op->at_us) * US;
    if (op->fault == SIM_FAULT_WIPE) {
        env_sim_disk_wipe(node->machine);
        nemesis->has_lied = true;
        return;
    }
    for (uint32_t tries = 0; tries < 8; tries++) {
        uint64_t position = prng_below(&prng, volume_bytes / 4096) * 4096;

        (void)text_format(
            path, sizeof(path), "/data/journal/%08x.vol", (unsigned)prng_between(&prng, 1, 4));
        enum status status = prng_chance(&prng, 300)
                                 ? env_sim_disk_unreadable(node->machine, path, position, 4096)
                                 : env_sim_disk_rot(node->machine, path, position, 4096,
                                       1 + (uint32_t)prng_below(&prng, ROT_BITS_MAX));
        if (status == STATUS_OK)
            nemesis->has_lied = true;
    }
}

/* One clock, or all together: the fault's argument. Several: each its own, and every other one by
 * no more than cluster time follows. */
static int64_t wrong_by_ms(
    const struct sim_nemesis *nemesis, const struct sim_op *op, const struct sim_node *node)
{
    struct prng prng;

    if (nemesis->world->options.clocks == 1 || nemesis->world->options.all_clocks != 0)
        return (int64_t)op->argument - HOUR_MS;
    prng_init(&prng, op->argument ^ ((uint64_t)node->role * 16 + node->number) * 0x9e3779b9u);
    uint64_t most_ms = prng_chance(&prng, 500) ? MINUTE_MS : HOUR_MS;
    return (int64_t)prng_below(&prng, 2 * most_ms) - (int64_t)most_ms;
}

static void begin_node(struct sim_nemesis *nemesis, struct sim_op *op, struct sim_node *node)
{
    struct env_sim_world *sim = nemesis->world->sim;
    uint64_t until_ns = env_sim_now_ns(sim) + (op->until_us - op->at_us) * US;

    switch (op->fault) {
    case SIM_FAULT_POWER:
    case SIM_FAULT_KILL:
        sim_world_stop(node, op->fault == SIM_FAULT_POWER);
        node->restart_ns = u64_max(node->restart_ns, until_ns);
        break;
    case SIM_FAULT_PAUSE:
        if (node->env != NULL)
            env_sim_node_pause(node->machine, until_ns);
        break;
    case SIM_FAULT_SLOW:
        env_sim_disk_slow(node->machine, (uint32_t)op->argument);
        break;
    case SIM_FAULT_MID_OP:
        env_sim_crash_at_disk_op(node->machine, op->argument);
        break;
    case SIM_FAULT_DISK:
        env_sim_disk_fail(node->machine, (uint32_t)op->argument);
        break;
    case SIM_FAULT_FULL:
        env_sim_disk_limit(
            node->machine, (nemesis->world->options.stays_full != 0 ? VOLUMES_AT_LEAST : 1) *
                                   node->storage_config.volume_bytes +
                               FULL_SLACK);
        break;
    case SIM_FAULT_CLOCK:
        env_sim_clock_skew(node->machine, wrong_by_ms(nemesis, op, node));
        break;
    case SIM_FAULT_CUT:
    case SIM_FAULT_ONE_WAY:
    case SIM_FAULT_RESET:
    case SIM_FAULT_ROT:
    case SIM_FAULT_WIPE:
    case SIM_FAULT_COUNT:
        break;
    }
}

static void begin(struct sim_nemesis *nemesis, struct sim_op *op)
{
    struct sim_world *world = nemesis->world;

    op->is_begun = true;
    nemesis->begun[op->fault]++;
    if (world->is_verbose)
        sim_nemesis_print(nemesis, (uint32_t)(op - nemesis->ops), stderr);
    if (op->fault == SIM_FAULT_CUT)
        each_link(nemesis, op, cut_both, true);
    else if (op->fault == SIM_FAULT_ONE_WAY)
        each_link(nemesis, op, env_sim_cut, true);
    else if (op->fault == SIM_FAULT_RESET)
        each_link(nemesis, op, reset, true);
    else if (op->fault == SIM_FAULT_ROT || op->fault == SIM_FAULT_WIPE)
        damage(nemesis, op);
    else
        for (uint32_t i = 0; i < world->count; i++) {
            if ((op->nodes >> i & 1) != 0)
                begin_node(nemesis, op, &world->nodes[i]);
        }
}

static void end(struct sim_nemesis *nemesis, struct sim_op *op)
{
    struct sim_world *world = nemesis->world;

    op->is_over = true;
    if (op->fault == SIM_FAULT_CUT)
        each_link(nemesis, op, cut_both, false);
    else if (op->fault == SIM_FAULT_ONE_WAY)
        each_link(nemesis, op, env_sim_cut, false);
    for (uint32_t i = 0; i < world->count; i++) {
        if ((op->nodes >> i & 1) == 0)
            continue;
        if (op->fault == SIM_FAULT_SLOW)
            env_sim_disk_slow(world->nodes[i].machine, 1);
        if (op->fault == SIM_FAULT_FULL)
            env_sim_disk_limit(world->nodes[i].machine, 0);
        if (op->fault == SIM_FAULT_CLOCK)
            env_sim_clock_skew(world->nodes[i].machine, 0);
    }
    cuts_again(nemesis);
}

void sim_nemesis_begin(struct sim_nemesis *nemesis, struct sim_operator *op)
{
    sim_drain_begin(&nemesis->drain, op);
    sim_voters_begin(&nemesis->voters, op);
    sim_turnover_begin(&nemesis->turnover, op, nemesis->atlas);
    sim_scrub_begin(&nemesis->scrub, op);
    sim_grey_begin(&nemesis->grey, op, nemesis);
    sim_stale_begin(&nemesis->stale, op);
}

uint64_t sim_nemesis_step(struct sim_nemesis *nemesis, uint64_t now_us)
{
    uint64_t next_us = sim_drain_step(&nemesis->drain, now_us);

    next_us = u64_min(next_us, sim_voters_step(&nemesis->voters, now_us));
    next_us = u64_min(next_us, sim_turnover_step(&nemesis->turnover, now_us));
    next_us = u64_min(next_us, sim_scrub_step(nemesis, now_us));
    next_us = u64_min(next_us, sim_grey_step(&nemesis->grey, now_us));
    next_us = u64_min(next_us, sim_stale_step(nemesis, now_us));
    next_us = u64_min(next_us, sim_grow_step(nemesis->grow, now_us));
    next_us = u64_min(next_us, sim_cold_step(nemesis->world->cold, now_us));
    for (uint32_t i = 0; i < nemesis->count; i++) {
        struct sim_op *op = &nemesis->ops[i];

        if (op->is_omitted)
            continue;
        if (!op->is_begun && op->at_us <= now_us)
            begin(nemesis, op);
        if (op->is_begun && !op->is_over && op->until_us <= now_us)
            end(nemesis, op);
        if (!op->is_begun)
            next_us = u64_min(next_us, op->at_us);
        else if (!op->is_over)
            next_us = u64_min(next_us, op->until_us);
    }
    /* This step comes last, because it renews the cuts that the end of a fault has healed. */
    return u64_min(next_us, sim_survivor_step(nemesis->survivor, now_us));
}

void sim_nemesis_run(struct sim_nemesis *nemesis, uint64_t ms)
{
    struct sim_world *world = nemesis->world;
    uint64_t start_ns = env_sim_now_ns(world->sim);
    uint64_t end_us = ms * 1000;

    cuts_again(nemesis);
    for (uint64_t now_us = 0; now_us < end_us;) {
        now_us = u64_min(end_us, sim_nemesis_step(nemesis, now_us));
        sim_world_run_until(world, start_ns + now_us * US);
    }
}

uint32_t sim_nemesis_storage_failures(const struct sim_nemesis *nemesis)
{
    const uint32_t failures = 1u << SIM_FAULT_POWER | 1u << SIM_FAULT_KILL |
                              1u << SIM_FAULT_MID_OP | 1u << SIM_FAULT_DISK | 1u << SIM_FAULT_ROT |
                              1u << SIM_FAULT_WIPE;
    uint32_t count = 0;

    for (const struct sim_op *op = nemesis->ops; op < nemesis->ops + nemesis->count; op++)
        count += op->is_begun && (failures >> op->fault & 1) != 0 &&
                 (op->nodes & of_role(nemesis->world, SIM_STORAGE)) != 0;
    return count;
}

bool sim_nemesis_is_calm(const struct sim_nemesis *nemesis)
{
    for (uint32_t i = 0; i < nemesis->count; i++) {
        const struct sim_op *op = &nemesis->ops[i];

        if (op->is_begun && !op->is_over && op->until_us != UINT64_MAX &&
            op->fault != SIM_FAULT_CLOCK && op->fault != SIM_FAULT_KILL &&
            op->fault != SIM_FAULT_POWER)
            return false;
    }
    return sim_grey_is_calm(&nemesis->grey) && sim_survivor_is_calm(nemesis->survivor);
}

void sim_nemesis_heal(struct sim_nemesis *nemesis)
{
    struct sim_world *world = nemesis->world;

    sim_grey_heal(&nemesis->grey);
    sim_cold_heal(world->cold);
    for (uint32_t i = 0; i < nemesis->count; i++) {
        if (nemesis->ops[i].is_begun && !nemesis->ops[i].is_over &&
            nemesis->ops[i].until_us != UINT64_MAX)
            end(nemesis, &nemesis->ops[i]);
    }
    for (uint32_t i = 0; i < world->count; i++) {
        struct sim_node *node = &world->nodes[i];

        env_sim_disk_fail(node->machine, 0);
        env_sim_crash_at_disk_op(node->machine, 0);
        env_sim_node_pause(node->machine, 0);
        node->restart_ns = u64_min(node->restart_ns, env_sim_now_ns(world->sim) + 500 * MS);
        node->vain_starts = 0;
    }
}
