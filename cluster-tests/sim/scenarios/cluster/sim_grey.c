/* See sim_grey.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_grey.h"

#include <stdarg.h>

#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "compute/ownership.h"
#include "compute/reach.h"
#include "compute/router/router.h"
#include "compute/shard/shard_private.h"
#include "meta/node/metadata_node_private.h"

#define MS            1000000ull
#define US            1000ull
#define LOOK_MS       100u
#define EPISODE_MS    (SIM_GREY_SERVE_MS + 3000u) /* behind its last fault */
#define REST_MS       10000u                      /* between two episodes */
#define BALANCE_MS    15000u
#define PROGRESS_MS   1000u
#define RESTORE_MS    2000u /* down for so long: the leader has noted its journal by then */
#define JITTER_US     200000u
#define FULL_BYTES    (NODE_DISK_STOP_BYTES - 1) /* of the whole disk: writes still succeed */
#define MOVES_MAX     3u
#define ELECTIONS_MAX 3u

void sim_grey_draw(struct sim_options *options)
{
    options->faults = 0;
    options->meta = 3;
    options->shards = u64_max(options->shards, 2);
    options->queues = u64_max(options->queues, options->shards);
    options->topics = options->groups = options->consumers = 1;
    options->producers = 2;
    options->think_ms = u64_max(options->think_ms, 200);
    options->body_bytes = u64_min(options->body_bytes, 8000);
    options->volume_kib = 512;
    options->tls = options->seed % 32 == 0 ? 7 : 0;
    options->retention_s = options->sleep_ms = options->secrets = 0;
    options->drains = options->stays_full = options->push = 0;
}

void sim_grey_begin(struct sim_grey *grey, struct sim_operator *op, struct sim_nemesis *nemesis)
{
    if (op->world->options.grey == 0)
        return;
    grey->op = op;
    grey->nemesis = nemesis;
    prng_init(&grey->prng, op->world->options.seed ^ 0x62e7u);
}

/* ---- sets of nodes --------------------------------------------------------------------------- */

static uint32_t bit_of(const struct sim_node *node)
{
    return 1u << (node - node->world->nodes);
}

static uint32_t count_of(uint32_t set)
{
    return (uint32_t)__builtin_popcount(set);
}

static uint32_t of_role(const struct sim_grey *grey, enum sim_role role)
{
    const struct sim_world *world = grey->op->world;
    uint32_t set = 0;

    for (uint32_t i = 0; i < world->count; i++)
        set |= (uint32_t)(world->nodes[i].role == role) << i;
    return set;
}

static uint32_t all_but(const struct sim_grey *grey, uint32_t set)
{
    return ((1u << grey->op->world->count) - 1) & ~set;
}

static uint32_t one_of(struct sim_grey *grey, uint32_t set)
{
    for (uint64_t skip = prng_below(&grey->prng, count_of(set)); skip > 0; skip--)
        set &= set - 1;
    return set & -set;
}

static struct sim_node *node_of(const struct sim_grey *grey, uint32_t bit)
{
    return &grey->op->world->nodes[__builtin_ctz(bit)];
}

/* The voter that leads in the latest term; any voter if none does. */
static uint32_t find_leader(struct sim_grey *grey, uint64_t *out_term)
{
    uint32_t voters = of_role(grey, SIM_META), leader = voters & -voters;

    *out_term = 0;
    for (uint32_t rest = voters; rest != 0; rest &= rest - 1) {
        const struct sim_node *node = node_of(grey, rest);

        if (node->env == NULL || node->voter->raft == NULL)
            continue;
        const struct raft_node_status status = raft_node_status(node->voter->raft);
        if (status.is_leader && status.term > *out_term) {
            *out_term = status.term;
            leader = bit_of(node);
        }
    }
    return leader;
}

static uint32_t leader_of(struct sim_grey *grey)
{
    uint64_t term;

    return find_leader(grey, &term);
}

