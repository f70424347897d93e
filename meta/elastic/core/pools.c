/* See pools.h. */
#include "meta/elastic/core/pools.h"

#include "base/assert.h"

/* Nodes that a provisioner is starting get this long, so an ordinary scale-out is no shortage. */
#define STARTING_SECONDS 30u

static uint32_t at_most(uint64_t value, uint32_t most)
{
    return (uint32_t)u64_min(value, most);
}

static struct pool *find(struct pools *pools, uint64_t instance)
{
    for (uint32_t i = 0; i < pools->count; i++) {
        if (pools->all[i].instance == instance)
            return &pools->all[i];
    }
    return NULL;
}

/* There are no nodes for more pools than fit: their instances are in the shared one. */
static struct pool *find_or_add(struct pools *pools, uint64_t instance)
{
    struct pool *pool = find(pools, instance);

    if (pool != NULL || pools->count == ARRAY_COUNT(pools->all))
        return pool != NULL ? pool : &pools->all[0];
    pools->all[pools->count] = (struct pool){ .instance = instance };
    return &pools->all[pools->count++];
}

static uint32_t wanted_sum(const struct pools *pools, uint32_t first)
{
    uint32_t sum = 0;

    for (uint32_t i = first; i < pools->count; i++)
        sum += pools->all[i].wanted;
    return sum;
}

void pools_init(struct pools *pools, const struct pools_rules *rules, uint32_t wanted,
    const struct pools_node *nodes, uint32_t node_count)
{
    ASSERT(rules->min_count >= 1);
    ASSERT(rules->min_count <= rules->max_count);
    ASSERT(rules->max_count <= POOL_NODES_MAX);
    memset(pools, 0, sizeof(*pools));
    pools->rules = *rules;
    pools->count = 1;
    for (uint32_t i = 0; i < node_count; i++) {
        if (nodes[i].state == POOLS_SERVING && nodes[i].dedicated_to != 0)
            find_or_add(pools, nodes[i].dedicated_to)->wanted++;
    }
    pools->all[0].wanted =
        u32_max(wanted - at_most(wanted_sum(pools, 1), wanted), rules->min_count);
    pools->wanted = at_most(wanted_sum(pools, 0), rules->max_count);
    pools->reason = POOL_SETTINGS;
}

/* ---- seconds --------------------------------------------------------------------------------- */

void pools_second_begin(struct pools *pools)
{
    for (uint32_t i = 0; i < pools->count; i++) {
        struct pool *pool = &pools->all[i];

        pool->held_tps = pool->wanted_tps = pool->extra_tps = pool->shard_count = 0;
        pool->traffic_tps = pool->busiest_tps = pool->busiest.value = pool->use_count = 0;
        pool->is_stopped = false;
        memset(pool->use_sums, 0, sizeof(pool->use_sums));
    }
}

void pools_second_add(struct pools *pools, const struct pools_demand *demand)
{
    bool waits =
        demand->has_slept && demand->held_tps == 0 && find(pools, demand->dedicated_to) == NULL;
    struct pool *pool = find_or_add(pools, waits ? 0 : demand->dedicated_to);
    uint64_t most = (uint64_t)demand->shard_count * pools->rules.node_tps;
    uint64_t wanted_tps = u64_min(u64_max(demand->wanted_tps, demand->held_tps), most);

    pool->held_tps += u64_min(demand->held_tps, most);
    pool->wanted_tps += wanted_tps;
    pool->extra_tps += u64_max(u64_min(demand->scaled_tps, most), wanted_tps) - wanted_tps;
    pool->shard_count += demand->shard_count;
    pool->traffic_tps += demand->is_stopped
                             ? demand->wanted_tps
                             : u64_min(u64_max(demand->traffic_tps, demand->scaled_tps), most);
    pool->is_stopped |= demand->is_stopped;
    if (demand->traffic_tps > pool->busiest_tps) {
        pool->busiest_tps = demand->traffic_tps;
        pool->busiest = demand->instance;
    }
}

void pools_second_add_node(struct pools *pools, uint64_t dedicated_to, const struct pool_uses *uses)
{
    struct pool *pool = find(pools, dedicated_to);

    if (pool == NULL) /* The node is about to return to the shared pool. */
        pool = &pools->all[0];
    pool->use_count++;
    for (uint32_t i = 0; i < POOL_LIMIT_COUNT; i++)
        pool->use_sums[i] += at_most(uses->in_thousand[i], POOL_USE_FULL);
}

struct need {
    uint32_t count;
    enum pool_resource resource;
};

/* The limits keep up to `kept_count` nodes, even if they would not ask for so many. A node without
 * a shard is in no route, so it would take neither state nor clients. */
