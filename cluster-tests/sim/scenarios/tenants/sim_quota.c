/* See sim_quota.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_quota.h"

#include "cluster-tests/sim/scenarios/messages/sim_filter.h"

#define MS            1000000ull
#define UNIT_BYTES    16u
#define CHANGE_MS_MAX 12000u /* between two changes of the specification */
#define COMMAND_MS    2000u
#define TOLD_MS       200u
#define HIGHEST_TIMES 3u /* no threshold is more than so many times the usual one */

static uint32_t percent_between(struct sim_quota *quota, uint64_t of, uint32_t low, uint32_t high)
{
    return (uint32_t)u64_max(of * prng_between(&quota->prng, low, high) / 100, 2);
}

/* One send of five is a batch, and a body is half of the largest on average. */
static uint32_t offered_tps(const struct sim_options *options)
{
    uint64_t batch_tenths = 10 + (options->batch - 1);
    uint64_t units = options->body_bytes / 2 / UNIT_BYTES + 1;

    return (uint32_t)(options->producers * batch_tenths * units * 100 / options->think_ms + 1);
}

void sim_quota_open(struct sim_quota *quota, struct sim_world *world)
{
    if (world->options.quota == 0)
        return;
    quota->world = world;
    world->options.retention_s = 0; /* its story wants every send admitted */
    prng_init(&quota->prng, world->options.seed ^ 0x9007a5u);
    quota->offered_tps = offered_tps(&world->options);
    /* Each group receives all that was sent: either side may be the short one. */
    quota->ratio = 100000 / (100 + percent_between(quota, 100 * world->options.groups, 70, 150));
    quota->usual_tps = percent_between(quota, quota->offered_tps, 30, 130) * 1000 / quota->ratio;
    quota->policy = prng_chance(&quota->prng, 500) ? CAPACITY_STANDARD : CAPACITY_INSTANT;
    uint64_t speed = quota->policy == CAPACITY_STANDARD ? prng_between(&quota->prng, 40, 200)
                                                        : prng_between(&quota->prng, 1, 5);
    for (uint32_t i = 1; i <= world->options.meta; i++) {
        struct sim_node *node = sim_world_node(world, SIM_META, i);

        sim_world_stop(node, false);
        node->meta_config.unit_bytes = UNIT_BYTES;
        node->meta_config.cumulative_lossless = quota->usual_tps;
        node->meta_config.cumulative_step = quota->usual_tps / 2;
        node->meta_config.shared_maximum = (uint64_t)HIGHEST_TIMES * quota->usual_tps;
        node->meta_config.elastic_speed = speed;
        sim_world_start(node);
    }
    sim_quota_check_init(&quota->check, world);
    sim_threshold_open(&quota->threshold, &quota->check);
}

void sim_quota_close(struct sim_quota *quota)
{
    if (quota->world == NULL)
        return;
    quota->is_changing = false;
    env_timer_stop(quota->world->operator_env, &quota->timer);
    sim_threshold_close(&quota->threshold);
    sim_quota_check_deinit(&quota->check);
}

/* ---- the operator ---------------------------------------------------------------------------- */

static struct meta_row instance_row(struct capacity capacity)
{
    return (struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"), .capacity = capacity } };
}

static struct meta_row draw_specification(struct sim_quota *quota)
{
    uint32_t lossless = percent_between(quota, quota->usual_tps, 60, 160);
    struct capacity wanted = {
        .policy = quota->policy, .ratio = quota->ratio, .max_tps = CAPACITY_TPS_NONE
    };

