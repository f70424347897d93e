/* See sim_survivor.h. The course is a list of stages. Each begins at a drawn time or when the one
 * before it is done, amid the faults or after the heal. */
#include "cluster-tests/sim/scenarios/cluster/sim_survivor.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "compute/ownership.h"
#include "meta/node/metadata_node_private.h"
#include "tools/admin/cluster/admin_recovery.h"

#define MS            UINT64_C(1000000)
#define LOOK_MS       20u
#define RECOVER_MS    90000u /* after the heal; a contested pause of the storage nodes lasts 60 s */
#define FAIL_OVER_MS  1800u  /* a killed compute node is back by then */
#define BLIND_MS      1400u  /* a silent storage node is not yet taken for lost */
#define REFUSE_MS     10000u
#define SETTLE_MS     10000u
#define INTERRUPT_MAX 3u
#define REPORT_BYTES  16384u

enum stage { ISOLATE, FAIL_OVER, BLIND, LOSE, RECOVER, REPEAT, RETURN, RETURNED };

struct sim_survivor {
    struct sim_world *world;
    struct sim_nemesis *nemesis;
    struct sim_tenant *tenant;
    struct sim_program tool;
    struct prng prng;
    enum sim_survivor_role role;
    enum sim_survivor_fate fate;
    enum stage stage;
    uint64_t due_ms, loss_ms;
    struct sim_node *chosen;  /* the voter that certainly survives */
    struct sim_node *kept;    /* the voter that has recovered; NULL: none yet */
    struct sim_node *skipped; /* a storage node that stays down, so that --force is needed */
    uint32_t lost, old, away; /* voters as bits by their numbers; `away` have not returned yet */
    bool is_isolated;         /* the chosen voter is cut from all nodes, not only from the voters */
    bool is_blind;            /* the storage nodes hear no voter just before the loss */
    bool is_healed;
    bool is_needless; /* the running command has to be refused */
    uint32_t interrupt_count;
    bool is_cut[SIM_NODES_OF_CLUSTER][SIM_NODES_OF_CLUSTER]; /* by this variation */
    uint32_t recovered_starts[SIM_NODES_OF_CLUSTER]; /* the life of a node that saw the recovery */
    char report[REPORT_BYTES], refusal[160];
    struct sim_survivor_figures figures;
    char wrong[400];
};

void sim_survivor_configure(struct sim_options *options)
{
    if (options->survivor == 0)
        return;
    options->meta = u64_max(options->meta, 3);
    /* A disk that loses data would be a second fault on the blocks of a skipped storage node. */
    options->faults &= ~(UINT64_C(1) << SIM_FAULT_WIPE | UINT64_C(1) << SIM_FAULT_ROT |
                         UINT64_C(1) << SIM_FAULT_DISK);
    /* A recovery undoes rotated secrets and the drains of compute nodes. */
    options->secrets = options->drains = options->stays_full = 0;
    options->clocks = 1;
}

PRINTF_LIKE(2, 3)
static void fail(struct sim_survivor *survivor, const char *format, ...)
{
    va_list args;

    if (survivor->wrong[0] != 0)
        return;
    va_start(args, format);
    (void)vsnprintf(survivor->wrong, sizeof(survivor->wrong), format, args);
    va_end(args);
    sim_world_say(survivor->world, "%s", survivor->wrong);
}

/* ---- looking --------------------------------------------------------------------------------- */

static const struct sim_node *end_of(const struct sim_world *world)
{
    return world->nodes + world->count;
}

static bool is_in(uint32_t voters, const struct sim_node *node)
{
    return node->role == SIM_META && (voters >> node->number & 1) != 0;
}

static bool is_up(const struct sim_node *node)
{
    return node->env != NULL && !node->has_stopped && env_sim_node_is_up(node->machine);
}

static struct store *store_of(const struct sim_node *node)
{
    return node->role == SIM_META && is_up(node) ? metadata_node_store(node->voter) : NULL;
}

static bool leads(const struct sim_node *node)
{
    return store_of(node) != NULL && raft_node_status(node->voter->raft).is_leader;
}

