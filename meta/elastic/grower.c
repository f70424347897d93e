/* See grower.h. It keeps each node's last report as it came, and reads the reports only while some
 * instance is under pressure. */
#define uthash_malloc(size)    mem_alloc(grower->env->mem, size)
#define uthash_free(ptr, size) mem_free(grower->env->mem, ptr)

#include "meta/elastic/grower.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "meta/capacity/core/growth_plan.h"
#include "meta/meta_config.h"
#include "meta/state/store/store_instance.h"

#define REPORT_LIFE_MS    (TOPIC_RATES_PERIOD_MS * 6 / 5)
#define PRESSED_ROUNDS    3u         /* in a row; they span ten seconds */
#define ALARM_ROUNDS      5u         /* the same for an alarm, so that a burst raises none */
#define RATES_MAX         (1u << 18) /* that one round reads */
#define ARENA_BYTES       MIB(64)    /* for the rows of one instance's topics */
#define SATURATED_ROUNDS  5u         /* in a row; they span twenty seconds */
#define SATURATED_MAX     32u        /* nodes that are followed at once */
#define SATURATED_PERCENT 80u        /* of a saturated node's TPS make one shard the cause */

struct report {
    struct topic_rates told; /* its rates are in `bytes` */
    uint64_t until_ms;
    UT_hash_handle hh;
    uint8_t bytes[];
};

/* An instance that may need to grow. */
struct pressed {
    struct instance_id id;
    uint64_t first_round, last_round;
    UT_hash_handle hh;
};

/* A compute node whose event loop is saturated. */
struct saturated {
    struct uuid node;
    uint32_t round_count;
    uint64_t tps; /* of its shards */
};

struct grower {
    struct env *env;
    struct reconcile *reconcile;
    struct scaler *scaler;
    struct space *space;
    const struct meta_config *config;
    struct env_timer timer;
    uint32_t command_count; /* in flight */
    uint64_t round;
    uint64_t shard_count; /* of the cluster, in this round */

    uint64_t term; /* of all below; 0: this node does not lead */
    struct report *reports;
    struct pressed *pressed;
    struct growth_alarms alarms;
    struct saturated saturated[SATURATED_MAX];
    uint32_t saturated_count;
};

/* A reported rate, for 1,000 seconds. */
struct rate {
    struct topic_rate told;
    uint64_t units, kibibytes;
};

/* ---- reports --------------------------------------------------------------------------------- */

static void report_drop(struct grower *grower, struct report *report)
{
    ASSERT(grower->reports != NULL);
    HASH_DELETE(hh, grower->reports, report);
    mem_free(grower->env->mem, report);
}

/* Drops the reports that end before `now_ms`, and the instances last pressed before `round`. */
static void expire(struct grower *grower, uint64_t now_ms, uint64_t round)
{
    struct report *report = grower->reports, *next_report;
    struct pressed *pressed = grower->pressed, *next_pressed;

    HASH_CLEAR(hh, grower->reports);
    for (; report != NULL; report = next_report) {
        next_report = (struct report *)report->hh.next;
        if (report->until_ms >= now_ms)
            HASH_ADD(hh, grower->reports, told.node, sizeof(struct uuid), report);
        else
            mem_free(grower->env->mem, report);
    }
    HASH_CLEAR(hh, grower->pressed);
    for (; pressed != NULL; pressed = next_pressed) {
        next_pressed = (struct pressed *)pressed->hh.next;
        if (pressed->last_round >= round)
            HASH_ADD(hh, grower->pressed, id, sizeof(pressed->id), pressed);
        else
            mem_free(grower->env->mem, pressed);
    }
}

static bool leads(struct grower *grower)
{
    uint64_t term = reconcile_term(grower->reconcile);

    if (term != grower->term) {
        expire(grower, UINT64_MAX, UINT64_MAX);
        grower->alarms.count = grower->saturated_count = 0;
        grower->term = term;
    }
    return term != 0;
}