static struct need need_of(
    const struct pools *pools, const struct pool *pool, uint64_t tps, uint32_t kept_count)
{
    uint32_t node_tps = pools->rules.node_tps;
    uint32_t least = pool->instance == 0 ? pools->rules.min_count : pool->shard_count > 0;
    struct need need = { u32_max(at_most((tps + node_tps - 1) / node_tps, INT32_MAX), least),
        pool->extra_tps > 0 ? POOL_CPU : POOL_TPS };

    for (uint32_t i = 0; i < POOL_LIMIT_COUNT; i++) {
        const struct headroom *headroom = &pool->headrooms[i];
        uint32_t count = at_most(pool->shard_count,
            u32_max(headroom_need(headroom), at_most(headroom_keep(headroom), kept_count)));

        if (count > least && count >= need.count)
            need = (struct need){ count, (enum pool_resource)(POOL_LIMIT_FIRST + i) };
    }
    return need;
}

static enum shortage_cause cause_of(const struct pools *pools)
{
    if (!pools->rules.is_provisioned)
        return SHORTAGE_NO_PROVISIONER;
    if (pools->serving >= pools->rules.max_count)
        return SHORTAGE_MAX_COMPUTE;
    return pools->serving < pools->wanted ? SHORTAGE_NOT_STARTED : SHORTAGE_NONE;
}

/* A threshold counts only if it was promised nodes of its own, or keeps another one from rising. */
static void look_for_shortage(const struct pools *pools, struct pool *pool)
{
    bool is_shared = pool->instance == 0;
    uint64_t held_tps = is_shared && !pool->is_stopped ? 0 : pool->wanted_tps + pool->extra_tps;
    struct need need = need_of(pools, pool, u64_max(pool->traffic_tps, held_tps), 0);
    enum shortage_cause cause = cause_of(pools);
    /* The last shared node may be cordoned, and still serve. If it is down, health says that. */
    bool lacks = cause != SHORTAGE_NONE && need.count > u32_max(pool->serving, is_shared);

    /* Nodes are arriving, so the scale-out makes progress. */
    if (pool->serving > pool->shortage.serving_count && !lasting_is_on(&pool->lack))
        pool->lack.seconds /= 2;
    lasting_second(&pool->lack, lacks);
    if (lacks)
        pool->shortage = (struct shortage){ { pool->instance }, cause, need.resource, need.count,
            pool->serving, pool->busiest };
}

static void follow(const struct pools *pools, struct pool *pool, uint64_t now_ms)
{
    for (uint32_t i = 0; i < POOL_LIMIT_COUNT; i++)
        headroom_second(&pool->headrooms[i], pool->use_sums[i], pool->use_count);
    look_for_shortage(pools, pool);
    struct need now = need_of(pools, pool, pool->wanted_tps + pool->extra_tps, pool->wanted);
    /* One above the bound says that it bites. */
    uint32_t need = at_most(now.count, pools->rules.max_count + 1);

    if (need >= pool->wanted) {
        pool->wanted = need;
        pool->resource = now.resource;
        pool->lower_since_ms = 0;
        return;
    }
    /* Fewer than the bound are needed only when the bound would not do. */
    pool->wanted = at_most(pool->wanted, pools->rules.max_count);
    if (pool->lower_since_ms == 0 || need == pool->wanted) {
        pool->lower_since_ms = need == pool->wanted ? 0 : now_ms;
        pool->lower = need;
        return;
    }
    pool->lower = u32_max(pool->lower, need);
    if (now_ms - pool->lower_since_ms < pools->rules.window_ms)
        return;
    pool->wanted = pool->lower;
    pool->resource = now.resource;
    pool->lower = need;
    pool->lower_since_ms = need < pool->wanted ? now_ms : 0;
}

void pools_second_end(struct pools *pools, uint64_t now_ms)
{
    uint32_t dedicated = wanted_sum(pools, 1), kept = 0;
    struct pool *shared = &pools->all[0];
    uint64_t tps = 0;

    for (uint32_t i = 1; i < pools->count; i++)
        follow(pools, &pools->all[i], now_ms);
    if (!pools->has_second) /* dedicated nodes that did not serve were counted as shared ones */
        shared->wanted -=
            at_most(u32_max(wanted_sum(pools, 1), dedicated) - dedicated, shared->wanted);
    pools->has_second = true;
    follow(pools, shared, now_ms);
    pools->resource = POOL_TPS;
    for (uint32_t i = 0; i < pools->count; i++) {
        if (pools->resource == POOL_TPS)
            pools->resource = pools->all[i].resource;
        tps += pools->all[i].wanted_tps;
        if (pools->all[i].wanted > 0)
            pools->all[kept++] = pools->all[i];
    }
    pools->count = kept;
    pools->tps = at_most(tps, UINT32_MAX);
    uint32_t wanted = at_most(wanted_sum(pools, 0), pools->rules.max_count);
    if (wanted < pools->wanted)
        pools->reason = POOL_IN;
    else if (wanted > pools->wanted)
        pools->reason = wanted_sum(pools, 1) > dedicated      ? POOL_OUT_DEDICATED
                        : pools->resource >= POOL_LIMIT_FIRST ? POOL_OUT_LIMIT
                        : wanted_sum(pools, 0) > wanted       ? POOL_OUT_BOUNDED
                                                              : POOL_OUT;
    pools->wanted = wanted;
}