static void look_at_voter(struct sim_survivor *survivor, struct sim_node *node)
{
    uint64_t era = witness_era(store_applied_index(store_of(node)));

    if (era == 0 && survivor->kept == NULL && survivor->stage == RECOVER &&
        !is_in(survivor->lost, node))
        sim_tenant_note_voter(survivor->tenant, node->number, store_of(node));
    if (era > 0 && survivor->kept == NULL)
        survivor->kept = node;
    if (era > 1 || (era == 1 && node != survivor->kept && survivor->stage < RETURNED))
        fail(survivor, "%s has been recovered a second time", node->name);
}

/* A node obeys the voter whose state it follows. */
static void look_at_follower(struct sim_survivor *survivor, const struct sim_node *node)
{
    uint32_t *recovered_starts = &survivor->recovered_starts[node - survivor->world->nodes];
    uint64_t index = node->role == SIM_COMPUTE ? meta_client_watch_index(node->compute->meta)
                                               : storage_node_watch_index(node->storage);

    if (witness_era(index) > 0)
        *recovered_starts = node->starts;
    else if (index != 0 && *recovered_starts == node->starts)
        fail(survivor, "%s has gone back to the state of the old voters", node->name);
}

static void look(struct sim_survivor *survivor)
{
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (store_of(node) != NULL)
            look_at_voter(survivor, node);
        else if (node->role != SIM_META && is_up(node))
            look_at_follower(survivor, node);
    }
}

/* ---- the network ----------------------------------------------------------------------------- */

static bool is_parted(const struct sim_survivor *survivor, const struct sim_node *node)
{
    return survivor->fate == SIM_SURVIVOR_PARTITIONED && is_in(survivor->away, node);
}

static bool wants_cut(
    const struct sim_survivor *survivor, const struct sim_node *a, const struct sim_node *b)
{
    bool is_before = survivor->stage > ISOLATE && survivor->stage <= LOSE;
    bool is_behind =
        survivor->role == SIM_SURVIVOR_CUT_LEADER || survivor->role == SIM_SURVIVOR_CUT_FOLLOWER;

    if (is_before && is_behind && a == survivor->chosen)
        return b != a && (b->role == SIM_META || survivor->is_isolated);
    if (survivor->stage == LOSE && survivor->is_blind && a->role == SIM_STORAGE)
        return b->role == SIM_META;
    return is_parted(survivor, a) && !is_parted(survivor, b);
}

static void cut_both(struct env_sim_node *a, struct env_sim_node *b, bool is_cut)
{
    env_sim_cut(a, b, is_cut);
    env_sim_cut(b, a, is_cut);
}

/* The end of one of the nemesis's cuts may have healed a link, so all cuts are made again. */
static void cuts_apply(struct sim_survivor *survivor)
{
    struct sim_world *world = survivor->world;

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *a = &world->nodes[i];

        for (uint32_t k = 0; k < i; k++) {
            const struct sim_node *b = &world->nodes[k];
            bool is_cut = wants_cut(survivor, a, b) || wants_cut(survivor, b, a);

            if (is_cut || survivor->is_cut[i][k])
                cut_both(a->machine, b->machine, is_cut);
            survivor->is_cut[i][k] = is_cut;
        }
        if (a->role != SIM_META)
            continue;
        cut_both(a->machine, world->operator_machine, is_parted(survivor, a));
        cut_both(a->machine, survivor->tool.machine, is_parted(survivor, a));
        cut_both(a->machine, sim_tenant_machine(survivor->tenant), is_parted(survivor, a));
    }
}

/* ---- the command ----------------------------------------------------------------------------- */

static void report_keep(struct sim_survivor *survivor, const struct witness_outcome *outcome)
{
    struct witness_item item;

    for (struct reader in = { outcome->items }; reader_left(&in) > 0;) {
        size_t used = strlen(survivor->report);

        ASSERT(witness_item_decode(&in, &item) == STATUS_OK);
        const char *kind = admin_recovery_kind((enum witness_item_kind)item.kind);
        survivor->figures.shard_count +=
            memmem(item.text.base, item.text.size_bytes, "Segments", 8) != NULL;
        ASSERT(text_format(survivor->report + used, REPORT_BYTES - used, "%s %.*s\n", kind,
            ADMIN_TEXT(item.subject)));
        sim_world_say(survivor->world, "%s %.*s: %.*s", kind, ADMIN_TEXT(item.subject),
            ADMIN_TEXT(item.text));
    }
}

