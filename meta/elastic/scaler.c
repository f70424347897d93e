/* See scaler.h. */
#include "meta/elastic/scaler.h"

#include "base/assert.h"
#include "meta/elastic/autoscaler.h"
#include "meta/elastic/core/elastic.h"
#include "meta/elastic/core/shares.h"
#include "meta/elastic/core/usage.h"
#include "meta/meta_config.h"

#define TICK_MS      100u
#define STILL_MS     500u /* without a turn: this process was paused, and others may have led */
#define REPORTED_MS  150u /* after a second's end its reports are here */
#define LATE_SECONDS 5u
#define COMMANDS_MAX 1024u

/* An instance whose threshold would have risen with the last second, given the nodes. */
struct riser {
    struct instance_id instance;
    uint32_t need;
    uint64_t held_tps; /* see struct pools_demand */
};

struct scaler {
    struct env *env;
    struct propose *propose;
    struct reconcile *reconcile;
    struct autoscaler *autoscaler;
    struct elastic_times times;
    struct env_timer timer;
    uint64_t ticked_ms;
    uint32_t command_count; /* in flight */

    uint64_t term;         /* in which all below began */
    struct shares *shares; /* NULL: we do not lead */
    struct usage *usage;
    uint64_t grants_from_ms; /* who holds a share has said so by then, or has lost it */
    uint64_t first_second;   /* of the usage; 0: cluster time is not known yet */
    uint64_t next_second;    /* to decide on */
    struct riser *risers;
    uint32_t riser_count, riser_capacity;
};

struct scaler_command {
    struct propose_command op;
    struct capacity_change change;
    uint8_t entry[CAPACITY_CHANGE_BYTES];
};

struct capacity_rules scaler_rules(const struct meta_config *config)
{
    return (struct capacity_rules){ .unit_bytes = (uint32_t)config->unit_bytes,
        .advanced_weight = (uint32_t)config->advanced_weight,
        .cumulative_lossless = (uint32_t)config->cumulative_lossless,
        .cumulative_step = (uint32_t)config->cumulative_step,
        .shared_maximum = (uint32_t)config->shared_maximum,
        .lossless_percent = (uint32_t)config->lossless_percent,
        .maximum_percent = (uint32_t)config->maximum_percent,
        .dedicated_percent = (uint32_t)config->dedicated_percent,
        .step_percent = (uint32_t)config->step_percent };
}

/* ---- terms ----------------------------------------------------------------------------------- */

static void term_end(struct scaler *scaler)
{
    if (scaler->shares == NULL)
        return;
    shares_destroy(scaler->shares);
    usage_destroy(scaler->usage);
    scaler->shares = NULL;
    scaler->usage = NULL;
    scaler->riser_count = 0;
    autoscaler_term_end(scaler->autoscaler);
}

/* Do we lead? Then what is here is of this term. */
static bool leads(struct scaler *scaler)
{
    uint64_t now_ms = env_now_ms(scaler->env);
    uint64_t term = reconcile_term(scaler->reconcile);

    if (term != scaler->term)
        term_end(scaler);
    if (term == 0)
        return false;
    if (scaler->shares == NULL || now_ms - scaler->ticked_ms > STILL_MS)
        scaler->grants_from_ms = now_ms + QUOTA_WINDOW_MS;
    if (scaler->shares != NULL)
        return true;
    scaler->term = term;
    scaler->shares = shares_create(scaler->env->mem, scaler->env->bug);
    scaler->usage = usage_create(scaler->env->mem);
    scaler->first_second = 0;
    return true;
}

/* Shares that a leader before us granted are unknown until their holders report. */
static bool may_grant(const struct scaler *scaler)
{
    const struct lease *lease = &scaler->reconcile->lease;
    uint64_t now_ms = env_now_ms(scaler->env);

    if (now_ms >= scaler->grants_from_ms || BUG(scaler->env, shares_forgotten))
        return true;
    if (now_ms - scaler->ticked_ms > STILL_MS)
        return false;
    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (node->role == META_ROLE_COMPUTE &&
            (node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING) &&
            !shares_knows(scaler->shares, (struct owner_id){ node->uuid, node->incarnation }))
            return false;
    }
    return true;
}