    wanted.mode = (uint8_t)prng_between(&quota->prng, CAPACITY_CUMULATIVE, CAPACITY_DEDICATED);
    if (wanted.mode == CAPACITY_RESERVED)
        wanted.reserved = u32_max(lossless / 3, 1);
    if (wanted.mode == CAPACITY_DEDICATED)
        wanted.reserved = lossless * 2 / 3;
    if (prng_chance(&quota->prng, 300))
        wanted.max_tps = percent_between(quota, lossless, 100, 150);
    if (prng_chance(&quota->prng, 100))
        wanted.policy = quota->policy == CAPACITY_STANDARD ? CAPACITY_INSTANT : CAPACITY_STANDARD;
    return instance_row(wanted);
}

static void on_timer(struct env_timer *timer);

static void change_later(struct sim_quota *quota)
{
    if (quota->is_changing)
        env_timer_after_ms(quota->world->operator_env, &quota->timer,
            prng_between(&quota->prng, 1, CHANGE_MS_MAX), on_timer);
}

/* Whatever became of it, the rows tell. */
static void on_changed(struct meta_client_call *call)
{
    change_later((struct sim_quota *)call->context);
}

static void on_timer(struct env_timer *timer)
{
    struct sim_quota *quota = CONTAINER_OF(timer, struct sim_quota, timer);

    quota->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_INSTANCE_UPDATE, .row = draw_specification(quota) },
        .deadline_ns = env_now_ns(quota->world->operator_env) + COMMAND_MS * MS,
        .done = on_changed,
        .context = quota };
    meta_client_call(quota->threshold.meta, &quota->call);
}

static bool set_caps(struct sim_quota *quota, struct sim_operator *op)
{
    const struct sim_options *options = &quota->world->options;
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .instance = op->instance,
            .name = BYTES_LITERAL("t0"),
            .max_send_tps =
                percent_between(quota, quota->offered_tps / options->topics, 40, 150) } };
    const struct meta_row group = { .table = META_TABLE_GROUP,
        .group = { .instance = op->instance,
            .name = BYTES_LITERAL("g0"),
            .max_attempts = (uint32_t)options->attempts, /* an update replaces the row */
            .retry = META_RETRY_FIXED,
            .retry_fixed_ms = 2000,
            .max_renew_ms = 900000,
            .max_receive_tps = percent_between(quota, quota->offered_tps, 70, 130) } };

    return (!prng_chance(&quota->prng, 400) ||
               sim_operator_command(op, &topic, META_TOPIC_UPDATE) == STATUS_OK) &&
           (!prng_chance(&quota->prng, options->filters == SIM_FILTERS_PRIORITY ? 800 : 400) ||
               sim_operator_command(op, &group, META_GROUP_UPDATE) == STATUS_OK);
}

const char *sim_quota_begin(struct sim_quota *quota, struct sim_operator *op)
{
    if (quota->world == NULL)
        return NULL;
    const struct meta_row row = draw_specification(quota);
    if (sim_operator_command(op, &row, META_INSTANCE_UPDATE) != STATUS_OK || !set_caps(quota, op))
        return op->text;
    sim_world_run_until(quota->world, env_sim_now_ns(quota->world->sim) + TOLD_MS * MS);
    quota->begun_us = sim_quota_check_now_us(&quota->check);
    quota->is_changing = true;
    change_later(quota);
    return NULL;
}

const char *sim_quota_end(struct sim_quota *quota, struct sim_operator *op)
{
    if (quota->world == NULL)
        return NULL;
    const struct meta_row row = instance_row((struct capacity){ .mode = CAPACITY_RESERVED,
        .reserved = quota->usual_tps,
        .ratio = CAPACITY_RATIO_MIN,
        .max_tps = CAPACITY_TPS_NONE });

    quota->is_changing = false;
    env_timer_stop(quota->world->operator_env, &quota->timer);
    return sim_operator_command(op, &row, META_INSTANCE_UPDATE) == STATUS_OK ? NULL : op->text;
}

/* ---- the judgement --------------------------------------------------------------------------- */

/* Whom a fault keeps from the leader. Any voter may have been the leader. Who dies is on record
 * already, whatever killed it. */