/* Either the operator's machine or the voter's dies in the middle of the recovery. */
static void interrupt(struct sim_survivor *survivor)
{
    survivor->interrupt_count--;
    if (prng_chance(&survivor->prng, 400)) {
        survivor->tool.waits_left =
            (uint32_t)prng_between(&survivor->prng, 1, survivor->world->options.storage + 3);
        survivor->figures.killed_count++;
    } else {
        env_sim_crash_at_disk_op(survivor->chosen->machine, prng_between(&survivor->prng, 1, 40));
        survivor->figures.crashed_count++;
    }
}

static void command(struct sim_program *program)
{
    struct sim_survivor *survivor = CONTAINER_OF(program, struct sim_survivor, tool);
    struct admin_recovery *run =
        (struct admin_recovery *)mem_alloc(program->admin->mem, sizeof(*run));

    run->meta = sim_program_connect(program, survivor->world);
    run->is_alone = true;
    run->is_forced = survivor->is_needless ? prng_chance(&survivor->prng, 500)
                                           : survivor->skipped != NULL && survivor->is_healed;
    int code = admin_recovery_plan(run);
    if (code == ADMIN_DONE && survivor->is_needless)
        fail(survivor, "the command would recover a cluster that needs no recovery");
    if (code == ADMIN_DONE && survivor->interrupt_count > 0)
        interrupt(survivor);
    if (code == ADMIN_DONE)
        code = admin_recovery_apply(run);
    if (code == ADMIN_DONE)
        report_keep(survivor, &run->outcome);
    (void)text_format(survivor->refusal, sizeof(survivor->refusal), "%.150s",
        code == ADMIN_DONE ? "done" : program->admin->error.text);
    sim_world_say(survivor->world, "%s", survivor->refusal);
    admin_recovery_deinit(run);
}

static void command_start(struct sim_survivor *survivor, bool is_needless)
{
    sim_world_say(survivor->world, "the operator runs meta recover-quorum");
    survivor->is_needless = is_needless;
    survivor->figures.command_count++;
    survivor->figures.needless_count += is_needless;
    sim_program_start(&survivor->tool, command);
}

/* ---- the stages ------------------------------------------------------------------------------ */

static void hold(struct sim_node *node, bool is_held, bool is_cut)
{
    node->is_held = is_held;
    if (is_held)
        sim_world_stop(node, is_cut);
}

/* If no voter has the wanted role at this moment, any voter is taken. */
static void choose(struct sim_survivor *survivor)
{
    bool wants_leader =
        survivor->role == SIM_SURVIVOR_LEADER || survivor->role == SIM_SURVIVOR_CUT_LEADER;
    uint32_t count = (uint32_t)survivor->world->options.meta;
    uint32_t first = (uint32_t)prng_below(&survivor->prng, count);

    for (uint32_t i = 0; i < count; i++) {
        survivor->chosen = sim_world_node(survivor->world, SIM_META, (first + i) % count + 1);
        if (leads(survivor->chosen) == wants_leader)
            break;
    }
    sim_world_say(survivor->world, "%s will survive", survivor->chosen->name);
}

static void lose(struct sim_survivor *survivor)
{
    struct sim_world *world = survivor->world;
    uint32_t count = (uint32_t)world->options.meta;
    uint64_t committed_index = 0;

    if (survivor->role <= SIM_SURVIVOR_FOLLOWER)
        choose(survivor);
    for (uint32_t i = 0; i <= count / 2; i++) {
        struct sim_node *node =
            sim_world_node(world, SIM_META, (survivor->chosen->number + i) % count + 1);

        sim_world_say(world, "%s is lost", node->name);
        survivor->lost |= 1u << node->number;
        if (store_of(node) != NULL)
            committed_index = u64_max(committed_index, store_applied_index(store_of(node)));
        if (survivor->fate == SIM_SURVIVOR_PARTITIONED)
            continue;
        node->is_absent = true;
        sim_world_stop(node, true);
        if (survivor->fate == SIM_SURVIVOR_DESTROYED)
            env_sim_disk_wipe(node->machine);
    }
    survivor->away = survivor->fate == SIM_SURVIVOR_DESTROYED ? 0 : survivor->lost;
    survivor->figures.behind_count =
        store_of(survivor->chosen) == NULL ||
        raft_node_status(survivor->chosen->voter->raft).last_index < committed_index;
    hold(survivor->chosen, false, false);
    if (survivor->skipped != NULL)
        hold(survivor->skipped, true, false);
    if (survivor->fate != SIM_SURVIVOR_PARTITIONED && prng_chance(&survivor->prng, 150)) {
        sim_world_say(world, "all machines lose power");
        for (struct sim_node *node = world->nodes; node < end_of(world); node++)
            sim_world_stop(node, true);
    }
}