static bool is_dead(struct owner_id owner, void *context)
{
    const struct scaler *scaler = (const struct scaler *)context;
    const struct lease_node *node = lease_find(&scaler->reconcile->lease, owner.node);

    return node == NULL || node->incarnation != owner.incarnation || node->state == META_NODE_LOST;
}

/* ---- each second ----------------------------------------------------------------------------- */

/* One that was refused is decided anew with the next second. */
static void command_on_done(struct propose_command *op)
{
    struct scaler_command *command = CONTAINER_OF(op, struct scaler_command, op);
    struct scaler *scaler = (struct scaler *)op->context;
    char reason[128];

    if (op->status == STATUS_OK && command->change.reason != 0) {
        capacity_change_text(&command->change, reason, sizeof(reason));
        LOG_EVENT(scaler->env, LOG_INFO, "instance.scaled",
            "instance=%llu from=%u to=%u reason=\"%s\"",
            (unsigned long long)op->command.row.instance.id.value, command->change.from,
            command->change.to, reason);
    }
}

static void command_submit(struct scaler *scaler, struct instance_id instance,
    const struct capacity *capacity, const struct capacity_change *change)
{
    struct scaler_command *command = (struct scaler_command *)propose_create(
        scaler->propose, sizeof(*command), &scaler->command_count, command_on_done, scaler);
    struct writer entry = writer_make(command->entry, sizeof(command->entry));

    if (change->reason != 0)
        capacity_change_encode(&entry, change);
    command->change = *change;
    command->op.command = (struct meta_command){ .type = META_INSTANCE_SCALE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = {
                .id = instance, .capacity = *capacity, .history = writer_slice(&entry) } } };
    propose_submit(scaler->propose, NULL, &command->op);
}

struct decision {
    struct scaler *scaler;
    struct pools *pools; /* or NULL */
    uint64_t first, end; /* seconds; one, unless we stood still */
};

/* Nodes follow the traffic. A threshold above the lossless one was granted because nodes for it
 * served, so it keeps them. */
static struct pools_demand demand_of(
    const struct meta_instance *instance, const struct capacity *next, uint64_t traffic)
{
    const struct capacity *now = &instance->capacity;
    uint32_t target = u32_max(next->threshold, next->target);

    return (struct pools_demand){
        .dedicated_to = capacity_mode(now) == CAPACITY_DEDICATED ? instance->id.value : 0,
        .shard_count = instance->shard_count,
        .has_slept = instance->asleep_at_ms != 0,
        .held_tps = now->threshold > now->lossless ? now->threshold
                    : now->threshold != 0          ? u64_min(traffic, now->threshold)
                                                   : traffic,
        .wanted_tps = target > now->threshold ? target : 0
    };
}

static void riser_add(struct scaler *scaler, struct riser riser)
{
    if (scaler->riser_count == scaler->riser_capacity) {
        scaler->riser_capacity = u32_max(2 * scaler->riser_capacity, 8);
        scaler->risers = (struct riser *)mem_realloc(
            scaler->env->mem, scaler->risers, scaler->riser_capacity * sizeof(riser));
    }
    scaler->risers[scaler->riser_count++] = riser;
}

