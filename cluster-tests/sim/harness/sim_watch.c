/* See sim_watch.h. */
#include "cluster-tests/sim/harness/sim_watch.h"

#include "base/text.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold.h"
#include "compute/ownership.h"
#include "compute/shard/shard_private.h"
#include "meta/node/metadata_node_private.h"

#define MS 1000000ull

/* ---- errors ------------------------------------------------------------------------------------
 * An ERROR is a promise broken. Here are those that a fault of the run explains, by name. */

static bool says(struct bytes line, const char *text)
{
    return memmem(line.base, line.size_bytes, text, strlen(text)) != NULL;
}

/* "name=12"; UINT64_MAX: it says no such thing. */
static uint64_t number_of(struct bytes line, const char *name)
{
    const uint8_t *at = (const uint8_t *)memmem(line.base, line.size_bytes, name, strlen(name));
    uint64_t number = 0;

    if (at == NULL)
        return UINT64_MAX;
    for (at += strlen(name); at < line.base + line.size_bytes && *at >= '0' && *at <= '9'; at++)
        number = number * 10 + (uint64_t)(*at - '0');
    return number;
}

/* The segment that the line's shard writes or recovers at that machine; NULL: it has no such shard.
 * The operator's rows would not do: its watch may lag, and a sealed segment's replicas change. */
static const struct meta_segment *segment_of(
    const struct sim_watch *watch, const struct env_sim_node *machine, struct bytes line)
{
    const struct sim_world *world = watch->world;
    const struct shard_id id = { number_of(line, " shard=") };

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        const struct shard *shard = node->machine == machine && node->role == SIM_COMPUTE
                                        ? ownership_peek(node->compute->ownership, id)
                                        : NULL;

        if (shard != NULL)
            return says(line, " log_replica.") ? &shard->log.segment : &shard->life.fence.segment;
    }
    return NULL;
}

/* The replica that the line names is the node whose disk lies. */
static bool is_about_atlas(
    const struct sim_watch *watch, const struct env_sim_node *machine, struct bytes line)
{
    const struct meta_segment *segment = segment_of(watch, machine, line);
    uint64_t replica = number_of(line, " replica=");

    return segment != NULL && replica < segment->replica_count &&
           uuid_equal(segment->replicas[replica], watch->world->nodes[watch->nemesis->atlas].uuid);
}

static bool has_replica(const struct meta_segment *segment, struct uuid node)
{
    for (uint32_t i = 0; i < segment->replica_count; i++) {
        if (uuid_equal(segment->replicas[i], node))
            return true;
    }
    return false;
}

/* A replica of the segment that the line names may have lost what it had. */
static bool may_have_lost(
    const struct sim_watch *watch, const struct env_sim_node *machine, struct bytes line)
{
    const struct meta_segment *segment = segment_of(watch, machine, line);

    for (uint32_t i = 0; segment != NULL && i < watch->world->count; i++) {
        const struct sim_node *node = &watch->world->nodes[i];
        bool is_liar = watch->nemesis->has_lied && i == watch->nemesis->atlas;

        if ((node->was_cut || is_liar) && has_replica(segment, node->uuid))
            return true;
    }
    return false;
}

static bool is_explained(
    const struct sim_watch *watch, const struct env_sim_node *machine, struct bytes line)
{
    const struct sim_nemesis *nemesis = watch->nemesis;
    uint64_t now_ns = env_sim_now_ns(watch->world->sim);

    if (says(line, " ERROR cluster.time_waits "))
        return watch->world->options.all_clocks != 0 || watch->world->options.clocks > 1;
    if (watch->op == NULL)
        return false;
    if (sim_stale_explains(&nemesis->stale, line) ||
        sim_survivor_explains(nemesis->survivor, machine, line))
        return true;
    if (says(line, " ERROR disk.failed "))
        return nemesis->begun[SIM_FAULT_DISK] > 0;
    /* One may have lost what it had, and another one is away: nobody can know. */
    if (says(line, " ERROR data.suspect ") && says(line, " why=replica_away "))
        return may_have_lost(watch, machine, line) &&
               (watch->calm_ns == 0 || now_ns - watch->calm_ns < SIM_UNSERVED_MS_MAX * MS);
    /* Its disk failed, and it is back: it does not know what of the last writes it has. */
    if (says(line, " ERROR log_replica.lost ") && nemesis->begun[SIM_FAULT_DISK] > 0)
        return is_about_atlas(watch, machine, line);
    if (!nemesis->has_lied)
        return false;
    if (machine == watch->world->nodes[nemesis->atlas].machine)
        return says(line, " ERROR commit.unreadable ") || says(line, " ERROR commit.corrupt ");
    return (says(line, " ERROR log_replica.lost ") || says(line, " ERROR recovery.copied ")) &&
           is_about_atlas(watch, machine, line);
}

static bool expects(void *context, const struct env_sim_node *machine, struct bytes line)
{
    struct sim_watch *watch = (struct sim_watch *)context;
    bool is_expected = is_explained(watch, machine, line);

    if (!is_expected && watch->error[0] == 0)
        (void)text_copy(watch->error, sizeof(watch->error),
            bytes_make(line.base, line.size_bytes - (line.size_bytes > 0)));
    return is_expected;
}

/* ---- shards ------------------------------------------------------------------------------------
 */

static bool is_up(const struct sim_node *node)
{
    return node->env != NULL && !node->has_stopped && env_sim_node_is_up(node->machine);
}

