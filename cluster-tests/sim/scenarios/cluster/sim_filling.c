/* See sim_filling.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_filling.h"

#include "base/text.h"
#include "cluster-tests/sim/scenarios/tenants/sim_suffering.h"
#include "meta/node/metadata_node_private.h"
#include "storage/core/segment.h"

#define MS             UINT64_C(1000000)
#define FIRST_COUNT    3u
#define SPARES         4u /* More than any limit needs, so that a breach could happen. */
#define DISK_BYTES     MIB(14)
#define POLL_MS        500u
#define CALL_MS        2000u
#define START_MS_MAX   6000u
#define TRICKLE_MS     8000u /* a producer's pause while the disks are not to fill further */
#define HEALTH_MS      5000u
#define PATIENCE_MS    300000u
#define WRONG_MS       100000u /* A wrong forecast is watched for three of the leader's waits. */
#define LEAST_PERCENT  45u
#define TIMELY_PERCENT 70u
#define MOST_PERCENT   83u /* Above it the producers slow down, so that the usual judge applies. */

enum plot { STEADY = 2, BURST, ABSENT, DYING }; /* the values of --filling */

struct disk {
    uint64_t used_bytes, free_bytes;
};

struct sim_filling {
    struct sim_operator *op;
    struct sim_world *world;
    struct sim_clients *clients;
    enum plot plot;
    struct prng prng;
    struct env_timer timer;
    struct meta_client_call call;
    bool is_calling;
    bool is_blocked;                      /* The provisioner starts nothing. */
    uint32_t started_count, wanted_count; /* the latter is the highest request so far */
    uint64_t start_at_ms;
    struct disk disks[FIRST_COUNT + SPARES]; /* as they were when the node last ran */
    char wrong[200];
};

#define FAIL(filling, ...)                                                                         \
    ((filling)->wrong[0] != 0                                                                      \
            ? (void)0                                                                              \
            : (void)text_format((filling)->wrong, sizeof((filling)->wrong), __VA_ARGS__))

static uint32_t zone_count(const struct sim_options *options)
{
    return options->seed / 4 % 2 == 0 ? 1 : 3;
}

/* With three zones, a limit of 5 cuts the step short. */
static uint32_t limit_of(const struct sim_options *options)
{
    return 5 + (uint32_t)(options->seed / 8 % 2);
}

void sim_filling_draw(struct sim_options *options)
{
    options->storage = FIRST_COUNT;
    options->topics = options->groups = options->batch = options->clocks = 1;
    options->producers = 4;
    options->body_bytes = 20000;
    options->think_ms = 300;
    options->segment_kib = 256;
    options->volume_kib = 512;
    options->checkpoint_kib = 1024;
    options->retention_s = options->stays_full = options->sleep_ms = options->secrets = 0;
    options->faults &= (1u << SIM_FAULT_DISK) - 1; /* The disks stay well. */
}

uint32_t sim_filling_spares(const struct sim_options *options)
{
    return options->filling == 0 ? 0 : SPARES;
}

void sim_filling_configure(struct sim_node *node)
{
    const struct sim_options *options = &node->world->options;
    uint32_t zones = zone_count(options);

    if (options->filling == 0)
        return;
    node->meta_config.max_storage = limit_of(options);
    node->meta_config.storage_zones = zones;
    node->meta_config.forecast_interval_ms = 1000;
    node->meta_config.rebalance_slack_bytes = KIB(256);
    if (node->role != SIM_STORAGE)
        return;
    (void)text_format(node->storage_config.zone, sizeof(node->storage_config.zone), "z%u",
        zones == 1 ? node->number : node->number % zones);
    node->is_held = node->has_other_disk = node->number > FIRST_COUNT;
    if (options->seed % 3 == 0)
        node->storage_config.disk_bytes = DISK_BYTES;
    else
        env_sim_disk_limit(node->machine, DISK_BYTES);
}

/* ---- what is --------------------------------------------------------------------------------- */

static void measure(struct sim_filling *filling)
{
    for (uint32_t i = 0; i < filling->started_count; i++) {
        const struct sim_node *node = sim_world_node(filling->world, SIM_STORAGE, i + 1);

        if (node->env == NULL || !env_sim_node_is_up(node->machine) || node->has_stopped ||
            storage_node_not_ready(node->storage) != NULL)
            continue;
        const struct segment_store *store = storage_node_store(node->storage);
        struct disk disk = { .free_bytes = segment_store_space_bytes(store) };
        for (const struct segment *segment = store->table.segments; segment != NULL;
            segment = (const struct segment *)segment->hh.next)
            disk.used_bytes += segment->is_deleted ? 0 : segment_stored_bytes(segment);
        if (disk.free_bytes != UINT64_MAX)
            filling->disks[i] = disk;
    }
}