static bool decide_visit(void *context, const struct meta_row *row)
{
    const struct decision *decision = (const struct decision *)context;
    struct scaler *scaler = decision->scaler;
    struct capacity capacity = row->instance.capacity;
    struct capacity_change change;
    uint32_t count, need = 0;
    uint64_t traffic = 0;

    /* A second of which a part came late counts once more. */
    uint64_t late = u64_max(
        usage_take_changed(scaler->usage, row->instance.id), decision->first - LATE_SECONDS);
    const struct quota_second *seconds = usage_seconds(
        scaler->usage, row->instance.id, u64_min(late, decision->first), decision->end, &count);
    for (uint32_t i = 0; i < count; i++) {
        need = u32_max(need, elastic_need(&capacity, &seconds[i]));
        traffic = u64_max(traffic, (uint64_t)seconds[i].sent + seconds[i].received);
    }
    if (BUG(scaler->env, scale_in_below_lossless))
        capacity.lossless = 1;
    if (BUG(scaler->env, threshold_lost_with_leader) && decision->first == scaler->first_second &&
        capacity.threshold > capacity.lossless) {
        capacity.threshold = capacity.lossless;
        command_submit(scaler, row->instance.id, &capacity, &(struct capacity_change){ 0 });
        return true;
    }
    bool is_changed = elastic_step(&scaler->times, &capacity, need, decision->end * 1000, &change);
    struct pools_demand demand = demand_of(&row->instance, &capacity, traffic);
    demand.instance = row->instance.id;
    demand.traffic_tps = traffic;
    demand.is_stopped = row->instance.capacity.stopped_by != 0 && demand.wanted_tps != 0 &&
                        need > row->instance.capacity.threshold;
    uint32_t node_tps = reconcile_node_tps(scaler->reconcile);
    if (node_tps < scaler->propose->defaults.node_tps && !BUG(scaler->env, saturation_ignored))
        demand.scaled_tps = traffic * scaler->propose->defaults.node_tps / node_tps;
    /* No more nodes would come when its traffic does: it has those for its threshold. */
    if (decision->pools != NULL && !decision->pools->rules.is_provisioned &&
        demand.dedicated_to != 0)
        demand.wanted_tps = capacity.threshold;
    if (decision->pools != NULL && !row->instance.is_asleep)
        pools_second_add(decision->pools, &demand);
    else
        demand.held_tps = 0; /* no node is kept for it: all of a rise comes from what is spare */
    if (decision->pools != NULL && decision->pools->rules.is_provisioned &&
        capacity.threshold > row->instance.capacity.threshold)
        riser_add(scaler, (struct riser){ row->instance.id, need, demand.held_tps });
    else if (is_changed && scaler->command_count < COMMANDS_MAX)
        command_submit(scaler, row->instance.id, &capacity, &change);
    return true;
}

/* Bursts at a bound would push all real changes out of the history. */
static bool is_told(struct bytes history, const struct capacity_change *change)
{
    struct reader in = { history };
    struct capacity_change last = { 0 };

    while (capacity_change_decode(&in, &last) == STATUS_OK)
        continue;
    return change->reason >= CAPACITY_STOP_PROVISIONER && last.reason == change->reason;
}

/* True: it waits on. */
static bool riser_look(struct scaler *scaler, struct pools *pools, struct riser *riser,
    const struct meta_instance *row)
{
    struct capacity capacity = row->capacity;
    struct capacity_change change;
    uint64_t by_shards = (uint64_t)row->shard_count * pools->rules.node_tps;
    uint64_t by_nodes = BUG(scaler->env, threshold_before_nodes)
                            ? UINT32_MAX
                            : riser->held_tps + pools_spare_tps(pools);
    uint64_t next = u64_min((uint64_t)capacity.threshold + capacity.step, capacity.maximum);
    struct elastic_nodes nodes = { (uint32_t)u64_min(u64_min(by_shards, by_nodes), UINT32_MAX),
        next > by_shards ? CAPACITY_STOP_SHARDS : pools_stop(pools) };

    if (elastic_step_within(
            &scaler->times, &capacity, riser->need, nodes, scaler->next_second * 1000, &change)) {
        change.reason = is_told(row->history, &change) ? 0 : change.reason;
        command_submit(scaler, riser->instance, &capacity, &change);
    }
    if (capacity.threshold > row->capacity.threshold) {
        pools_take_spare(pools, capacity.threshold - riser->held_tps);
        riser->held_tps = capacity.threshold;
    }
    return capacity.target > capacity.threshold;
}

/* Between two seconds too: a threshold rises as soon as its nodes serve. */
static void risers_look(struct scaler *scaler)
{
    struct pools *pools = autoscaler_pools(scaler->autoscaler);
    uint32_t kept = 0;

    for (uint32_t i = 0; i < scaler->riser_count; i++) {
        struct riser *riser = &scaler->risers[i];
        struct store *store = scaler->propose->store;
        struct meta_row row;

        if (scaler->command_count >= COMMANDS_MAX ||
            (store_get(store, store_scratch(store), META_TABLE_INSTANCE, riser->instance.value, 0,
                 &row) == STATUS_OK &&
                riser_look(scaler, pools, riser, &row.instance)))
            scaler->risers[kept++] = *riser;
    }
    scaler->riser_count = kept;
}

