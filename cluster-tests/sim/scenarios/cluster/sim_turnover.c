/* See sim_turnover.h. A node outside the cluster is held and "has another disk", as one that
 * sim_operator_replace() has removed. */
#include "cluster-tests/sim/scenarios/cluster/sim_turnover.h"

#include "base/text.h"

#define MS            1000000ull
#define SPARES        6u
#define PAUSE_US_MAX  1000000u
#define REMOVE_US_MAX 5000000u
#define CALL_MS       1000u
#define END_MS_MAX    200000u /* a node that was nearly full takes nothing for 70 s */
#define READ_AGAIN_MS 12000u  /* a replica waits 10 s for the owner before it fetches */
#define ROLL_MS_MAX   5000u   /* also: an owner that was cut off has given up by then */
#define LOSSES_ONLY   2u

uint32_t sim_turnover_spares(const struct sim_options *options)
{
    return options->turnover == 0 ? 0 : SPARES;
}

static uint32_t zone_of(const struct sim_node *node)
{
    return node->number % (uint32_t)(1 + node->world->options.seed % 4);
}

void sim_turnover_configure(struct sim_node *node)
{
    const struct sim_options *options = &node->world->options;

    if (options->turnover == 0)
        return;
    node->meta_config.repair_after_ms = options->seed % 3 == 0 ? 0 : 2000;
    node->meta_config.rebalance_slack_bytes = 4096u << options->seed % 7;
    if (node->role != SIM_STORAGE)
        return;
    (void)text_format(
        node->storage_config.zone, sizeof(node->storage_config.zone), "z%u", zone_of(node));
    node->is_held = node->has_other_disk = node->number > options->storage;
    if (node->is_held) /* it does not enrol, so it takes no name that a newcomer may get */
        (void)text_format(
            node->storage_config.name, sizeof(node->storage_config.name), "spare-%u", node->number);
}

