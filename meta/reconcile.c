/* See reconcile.h. */
#include "meta/reconcile.h"

#include "base/assert.h"
#include "meta/placement.h"

#define TICK_MS             100
#define ASSIGNMENTS_AT_ONCE 64
#define STILL_MS            500  /* without a turn: this process was paused */
#define CLOCKS_WAIT_MS      5000 /* for clocks that agree, after a pause */

_Static_assert(LEASE_SUSPECT_NS >= TICK_MS * 1000000u, "else a suspicion has to wake the timer");

static void on_timer(struct env_timer *timer);

void reconcile_init(struct reconcile *reconcile, struct env *env, struct propose *propose,
    struct store *store, uint64_t silence_ms)
{
    *reconcile = (struct reconcile){
        .env = env, .propose = propose, .store = store, .silence_ns = silence_ms * 1000000u
    };
    lease_init(&reconcile->lease, env->mem);
}

void reconcile_deinit(struct reconcile *reconcile)
{
    ASSERT(!reconcile->is_leading);
    ASSERT(reconcile->inflight_count == 0);
    lease_deinit(&reconcile->lease);
}

static void look_soon(struct reconcile *reconcile)
{
    reconcile->is_dirty = true;
    if (reconcile->is_leading)
        env_timer_start(reconcile->env, &reconcile->timer, env_now_ns(reconcile->env), on_timer);
}

/* Duties come by the clock; a node that is silent is not left for the next turn. */
static void look_in_time(struct reconcile *reconcile)
{
    uint64_t tick_ns = reconcile->looked_ns + TICK_MS * 1000000u;

    env_timer_start(reconcile->env, &reconcile->timer,
        u64_min(tick_ns, lease_silent_at_ns(&reconcile->lease, reconcile->silence_ns)), on_timer);
}

static bool start_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct reconcile *reconcile = (struct reconcile *)context;

    (void)encoded;
    if (row->table == META_TABLE_CLUSTER)
        reconcile->is_sweeping = row->cluster.sweep_table != 0;
    else
        lease_set(&reconcile->lease, &row->node, env_now_ns(reconcile->env));
    return true;
}

/* Which clocks differ from the others', ours too. */
static void tell_apart(struct reconcile *reconcile, int64_t own_base_ms, int64_t clock_base_ms)
{
    struct env *env = reconcile->env;
    int64_t apart_ms = own_base_ms - clock_base_ms;
    bool is_apart = apart_ms < -LEASE_APART_MS || apart_ms > LEASE_APART_MS;
    struct lease_node *node;

    while ((node = lease_next_apart(&reconcile->lease, clock_base_ms)) != NULL)
        LOG_EVENT(env, LOG_WARN, node->is_apart ? "clock.apart" : "clock.agrees",
            "id=%u role=%u apart_ms=%lld", node->id, node->role,
            (long long)(node->clock_base_ms - clock_base_ms));
    if (is_apart != reconcile->is_own_apart)
        LOG_EVENT(env, LOG_WARN, is_apart ? "clock.own_apart" : "clock.own_agrees", "apart_ms=%lld",
            (long long)apart_ms);
    reconcile->is_own_apart = is_apart;
}

/* What time it is, from the nodes that heard it from the leader before. Where none lived through
 * what passed since, the whole cluster was down: that is a pause, and the clocks are believed. The
 * first that come may be the wrong ones: most of all have to agree, or the others had their time.
 */
static void learn_time(struct reconcile *reconcile, int64_t own_base_ms)
{
    struct env *env = reconcile->env;
    struct cluster_time *clock = &reconcile->propose->clock;
    int64_t base_ms = 0;
    bool all_spoke;

    if (lease_time(&reconcile->lease, own_base_ms, &base_ms, &all_spoke) == 0) {
        bool agree = lease_clocks_agree(
            &reconcile->lease, own_base_ms, env_now_ns(env), reconcile->silence_ns, &base_ms);

        if (!all_spoke || (!agree && env_now_ms(env) < clock->since_ms + CLOCKS_WAIT_MS))
            return;
        if (base_ms - clock->base_ms > CLUSTER_TIME_STEP_MS)
            LOG_EVENT(env, LOG_INFO, "cluster.paused", "for_ms=%lld",
                (long long)(base_ms - clock->base_ms));
    }
    if (base_ms < clock->base_ms || BUG(env, stamp_is_now))
        base_ms = clock->base_ms; /* stamps do not fall */
    cluster_time_set(clock, env_now_ms(env), base_ms);
}