void pools_shortages(const struct pools *pools, struct shortages *out)
{
    out->count = out->missing_count = 0;
    for (uint32_t i = 0; i < pools->count; i++) {
        const struct pool *pool = &pools->all[i];
        const struct shortage *shortage = &pool->shortage;

        if (!lasting_is_on(&pool->lack) || pool->serving >= shortage->needed_count ||
            (shortage->cause == SHORTAGE_NOT_STARTED && pool->lack.seconds < STARTING_SECONDS))
            continue;
        ASSERT(shortage->needed_count > shortage->serving_count);
        out->missing_count += at_most(shortage->needed_count - pool->serving, POOL_NODES_MAX);
        if (out->count < SHORTAGES_MAX)
            out->all[out->count++] = *shortage;
    }
}

/* ---- nodes ----------------------------------------------------------------------------------- */

struct round {
    struct pools *pools;
    struct pools_node *nodes;
    uint32_t count;
    uint64_t now_ms;
    uint32_t serving; /* after the changes so far */
};

static void count_serving(struct round *round)
{
    struct pools *pools = round->pools;
    struct pool_names serving = { 0 };

    for (uint32_t i = 0; i < pools->count; i++)
        pools->all[i].serving = 0;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct pools_node *node = &round->nodes[i];
        struct pool *pool = find(pools, node->dedicated_to);

        if (node->state != POOLS_SERVING)
            continue;
        round->serving++;
        if (pool != NULL)
            pool->serving++;
        if (node->ordinal != 0)
            pool_names_add(&serving, node->ordinal);
    }
    pools->serving = round->serving;
    for (uint32_t ordinal = 1; ordinal <= POOL_NODES_MAX; ordinal++) {
        uint64_t *since_ms = &pools->names[ordinal].serving_ms;

        *since_ms = !pool_names_has(&serving, ordinal) ? 0
                    : *since_ms == 0                   ? round->now_ms
                                                       : *since_ms;
    }
}

/* Where there are too few, the pools take turns, the shared one first. */
static void divide(struct pools *pools, uint32_t node_count)
{
    bool is_taken = true;

    for (uint32_t i = 0; i < pools->count; i++)
        pools->all[i].given = 0;
    while (is_taken) {
        is_taken = false;
        for (uint32_t i = 0; i < pools->count && node_count > 0; i++) {
            if (pools->all[i].given == pools->all[i].wanted)
                continue;
            pools->all[i].given++;
            node_count--;
            is_taken = true;
        }
    }
}

/* The first nodes are named in clients' configurations: they stay, and stay shared. */
static bool is_fixed(const struct round *round, const struct pools_node *node)
{
    return node->ordinal != 0 && node->ordinal <= round->pools->rules.min_count;
}

/* The one of a pool that serves and has the highest ordinal; NULL: none. */
static struct pools_node *last_of(struct round *round, uint64_t instance)
{
    struct pools_node *last = NULL;

    for (uint32_t i = 0; i < round->count; i++) {
        struct pools_node *node = &round->nodes[i];

        if (node->state == POOLS_SERVING && node->dedicated_to == instance &&
            (instance != 0 || !is_fixed(round, node)) &&
            (last == NULL || node->ordinal >= last->ordinal))
            last = node;
    }
    return last;
}

static void take_back(struct round *round)
{
    const struct pools *pools = round->pools;

    for (uint32_t ordinal = 0; ordinal <= POOL_NODES_MAX; ordinal++) {
        for (uint32_t i = 0; i < round->count; i++) {
            struct pools_node *node = &round->nodes[i];

            if (node->ordinal != ordinal || node->state != POOLS_SURPLUS ||
                (round->serving >= pools->wanted && pools->rules.is_provisioned &&
                    !is_fixed(round, node)))
                continue;
            node->state = POOLS_SERVING;
            round->serving++;
        }
    }
}