static uint32_t used_percent(const struct sim_filling *filling)
{
    uint64_t used_bytes = 0, all_bytes = 0;

    for (uint32_t i = 0; i < filling->started_count; i++) {
        if (sim_world_node(filling->world, SIM_STORAGE, i + 1)->is_held)
            continue;
        used_bytes += filling->disks[i].used_bytes;
        all_bytes += filling->disks[i].used_bytes + filling->disks[i].free_bytes;
    }
    return (uint32_t)(100 * used_bytes / u64_max(all_bytes, 1));
}

static bool is_member(const struct sim_filling *filling, uint32_t number)
{
    const struct sim_node *node = sim_world_node(filling->world, SIM_STORAGE, number);

    return filling->op->storages[node - filling->world->nodes] == META_NODE_ACTIVE;
}

static void kill_leader(struct sim_filling *filling)
{
    for (uint32_t i = 1; i <= filling->world->options.meta; i++) {
        struct sim_node *node = sim_world_node(filling->world, SIM_META, i);

        if (node->env != NULL && env_sim_node_is_up(node->machine) && !node->has_stopped &&
            node->voter->reconcile.is_leading)
            sim_world_stop(node, false);
    }
}

/* ---- the provisioner ------------------------------------------------------------------------- */

static void judge_request(struct sim_filling *filling, uint32_t count)
{
    const struct sim_options *options = &filling->world->options;
    uint32_t step = zone_count(options), percent = used_percent(filling);
    uint32_t due_count =
        (uint32_t)u64_min((filling->started_count / step + 1) * step, limit_of(options));

    sim_world_say(filling->world, "%u storage nodes are requested at %u %%", count, percent);
    if (count != due_count)
        FAIL(filling, "%u storage nodes are requested instead of %u, and %u have started", count,
            due_count, filling->started_count);
    if (percent < LEAST_PERCENT)
        FAIL(filling, "a storage node is requested for disks that are %u %% used", percent);
    if (percent > TIMELY_PERCENT && options->faults == 0 && filling->wanted_count == FIRST_COUNT)
        FAIL(filling, "a storage node is requested only when the disks are %u %% used", percent);
}

static void call_on_done(struct meta_client_call *call)
{
    struct sim_filling *filling = (struct sim_filling *)call->context;
    uint32_t count = call->status == STATUS_OK ? space_wish_decode(call->result) : 0;

    filling->is_calling = false;
    if (count <= filling->wanted_count)
        return;
    judge_request(filling, count);
    filling->wanted_count = (uint32_t)u64_min(count, FIRST_COUNT + SPARES);
    filling->start_at_ms =
        sim_world_now_ms(filling->world) + prng_below(&filling->prng, START_MS_MAX);
}

static void on_timer(struct env_timer *timer)
{
    struct sim_filling *filling = CONTAINER_OF(timer, struct sim_filling, timer);
    struct sim_world *world = filling->world;

    measure(filling);
    bool is_over = filling->plot == BURST && filling->wanted_count > FIRST_COUNT;
    filling->clients->think_ms =
        is_over || used_percent(filling) >= MOST_PERCENT ? TRICKLE_MS : world->options.think_ms;
    if (!filling->is_blocked && filling->started_count < filling->wanted_count &&
        sim_world_now_ms(world) >= filling->start_at_ms) {
        struct sim_node *node = sim_world_node(world, SIM_STORAGE, ++filling->started_count);

        node->is_held = node->has_other_disk = false;
        filling->start_at_ms += prng_below(&filling->prng, START_MS_MAX / 2);
    }
    if (!filling->is_calling) {
        filling->is_calling = true;
        filling->call = (struct meta_client_call){ .method = META_STORAGE_WISH,
            .deadline_ns = env_now_ns(world->operator_env) + CALL_MS * MS,
            .done = call_on_done,
            .context = filling };
        meta_client_call(filling->op->meta, &filling->call);
    }
    env_timer_after_ms(world->operator_env, &filling->timer, POLL_MS, on_timer);
}

struct sim_filling *sim_filling_start(struct sim_operator *op, struct sim_clients *clients)
{
    const struct sim_options *options = &op->world->options;

    if (options->filling == 0)
        return NULL;
    struct sim_filling *filling =
        (struct sim_filling *)mem_alloc(op->world->operator_env->mem, sizeof(*filling));
    filling->op = op;
    filling->world = op->world;
    filling->clients = clients;
    filling->plot =
        (enum plot)(options->filling == 1 ? STEADY + options->seed % 4 : options->filling);
    filling->is_blocked = filling->plot == ABSENT;
    filling->started_count = filling->wanted_count = FIRST_COUNT;
    prng_init(&filling->prng, options->seed ^ 0xf111u);
    clients->is_noise = true;
    env_timer_after_ms(op->world->operator_env, &filling->timer, POLL_MS, on_timer);
    return filling;
}

/* ---- the plots ------------------------------------------------------------------------------- */

static void wait_ms(struct sim_filling *filling, uint64_t ms)
{
    sim_world_run_until(filling->world, env_sim_now_ns(filling->world->sim) + ms * MS);
}