enum status grower_on_report(struct grower *grower, struct rpc_request *request)
{
    struct topic_rates told;
    struct report *report;

    if (!leads(grower))
        return STATUS_NOT_LEADER;
    TRY(topic_rates_decode(request->payload, &told));
    if (!command_speaks_for(&request->peer, told.node))
        return STATUS_DENIED;
    if (lease_find(&grower->reconcile->lease, told.node) == NULL)
        return STATUS_NOT_FOUND;
    HASH_FIND(hh, grower->reports, &told.node, sizeof(told.node), report);
    if (report != NULL)
        report_drop(grower, report);
    report = (struct report *)mem_alloc(grower->env->mem, sizeof(*report) + told.rates.size_bytes);
    memcpy(report->bytes, told.rates.base, told.rates.size_bytes);
    report->told = told;
    report->told.rates.base = report->bytes;
    report->until_ms = env_now_ms(grower->env) + REPORT_LIFE_MS;
    HASH_ADD(hh, grower->reports, told.node, sizeof(struct uuid), report);
    rpc_request_answer(request, STATUS_OK, BYTES_NONE);
    return STATUS_OK;
}

/* ---- pressure -------------------------------------------------------------------------------- */

static struct pressed *pressed_find(const struct grower *grower, struct instance_id id)
{
    struct pressed *pressed;

    HASH_FIND(hh, grower->pressed, &id, sizeof(id), pressed);
    return pressed;
}

static void press(struct grower *grower, struct instance_id id)
{
    struct pressed *pressed = pressed_find(grower, id);

    if (pressed == NULL) {
        pressed = (struct pressed *)mem_alloc(grower->env->mem, sizeof(*pressed));
        pressed->id = id;
        pressed->first_round = grower->round;
        HASH_ADD(hh, grower->pressed, id, sizeof(id), pressed);
    }
    pressed->last_round = grower->round;
}

static void press_shard(struct shard_id id, void *context)
{
    struct grower *grower = (struct grower *)context;
    struct store *store = grower->reconcile->store;
    struct meta_row row;

    if (store_get(store, store_scratch(store), META_TABLE_SHARD, id.value, 0, &row) == STATUS_OK)
        press(grower, row.shard.instance);
}

/* Returns the node's index in `saturated`, or saturated_count. */
static uint32_t saturated_index(const struct grower *grower, struct uuid node)
{
    uint32_t index = 0;

    while (index < grower->saturated_count && !uuid_equal(grower->saturated[index].node, node))
        index++;
    return index;
}

static void weigh_shard(struct shard_id id, void *context)
{
    struct grower *grower = (struct grower *)context;
    struct store *store = grower->reconcile->store;
    struct meta_row row;

    if (store_get(store, store_scratch(store), META_TABLE_SHARD, id.value, 0, &row) != STATUS_OK)
        return;
    uint32_t index = saturated_index(grower, row.shard.owner.node);
    if (index < grower->saturated_count)
        grower->saturated[index].tps += loads_of(&grower->reconcile->loads, id);
}

/* The estimate of what a node carries is an average, so it misses a shard with costly messages. */
static bool saturates(const struct grower *grower, const struct meta_shard *shard, uint32_t rounds)
{
    uint32_t index = saturated_index(grower, shard->owner.node);

    return index < grower->saturated_count && grower->saturated[index].round_count >= rounds &&
           loads_of(&grower->reconcile->loads, shard->id) * UINT64_C(100) >
               grower->saturated[index].tps * SATURATED_PERCENT;
}

static void press_saturating(struct shard_id id, void *context)
{
    struct grower *grower = (struct grower *)context;
    struct store *store = grower->reconcile->store;
    struct meta_row row;

    if (store_get(store, store_scratch(store), META_TABLE_SHARD, id.value, 0, &row) == STATUS_OK &&
        saturates(grower, &row.shard, 1))
        press(grower, row.shard.instance);
}