static void decide(struct scaler *scaler)
{
    uint64_t now_ms = cluster_clock_ms(&scaler->propose->clock);
    uint64_t end = (now_ms - u64_min(now_ms, REPORTED_MS)) / 1000;

    /* The second in which we began, or to which time was set back, is known only in part. */
    if (scaler->first_second == 0 || end + 2 < scaler->next_second)
        scaler->first_second = scaler->next_second = now_ms / 1000 + 1;
    if (end <= scaler->next_second)
        return;
    struct decision decision = { scaler, autoscaler_pools(scaler->autoscaler), scaler->next_second,
        end };
    scaler->next_second = end;
    usage_expire(scaler->usage, now_ms / 1000);
    scaler->reconcile->loads.hot_tps = reconcile_node_tps(scaler->reconcile);
    reconcile_on_second(scaler->reconcile);
    scaler->riser_count = 0;
    if (scaler->reconcile->is_disk_full || scaler->command_count >= COMMANDS_MAX)
        return;
    if (decision.pools != NULL)
        pools_second_begin(decision.pools);
    enum status status =
        store_all(scaler->propose->store, META_TABLE_INSTANCE, decide_visit, &decision);
    if (status != STATUS_OK) {
        LOG_EVENT(scaler->env, LOG_WARN, "instance.not_scaled", "status=%s", status_name(status));
    } else if (decision.pools != NULL) {
        autoscaler_add_nodes(scaler->autoscaler);
        pools_second_end(decision.pools, env_now_ms(scaler->env) + 1);
    }
}

static bool has_compute(const struct lease *lease)
{
    for (uint32_t i = 0; i < lease->count; i++) {
        if (lease->nodes[i].role == META_ROLE_COMPUTE && lease->nodes[i].state == META_NODE_ACTIVE)
            return true;
    }
    return false;
}

static void on_timer(struct env_timer *timer)
{
    struct scaler *scaler = CONTAINER_OF(timer, struct scaler, timer);
    uint64_t now_ms = env_now_ms(scaler->env);

    env_timer_after_ms(scaler->env, &scaler->timer, TICK_MS, on_timer);
    if (leads(scaler)) {
        /* We stood still: who was silent meanwhile may not have been. */
        if (now_ms - scaler->ticked_ms > STILL_MS) {
            shares_destroy(scaler->shares);
            scaler->shares = shares_create(scaler->env->mem, scaler->env->bug);
        }
        shares_expire(scaler->shares, now_ms, is_dead, scaler);
        if (cluster_clock_is_known(&scaler->propose->clock)) {
            bool is_free = scaler->command_count == 0; /* else the risers' rows may be old */
            uint64_t second = scaler->next_second;

            decide(scaler);
            autoscaler_tick(scaler->autoscaler);
            if (is_free || scaler->next_second != second)
                risers_look(scaler);
        } else if (!has_compute(&scaler->reconcile->lease)) {
            autoscaler_tick(
                scaler->autoscaler); /* the first node may be the clock that is missing */
        }
    }
    scaler->ticked_ms = now_ms;
}

/* ---- calls ----------------------------------------------------------------------------------- */

enum status scaler_on_report(struct scaler *scaler, struct rpc_request *request)
{
    struct quota_report report;
    struct quota_answer answer = { 0 };