static void note_fault(struct sim_quota *quota, const struct sim_op *op)
{
    const struct sim_world *world = quota->world;
    uint32_t voters = (1u << world->options.meta) - 1;
    bool is_link = op->others != 0;
    uint64_t from_us = quota->begun_us + op->at_us;
    uint64_t until_us = quota->begun_us + u64_min(op->until_us, world->options.seconds * 1000000);

    if (op->fault == SIM_FAULT_RESET)
        until_us = from_us;
    if (!is_link && op->fault != SIM_FAULT_PAUSE && op->fault != SIM_FAULT_SLOW)
        return;
    if ((op->nodes & voters) != 0 && (!is_link || (op->others & voters) != 0))
        sim_quota_check_trouble(&quota->check, SIM_QUOTA_LEADER, from_us, until_us);
    for (uint32_t i = 0; i < world->count; i++) {
        uint32_t far = (op->nodes >> i & 1) != 0    ? op->others
                       : (op->others >> i & 1) != 0 ? op->nodes
                                                    : 0;
        bool is_paused = op->fault == SIM_FAULT_PAUSE && (op->nodes >> i & 1) != 0;

        if (world->nodes[i].role == SIM_COMPUTE && (is_paused || (far & voters) != 0))
            sim_quota_check_trouble(&quota->check, i, from_us, until_us);
    }
}

void sim_quota_paused(struct sim_quota *quota, const struct sim_node *node, uint64_t ms)
{
    if (quota->world == NULL)
        return;
    uint64_t now_us = sim_quota_check_now_us(&quota->check);
    sim_quota_check_trouble(
        &quota->check, (uint32_t)(node - quota->world->nodes), now_us, now_us + ms * 1000);
}

const char *sim_quota_judge(struct sim_quota *quota, const struct sim_nemesis *nemesis,
    const struct sim_clients *clients, struct sim_quota_figures *out)
{
    if (quota->world == NULL)
        return NULL;
    for (uint32_t i = 0; i < nemesis->count; i++) {
        if (nemesis->ops[i].is_begun)
            note_fault(quota, &nemesis->ops[i]);
    }
    bool is_kept = sim_quota_check_judge(&quota->check);
    *out = quota->check.figures;
    if (!is_kept)
        return quota->check.why;
    if (clients->receives_throttled > 0)
        return "C16: a receive failed with 42900";
    if (clients->sends_throttled > out->refusals)
        return "C16: more sends failed with 42900 than quotas refused";
    return NULL;
}

void sim_quota_add(struct sim_quota_figures *sum, const struct sim_quota_figures *figures)
{
    sum->windows += figures->windows;
    sum->windows_full += figures->windows_full;
    sum->windows_raised += figures->windows_raised;
    sum->windows_excused += figures->windows_excused;
    sum->refusals += figures->refusals;
    sum->refusals_calm += figures->refusals_calm;
    sum->refusals_excused += figures->refusals_excused;
    sum->loans += figures->loans;
    sum->loans_judged += figures->loans_judged;
    sum->changes += figures->changes;
    sum->changes_unseen += figures->changes_unseen;
}

void sim_quota_print(const struct sim_quota_figures *figures, FILE *out)
{
    if (figures->windows == 0)
        return;
    (void)fprintf(out,
        "quotas: %llu windows (%llu above 80 %%, %llu with a raised bound, %llu needed it), %llu "
        "refusals (%llu far from any fault, %llu needed one as excuse), %llu loans (%llu seen to "
        "be "
        "repaid), %llu changes of thresholds (%llu without their row)\n",
        (unsigned long long)figures->windows, (unsigned long long)figures->windows_full,
        (unsigned long long)figures->windows_raised, (unsigned long long)figures->windows_excused,
        (unsigned long long)figures->refusals, (unsigned long long)figures->refusals_calm,
        (unsigned long long)figures->refusals_excused, (unsigned long long)figures->loans,
        (unsigned long long)figures->loans_judged, (unsigned long long)figures->changes,
        (unsigned long long)figures->changes_unseen);
}