static void find_saturated(struct grower *grower)
{
    const struct lease *lease = &grower->reconcile->lease;
    struct saturated found[SATURATED_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count && count < SATURATED_MAX; i++) {
        const struct lease_node *node = &lease->nodes[i];
        uint32_t index = saturated_index(grower, node->uuid);

        if (node->role == META_ROLE_COMPUTE && node->state == META_NODE_ACTIVE &&
            node->cpu_in_thousand >= SATURATION_FULL)
            found[count++] = (struct saturated){ .node = node->uuid,
                .round_count = index < grower->saturated_count
                                   ? grower->saturated[index].round_count + 1
                                   : 1 };
    }
    grower->saturated_count = count;
    if (count == 0)
        return;
    memcpy(grower->saturated, found, count * sizeof(found[0]));
    loads_each_above(&grower->reconcile->loads, 0, weigh_shard, grower);
    loads_each_above(&grower->reconcile->loads, 0, press_saturating, grower);
}

static bool instance_visit(void *context, const struct meta_row *row)
{
    struct grower *grower = (struct grower *)context;

    grower->shard_count += row->instance.shard_count;
    if (row->instance.capacity.stopped_by == CAPACITY_STOP_SHARDS)
        press(grower, row->instance.id);
    return true;
}

static MUST_USE enum status find_pressed(struct grower *grower)
{
    const struct forecast *forecast = space_forecast(grower->space);

    loads_each_above(&grower->reconcile->loads,
        (uint64_t)reconcile_node_tps(grower->reconcile) * GROWTH_HOT_PERCENT / 100, press_shard,
        grower);
    find_saturated(grower);
    for (uint32_t i = 0; i < forecast->alarm_count; i++) {
        if (forecast->alarms[i].is_outgrown)
            press_shard((struct shard_id){ forecast->alarms[i].id }, grower);
    }
    grower->shard_count = 0;
    return store_all(grower->reconcile->store, META_TABLE_INSTANCE, instance_visit, grower);
}

/* ---- facts ----------------------------------------------------------------------------------- */

/* A topic's sends come before its deliveries. */
static int compare_rates(const void *left, const void *right)
{
    const struct topic_rate *a = (const struct topic_rate *)left;
    const struct topic_rate *b = (const struct topic_rate *)right;
    const uint64_t keys[][2] = { { a->instance.value, b->instance.value },
        { a->topic.value, b->topic.value }, { a->kind, b->kind },
        { a->group.value, b->group.value } };

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        if (keys[i][0] != keys[i][1])
            return keys[i][0] < keys[i][1] ? -1 : 1;
    }
    return 0;
}

/* Counts the rates of the instances that were pressed for long enough. `out` may be NULL. */
static uint32_t read_rates(const struct grower *grower, struct rate *out)
{
    struct topic_rate told;
    uint32_t count = 0;

    for (const struct report *report = grower->reports; report != NULL;
        report = (const struct report *)report->hh.next) {
        struct reader in = { report->told.rates };

        while (count < RATES_MAX && topic_rates_next(&in, &told)) {
            const struct pressed *pressed = pressed_find(grower, told.instance);

            if (pressed == NULL || grower->round + 1 < pressed->first_round + PRESSED_ROUNDS)
                continue;
            if (out != NULL)
                out[count] =
                    (struct rate){ told, told.units * UINT64_C(1000000) / report->told.period_ms,
                        told.kibibytes * UINT64_C(1000000) / report->told.period_ms };
            count++;
        }
    }
    return count;
}

/* Sorts the rates, and adds up those of different nodes. Returns how many are left. */
static uint32_t merge_rates(struct rate *rates, uint32_t count)
{
    struct rate *sum = rates;

    ASSERT(count > 0);
    qsort(rates, count, sizeof(*rates), compare_rates);
    for (uint32_t i = 1; i < count; i++) {
        if (compare_rates(sum, &rates[i]) != 0) {
            *++sum = rates[i];
            continue;
        }
        sum->units = u64_min(sum->units + rates[i].units, GROWTH_RATE_MAX);
        sum->kibibytes = u64_min(sum->kibibytes + rates[i].kibibytes, GROWTH_RATE_MAX);
    }
    return (uint32_t)(sum - rates) + 1;
}