/* A careful operator forces the command only when all other storage nodes are running. */
static bool may_begin(struct sim_survivor *survivor)
{
    bool is_sure = survivor->is_healed;

    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (node->role != SIM_STORAGE || node == survivor->skipped)
            continue;
        sim_tenant_note_witness(survivor->tenant, node);
        is_sure &=
            is_up(node) && env_sim_now_ns(survivor->world->sim) - node->started_ns > 5000 * MS;
    }
    return survivor->skipped == NULL || !survivor->is_healed || is_sure;
}

/* Returns true when a voter has recovered. The operator repeats the command until then. */
static bool recover(struct sim_survivor *survivor)
{
    env_sim_crash_at_disk_op(survivor->chosen->machine, 0);
    /* A crash may undo a recovery whose state is not durable yet. */
    if (survivor->kept != NULL && !leads(survivor->kept))
        survivor->kept = NULL;
    if (survivor->kept == NULL) {
        if (may_begin(survivor))
            command_start(survivor, false);
        return false;
    }
    survivor->old = ((2u << survivor->world->options.meta) - 2) & ~(1u << survivor->kept->number);
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++)
        node->is_removed |= is_in(survivor->old, node);
    if (survivor->skipped != NULL)
        hold(survivor->skipped, false, false);
    return true;
}

/* Returns true when all old voters are back. */
static bool bring_back(struct sim_survivor *survivor)
{
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (!is_in(survivor->away, node))
            continue;
        sim_world_say(survivor->world, "%s returns", node->name);
        survivor->away &= ~(1u << node->number);
        node->is_absent = false;
        sim_world_start(node);
        if (survivor->fate == SIM_SURVIVOR_SINGLY)
            break;
    }
    return survivor->away == 0;
}

/* Kills a compute node that serves shards, so that other nodes open new segments. */
static void fail_over(struct sim_survivor *survivor)
{
    uint32_t count = (uint32_t)survivor->world->options.compute;
    uint32_t first = (uint32_t)prng_below(&survivor->prng, count);

    for (uint32_t i = 0; i < count; i++) {
        struct sim_node *node =
            sim_world_node(survivor->world, SIM_COMPUTE, (first + i) % count + 1);

        if (is_up(node) && ownership_serving_count(node->compute->ownership) > 0) {
            sim_world_stop(node, false);
            return;
        }
    }
}

/* Returns true if the stage is done, and sets the time of the next step. */
static bool stage_run(struct sim_survivor *survivor, uint64_t now_ms)
{
    uint64_t left_ms = survivor->loss_ms - u64_min(now_ms, survivor->loss_ms);

    survivor->due_ms = now_ms + prng_below(&survivor->prng, 1500);
    switch (survivor->stage) {
    case ISOLATE:
        choose(survivor);
        if (survivor->role == SIM_SURVIVOR_DOWN)
            hold(survivor->chosen, true, prng_chance(&survivor->prng, 500));
        survivor->due_ms = now_ms + prng_below(&survivor->prng, left_ms / 2 + 1);
        return true;
    case FAIL_OVER:
        fail_over(survivor);
        if (left_ms > FAIL_OVER_MS + BLIND_MS) {
            survivor->due_ms = now_ms + FAIL_OVER_MS;
            return false;
        }
        survivor->due_ms = survivor->loss_ms - prng_below(&survivor->prng, BLIND_MS);
        return true;
    case BLIND: /* no witness may see this last failover */
        if (prng_chance(&survivor->prng, 500))
            fail_over(survivor);
        survivor->due_ms = survivor->loss_ms;
        return true;
    case LOSE:
        lose(survivor);
        return true;
    case RECOVER:
        return recover(survivor);
    case REPEAT:
        if (prng_chance(&survivor->prng, 400))
            command_start(survivor, true);
        return true;
    case RETURN:
        return bring_back(survivor);
    case RETURNED:
        break;
    }
    return false;
}