static uint32_t an_owner(struct sim_grey *grey)
{
    const struct sim_node *owner =
        grey->shards[prng_below(&grey->prng, grey->op->shard_count)].owner;

    return owner != NULL ? bit_of(owner) : one_of(grey, of_role(grey, SIM_COMPUTE));
}

/* ---- faults ---------------------------------------------------------------------------------- */

enum way { WAY_OUT = 1, WAY_IN = 2, WAY_BOTH = 3 };

static void break_links(struct sim_grey *grey, uint32_t nodes, uint32_t others, enum way way,
    void (*fault)(struct env_sim_node *from, struct env_sim_node *to, bool is_on))
{
    for (uint32_t a = nodes; a != 0; a &= a - 1) {
        for (uint32_t b = others & ~nodes; b != 0; b &= b - 1) {
            struct sim_node *here = node_of(grey, a), *there = node_of(grey, b);

            if ((way & WAY_OUT) != 0)
                fault(here->machine, there->machine, true);
            if ((way & WAY_IN) != 0)
                fault(there->machine, here->machine, true);
            grey->broken[__builtin_ctz(a)] |= bit_of(there);
            grey->broken[__builtin_ctz(b)] |= bit_of(here);
            sim_world_say(grey->op->world, "grey: %s %s%s %s: %s", here->name,
                (way & WAY_IN) != 0 ? "<" : "", (way & WAY_OUT) != 0 ? ">" : "", there->name,
                fault == env_sim_cut ? "cut" : "large packets are dropped");
        }
    }
}

static void cut(struct sim_grey *grey, uint32_t nodes, uint32_t others)
{
    break_links(grey, nodes, others, WAY_BOTH, env_sim_cut);
}

static void drop_large(struct sim_grey *grey, uint32_t nodes, uint32_t others)
{
    break_links(grey, nodes, others, (enum way)prng_between(&grey->prng, WAY_OUT, WAY_BOTH),
        env_sim_drop_large);
}

static void spoil_disks(struct sim_grey *grey, uint32_t nodes, bool is_full)
{
    grey->bad_disks |= nodes;
    for (; nodes != 0; nodes &= nodes - 1) {
        struct sim_node *node = node_of(grey, nodes);

        if (is_full)
            env_sim_disk_limit(node->machine, FULL_BYTES);
        else
            env_sim_disk_hang(node->machine, true);
        sim_world_say(
            grey->op->world, "grey: the disk of %s %s", node->name, is_full ? "is full" : "hangs");
    }
}

static void stop(struct sim_grey *grey, uint32_t bit)
{
    struct sim_node *node = node_of(grey, bit);

    grey->stopped |= bit;
    node->is_held = true;
    sim_world_stop(node, false);
    sim_world_say(grey->op->world, "grey: %s is killed", node->name);
}

static void restore(struct sim_grey *grey)
{
    struct sim_world *world = grey->op->world;
    struct sim_node *node = &world->nodes[grey->nemesis->atlas];

    sim_world_stop(node, false);
    env_sim_disk_restore(node->machine);
    node->restart_ns = env_sim_now_ns(world->sim) + RESTORE_MS * MS;
    grey->nemesis->has_lied = true;
    sim_world_say(world, "grey: %s gets an old copy of its disk", node->name);
}

static void hit_owner(struct sim_grey *grey)
{
    uint32_t owner = an_owner(grey), storage = of_role(grey, SIM_STORAGE);
    uint64_t lot = prng_below(&grey->prng, 5);

    if (lot == 0)
        cut(grey, owner, storage & ~one_of(grey, storage));
    else if (lot == 1)
        break_links(grey, owner, storage, (enum way)prng_between(&grey->prng, WAY_OUT, WAY_BOTH),
            env_sim_cut);
    else if (lot == 2)
        drop_large(grey, owner, all_but(grey, owner));
    else if (lot == 3)
        drop_large(grey, owner, storage);
    else
        cut(grey, owner, storage);
}