/* One clock that is wrong, ours included, moves nothing: the median does. */
static void look_at_clocks(struct reconcile *reconcile)
{
    struct env *env = reconcile->env;
    struct cluster_time *clock = &reconcile->propose->clock;
    bool was_apart = clock->is_apart;
    int64_t own_base_ms = (int64_t)env_wall_ms(env) - (int64_t)env_now_ms(env);
    int64_t clock_base_ms;

    if (reconcile->propose->is_setting)
        return;
    if (!lease_clock(&reconcile->lease, own_base_ms, env_now_ns(env), reconcile->silence_ns,
            &clock_base_ms)) {
        /* Nobody can outvote ours now. Before there is anything to serve it is good enough. */
        if (!clock->is_known && lease_other_count(&reconcile->lease) < 2 &&
            clock->base_ms < own_base_ms)
            clock->base_ms = own_base_ms;
        cluster_time_miss(clock, env_now_ms(env));
        return;
    }
    tell_apart(reconcile, own_base_ms, clock_base_ms);
    if (!clock->is_known)
        learn_time(reconcile, own_base_ms);
    if (!clock->is_known)
        return;
    if (BUG(env, clocks_are_followed))
        cluster_time_set(clock, env_now_ms(env), clock_base_ms);
    cluster_time_follow(clock, env_now_ms(env), clock_base_ms);
    reconcile->apart_ms = (uint64_t)(clock->apart_ms < 0 ? -clock->apart_ms : clock->apart_ms);
    if (clock->is_apart != was_apart)
        LOG_EVENT(env, clock->is_apart ? LOG_ERROR : LOG_WARN,
            clock->is_apart ? "cluster.time_waits" : "cluster.time_agrees", "apart_ms=%lld",
            (long long)clock->apart_ms);
}

enum status reconcile_start(struct reconcile *reconcile)
{
    uint64_t a = 0, b = 0;
    bool is_done;

    ASSERT(!reconcile->is_leading);
    TRY(store_each(reconcile->store, META_TABLE_NODE, &a, &b, start_visit, reconcile, &is_done));
    a = b = 0;
    TRY(store_each(reconcile->store, META_TABLE_CLUSTER, &a, &b, start_visit, reconcile, &is_done));
    lease_restart(&reconcile->lease, env_now_ns(reconcile->env));
    reconcile->is_leading = reconcile->propose->is_leading = true;
    reconcile->raise_ns = 0;
    reconcile->looked_ns = env_now_ns(reconcile->env);
    cluster_time_begin(
        &reconcile->propose->clock, env_now_ms(reconcile->env), store_time_ms(reconcile->store));
    reconcile->propose->time_ms = 0;
    look_at_clocks(reconcile);
    look_soon(reconcile);
    return STATUS_OK;
}

void reconcile_stop(struct reconcile *reconcile)
{
    reconcile->is_leading = reconcile->propose->is_leading = false;
    env_timer_stop(reconcile->env, &reconcile->timer);
}

void reconcile_on_row(struct reconcile *reconcile, const struct meta_row *row)
{
    if (row->table == META_TABLE_NODE) {
        lease_set(&reconcile->lease, &row->node, env_now_ns(reconcile->env));
        if (row->node.role == META_ROLE_COMPUTE)
            look_soon(reconcile);
    } else if (row->table == META_TABLE_SHARD && uuid_is_zero(row->shard.desired)) {
        look_soon(reconcile);
    } else if (row->table == META_TABLE_CLUSTER) {
        reconcile->is_sweeping = row->cluster.sweep_table != 0;
    }
}