void sim_turnover_begin(struct sim_turnover *turnover, struct sim_operator *op, uint32_t atlas)
{
    const uint64_t lies = 1u << SIM_FAULT_DISK | 1u << SIM_FAULT_ROT | 1u << SIM_FAULT_WIPE;
    struct sim_world *world = op->world;

    *turnover =
        (struct sim_turnover){ .op = op, .next_us = world->options.turnover == 0 ? UINT64_MAX : 1 };
    prng_init(&turnover->prng, world->options.seed ^ 0x7a290e2u);
    if ((world->options.faults & lies) != 0 || world->options.scrub != 0)
        turnover->liar = &world->nodes[atlas];
    for (uint32_t i = 0; i < world->count; i++)
        turnover->states[i] = world->nodes[i].is_held ? SIM_TURNOVER_SPARE : SIM_TURNOVER_IN;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static enum sim_turnover_state *state_of(struct sim_turnover *turnover, const struct sim_node *node)
{
    return &turnover->states[node - node->world->nodes];
}

static bool is_drained(const struct sim_turnover *turnover, const struct sim_node *node)
{
    return (turnover->op->drained >> (node - node->world->nodes) & 1) != 0;
}

/* The storage nodes in that state that are drained or not. Returns how many; *out: one of them. */
static uint32_t pick(struct sim_turnover *turnover, enum sim_turnover_state state, bool drained,
    struct sim_node **out)
{
    struct sim_world *world = turnover->op->world;
    uint32_t count = 0;

    *out = NULL;
    for (uint32_t i = 0; i < world->count; i++) {
        struct sim_node *node = &world->nodes[i];

        if (node->role == SIM_STORAGE && turnover->states[i] == state &&
            is_drained(turnover, node) == drained && prng_below(&turnover->prng, ++count) == 0)
            *out = node;
    }
    return count;
}

/* NULL: no more than `kept` spares are left. */
static struct sim_node *add(struct sim_turnover *turnover, uint32_t kept)
{
    struct sim_node *node;

    if (pick(turnover, SIM_TURNOVER_SPARE, false, &node) <= kept || node == NULL)
        return NULL;
    if (turnover->liar != NULL && *state_of(turnover, turnover->liar) == SIM_TURNOVER_SPARE)
        node = turnover->liar;
    sim_world_say(node->world, "%s is added", node->name);
    *state_of(turnover, node) = SIM_TURNOVER_IN;
    node->is_held = node->has_other_disk = false;
    sim_world_meta_addresses(
        node->world, node->storage_config.meta, sizeof(node->storage_config.meta));
    return node;
}

static void destroy(struct sim_node *node)
{
    node->is_held = true;
    sim_world_stop(node, false);
    env_sim_disk_wipe(node->machine);
}

/* A node that leaves counts when its last copy has moved, and not if it never had one. */
static void count_emptied(struct sim_turnover *turnover)
{
    const struct sim_operator *op = turnover->op;
    struct sim_world *world = op->world;

    for (uint32_t i = 0; i < world->count && !op->is_listing; i++) {
        const struct sim_node *node = &world->nodes[i];
        bool is_named = sim_operator_is_named(op, node);
        bool is_emptied = !is_named && (turnover->named >> i & 1) != 0 && op->segment_count > 0;

        turnover->named = (turnover->named & ~(1u << i)) | (uint32_t)is_named << i;
        if (is_emptied && (node->is_held || (op->replaced >> i & 1) != 0))
            world->deeds[SIM_DEED_REPLACE]++;
        else if (is_emptied && is_drained(turnover, node))
            world->deeds[SIM_DEED_DRAIN]++;
    }
}

static void look_at_removed(struct sim_turnover *turnover)
{
    struct sim_world *world = turnover->op->world;

    count_emptied(turnover);
    for (uint32_t i = 0; i < turnover->op->segment_count; i++) {
        const struct meta_segment *segment = &turnover->op->segments[i];

        turnover->has_moved_open |=
            segment->state == META_SEGMENT_OPEN && !uuid_is_zero(segment->incoming);
    }
    for (uint32_t i = 0; i < world->count; i++) {
        if (turnover->op->storages[i] != META_NODE_REMOVED ||
            turnover->states[i] == SIM_TURNOVER_GONE)
            continue;
        sim_world_say(world, "%s is gone", world->nodes[i].name);
        destroy(&world->nodes[i]);
        world->nodes[i].has_other_disk = true;
        turnover->states[i] = SIM_TURNOVER_GONE;
        turnover->gone_count++;
    }
}

/* Its disk counts for nothing any more. */
static bool is_repaired(struct sim_turnover *turnover, const struct sim_node *node)
{
    return node == NULL || (*state_of(turnover, node) == SIM_TURNOVER_GONE &&
                               !sim_operator_is_named(turnover->op, node));
}

/* ---- amid the faults ------------------------------------------------------------------------- */

static void on_answered(struct meta_client_call *call)
{
    struct sim_turnover *turnover = (struct sim_turnover *)call->context;
    const struct meta_node *node = &call->command.row.node;

    turnover->is_calling = false;
    sim_world_say(turnover->op->world, "%s %.*s mark %u: %s", meta_command_name(call->command.type),
        (int)node->name.size_bytes, (const char *)node->name.base, node->mark,
        status_name(call->status));
}

static struct meta_command about(enum meta_command_type type, const struct sim_node *node)
{
    return (struct meta_command){ .type = type,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = node->uuid,
                .role = META_ROLE_STORAGE,
                .name = bytes_from_text(node->name) } } };
}

static void submit(struct sim_turnover *turnover, struct meta_command command)
{
    turnover->is_calling = true;
    turnover->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = command,
        .deadline_ns = env_now_ns(turnover->op->world->operator_env) + CALL_MS * MS,
        .done = on_answered,
        .context = turnover };
    meta_client_call(turnover->op->meta, &turnover->call);
}

static void drain(
    struct sim_turnover *turnover, const struct sim_node *node, const struct sim_node *successor)
{
    struct meta_command command = about(META_STORAGE_DRAIN, node);

    command.row.node.mark = META_MARK_DRAIN;
    if (successor != NULL)
        command.row.node.replaced_by = successor->uuid;
    submit(turnover, command);
}

/* Removed only if no row names it: it may be down just now. */
static void retire(struct sim_turnover *turnover, const struct sim_node *node)
{
    struct meta_command command = about(META_NODE_REMOVE, node);

    command.epoch = 1;
    submit(turnover, command);
}

/* One fault at a time on the same blocks: while the disk that lies counts, that is the one. */
static void lose(struct sim_turnover *turnover, struct sim_node *node, uint64_t now_us)
{
    const struct sim_options *options = &turnover->op->world->options;

    if (!is_repaired(turnover, turnover->liar))
        node = turnover->liar;
    if (options->replicas < 3 || !is_repaired(turnover, turnover->lost) ||
        *state_of(turnover, node) != SIM_TURNOVER_IN ||
        turnover->op->storages[node - node->world->nodes] == 0 || add(turnover, 1) == NULL)
        return;
    sim_world_say(node->world, "%s is lost with its disk", node->name);
    destroy(node);
    *state_of(turnover, node) = SIM_TURNOVER_LOST;
    turnover->lost = node;
    turnover->lost_count++;
    turnover->remove_us = now_us + prng_below(&turnover->prng, REMOVE_US_MAX);
}