static void isolate(struct sim_grey *grey)
{
    uint32_t nodes = an_owner(grey);
    uint64_t lot = prng_below(&grey->prng, 5);

    if (lot == 0)
        nodes |= leader_of(grey) | one_of(grey, of_role(grey, SIM_STORAGE));
    if (lot <= 1)
        cut(grey, nodes, all_but(grey, nodes));
    else if (lot == 2)
        cut(grey, nodes, of_role(grey, SIM_META));
    else if (lot == 3)
        cut(grey, nodes, of_role(grey, SIM_COMPUTE));
    else
        cut(grey, nodes, one_of(grey, of_role(grey, SIM_COMPUTE) & ~nodes));
}

static void hit_alike(struct sim_grey *grey)
{
    uint32_t storage = of_role(grey, SIM_STORAGE), compute = of_role(grey, SIM_COMPUTE);
    uint64_t lot = prng_below(&grey->prng, 8);

    grey->is_alike = true;
    grey->must_keep_going = lot >= 4;
    if (lot == 0)
        cut(grey, compute, storage);
    else if (lot == 1)
        drop_large(grey, compute, storage);
    else if (lot == 2)
        spoil_disks(grey, storage, false);
    else if (lot == 3)
        spoil_disks(grey, of_role(grey, SIM_META), prng_chance(&grey->prng, 500));
    else if (lot == 4)
        cut(grey, of_role(grey, SIM_META), compute);
    else if (lot == 5)
        cut(grey, of_role(grey, SIM_META), compute | storage);
    else if (lot == 6)
        cut(grey, compute, one_of(grey, storage));
    else
        env_sim_jitter(grey->op->world->sim, JITTER_US);
}

static void hit_at_random(struct sim_grey *grey)
{
    uint32_t node = one_of(grey, all_but(grey, 0));
    uint64_t lot = prng_below(&grey->prng, 7);

    if (lot == 0)
        stop(grey, node);
    else if (lot == 1)
        spoil_disks(grey, one_of(grey, all_but(grey, of_role(grey, SIM_COMPUTE))), false);
    else if (lot == 2)
        cut(grey, node, all_but(grey, node));
    else if (lot == 3)
        cut(grey, node, one_of(grey, all_but(grey, node)));
    else if (lot == 4)
        drop_large(grey, node, all_but(grey, node));
    else
        cut(grey, node, of_role(grey, (enum sim_role)prng_below(&grey->prng, 3)));
}

/* Returns after how many ms a second fault follows; 0: none does. */
static uint64_t first_fault(struct sim_grey *grey)
{
    uint64_t soon_ms = prng_between(&grey->prng, 1, 2500);
    bool is_double = grey->op->world->options.grey == SIM_GREY_ANY && prng_chance(&grey->prng, 400);

    switch (grey->aim) {
    case SIM_GREY_OWNER:
        hit_owner(grey);
        break;
    case SIM_GREY_ISOLATION:
        isolate(grey);
        break;
    case SIM_GREY_LEADER:
        is_double |= prng_chance(&grey->prng, 300);
        cut(grey, leader_of(grey),
            of_role(grey, prng_chance(&grey->prng, 700) ? SIM_COMPUTE : SIM_STORAGE));
        break;
    case SIM_GREY_LEADER_DISK:
        spoil_disks(grey,
            prng_chance(&grey->prng, 750) ? leader_of(grey) : one_of(grey, of_role(grey, SIM_META)),
            prng_chance(&grey->prng, 500));
        return soon_ms;
    case SIM_GREY_RESTORED:
        restore(grey);
        return RESTORE_MS + soon_ms / 2;
    case SIM_GREY_ALIKE:
        hit_alike(grey);
        return 0;
    case SIM_GREY_ANY:
    case SIM_GREY_RANDOM:
        hit_at_random(grey);
        break;
    }
    return is_double ? soon_ms : 0;
}