void reconcile_peer_gone(struct reconcile *reconcile, struct uuid uuid)
{
    lease_suspect(&reconcile->lease, uuid, env_now_ns(reconcile->env));
}

static uint32_t draining_count(const struct lease *lease)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count; i++)
        count += lease->nodes[i].is_draining;
    return count;
}

bool reconcile_renew(struct reconcile *reconcile, const struct meta_renew *renew)
{
    uint32_t before = draining_count(&reconcile->lease);
    bool is_known = lease_renew(&reconcile->lease, renew, env_now_ns(reconcile->env));

    if (draining_count(&reconcile->lease) != before)
        look_soon(reconcile);
    return is_known;
}

/* ---- commands -------------------------------------------------------------------------------- */

static void command_on_done(struct propose_command *op)
{
    struct reconcile *reconcile = (struct reconcile *)op->context;

    ASSERT(reconcile->inflight_count > 0);
    reconcile->inflight_count--;
    if (op->status != STATUS_OK) { /* the world has moved on, or there was no room: look again */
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
    mem_free(reconcile->env->mem, op);
}

static void command_submit(struct reconcile *reconcile, const struct meta_command *command)
{
    struct propose_command *op =
        (struct propose_command *)mem_alloc(reconcile->env->mem, sizeof(*op));

    op->command = *command;
    op->done = command_on_done;
    op->context = reconcile;
    reconcile->inflight_count++;
    propose_submit(reconcile->propose, NULL, op);
}

static void lose_silent(struct reconcile *reconcile)
{
    struct lease_node *node;

    while ((node = lease_next_silent(
                &reconcile->lease, env_now_ns(reconcile->env), reconcile->silence_ns)) != NULL) {
        struct meta_command command = { .type = META_NODE_LOSE };

        LOG_EVENT(reconcile->env, LOG_WARN, "node.silent", "id=%u role=%u incarnation=%llu",
            node->id, node->role, (unsigned long long)node->incarnation);
        command.row.table = META_TABLE_NODE;
        command.row.node.uuid = node->uuid;
        command.row.node.incarnation = node->incarnation;
        reconcile->lost_count++;
        reconcile->is_dirty |= node->role == META_ROLE_COMPUTE;
        command_submit(reconcile, &command);
    }
}

/* What every node reads may be written from now on; there is no way back to a version before it. So
 * it has to be so for a while: longer than a node can be down, to come back in another version,
 * without being missed. */
static void raise_format(struct reconcile *reconcile)
{
    uint32_t now = store_format(reconcile->store);
    uint32_t format = lease_format(&reconcile->lease, FORMAT_READ(reconcile->env));
    uint64_t now_ns = env_now_ns(reconcile->env);
    struct meta_command command = { .type = META_CLUSTER_RAISE };

    if (format <= now || reconcile->raise_ns == 0)
        reconcile->raise_ns = now_ns + 2 * reconcile->silence_ns;
    if (format <= now || now_ns < reconcile->raise_ns || reconcile->inflight_count > 0)
        return;
    LOG_EVENT(reconcile->env, LOG_INFO, "cluster.format", "from=%u to=%u", now, format);
    command.row.table = META_TABLE_CLUSTER;
    command.row.cluster.format = format;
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
        struct meta_command command = { .type = META_NODE_ACTIVATE };

        LOG_EVENT(reconcile->env, LOG_WARN, node->is_draining ? "node.drains" : "node.takes_again",
            "id=%u role=%u", node->id, node->role);
        command.row.table = META_TABLE_NODE;
        command.row.node.uuid = node->uuid;
        command.row.node.incarnation = node->incarnation;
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
        struct meta_command command = { .type = META_NODE_JOURNAL };

        command.row.table = META_TABLE_NODE;
        command.row.node.uuid = node->uuid;
        command.row.node.incarnation = node->incarnation;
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

/* ---- shards to nodes ------------------------------------------------------------------------- */

struct plan {
    struct reconcile *reconcile;
    struct placement_node nodes[LEASE_NODES_MAX];
    uint32_t count;
    uint32_t assigned;
    bool is_counting; /* first pass: loads */
    bool is_moving;   /* a shard is not where it should be yet */
    int from, to;     /* third pass: the first shard of `from` goes to `to` */
};

static struct placement_node *plan_find(struct plan *plan, struct uuid uuid)
{
    for (uint32_t i = 0; i < plan->count; i++) {
        if (uuid_equal(plan->nodes[i].uuid, uuid))
            return &plan->nodes[i];
    }
    return NULL;
}

static void plan_assign(struct plan *plan, const struct meta_row *row, int to)
{
    const struct meta_command command = {
        .type = META_SHARD_ASSIGN, .shard = row->shard.id, .desired = plan->nodes[to].uuid
    };

    plan->reconcile->assigned_count++;
    plan->assigned++;
    command_submit(plan->reconcile, &command);
}

static bool plan_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct plan *plan = (struct plan *)context;
    struct placement_node *desired = plan_find(plan, row->shard.desired);

    (void)encoded;
    if (plan->is_counting) {
        if (desired != NULL)
            desired->load++;
        plan->is_moving |= !uuid_equal(row->shard.owner.node, row->shard.desired);
        return true;
    }
    if (desired != NULL && desired->is_live)
        return true;
    int owner = placement_owner(plan->nodes, plan->count);
    if (owner < 0)
        return false; /* nobody lives: what is desired stays, and may come back */
    plan_assign(plan, row, owner);
    return plan->assigned < ASSIGNMENTS_AT_ONCE;
}

static bool move_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct plan *plan = (struct plan *)context;

    (void)encoded;
    if (!uuid_equal(row->shard.desired, plan->nodes[plan->from].uuid))
        return true;
    plan->reconcile->moved_count++;
    plan_assign(plan, row, plan->to);
    return false;
}