static bool health_has(struct sim_filling *filling, enum health_kind kind)
{
    const struct health_report *report = sim_suffering_look(filling->clients->suffering);

    for (uint32_t i = 0; i < report->count; i++) {
        if (report->findings[i].kind == kind)
            return health_worst(report) >= HEALTH_WARNING && report->findings[i].advice[0] != 0;
    }
    return false;
}

static void await_finding(struct sim_filling *filling, enum health_kind kind)
{
    for (uint64_t ms = 0; ms < PATIENCE_MS && filling->wrong[0] == 0; ms += HEALTH_MS) {
        if (health_has(filling, kind))
            return;
        wait_ms(filling, HEALTH_MS);
    }
    FAIL(filling, "health does not report %s, with %u storage nodes that are %u %% used",
        health_rules[kind].id, filling->started_count, used_percent(filling));
}

static void await_request(struct sim_filling *filling)
{
    for (uint64_t ms = 0; ms < PATIENCE_MS && filling->wanted_count == FIRST_COUNT; ms += POLL_MS)
        wait_ms(filling, POLL_MS);
    if (filling->wanted_count == FIRST_COUNT)
        FAIL(filling, "no storage node is requested at %u %%", used_percent(filling));
}

static void await_member(struct sim_filling *filling, uint32_t number)
{
    for (uint64_t ms = 0; ms < PATIENCE_MS && filling->wrong[0] == 0; ms += POLL_MS) {
        if (is_member(filling, number))
            return;
        wait_ms(filling, POLL_MS);
    }
    FAIL(filling, "storage node %u has not joined", number);
}

static void play_absent(struct sim_filling *filling)
{
    await_finding(filling, HEALTH_STORAGE_LATE);
    kill_leader(filling);
    wait_ms(filling, HEALTH_MS);
    await_finding(filling, HEALTH_STORAGE_LATE);
    filling->is_blocked = false;
    for (uint32_t number = FIRST_COUNT + 1; number <= filling->wanted_count; number++)
        await_member(filling, number);
    wait_ms(filling, HEALTH_MS);
    if (health_has(filling, HEALTH_STORAGE_LATE))
        FAIL(filling, "health reports late storage nodes after they have joined");
}

static void play_dying(struct sim_filling *filling)
{
    struct sim_node *node = sim_world_node(filling->world, SIM_STORAGE, FIRST_COUNT + 1);

    for (uint32_t number = FIRST_COUNT + 1; number <= filling->wanted_count; number++)
        await_member(filling, number);
    node->is_held = true;
    sim_world_stop(node, true);
    uint32_t wanted_count = filling->wanted_count;
    await_finding(filling, wanted_count < limit_of(&filling->world->options)
                               ? HEALTH_STORAGE_WAITS
                               : HEALTH_STORAGE_AT_LIMIT);
    if (filling->wanted_count > wanted_count)
        FAIL(filling, "a storage node is requested while another one is down");
    node->is_held = false;
    await_member(filling, node->number);
}

static void play(struct sim_filling *filling)
{
    await_request(filling);
    if (filling->world->options.seed / 16 % 2 == 0)
        kill_leader(filling);
    if (filling->plot == ABSENT) {
        play_absent(filling);
    } else if (filling->plot == DYING) {
        play_dying(filling);
    } else if (filling->plot == BURST) {
        wait_ms(filling, WRONG_MS);
        await_member(filling, FIRST_COUNT + 1);
    } else {
        await_finding(filling, HEALTH_STORAGE_AT_LIMIT);
        if (filling->started_count != limit_of(&filling->world->options))
            FAIL(filling, "health reports the limit at %u storage nodes", filling->started_count);
    }
    for (uint32_t i = 0; i < filling->world->count; i++) {
        if (filling->op->storages[i] == META_NODE_REMOVED || filling->op->drained != 0)
            FAIL(filling, "a storage node was drained or removed");
    }
}

const char *sim_filling_end(struct sim_filling *filling)
{
    static char wrong[sizeof(filling->wrong)];

    if (filling == NULL)
        return NULL;
    play(filling);
    env_timer_stop(filling->world->operator_env, &filling->timer);
    while (filling->is_calling)
        wait_ms(filling, POLL_MS);
    for (uint32_t i = 1; i <= FIRST_COUNT + SPARES; i++) { /* The rest of the run needs space. */
        struct sim_node *node = sim_world_node(filling->world, SIM_STORAGE, i);

        env_sim_disk_limit(node->machine, 0);
        if (node->storage_config.disk_bytes != 0) /* A node reads it only at its start. */
            sim_world_stop(node, false);
        node->storage_config.disk_bytes = 0;
    }
    filling->clients->think_ms = filling->world->options.think_ms;
    wait_ms(filling, 2 * TRICKLE_MS); /* for the producers' last long pauses */
    memcpy(wrong, filling->wrong, sizeof(wrong));
    mem_free(filling->world->operator_env->mem, filling);
    return wrong[0] != 0 ? wrong : NULL;
}