static void second_fault(struct sim_grey *grey)
{
    uint32_t others = of_role(grey, SIM_STORAGE) & ~(1u << grey->nemesis->atlas);

    if (grey->aim == SIM_GREY_RESTORED && prng_chance(&grey->prng, 700))
        stop(grey, one_of(grey, others));
    else if (grey->aim == SIM_GREY_RESTORED)
        spoil_disks(grey, one_of(grey, others), false);
    else if (grey->aim == SIM_GREY_LEADER || grey->aim == SIM_GREY_LEADER_DISK)
        stop(grey, an_owner(grey));
    else
        hit_at_random(grey);
}

void sim_grey_heal(struct sim_grey *grey)
{
    if (grey->op == NULL)
        return;
    struct sim_world *world = grey->op->world;

    for (uint32_t i = 0; i < world->count; i++) {
        struct sim_node *node = &world->nodes[i];

        for (uint32_t rest = grey->broken[i]; rest != 0; rest &= rest - 1) {
            env_sim_cut(node->machine, node_of(grey, rest)->machine, false);
            env_sim_drop_large(node->machine, node_of(grey, rest)->machine, false);
        }
        grey->broken[i] = 0;
        if ((grey->bad_disks >> i & 1) != 0) {
            env_sim_disk_limit(node->machine, 0);
            env_sim_disk_hang(node->machine, false);
        }
        node->is_held &= (grey->stopped >> i & 1) == 0;
    }
    env_sim_jitter(world->sim, 0);
    grey->bad_disks = grey->stopped = grey->step = 0;
    grey->is_alike = grey->must_keep_going = false;
    grey->served_ms = sim_world_now_ms(world);
    sim_world_say(world, "grey: healed");
}

bool sim_grey_is_calm(const struct sim_grey *grey)
{
    return grey->step == 0;
}

/* ---- judging --------------------------------------------------------------------------------- */

PRINTF_LIKE(2, 3)
static void breach(struct sim_grey *grey, const char *format, ...)
{
    va_list args;

    if (grey->why[0] != 0 || grey->op->world->options.faults != 0)
        return;
    va_start(args, format);
    (void)vsnprintf(grey->why, sizeof(grey->why), format, args);
    va_end(args);
    sim_world_say(grey->op->world, "grey: %s", grey->why);
}

static uint32_t well_nodes(const struct sim_grey *grey)
{
    uint32_t set = 0;

    for (uint32_t i = 0; i < grey->op->world->count; i++)
        set |= (uint32_t)(grey->op->world->nodes[i].env != NULL) << i;
    return set & ~grey->bad_disks;
}

/* Storage nodes need not reach each other. */
static bool is_connected(const struct sim_grey *grey, uint32_t set)
{
    for (uint32_t rest = set & ~of_role(grey, SIM_STORAGE); rest != 0; rest &= rest - 1) {
        if ((grey->broken[__builtin_ctz(rest)] & set) != 0)
            return false;
    }
    return true;
}

static bool has_working_set(const struct sim_grey *grey)
{
    uint32_t voters = of_role(grey, SIM_META), storage = of_role(grey, SIM_STORAGE);
    uint32_t well = well_nodes(grey);

    for (uint32_t set = well; set != 0; set = (set - 1) & well) {
        if (2 * count_of(set & voters) > count_of(voters) &&
            count_of(set & storage) + 1 >= count_of(storage) && (set & ~voters & ~storage) != 0 &&
            is_connected(grey, set))
            return true;
    }
    return false;
}

/* The latest epoch that any node has acquired, and who has it. */
static void look_at_owner(struct sim_grey *grey, struct shard_id id, struct sim_grey_shard *seen)
{
    for (uint32_t rest = of_role(grey, SIM_COMPUTE); rest != 0; rest &= rest - 1) {
        const struct sim_node *node = node_of(grey, rest);
        const struct shard *shard =
            node->env == NULL ? NULL : ownership_peek(node->compute->ownership, id);

        if (shard == NULL || shard->epoch <= seen->epoch)
            continue;
        seen->move_count += seen->owner != NULL && seen->owner != node;
        seen->epoch = shard->epoch;
        seen->owner = node;
    }
}