static void act(struct sim_turnover *turnover, uint64_t now_us)
{
    const struct sim_options *options = &turnover->op->world->options;
    struct sim_node *node, *other, *drained, *lost = turnover->lost;
    uint32_t count = pick(turnover, SIM_TURNOVER_IN, false, &node);
    uint64_t lot = prng_below(&turnover->prng, 100);

    (void)pick(turnover, SIM_TURNOVER_IN, false, &other);
    (void)pick(turnover, SIM_TURNOVER_IN, true, &drained);
    if (lost != NULL && *state_of(turnover, lost) != SIM_TURNOVER_LOST)
        lost = NULL;
    if (lost != NULL && now_us >= turnover->remove_us)
        submit(turnover, about(META_NODE_REMOVE, lost));
    else if (node == NULL || count < options->storage)
        (void)add(turnover, 1); /* NOLINT(bugprone-branch-clone): too few go before all else */
    else if (lost != NULL && lot < 25)
        drain(turnover, lost, other);
    else if (options->turnover == LOSSES_ONLY || lot < 15)
        lose(turnover, node, now_us);
    else if (drained != NULL && lot < 45)
        submit(turnover, about(META_STORAGE_DRAIN, drained)); /* taken back */
    else if (drained != NULL && lot < 70)
        retire(turnover, drained);
    else if (lot >= 95)
        submit(turnover,
            (struct meta_command){ .type = META_STORAGE_REBALANCE, .position = lot > 95 });
    else if (count > options->storage)
        drain(turnover, node, lot % 3 == 0 ? other : NULL);
    else
        (void)add(turnover, 1);
}

uint64_t sim_turnover_step(struct sim_turnover *turnover, uint64_t now_us)
{
    if (turnover->op == NULL)
        return UINT64_MAX;
    if (now_us < turnover->next_us)
        return turnover->next_us;
    look_at_removed(turnover);
    if (!turnover->is_calling)
        act(turnover, now_us);
    turnover->next_us = now_us + prng_between(&turnover->prng, 1, PAUSE_US_MAX);
    return turnover->next_us;
}

/* ---- afterwards ------------------------------------------------------------------------------ */

static void wait_ms(struct sim_turnover *turnover, uint64_t ms)
{
    struct sim_world *world = turnover->op->world;

    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
    look_at_removed(turnover);
}

static void fill_up(struct sim_turnover *turnover)
{
    struct sim_node *node;

    while (pick(turnover, SIM_TURNOVER_IN, false, &node) < turnover->op->world->options.storage &&
           add(turnover, 0) != NULL)
        continue;
}

void sim_turnover_heal(struct sim_turnover *turnover)
{
    struct sim_node *lost = turnover->lost;

    if (turnover->op->world->options.turnover == 0)
        return;
    while (turnover->is_calling)
        wait_ms(turnover, 1);
    for (uint32_t tries = 0;
        lost != NULL && *state_of(turnover, lost) == SIM_TURNOVER_LOST && tries < 100; tries++) {
        const struct meta_command command = about(META_NODE_REMOVE, lost);

        (void)sim_operator_command(turnover->op, &command.row, command.type);
        wait_ms(turnover, 200);
    }
    fill_up(turnover);
}

/* Two copies share a zone, and a node that serves is in a further one. */
static bool lies_narrow(const struct sim_operator *op, const struct meta_segment *segment)
{
    uint32_t zones = 0, used_zones = 0;

    for (uint32_t i = 0; i < op->world->count; i++) {
        const struct sim_node *node = &op->world->nodes[i];

        if (node->role != SIM_STORAGE)
            continue;
        zones |= (uint32_t)(op->storages[i] == META_NODE_ACTIVE && (op->drained >> i & 1) == 0)
                 << zone_of(node);
        used_zones |= (uint32_t)(meta_segment_place(segment, node->uuid) >= 0) << zone_of(node);
    }
    return __builtin_popcount(used_zones) < segment->replica_count && (zones & ~used_zones) != 0;
}

/* Only where owners wait briefly: the clients are still at work. */
static const char *wait_for_zones(struct sim_turnover *turnover)
{
    const struct sim_operator *op = turnover->op;
    uint64_t until_ms = sim_world_now_ms(op->world) + END_MS_MAX;

    for (uint32_t i = 0; i < op->segment_count && op->world->options.trouble_ms < ROLL_MS_MAX;) {
        if (op->segments[i].state != META_SEGMENT_OPEN || !lies_narrow(op, &op->segments[i])) {
            i++;
            continue;
        }
        if (sim_world_now_ms(op->world) >= until_ms)
            return "an open segment lies in too few zones";
        wait_ms(turnover, 500);
        i = 0;
    }
    return NULL;
}