uint64_t sim_survivor_step(struct sim_survivor *survivor, uint64_t now_us)
{
    if (survivor == NULL)
        return UINT64_MAX;
    uint64_t now_ms = sim_world_now_ms(survivor->world);

    look(survivor);
    if (now_ms >= survivor->due_ms && !sim_program_runs(&survivor->tool) &&
        stage_run(survivor, now_ms))
        survivor->stage = (enum stage)(survivor->stage + 1);
    cuts_apply(survivor);
    return now_us + LOOK_MS * 1000u;
}

bool sim_survivor_is_calm(const struct sim_survivor *survivor)
{
    return survivor == NULL || survivor->stage == ISOLATE || survivor->stage > RECOVER;
}

bool sim_survivor_explains(
    const struct sim_survivor *survivor, const struct env_sim_node *machine, struct bytes line)
{
    static const char stale[] = " ERROR meta.stale ";

    if (survivor == NULL || memmem(line.base, line.size_bytes, stale, strlen(stale)) == NULL)
        return false;
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (node->machine == machine)
            return is_in(survivor->old, node);
    }
    return false;
}

/* ---- before the faults and after them -------------------------------------------------------- */

static void pass(struct sim_survivor *survivor)
{
    sim_world_run_until(survivor->world, env_sim_now_ns(survivor->world->sim) + LOOK_MS * MS);
    (void)sim_survivor_step(survivor, 0);
}

/* Returns false if `is_done` does not become true in time, or if the run has failed. */
static bool await(
    struct sim_survivor *survivor, bool (*is_done)(struct sim_survivor *), uint64_t limit_ms)
{
    uint64_t until_ms = sim_world_now_ms(survivor->world) + limit_ms;

    while (survivor->wrong[0] == 0 && !is_done(survivor)) {
        if (sim_world_now_ms(survivor->world) > until_ms)
            return false;
        pass(survivor);
    }
    return survivor->wrong[0] == 0;
}

static void command_on_healthy(struct sim_survivor *survivor)
{
    command_start(survivor, true);
    while (sim_program_runs(&survivor->tool))
        pass(survivor);
}

static bool have_returned(struct sim_survivor *survivor)
{
    return survivor->stage == RETURNED;
}

/* An old voter is switched off when it has stopped and named its remedy. */
static bool are_refused(struct sim_survivor *survivor)
{
    bool are_all = true;

    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (!is_in(survivor->old, node) || node->is_absent)
            continue;
        node->is_absent =
            strstr(node->reason, VOTERS_REMOVED) != NULL && strstr(node->reason, "empty") != NULL;
        are_all &= node->is_absent;
    }
    return are_all;
}

static bool are_refused_at_once(struct sim_survivor *survivor)
{
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (is_in(survivor->old, node) && leads(node))
            fail(survivor, "the old voter %s leads again", node->name);
    }
    return are_refused(survivor);
}

static void refuse_old_voters(struct sim_survivor *survivor)
{
    if (!await(survivor, are_refused, REFUSE_MS))
        fail(survivor, "an old voter is not refused with its remedy");
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (!is_in(survivor->old, node) || survivor->fate == SIM_SURVIVOR_DESTROYED)
            continue;
        sim_world_stop(node, false);
        node->is_absent = false;
        sim_world_start(node);
    }
    if (!await(survivor, are_refused_at_once, REFUSE_MS))
        fail(survivor, "an old voter is not refused after its restart");
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (is_in(survivor->old, node))
            sim_world_stop(node, false);
    }
}