static bool can_write(struct sim_grey *grey, struct shard_id id, struct sim_grey_shard *seen)
{
    const struct sim_node *owner = seen->owner;
    const struct shard *shard = owner == NULL || owner->env == NULL
                                    ? NULL
                                    : ownership_serving(owner->compute->ownership, id);
    uint64_t now_ms = sim_world_now_ms(grey->op->world);
    uint32_t replica_count = 0;

    if (shard == NULL || shard->sm.now != SHARD_SERVING)
        return false;
    if (shard->core.pending_bytes == 0 || shard->log.durable != seen->lac)
        seen->progress_ms = now_ms;
    seen->lac = shard->log.durable;
    uint32_t reached =
        well_nodes(grey) & of_role(grey, SIM_STORAGE) & ~grey->broken[__builtin_ctz(bit_of(owner))];
    for (; reached != 0; reached &= reached - 1) {
        int place = meta_segment_place(&shard->log.segment, node_of(grey, reached)->uuid);

        replica_count += place >= 0 && !shard->log.replicas[place].is_lost;
    }
    return replica_count >= shard->options.ack_quorum && now_ms - seen->progress_ms < PROGRESS_MS;
}

static bool takes_clients(const struct sim_node *node)
{
    return node->env != NULL && !reach_refuses_clients(node->compute->reach);
}

static bool finds_owner(const struct sim_grey *grey, const struct sim_node *node,
    struct shard_id id, const struct sim_node *owner)
{
    const struct router_target target = router_find(node->compute->router, id);

    return node == owner || (target.place == ROUTER_THERE && uuid_equal(target.node, owner->uuid) &&
                                is_connected(grey, bit_of(node) | bit_of(owner)));
}

/* NULL: the shard serves. */
static const char *find_obstacle(struct sim_grey *grey, uint32_t number)
{
    struct sim_grey_shard *seen = &grey->shards[number];
    struct shard_id id = grey->op->shards[number].id;

    look_at_owner(grey, id, seen);
    if (!can_write(grey, id, seen))
        return "it has no owner that can write";
    if (!takes_clients(seen->owner) || reach_is_isolated(seen->owner->compute->reach))
        return "its owner is not ready";
    for (uint32_t rest = of_role(grey, SIM_COMPUTE); rest != 0; rest &= rest - 1) {
        const struct sim_node *node = node_of(grey, rest);

        if (takes_clients(node) && !finds_owner(grey, node, id, seen->owner))
            return "a node that cannot reach its owner holds clients";
        if (node->env != NULL && reach_is_isolated(node->compute->reach) &&
            (grey->broken[__builtin_ctz(rest)] & ~of_role(grey, SIM_META)) == 0)
            return "a node that lacks only the metadata service is not ready";
    }
    return NULL;
}

static void look_at_roles(struct sim_grey *grey)
{
    uint64_t term;

    (void)find_leader(grey, &term);
    grey->election_count += grey->term != 0 && term > grey->term;
    grey->term = u64_max(grey->term, term);
    if (grey->step == 0)
        return;
    if (grey->election_count > (grey->is_alike ? 0 : ELECTIONS_MAX))
        breach(grey, "the leader flaps: %u changes in one episode", grey->election_count);
    for (uint32_t i = 0; i < grey->op->shard_count; i++) {
        if (grey->shards[i].move_count > (grey->is_alike ? 0 : MOVES_MAX))
            breach(grey, "shard %llu flaps: %u moves in one episode",
                (unsigned long long)grey->op->shards[i].id.value, grey->shards[i].move_count);
    }
}

