/* See reconcile.h. */
#include "meta/reconcile.h"

#include "base/assert.h"
#include "meta/fitness.h"
#include "meta/state/placement.h"

#define TICK_MS          100
#define COMMANDS_AT_ONCE 64
#define SHARDS_PER_MS    200u /* that plans may read, on average */
#define PACK_SECONDS     5u
#define STILL_MS         500 /* without a turn: this process was paused */

static_assert(LEASE_SUSPECT_NS >= TICK_MS * 1000000u, "else a suspicion has to wake the timer");

static void on_timer(struct env_timer *timer);

void reconcile_init(struct reconcile *reconcile, struct propose *propose, uint64_t silence_ms)
{
    *reconcile = (struct reconcile){ .env = propose->env,
        .propose = propose,
        .store = propose->store,
        .silence_ns = silence_ms * 1000000u };
    lease_init(&reconcile->lease, propose->env->mem);
    loads_init(&reconcile->loads, propose->env->mem);
}

void reconcile_deinit(struct reconcile *reconcile)
{
    ASSERT(!reconcile->is_leading);
    ASSERT(reconcile->inflight_count == 0);
    ASSERT(!reconcile->is_barrier_out);
    lease_deinit(&reconcile->lease);
    loads_clear(&reconcile->loads);
}

static void look_soon(struct reconcile *reconcile)
{
    reconcile->is_dirty = true;
    if (reconcile->is_leading)
        env_timer_start(reconcile->env, &reconcile->timer, env_now_ns(reconcile->env), on_timer);
}

/* Duties come by the clock; a node that is silent is not left for the next turn. */
static void look_in_time(struct reconcile *reconcile, bool is_distrusting, bool plan_waits)
{
    uint64_t at_ns = reconcile->looked_ns + TICK_MS * 1000000u;

    if (plan_waits)
        at_ns = u64_min(at_ns, reconcile->next_plan_ns);
    if (!is_distrusting)
        at_ns = u64_min(at_ns, lease_silent_at_ns(&reconcile->lease, reconcile->silence_ns));
    env_timer_start(reconcile->env, &reconcile->timer, at_ns, on_timer);
}

static void note_cluster(struct reconcile *reconcile, const struct meta_cluster *cluster)
{
    reconcile->is_sweeping = cluster->sweep_table != 0;
    reconcile->is_numbering = cluster->numbering_table != 0;
}

static bool start_visit(void *context, const struct meta_row *row)
{
    struct reconcile *reconcile = (struct reconcile *)context;

    if (row->table == META_TABLE_CLUSTER)
        note_cluster(reconcile, &row->cluster);
    else
        lease_set(&reconcile->lease, &row->node, env_now_ns(reconcile->env));
    return true;
}

enum status reconcile_start(struct reconcile *reconcile)
{
    ASSERT(!reconcile->is_leading);
    TRY(store_all(reconcile->store, META_TABLE_NODE, start_visit, reconcile));
    TRY(store_all(reconcile->store, META_TABLE_CLUSTER, start_visit, reconcile));
    lease_restart(&reconcile->lease, env_now_ns(reconcile->env));
    reconcile->is_leading = true;
    reconcile->standby_until_ns = 0;
    upgrade_start(&reconcile->propose->upgrade);
    reconcile->looked_ns = env_now_ns(reconcile->env);
    cluster_clock_start(&reconcile->propose->clock);
    look_soon(reconcile);
    return STATUS_OK;
}

void reconcile_stop(struct reconcile *reconcile)
{
    reconcile->is_leading = reconcile->propose->clock.is_leading = false;
    upgrade_stop(&reconcile->propose->upgrade);
    reconcile->unfit_count = 0;
    reconcile->saturation = (struct saturation){ 0 };
    env_timer_stop(reconcile->env, &reconcile->timer);
    loads_clear(&reconcile->loads);
}

uint64_t reconcile_term(const struct reconcile *reconcile)
{
    return reconcile->is_leading ? raft_node_status(reconcile->propose->raft).term : 0;
}

uint32_t reconcile_node_tps(const struct reconcile *reconcile)
{
    return saturation_node_tps(&reconcile->saturation, reconcile->propose->defaults.node_tps);
}