static bool are_equal(struct sim_survivor *survivor)
{
    uint32_t count = 0;

    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        count += store_of(node) != NULL && store_of(survivor->kept) != NULL &&
                 metadata_node_not_ready(node->voter) == NULL &&
                 store_hash(store_of(node)) == store_hash(store_of(survivor->kept));
    }
    return count == 3;
}

static bool has_successor(struct sim_survivor *survivor)
{
    for (struct sim_node *node = survivor->world->nodes; node < end_of(survivor->world); node++) {
        if (leads(node))
            return true;
    }
    return false;
}

static void grow_back(struct sim_survivor *survivor)
{
    const char *wrong =
        sim_voters_regrow(&survivor->nemesis->voters, prng_chance(&survivor->prng, 500));

    if (wrong != NULL)
        fail(survivor, "%s", wrong);
    if (!await(survivor, are_equal, SETTLE_MS))
        fail(survivor, "the three voters do not become ready with equal states");
    if (survivor->wrong[0] == 0 && prng_chance(&survivor->prng, 300))
        command_on_healthy(survivor);
    hold(survivor->kept, true, false);
    if (!await(survivor, has_successor, SETTLE_MS))
        fail(survivor, "the new voters elect no leader without the survivor");
    hold(survivor->kept, false, false);
}

const char *sim_survivor_end(struct sim_survivor *survivor, struct sim_survivor_figures *out)
{
    if (survivor == NULL)
        return NULL;
    survivor->is_healed = true;
    cuts_apply(survivor);
    if (!await(survivor, have_returned, RECOVER_MS))
        fail(survivor, "the metadata service has not recovered; %s", survivor->refusal);
    if (survivor->wrong[0] == 0)
        refuse_old_voters(survivor);
    if (survivor->wrong[0] == 0)
        grow_back(survivor);
    const char *wrong = survivor->wrong[0] != 0
                            ? survivor->wrong
                            : sim_tenant_end(survivor->tenant, survivor->kept->number,
                                  survivor->report, &survivor->figures.tenant);
    *out = survivor->figures;
    return wrong;
}

/* A voter makes its state durable every ten seconds, so a power cut may take it back that far. A
 * run is too short for that: it would lose the instance whose history is checked. */
static void make_setup_durable(struct sim_world *world)
{
    uint64_t entry_count = sim_world_node(world, SIM_META, 1)->meta_config.checkpoint_entries;

    for (struct sim_node *node = world->nodes; node < end_of(world); node++)
        node->meta_config.checkpoint_entries = 1;
    sim_world_run_until(world, env_sim_now_ns(world->sim) + 1000 * MS);
    for (struct sim_node *node = world->nodes; node < end_of(world); node++)
        node->meta_config.checkpoint_entries = entry_count;
}

struct sim_survivor *sim_survivor_start(struct sim_operator *op, struct sim_nemesis *nemesis)
{
    struct sim_world *world = op->world;
    const struct sim_options *options = &world->options;

    if (options->survivor == 0)
        return NULL;
    struct sim_survivor *survivor =
        (struct sim_survivor *)mem_alloc(world->operator_env->mem, sizeof(*survivor));
    struct prng *prng = &survivor->prng;

    survivor->world = world;
    survivor->nemesis = nemesis;
    survivor->due_ms = UINT64_MAX;
    prng_init(prng, options->seed ^ 0x5a2f1f02u);
    uint64_t role = prng_below(prng, SIM_SURVIVOR_ROLE_COUNT);
    uint64_t fate = prng_below(prng, SIM_SURVIVOR_FATE_COUNT);
    survivor->role = (enum sim_survivor_role)(options->survivor > 1 ? options->survivor - 2 : role);
    survivor->fate =
        (enum sim_survivor_fate)(options->survivor_fate > 0 ? options->survivor_fate - 1 : fate);
    ASSERT(survivor->role < SIM_SURVIVOR_ROLE_COUNT);
    ASSERT(survivor->fate < SIM_SURVIVOR_FATE_COUNT);
    survivor->is_isolated = prng_chance(prng, 300);
    survivor->is_blind = prng_chance(prng, 400);
    if (prng_chance(prng, 500))
        survivor->interrupt_count = (uint32_t)prng_between(prng, 1, INTERRUPT_MAX);
    if (prng_chance(prng, 150))
        survivor->skipped =
            sim_world_node(world, SIM_STORAGE, (uint32_t)prng_between(prng, 1, options->storage));
    survivor->figures.roles[survivor->role] = survivor->figures.fates[survivor->fate] = 1;
    survivor->figures.forced_count = survivor->skipped != NULL;
    survivor->tenant = sim_tenant_start(world);
    make_setup_durable(world);
    sim_program_init(&survivor->tool, world, "tidectl");
    if (prng_chance(prng, 300))
        command_on_healthy(survivor);
    survivor->due_ms = sim_world_now_ms(world) + 1000 + prng_below(prng, options->seconds * 100);
    survivor->loss_ms = survivor->due_ms + prng_between(prng, 500, 500 + options->seconds * 400);
    return survivor;
}