/* True: all shards serve. */
static bool look(struct sim_grey *grey)
{
    uint64_t now_ms = sim_world_now_ms(grey->op->world);
    const char *obstacle = NULL;
    uint64_t shard = 0;

    for (uint32_t i = 0; i < grey->op->shard_count; i++) {
        const char *found = find_obstacle(grey, i);

        if (found != NULL) {
            obstacle = found;
            shard = grey->op->shards[i].id.value;
        }
    }
    look_at_roles(grey);
    if (obstacle == NULL || !(grey->must_keep_going || has_working_set(grey)))
        grey->served_ms = now_ms;
    grey->unserved_ms = u64_max(grey->unserved_ms, now_ms - grey->served_ms);
    if (now_ms - grey->served_ms > SIM_GREY_SERVE_MS)
        breach(grey, "shard %llu did not serve for %u ms beside a working set of nodes: %s",
            (unsigned long long)shard, SIM_GREY_SERVE_MS, obstacle);
    return obstacle == NULL;
}

/* ---- episodes -------------------------------------------------------------------------------- */

/* Only the first episode restores a disk: one may lie in a run. */
static enum sim_grey_aim draw_aim(struct sim_grey *grey)
{
    uint64_t aim = grey->op->world->options.grey;

    if (aim == SIM_GREY_ANY)
        aim = prng_between(&grey->prng, SIM_GREY_ANY, SIM_GREY_RANDOM);
    if (aim > SIM_GREY_RANDOM || (aim == SIM_GREY_RESTORED && grey->episode_count > 0))
        aim = SIM_GREY_RANDOM;
    return (enum sim_grey_aim)aim;
}

/* Returns after how many ms the next step follows. */
static uint64_t episode_step(struct sim_grey *grey)
{
    uint64_t second_ms = 0;

    if (grey->step == 2) {
        sim_grey_heal(grey);
        return REST_MS;
    }
    if (grey->step == 0) {
        grey->aim = draw_aim(grey);
        grey->episode_count++;
        grey->election_count = 0;
        for (uint32_t i = 0; i < grey->op->shard_count; i++)
            grey->shards[i].move_count = 0;
        second_ms = first_fault(grey);
    } else {
        second_fault(grey);
    }
    grey->served_ms = sim_world_now_ms(grey->op->world);
    grey->step = second_ms != 0 ? 1 : 2;
    return second_ms != 0 ? second_ms : EPISODE_MS;
}

uint64_t sim_grey_step(struct sim_grey *grey, uint64_t now_us)
{
    if (grey->op == NULL)
        return UINT64_MAX;
    struct sim_world *world = grey->op->world;

    if (now_us == 0) {
        env_sim_disk_save(world->nodes[grey->nemesis->atlas].machine);
        grey->served_ms = sim_world_now_ms(world);
        grey->next_us = prng_between(&grey->prng, 700, 1500) * US;
    }
    (void)look(grey);
    if (now_us >= grey->next_us)
        grey->next_us = now_us + episode_step(grey) * US;
    return u64_min(grey->next_us, now_us + LOOK_MS * US);
}

static bool is_balanced(const struct sim_grey *grey)
{
    uint32_t most = 0, fewest = UINT32_MAX;

    for (uint32_t rest = of_role(grey, SIM_COMPUTE); rest != 0; rest &= rest - 1) {
        const struct sim_node *node = node_of(grey, rest);

        if (!takes_clients(node) || reach_is_isolated(node->compute->reach))
            return false;
        uint32_t count = ownership_serving_count(node->compute->ownership);
        most = u32_max(most, count);
        fewest = count < fewest ? count : fewest;
    }
    return most <= fewest + 1;
}

const char *sim_grey_end(struct sim_grey *grey)
{
    if (grey->op == NULL)
        return NULL;
    struct sim_world *world = grey->op->world;

    for (uint64_t ms = 0; !look(grey) || !is_balanced(grey); ms += LOOK_MS) {
        if (ms >= BALANCE_MS) {
            breach(grey, "%u ms after the heal a compute node is isolated or lacks its shards",
                BALANCE_MS);
            break;
        }
        sim_world_run_until(world, env_sim_now_ns(world->sim) + LOOK_MS * MS);
    }
    return grey->why[0] != 0 ? grey->why : NULL;
}