static void sample_cpu(struct reconcile *reconcile)
{
    struct saturation_sample sample = { .tps = reconcile->load_tps };
    uint32_t before_tps = reconcile_node_tps(reconcile);

    for (uint32_t i = 0; i < reconcile->lease.count; i++) {
        const struct lease_node *node = &reconcile->lease.nodes[i];

        if (node->role != META_ROLE_COMPUTE || node->is_reported ||
            (node->state != META_NODE_ACTIVE && node->state != META_NODE_DRAINING))
            continue;
        sample.cpu_sum += node->cpu_in_thousand;
        sample.cpu_max = u32_max(sample.cpu_max, node->cpu_in_thousand);
    }
    saturation_second(&reconcile->saturation, sample);
    if (reconcile_node_tps(reconcile) < before_tps)
        LOG_EVENT(reconcile->env, LOG_INFO, "compute.saturated", "node_tps=%u",
            reconcile_node_tps(reconcile));
}

/* Nodes may differ by a quarter of what one carries. */
static uint64_t slack_tps(const struct reconcile *reconcile)
{
    return (reconcile_node_tps(reconcile) + 3) / 4;
}

void reconcile_on_second(struct reconcile *reconcile)
{
    reconcile->load_tps = loads_second(&reconcile->loads);
    sample_cpu(reconcile);
    if (reconcile->load_tps > slack_tps(reconcile) || reconcile->loaded_seconds > 0)
        reconcile->loaded_seconds += reconcile->packs;
    if (reconcile->loaded_seconds >= PACK_SECONDS)
        look_soon(reconcile);
}

static void barrier_on_done(struct raft_proposal *proposal)
{
    struct reconcile *reconcile = CONTAINER_OF(proposal, struct reconcile, barrier);

    reconcile->is_barrier_out = false;
    if (reconcile->wants_barrier && proposal->status == STATUS_OK)
        reconcile_tell_followers(reconcile);
}

void reconcile_tell_followers(struct reconcile *reconcile)
{
    reconcile->wants_barrier = reconcile->is_barrier_out;
    if (reconcile->is_barrier_out || !reconcile->is_leading || reconcile->is_disk_full ||
        lease_voter_count(&reconcile->lease) <= 1)
        return;
    reconcile->is_barrier_out = true;
    reconcile->barrier = (struct raft_proposal){ .done = barrier_on_done };
    raft_node_propose(reconcile->propose->raft, &reconcile->barrier);
}

void reconcile_on_row(struct reconcile *reconcile, const struct meta_row *row)
{
    if (row->table == META_TABLE_NODE && row->deleted) {
        lease_forget(&reconcile->lease, row->node.uuid);
    } else if (row->table == META_TABLE_NODE) {
        lease_set(&reconcile->lease, &row->node, env_now_ns(reconcile->env));
        if (row->node.role == META_ROLE_COMPUTE)
            look_soon(reconcile);
    } else if (row->table == META_TABLE_SHARD && uuid_is_zero(row->shard.desired)) {
        look_soon(reconcile);
    } else if (row->table == META_TABLE_CLUSTER) {
        note_cluster(reconcile, &row->cluster);
    } else if (row->table == META_TABLE_SHARD &&
               (!uuid_is_zero(row->shard.standby) ||
                   !uuid_equal(row->shard.owner.node, row->shard.desired))) {
        reconcile_tell_followers(reconcile);
    }
}

bool reconcile_renew(struct reconcile *reconcile, const struct meta_renew *renew)
{
    const struct lease_node *node = lease_find(&reconcile->lease, renew->node.node);
    bool was_draining = node != NULL && node->is_draining;
    bool is_known = lease_renew(&reconcile->lease, renew, env_now_ns(reconcile->env));

    /* No shard opens before the time is known, and this may be the clock that was missing. */
    if ((is_known && node->is_draining != was_draining) || !reconcile->propose->clock.time.is_known)
        look_soon(reconcile);
    return is_known;
}

/* ---- commands -------------------------------------------------------------------------------- */

static void command_on_done(struct propose_command *op)
{
    struct reconcile *reconcile = (struct reconcile *)op->context;

    if (op->status != STATUS_OK) { /* the world has moved on, or the log was busy: look again */
        reconcile->is_dirty = true;
        if (op->command.type == META_NODE_LOSE || op->command.type == META_NODE_ACTIVATE)
            lease_tell_again(
                &reconcile->lease, op->command.row.node.uuid, op->command.row.node.incarnation);
        if (op->command.type == META_NODE_JOURNAL)
            lease_note_again(
                &reconcile->lease, op->command.row.node.uuid, op->command.row.node.incarnation);
    } else if (reconcile->is_dirty && reconcile->inflight_count == 0) {
        look_soon(reconcile); /* what it changed was not looked at while it was in flight */
    }
}