void sim_survivor_destroy(struct sim_survivor *survivor)
{
    if (survivor == NULL)
        return;
    sim_program_deinit(&survivor->tool);
    sim_tenant_destroy(survivor->tenant);
    mem_free(survivor->world->operator_env->mem, survivor);
}

/* ---- figures --------------------------------------------------------------------------------- */

void sim_survivor_add(struct sim_survivor_figures *sum, const struct sim_survivor_figures *part)
{
    for (unsigned i = 0; i < SIM_SURVIVOR_ROLE_COUNT; i++)
        sum->roles[i] += part->roles[i];
    for (unsigned i = 0; i < SIM_SURVIVOR_FATE_COUNT; i++)
        sum->fates[i] += part->fates[i];
    sum->behind_count += part->behind_count;
    sum->shard_count += part->shard_count;
    sum->command_count += part->command_count;
    sum->killed_count += part->killed_count;
    sum->crashed_count += part->crashed_count;
    sum->forced_count += part->forced_count;
    sum->needless_count += part->needless_count;
    sum->tenant.restored_count += part->tenant.restored_count;
    sum->tenant.owed_count += part->tenant.owed_count;
    sum->tenant.without_instance_count += part->tenant.without_instance_count;
    sum->tenant.without_topic_count += part->tenant.without_topic_count;
    sum->tenant.without_queue_count += part->tenant.without_queue_count;
    sum->tenant.regrown_count += part->tenant.regrown_count;
}

void sim_survivor_print(const struct sim_survivor_figures *figures, FILE *out)
{
    static const char *const roles[SIM_SURVIVOR_ROLE_COUNT] = { "leader", "follower", "cut-leader",
        "cut-follower", "down" };
    static const char *const fates[SIM_SURVIVOR_FATE_COUNT] = { "destroyed", "singly", "together",
        "partitioned" };

    if (figures->command_count == 0)
        return;
    (void)fprintf(out, "Survivors:");
    for (unsigned i = 0; i < SIM_SURVIVOR_ROLE_COUNT; i++)
        (void)fprintf(out, " %s %" PRIu64, roles[i], figures->roles[i]);
    (void)fprintf(out, ", of which %" PRIu64 " were behind; old voters:", figures->behind_count);
    for (unsigned i = 0; i < SIM_SURVIVOR_FATE_COUNT; i++)
        (void)fprintf(out, " %s %" PRIu64, fates[i], figures->fates[i]);
    (void)fprintf(out,
        "\n%" PRIu64 " commands: %" PRIu64 " needless, %" PRIu64 " with a kill and %" PRIu64
        " with a power cut armed; %" PRIu64 " recoveries were forced\n%" PRIu64 " logs and %" PRIu64
        " topics and groups were restored, and new topics delivered %" PRIu64
        " messages. Excused: %" PRIu64 " of a forgotten instance, %" PRIu64
        " of a topic and %" PRIu64 " of queues that no storage node had seen\n%" PRIu64
        " instances got their added shards back\n",
        figures->command_count, figures->needless_count, figures->killed_count,
        figures->crashed_count, figures->forced_count, figures->shard_count,
        figures->tenant.restored_count, figures->tenant.owed_count,
        figures->tenant.without_instance_count, figures->tenant.without_topic_count,
        figures->tenant.without_queue_count, figures->tenant.regrown_count);
}