static MUST_USE enum status each_shard(
    struct plan *plan, bool (*visit)(void *, const struct meta_row *, struct bytes))
{
    uint64_t a = 0, b = 0;
    bool is_done = true;

    return store_each(plan->reconcile->store, META_TABLE_SHARD, &a, &b, visit, plan, &is_done);
}

/* A node has two shards more than another: one moves, when none is on its way. */
static MUST_USE enum status even_out(struct plan *plan)
{
    if (plan->assigned > 0 || !placement_move(plan->nodes, plan->count, &plan->from, &plan->to))
        return STATUS_OK;
    plan->reconcile->is_dirty = true; /* until it is even */
    return plan->is_moving ? STATUS_OK : each_shard(plan, move_visit);
}

static void assign_shards(struct reconcile *reconcile)
{
    struct plan *plan = (struct plan *)mem_alloc(reconcile->env->mem, sizeof(*plan));

    plan->reconcile = reconcile;
    for (uint32_t i = 0; i < reconcile->lease.count; i++) {
        const struct lease_node *node = &reconcile->lease.nodes[i];

        if (node->role == META_ROLE_COMPUTE && node->state != META_NODE_REMOVED)
            plan->nodes[plan->count++] = (struct placement_node){ .uuid = node->uuid,
                .id = node->id,
                .is_live =
                    node->state == META_NODE_ACTIVE && !node->is_draining && !node->is_reported };
    }
    plan->is_counting = true;
    enum status status = each_shard(plan, plan_visit);
    plan->is_counting = false;
    if (status == STATUS_OK)
        status = each_shard(plan, plan_visit);
    reconcile->is_dirty = plan->assigned == ASSIGNMENTS_AT_ONCE;
    if (status == STATUS_OK)
        status = even_out(plan);
    if (status != STATUS_OK)
        LOG_EVENT(reconcile->env, LOG_WARN, "shard.not_assigned", "status=%s", status_name(status));
    mem_free(reconcile->env->mem, plan);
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
    look_at_clocks(reconcile);
    lose_silent(reconcile);
    turn_draining(reconcile);
    note_journals(reconcile);
    if (reconcile->is_dirty && is_free) /* right behind the loss: one wait for the disks */
        assign_shards(reconcile);
    raise_format(reconcile);
    sweep_deleted(reconcile);
    look_in_time(reconcile);
}