/* Retries, dead letters and deleted topics have no row, and are left out. */
static void add_rate(
    struct store *store, struct arena *arena, const struct rate *rate, struct growth_facts *facts)
{
    struct growth_topic *topic = &facts->topics[u32_max(facts->topic_count, 1) - 1];
    struct meta_row row;

    if (facts->topic_count == 0 || topic->row.id.value != rate->told.topic.value) {
        if (rate->told.kind == TOPIC_RATE_DELIVERED ||
            store_get(store, arena, META_TABLE_TOPIC, rate->told.topic.value, 0, &row) !=
                STATUS_OK ||
            row.topic.instance.value != facts->instance.id.value)
            return;
        topic = &facts->topics[facts->topic_count++];
        *topic = (struct growth_topic){ .row = row.topic };
    }
    if (rate->told.kind != TOPIC_RATE_DELIVERED) {
        topic->units[rate->told.kind] = rate->units;
        topic->kibibytes[rate->told.kind] = rate->kibibytes;
    } else if (BUG(facts, backlog_causes_growth)) {
        topic->delivered_units += rate->units;
    } else {
        growth_topic_add_group(topic, rate->units);
    }
}

/* The instance could have the nodes that the other instances do not fill. */
static MUST_USE enum status add_shards(struct grower *grower, struct growth_facts *facts)
{
    const struct forecast *forecast = space_forecast(grower->space);
    struct store *store = grower->reconcile->store;
    uint64_t other_tps = grower->reconcile->load_tps;
    uint32_t node_count = scaler_node_limit(grower->scaler);
    struct meta_row row;

    for (uint32_t i = 0; i < facts->instance.shard_count; i++) {
        TRY(store_instance_shard(store, store_scratch(store), facts->instance.id, i, &row));
        facts->shard_tps[i] = loads_of(&grower->reconcile->loads, row.shard.id);
        facts->is_hot[i] = loads_is_hot(&grower->reconcile->loads, row.shard.id) ||
                           saturates(grower, &row.shard, SATURATED_ROUNDS);
        other_tps -= u64_min(facts->shard_tps[i], other_tps);
        for (uint32_t k = 0; k < forecast->alarm_count; k++)
            facts->is_outgrown[i] |=
                forecast->alarms[k].is_outgrown && forecast->alarms[k].id == row.shard.id.value;
    }
    facts->node_count = node_count - (uint32_t)u64_min(other_tps / facts->node_tps, node_count);
    return STATUS_OK;
}

/* ---- rounds ---------------------------------------------------------------------------------- */

/* A step that is left out or refused is decided again in the next round. */
static void submit(const struct growth_step *step, void *context)
{
    struct grower *grower = (struct grower *)context;
    struct propose *propose = grower->reconcile->propose;

    if (grower->command_count >= GROWTH_STEPS_MAX || grower->reconcile->is_disk_low ||
        grower->reconcile->is_disk_full)
        return;
    struct propose_command *op = (struct propose_command *)propose_create(
        propose, sizeof(*op), &grower->command_count, NULL, NULL);
    op->command = (struct meta_command){ .type = META_TOPIC_GROW,
        .position = step->topic->queue_count,
        .epoch = step->shard_count,
        .shards = step->loads,
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .id = step->topic->id, .queue_count = step->queue_count } } };
    propose_submit(propose, NULL, op);
}

/* Precondition: the rates are merged, and belong to one instance. */
static void plan_instance(
    struct grower *grower, struct arena *arena, const struct rate *rates, uint32_t count)
{
    struct store *store = grower->reconcile->store;
    uint32_t topic_count = 1, alarm_count = grower->alarms.count;
    struct meta_row row;