    if (!leads(scaler))
        return STATUS_NOT_LEADER;
    struct arena *arena = store_scratch(scaler->propose->store);
    TRY(quota_report_decode(request->payload, arena, &report));
    if (!command_speaks_for(&request->peer, report.node.node))
        return STATUS_DENIED;
    answer.grant_count = report.claim_count;
    answer.has_excess = store_format(scaler->propose->store) >= QUOTA_EXCESS_SINCE;
    size_t size_bytes = quota_answer_bytes(&answer);
    void *bytes = arena_alloc(arena, size_bytes);
    answer.grants =
        (struct quota_grant *)arena_alloc(arena, (report.claim_count + 1) * sizeof(*answer.grants));
    ASSERT(bytes != NULL);
    ASSERT(answer.grants != NULL);
    uint32_t known =
        shares_report(scaler->shares, &report, may_grant(scaler), env_now_ms(scaler->env), &answer);
    for (uint32_t i = known; i < report.second_count; i++)
        usage_add(
            scaler->usage, &report.seconds[i], cluster_clock_ms(&scaler->propose->clock) / 1000);
    for (uint32_t i = 0; i < report.load_count; i++)
        loads_add(&scaler->reconcile->loads, &report.loads[i]);
    struct writer out = writer_make(bytes, size_bytes);
    quota_answer_encode(&out, &answer);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    return STATUS_OK;
}

enum status scaler_on_usage(struct scaler *scaler, struct rpc_request *request)
{
    struct reader in = { request->payload };
    struct instance_id instance;
    struct quota_usage usage;
    uint64_t first;

    TRY(reader_u64_le(&in, &instance.value));
    TRY(reader_u64_le(&in, &first));
    if (!leads(scaler))
        return STATUS_NOT_LEADER;
    if (scaler->first_second == 0)
        return STATUS_UNAVAILABLE;
    usage.end_second = scaler->next_second;
    usage.first_second =
        u64_max(scaler->first_second, usage.end_second - u64_min(usage.end_second, USAGE_SECONDS));
    usage.seconds = usage_seconds(scaler->usage, instance, u64_max(first, usage.first_second),
        usage.end_second, &usage.second_count);
    size_t size_bytes = quota_usage_bytes(&usage);
    struct writer out = writer_make(mem_alloc(scaler->env->mem, size_bytes), size_bytes);
    quota_usage_encode(&out, &usage);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    mem_free(scaler->env->mem, out.base);
    return STATUS_OK;
}

const struct usage *scaler_usage(struct scaler *scaler)
{
    return leads(scaler) ? scaler->usage : NULL;
}

/* ---- life ------------------------------------------------------------------------------------ */

struct scaler *scaler_create(struct env *env, struct propose *propose, struct reconcile *reconcile,
    const struct meta_config *config)
{
    struct scaler *scaler = (struct scaler *)mem_alloc(env->mem, sizeof(*scaler));

    scaler->env = env;
    scaler->propose = propose;
    scaler->reconcile = reconcile;
    scaler->autoscaler = autoscaler_create(env, propose, reconcile, config);
    scaler->times = (struct elastic_times){ .scale_out_ms = config->scale_out_ms,
        .scale_out_per_1000_ms = config->scale_out_per_1000_ms,
        .window_ms = config->window_ms,
        .instant_window_ms = config->instant_window_ms,
        .speed = config->elastic_speed };
    scaler->ticked_ms = env_now_ms(env);
    env_timer_after_ms(env, &scaler->timer, TICK_MS, on_timer);
    return scaler;
}

void scaler_stop(struct scaler *scaler)
{
    env_timer_stop(scaler->env, &scaler->timer);
}

void scaler_destroy(struct scaler *scaler)
{
    ASSERT(scaler->command_count == 0);
    term_end(scaler);
    autoscaler_destroy(scaler->autoscaler);
    mem_free(scaler->env->mem, scaler->risers);
    mem_free(scaler->env->mem, scaler);
}

uint32_t scaler_node_limit(struct scaler *scaler)
{
    const struct pools *pools = leads(scaler) ? autoscaler_pools(scaler->autoscaler) : NULL;

    if (pools == NULL)
        return 0;
    return pools->rules.is_provisioned && !pools->is_late
               ? u32_max(pools->rules.max_count, pools->serving)
               : pools->serving;
}

void scaler_shortages(struct scaler *scaler, struct shortages *out)
{
    const struct pools *pools = leads(scaler) ? autoscaler_pools(scaler->autoscaler) : NULL;

    out->count = out->missing_count = 0;
    if (pools != NULL)
        pools_shortages(pools, out);
}

bool scaler_is_late(const struct scaler *scaler)
{
    return autoscaler_is_late(scaler->autoscaler);
}