/* Nodes of a role that are away; a removed one is not. */
static uint32_t count_down(const struct sim_world *world, enum sim_role role)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];

        count += node->role == role && !is_up(node) && !node->is_removed &&
                 !(node->has_other_disk && node->is_held);
    }
    return count;
}

/* What its owner says; NULL: it has none that serves it. */
static const char *state_of(const struct sim_world *world, struct shard_id id)
{
    const char *state = NULL;

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];
        struct shard *shard = node->role == SIM_COMPUTE && node->env != NULL
                                  ? ownership_shard(node->compute->ownership, id)
                                  : NULL;
        struct shard_figures figures;

        if (shard == NULL)
            continue;
        shard_figures(shard, &figures);
        if (state == NULL || strcmp(figures.state, "serving") == 0)
            state = figures.state;
    }
    return state;
}

/* The operator's clock is never touched. */
static void look_at_time(struct sim_watch *watch)
{
    const struct sim_world *world = watch->world;
    uint64_t true_ms = env_wall_ms(world->operator_env);

    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];
        uint64_t time_ms =
            node->role == SIM_COMPUTE && node->env != NULL && env_sim_node_is_up(node->machine)
                ? cluster_view_told_ms(node->compute->view)
                : 0;
        uint64_t apart_ms = time_ms > true_ms ? time_ms - true_ms : true_ms - time_ms;

        if (node->role == SIM_META && is_up(node))
            watch->is_time_guessed |= node->voter->propose.clock.has_guessed;
        if (time_ms != 0 && apart_ms > watch->time_apart_ms)
            watch->time_apart_ms = apart_ms;
    }
}

static void look_at_leader(struct sim_watch *watch)
{
    for (uint32_t i = 0; i < watch->world->count; i++) {
        const struct sim_node *node = &watch->world->nodes[i];

        if (node->role != SIM_META || !is_up(node) || node->voter->raft == NULL)
            continue;
        const struct raft_node_status status = raft_node_status(node->voter->raft);
        if (status.is_leader && status.term > watch->term) {
            watch->term = status.term;
            watch->leader_count++;
        }
    }
}

/* Stale metadata accepts no change until an operator recovers it. */
static bool is_metadata_stale(const struct sim_world *world)
{
    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role == SIM_META && is_up(node) &&
            (node->voter->witnesses.alarm_count > 0 || node->voter->witnesses.stale != 0))
            return true;
    }
    return false;
}

/* A segment is rolled away from replicas that are gone as long as others can take the next one,
 * however many of its set are gone. */
static void look_at_roll(struct sim_watch *watch, uint32_t shard, bool is_rolling)
{
    uint64_t now_ns = env_sim_now_ns(watch->world->sim), *since_ns = &watch->rolling_ns[shard];

    if (!is_rolling)
        *since_ns = 0;
    else if (*since_ns == 0)
        *since_ns = now_ns;
    else if ((now_ns - *since_ns) / MS > watch->rolling_ms) {
        watch->rolling_ms = (now_ns - *since_ns) / MS;
        watch->rolling_shard = watch->op->shards[shard].id.value;
    }
}

static void look(void *context)
{
    struct sim_watch *watch = (struct sim_watch *)context;
    struct sim_world *world = watch->world;
    uint64_t now_ns = env_sim_now_ns(world->sim);

    if (watch->op == NULL)
        return;
    look_at_time(watch);
    look_at_leader(watch);
    for (uint32_t i = 0; i < world->count && world->options.scrub != 0; i++)
        sim_scrub_count(&world->nodes[i]);
    uint32_t voters = count_down(world, SIM_META), storages = count_down(world, SIM_STORAGE);
    bool is_quiet = sim_nemesis_is_calm(watch->nemesis);
    bool can_roll = is_quiet && !is_metadata_stale(world) &&
                    2 * voters < (world->options.voters != 0 ? 1 : world->options.meta) &&
                    storages + world->options.quorum <= world->options.storage;
    if (!is_quiet || voters + storages + count_down(world, SIM_COMPUTE) > 0 ||
        sim_cold_is_forgotten(world->cold))
        watch->calm_ns = 0;
    else if (watch->calm_ns == 0)
        watch->calm_ns = now_ns;
    for (uint32_t i = watch->op->shard_count; i < SIM_SHARDS_MAX; i++)
        watch->served_ns[i] = now_ns; /* it is being restored, or may be added */
    for (uint32_t i = 0; i < watch->op->shard_count; i++) {
        const char *state = state_of(world, watch->op->shards[i].id);

        look_at_roll(watch, i, can_roll && state != NULL && strcmp(state, "rolling") == 0);
        if (watch->calm_ns == 0)
            continue;
        if ((state != NULL && strcmp(state, "serving") == 0) ||
            (world->is_pause && watch->op->shards[i].is_asleep))
            watch->served_ns[i] = now_ns;
        uint64_t ms = (now_ns - u64_max(watch->calm_ns, watch->served_ns[i])) / MS;

        if (ms > watch->unserved_ms) {
            watch->unserved_ms = ms;
            watch->unserved_shard = watch->op->shards[i].id.value;
        }
    }
}

void sim_watch_open(struct sim_watch *watch, struct sim_world *world)
{
    memset(watch, 0, sizeof(*watch));
    watch->world = world;
    world->look = look;
    world->log_expects = expects;
    world->look_context = watch;
}

void sim_watch_begin(
    struct sim_watch *watch, const struct sim_operator *op, const struct sim_nemesis *nemesis)
{
    watch->nemesis = nemesis;
    watch->op = op;
}