static void command_submit(struct reconcile *reconcile, const struct meta_command *command)
{
    struct propose_command *op = (struct propose_command *)propose_create(
        reconcile->propose, sizeof(*op), &reconcile->inflight_count, command_on_done, reconcile);

    op->command = *command;
    propose_submit(reconcile->propose, NULL, op);
}

/* About a node in its present life. */
static struct meta_command command_about(enum meta_command_type type, const struct lease_node *node)
{
    return (struct meta_command){ .type = type,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = node->uuid, .incarnation = node->incarnation } } };
}

static void lose_silent(struct reconcile *reconcile)
{
    struct lease_node *node;

    while ((node = lease_next_silent(
                &reconcile->lease, env_now_ns(reconcile->env), reconcile->silence_ns)) != NULL) {
        struct meta_command command = command_about(META_NODE_LOSE, node);
        bool has_left = node->surplus == META_SURPLUS_STOPS;

        LOG_EVENT(reconcile->env, has_left ? LOG_INFO : LOG_WARN,
            has_left ? "node.stopped" : "node.silent", "id=%u role=%u incarnation=%llu", node->id,
            node->role, (unsigned long long)node->incarnation);
        reconcile->lost_count += !has_left;
        reconcile->is_dirty |= node->role == META_ROLE_COMPUTE;
        command_submit(reconcile, &command);
    }
}

static void on_fitness(const struct lease_node *node, enum lease_fitness before, void *context)
{
    struct reconcile *reconcile = (struct reconcile *)context;

    reconcile->is_dirty = true;
    if (node->fitness >= LEASE_UNFIT)
        LOG_EVENT(reconcile->env, LOG_WARN, "node.unfit",
            "id=%u unreachable_storage=%u unreachable_compute=%u reason=\"%s\"", node->id,
            node->links.storage_cut_count, node->links.peer_cut_count,
            node->fitness == LEASE_EXCLUDED ? "it is cut from another compute node"
                                            : "it is cut from storage nodes that another reaches");
    else if (before >= LEASE_UNFIT)
        LOG_EVENT(reconcile->env, LOG_INFO, "node.fit", "id=%u", node->id);
}

static void rank_compute(struct reconcile *reconcile)
{
    fitness_rank(&reconcile->lease, env_now_ns(reconcile->env), on_fitness, reconcile);
    reconcile->unfit_count = 0;
    for (uint32_t i = 0; i < reconcile->lease.count; i++)
        reconcile->unfit_count += reconcile->lease.nodes[i].fitness >= LEASE_UNFIT;
}

static void raise_format(struct reconcile *reconcile)
{
    struct meta_command command;

    if (upgrade_look(&reconcile->propose->upgrade, &command) && reconcile->inflight_count == 0)
        command_submit(reconcile, &command);
}

/* A storage node that is full, or whose disk failed, gets no new segments while another can take
 * them. Its row says so: placement is decided where commands are applied. */
static void turn_draining(struct reconcile *reconcile)
{
    struct lease_node *node;

    if (reconcile->is_disk_full ||
        store_format(reconcile->store) < 2) /* a version that comes back would place otherwise */
        return;
    while ((node = lease_next_turned(&reconcile->lease, env_now_ns(reconcile->env))) != NULL) {
        struct meta_command command = command_about(META_NODE_ACTIVATE, node);

        LOG_EVENT(reconcile->env, LOG_WARN, node->is_draining ? "node.drains" : "node.takes_again",
            "id=%u role=%u", node->id, node->role);
        command.row.node.state = node->is_draining ? META_NODE_DRAINING : META_NODE_ACTIVE;
        command_submit(reconcile, &command);
    }
}

/* A directory that is put back from a copy of its present life lacks what was acknowledged since.
 * The row says how far its journal had come: then the node knows that it is such a copy. */
static void note_journals(struct reconcile *reconcile)
{
    struct lease_node *node;

    if (reconcile->is_disk_full || store_format(reconcile->store) < 3)
        return;
    while ((node = lease_next_grown(&reconcile->lease, env_now_ns(reconcile->env))) != NULL) {
        struct meta_command command = command_about(META_NODE_JOURNAL, node);

        command.row.node.journal = node->journal;
        command_submit(reconcile, &command);
    }
}