static uint32_t count_of(const struct round *round, uint64_t instance)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < round->count; i++)
        count += round->nodes[i].state == POOLS_SERVING && round->nodes[i].dedicated_to == instance;
    return count;
}

/* A dedicated instance gets only nodes that the shared pool can spare, and has its shards there
 * until then. When no shared node is left, one of the dedicated ones becomes it. */
static void dedicate(struct round *round)
{
    struct pools *pools = round->pools;
    struct pools_node *node;

    divide(pools, pools->rules.is_provisioned && !pools->is_late ? pools->wanted : round->serving);
    for (uint32_t i = 0; i < round->count; i++) {
        if (round->nodes[i].state == POOLS_SERVING &&
            find(pools, round->nodes[i].dedicated_to) == NULL)
            round->nodes[i].dedicated_to = 0;
    }
    for (uint32_t i = 1; i < pools->count; i++) {
        const struct pool *pool = &pools->all[i];

        while (count_of(round, pool->instance) > pool->given)
            last_of(round, pool->instance)->dedicated_to = 0;
    }
    for (uint32_t i = 1; i < pools->count; i++) {
        const struct pool *pool = &pools->all[i];

        while (count_of(round, pool->instance) < pool->given &&
               count_of(round, 0) > pools->all[0].given && (node = last_of(round, 0)) != NULL)
            node->dedicated_to = pool->instance;
    }
}

/* Whoever came has served for a window before it goes, unless it is beyond the bound. */
static void send_away(struct round *round)
{
    const struct pools *pools = round->pools;

    while (round->serving > pools->wanted && count_of(round, 0) > 1) {
        struct pools_node *node = last_of(round, 0);

        if (node == NULL || node->ordinal == 0)
            return;
        uint64_t since_ms = pools->names[node->ordinal].serving_ms;
        if (round->serving <= pools->rules.max_count &&
            (since_ms == 0 || round->now_ms - since_ms < pools->rules.window_ms))
            return;
        node->state = POOLS_SURPLUS;
        round->serving--;
    }
}

/* The lowest names that are free. One that is late stays named, and one more is named beside it. */
static void name_nodes(struct round *round)
{
    struct pools *pools = round->pools;
    struct pool_names taken = { 0 };
    uint32_t missing = pools->wanted - at_most(round->serving, pools->wanted), others = missing;

    pools->desired = taken;
    pools->is_late = false;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct pools_node *node = &round->nodes[i];

        if (node->ordinal != 0 && node->state != POOLS_AWAY)
            pool_names_add(node->state == POOLS_SERVING ? &pools->desired : &taken, node->ordinal);
    }
    for (uint32_t ordinal = 1; ordinal <= POOL_NODES_MAX; ordinal++) {
        uint64_t *asked_ms = &pools->names[ordinal].asked_ms;

        if (pool_names_has(&pools->desired, ordinal) || pool_names_has(&taken, ordinal) ||
            (missing == 0 && ordinal > pools->rules.min_count)) {
            *asked_ms = 0;
            continue;
        }
        pool_names_add(&pools->desired, ordinal);
        *asked_ms = *asked_ms == 0 ? round->now_ms : *asked_ms;
        bool is_late = missing > 0 && round->now_ms - *asked_ms >= pools->rules.start_ms;
        pools->is_late |= is_late;
        if (is_late && others > 0)
            others--;
        else if (missing > 0)
            missing--;
    }
}

void pools_plan(struct pools *pools, struct pools_node *nodes, uint32_t count, uint64_t now_ms)
{
    struct round round = { .pools = pools, .nodes = nodes, .count = count, .now_ms = now_ms };

    ASSERT(now_ms != 0);
    count_serving(&round);
    take_back(&round);
    dedicate(&round);
    if (!pools->rules.is_provisioned)
        return;
    send_away(&round);
    name_nodes(&round);
}

/* ---- thresholds ------------------------------------------------------------------------------ */

uint64_t pools_spare_tps(const struct pools *pools)
{
    uint64_t carried = (uint64_t)pools->all[0].serving * pools->rules.node_tps;
    uint64_t held = pools->all[0].held_tps;

    for (uint32_t i = 1; i < pools->count; i++)
        held += pools->all[i].serving == 0 ? pools->all[i].held_tps : 0;
    return carried - u64_min(held, carried);
}

void pools_take_spare(struct pools *pools, uint64_t tps)
{
    pools->all[0].held_tps += tps;
}

uint8_t pools_stop(const struct pools *pools)
{
    if (pools->is_late)
        return CAPACITY_STOP_PROVISIONER;
    return pools->serving >= pools->wanted && wanted_sum(pools, 0) > pools->wanted
               ? CAPACITY_STOP_MAX_COMPUTE
               : 0;
}