    if (store_get(store, arena, META_TABLE_INSTANCE, rates->told.instance.value, 0, &row) !=
        STATUS_OK)
        return;
    for (uint32_t i = 1; i < count; i++)
        topic_count += rates[i].told.topic.value != rates[i - 1].told.topic.value;
    struct growth_facts facts = { .instance = row.instance,
        .topics = (struct growth_topic *)mem_alloc(
            grower->env->mem, topic_count * sizeof(struct growth_topic)),
        .node_tps = reconcile_node_tps(grower->reconcile),
        .max_shards = (uint32_t)grower->config->max_shards,
        .cluster_shards = (uint32_t)grower->config->cluster_shards,
        .other_shard_count = grower->shard_count - row.instance.shard_count,
        .time_ms = cluster_clock_ms(&grower->reconcile->propose->clock),
        .bug = grower->env->bug };
    for (uint32_t i = 0; i < count; i++)
        add_rate(store, arena, &rates[i], &facts);
    if (add_shards(grower, &facts) == STATUS_OK)
        grower->shard_count =
            facts.other_shard_count + growth_plan(&facts, submit, grower, &grower->alarms);
    const struct pressed *pressed = pressed_find(grower, facts.instance.id);
    ASSERT(pressed != NULL);
    if (grower->round + 1 < pressed->first_round + ALARM_ROUNDS &&
        memchr(facts.is_hot, true, sizeof(facts.is_hot)) == NULL)
        grower->alarms.count = alarm_count;
    mem_free(grower->env->mem, facts.topics);
}

static void plan_all(struct grower *grower)
{
    uint32_t count = read_rates(grower, NULL);
    struct arena arena;

    if (count == 0)
        return;
    struct rate *rates = (struct rate *)mem_alloc(grower->env->mem, count * sizeof(*rates));
    count = merge_rates(rates, read_rates(grower, rates));
    arena_init(&arena, grower->env->mem, ARENA_BYTES);
    for (uint32_t first = 0, end = 1; end <= count; end++) {
        if (end < count && rates[end].told.instance.value == rates[first].told.instance.value)
            continue;
        plan_instance(grower, &arena, &rates[first], end - first);
        arena_reset(&arena);
        first = end;
    }
    arena_deinit(&arena);
    mem_free(grower->env->mem, rates);
}

static void on_timer(struct env_timer *timer)
{
    struct grower *grower = CONTAINER_OF(timer, struct grower, timer);

    env_timer_after_ms(grower->env, &grower->timer, TOPIC_RATES_PERIOD_MS, on_timer);
    if (!leads(grower) || grower->command_count > 0)
        return;
    grower->round++;
    grower->alarms.count = 0;
    bool is_known = grower->reports != NULL && find_pressed(grower) == STATUS_OK;
    expire(grower, env_now_ms(grower->env), grower->round);
    if (is_known && grower->pressed != NULL &&
        cluster_clock_is_known(&grower->reconcile->propose->clock))
        plan_all(grower);
}

const struct growth_alarms *grower_alarms(struct grower *grower)
{
    (void)leads(grower);
    return &grower->alarms;
}

struct grower *grower_create(struct reconcile *reconcile, struct scaler *scaler,
    struct space *space, const struct meta_config *config)
{
    struct grower *grower = (struct grower *)mem_alloc(reconcile->env->mem, sizeof(*grower));

    *grower = (struct grower){ .env = reconcile->env,
        .reconcile = reconcile,
        .scaler = scaler,
        .space = space,
        .config = config };
    env_timer_after_ms(grower->env, &grower->timer, TOPIC_RATES_PERIOD_MS, on_timer);
    return grower;
}

void grower_stop(struct grower *grower)
{
    env_timer_stop(grower->env, &grower->timer);
}

void grower_destroy(struct grower *grower)
{
    ASSERT(grower->command_count == 0);
    expire(grower, UINT64_MAX, UINT64_MAX);
    mem_free(grower->env->mem, grower);
}