/* One step a turn, behind all else: nobody waits for it. */
static void sweep_deleted(struct reconcile *reconcile)
{
    const struct meta_command command = { .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE } };

    if (reconcile->is_sweeping && reconcile->inflight_count == 0)
        command_submit(reconcile, &command);
}

/* Also one step in each turn. Rows grow by their numbers, so this waits while the disk is low. */
static void assign_numbers(struct reconcile *reconcile)
{
    const struct meta_command command = { .type = META_NUMBER_ASSIGN };

    if (reconcile->is_numbering && reconcile->inflight_count == 0 && !reconcile->is_disk_low &&
        !reconcile->is_disk_full)
        command_submit(reconcile, &command);
}

/* ---- shards to nodes ------------------------------------------------------------------------- */

struct look {
    struct reconcile *reconcile;
    struct placement_plan plan;
    struct placement_node nodes[LEASE_NODES_MAX];
    uint64_t lives[LEASE_NODES_MAX]; /* the incarnation of each that is there; 0: it is not */
    int places[LEASE_NODES_MAX];     /* of each node of the lease in `nodes`; -1: it has none */
    uint32_t shard_capacity;
};

static void look_at_nodes(struct look *look)
{
    const struct lease *lease = &look->reconcile->lease;

    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];
        bool is_there = !node->is_reported && node->fitness < LEASE_UNFIT &&
                        (node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING);
        bool stays = is_there && node->state == META_NODE_ACTIVE && !node->is_draining;
        bool is_avoided = node->is_cordoned || node->fitness == LEASE_AVOIDED;

        look->places[i] = -1;
        if (node->role != META_ROLE_COMPUTE || node->state == META_NODE_REMOVED)
            continue;
        look->places[i] = (int)look->plan.node_count;
        look->lives[look->plan.node_count] = is_there ? node->incarnation : 0;
        look->nodes[look->plan.node_count++] = (struct placement_node){ .uuid = node->uuid,
            .id = node->id,
            .pool = node->dedicated_to.value,
            .is_live = stays && !is_avoided,
            .is_cordoned = stays && is_avoided };
    }
}

static int look_find(const struct look *look, struct uuid uuid)
{
    const struct lease *lease = &look->reconcile->lease;
    const struct lease_node *node = uuid_is_zero(uuid) ? NULL : lease_find(lease, uuid);

    return node == NULL ? -1 : look->places[node - lease->nodes];
}

static bool look_visit(void *context, const struct meta_row *row)
{
    struct look *look = (struct look *)context;
    struct placement_plan *plan = &look->plan;
    const struct meta_shard *shard = &row->shard;
    int desired = look_find(look, shard->desired);
    bool is_settled = uuid_equal(shard->owner.node, shard->desired);

    if (shard->is_asleep)
        return true;
    if (plan->shard_count == look->shard_capacity) {
        look->shard_capacity = u32_max(2 * look->shard_capacity, 64);
        plan->shards = (struct placement_shard *)mem_realloc(look->reconcile->env->mem,
            plan->shards, look->shard_capacity * sizeof(plan->shards[0]));
    }
    plan->shards[plan->shard_count++] = (struct placement_shard){ .id = shard->id,
        .pool = shard->instance.value,
        .tps = loads_of(&look->reconcile->loads, shard->id),
        .desired = desired,
        .standby = look_find(look, shard->standby),
        .has_standby = !uuid_is_zero(shard->standby),
        .is_settled = is_settled,
        .is_served = is_settled && desired >= 0 && look->lives[desired] != 0 &&
                     look->lives[desired] == shard->owner.incarnation };
    return true;
}

/* One command for the shard at `first` and for those behind it that take the same step. */
static void submit_batch(struct look *look, uint32_t first)
{
    struct placement_plan *plan = &look->plan;
    const struct placement_shard like = plan->shards[first];
    uint8_t ids[META_BATCH_SHARDS_MAX * sizeof(uint64_t)];
    struct writer out = writer_make(ids, sizeof(ids));
    struct meta_command command = { .type = META_SHARD_ASSIGN };

    if (like.to >= 0)
        command.desired = look->nodes[like.to].uuid;
    if (!plan->has_standbys) {
        command.shard = like.id;
        command_submit(look->reconcile, &command);
        return;
    }
    for (uint32_t i = first; i < plan->shard_count && out.used_bytes < sizeof(ids); i++) {
        struct placement_shard *shard = &plan->shards[i];

        if (shard->step != like.step || shard->to != like.to)
            continue;
        writer_u64_le(&out, shard->id.value);
        shard->step = PLACEMENT_STAY;
    }
    command.type = like.step == PLACEMENT_MOVE ? META_SHARD_MOVE : META_SHARD_STANDBY;
    command.shards = writer_slice(&out);
    command_submit(look->reconcile, &command);
}