const char *sim_turnover_served(struct sim_turnover *turnover)
{
    struct sim_operator *op = turnover->op;
    const struct sim_world *world = op->world;
    uint32_t spares = 0, leaving = op->drained;

    if (world->options.turnover == 0)
        return NULL;
    for (uint32_t i = 0; i < world->count; i++) {
        spares |= (uint32_t)(op->storages[i] == META_NODE_ACTIVE && (op->drained >> i & 1) == 0)
                  << i;
        leaving |= (uint32_t)(op->storages[i] == META_NODE_REMOVED) << i;
    }
    wait_ms(turnover, ROLL_MS_MAX);
    for (uint32_t i = 0; i < op->segment_count; i++) {
        uint32_t used = 0, free_nodes = 0;

        for (uint32_t k = 0; k < world->count; k++) {
            used |= (uint32_t)(meta_segment_place(&op->segments[i], world->nodes[k].uuid) >= 0)
                    << k;
            free_nodes |= (uint32_t)(op->storages[k] == META_NODE_ACTIVE) << k;
        }
        if (op->segments[i].state == META_SEGMENT_OPEN && (used & leaving) != 0 &&
            (spares & free_nodes & ~used) != 0)
            return "an open segment stays on a node that leaves, beside a spare";
    }
    return wait_for_zones(turnover);
}

/* NULL: its row is as it should end. */
static const char *why_not(struct sim_turnover *turnover, const struct meta_segment *segment)
{
    const struct sim_world *world = turnover->op->world;
    uint32_t zones = 0, used_zones = 0, staying_count = 0, used_count = 0;

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];
        bool is_used = meta_segment_place(segment, node->uuid) >= 0;

        if (node->role != SIM_STORAGE || turnover->states[i] != SIM_TURNOVER_IN ||
            is_drained(turnover, node))
            continue;
        staying_count++;
        used_count += is_used;
        zones |= 1u << zone_of(node);
        used_zones |= (uint32_t)is_used << zone_of(node);
    }
    if (!uuid_is_zero(segment->incoming))
        return "is still being copied";
    if (used_count < u64_min(segment->replica_count, staying_count))
        return "still names a node that is drained or gone";
    if (segment->state == META_SEGMENT_SEALED && staying_count >= segment->replica_count &&
        (uint64_t)__builtin_popcount(used_zones) <
            u64_min(segment->replica_count, (uint64_t)__builtin_popcount(zones)))
        return "lies in too few zones";
    return NULL;
}

static bool are_rows_right(struct sim_turnover *turnover)
{
    struct sim_operator *op = turnover->op;

    for (uint32_t i = 0; i < op->segment_count; i++) {
        const struct meta_segment *segment = &op->segments[i];
        const char *why = why_not(turnover, segment);

        if (why == NULL)
            continue;
        (void)text_format(op->text, sizeof(op->text), "shard %llu epoch %llu seq %u %s",
            (unsigned long long)segment->id.shard.value, (unsigned long long)segment->id.epoch,
            segment->id.seq, why);
        return false;
    }
    return true;
}

static bool are_copies_whole(struct sim_operator *op)
{
    struct history history;

    history_init(&history, op->world->operator_env->mem);
    op->wants_all = true;
    sim_operator_dump(op, &history, NULL);
    op->wants_all = false;
    history_deinit(&history);
    bool is_whole = op->segments_short == 0;
    op->segments_short = 0;
    if (!is_whole)
        (void)text_format(op->text, sizeof(op->text), "a copy is not whole: %s", op->shortage);
    return is_whole;
}

const char *sim_turnover_end(struct sim_turnover *turnover)
{
    struct sim_operator *op = turnover->op;
    uint64_t until_ms = sim_world_now_ms(op->world) + END_MS_MAX;

    if (op->world->options.turnover == 0)
        return NULL;
    if (turnover->has_moved_open)
        return "a replica of an open segment was being changed";
    while (sim_world_now_ms(op->world) < until_ms) {
        sim_operator_replace(op);
        wait_ms(turnover, 500);
        fill_up(turnover);
        if (!are_rows_right(turnover))
            continue;
        if (are_copies_whole(op) && are_rows_right(turnover)) {
            sim_world_say(op->world, "turnover: %u nodes are gone, %u of them lost",
                turnover->gone_count, turnover->lost_count);
            return NULL;
        }
        if (sim_world_now_ms(op->world) + READ_AGAIN_MS < until_ms)
            wait_ms(turnover, READ_AGAIN_MS);
    }
    return op->text;
}