static void submit_plan(struct look *look)
{
    struct reconcile *reconcile = look->reconcile;
    const struct placement_plan *plan = &look->plan;
    uint32_t count = 0;

    reconcile->is_dirty = plan->is_unfinished;
    reconcile->assigned_count += plan->assigned_count;
    reconcile->moved_count += plan->evened_count;
    if (plan->late_count > 0)
        LOG_EVENT(reconcile->env, LOG_WARN, "standby.late", "shards=%u", plan->late_count);
    if (plan->standby_count == 0)
        reconcile->standby_until_ns = 0;
    else if (reconcile->standby_until_ns == 0 || plan->is_overdue)
        reconcile->standby_until_ns =
            env_now_ns(reconcile->env) + RECONCILE_STANDBY_MS * 1000000ull;
    for (uint32_t i = 0; i < plan->shard_count; i++) {
        if (plan->shards[i].step == PLACEMENT_STAY)
            continue;
        if (count++ == COMMANDS_AT_ONCE) {
            reconcile->is_dirty = true;
            return;
        }
        submit_batch(look, i);
    }
}

static void assign_shards(struct reconcile *reconcile)
{
    struct look *look = (struct look *)mem_alloc(reconcile->env->mem, sizeof(*look));
    bool is_batched = store_format(reconcile->store) >= 7;

    look->reconcile = reconcile;
    look->plan = (struct placement_plan){ .nodes = look->nodes,
        .has_standbys = is_batched,
        .assigned_max = is_batched ? UINT32_MAX : COMMANDS_AT_ONCE,
        .evened_max = is_batched ? UINT32_MAX : 1,
        .slack_tps = is_batched && reconcile->packs ? slack_tps(reconcile) : 0,
        .is_overdue = reconcile->standby_until_ns != 0 &&
                      env_now_ns(reconcile->env) >= reconcile->standby_until_ns };
    reconcile->loaded_seconds = 0;
    look_at_nodes(look);
    enum status status = store_all(reconcile->store, META_TABLE_SHARD, look_visit, look);
    if (status == STATUS_OK) {
        placement_plan_make(&look->plan);
        submit_plan(look);
    } else {
        reconcile->is_dirty = false;
        LOG_EVENT(reconcile->env, LOG_WARN, "shard.not_assigned", "status=%s", status_name(status));
    }
    /* A plan reads every shard, and the reasons for a plan grow with the number of nodes. Without a
     * pause, this work would grow with the square of the cluster. */
    reconcile->next_plan_ns =
        env_now_ns(reconcile->env) + look->plan.shard_count / SHARDS_PER_MS * UINT64_C(1000000);
    mem_free(reconcile->env->mem, look->plan.shards);
    mem_free(reconcile->env->mem, look);
}

static void on_timer(struct env_timer *timer)
{
    struct reconcile *reconcile = CONTAINER_OF(timer, struct reconcile, timer);

    ASSERT(reconcile->is_leading);
    bool is_free = reconcile->inflight_count == 0;
    uint64_t now_ns = env_now_ns(reconcile->env);
    if (now_ns - reconcile->looked_ns > STILL_MS * 1000000u)
        lease_stood_still(&reconcile->lease, now_ns);
    reconcile->looked_ns = now_ns;
    cluster_clock_look(&reconcile->propose->clock);
    bool is_distrusting = now_ns >= lease_silent_at_ns(&reconcile->lease, reconcile->silence_ns) &&
                          reconcile->distrusts_silence(reconcile->context);
    if (!is_distrusting)
        lose_silent(reconcile);
    rank_compute(reconcile);
    turn_draining(reconcile);
    note_journals(reconcile);
    bool wants_plan = reconcile->is_dirty && is_free;
    bool plan_waits = wants_plan && now_ns < reconcile->next_plan_ns;
    if (wants_plan && !plan_waits) /* right behind the loss: one wait for the disks */
        assign_shards(reconcile);
    raise_format(reconcile);
    sweep_deleted(reconcile);
    assign_numbers(reconcile);
    look_in_time(reconcile, is_distrusting, plan_waits);
}
