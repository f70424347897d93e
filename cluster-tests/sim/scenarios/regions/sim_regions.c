/* The course of a run with two regions, and the mirror's faults. See sim_regions.h. */
#include <inttypes.h>
#include <stdarg.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_run.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"

#define US_PER_MS     UINT64_C(1000)
#define NS_PER_US     UINT64_C(1000)
#define SLICE_MS      50u   /* how soon a program that has exited is noticed */
#define FIRST_COPY_MS 1500u /* the mirror runs so long before the faults begin */
#define OPERATOR_MS   3000u /* between two rounds of the standby's operator */
#define COMPARE_MS    2000u
#define CALM_MS_MAX   90000u /* the longest wait of the product is a minute */
#define STEP_MS_MAX   300000u
#define RESTART_WAITS 120u /* a new mirror has ended its first rounds after so many */
#define DAY_MS        86400000u

/* ---- the ledger ------------------------------------------------------------------------------ */

void sim_regions_fail(struct sim_regions *regions, const char *format, ...)
{
    va_list values;

    if (regions->exit != SIM_PASSED)
        return;
    regions->exit = SIM_WRONG;
    va_start(values, format);
    (void)vsnprintf(regions->why, sizeof(regions->why), format, values);
    va_end(values);
    sim_world_say(regions->worlds[SIM_SOURCE], "FAILED: %s", regions->why);
}

static void stall(struct sim_regions *regions, const char *what, const char *detail)
{
    if (regions->exit != SIM_PASSED)
        return;
    sim_regions_fail(regions, "%s%s", what, detail);
    regions->exit = SIM_NO_LIVENESS;
}

struct sim_regions_name sim_regions_name(char letter, uint32_t number)
{
    struct sim_regions_name name;

    (void)text_format(name.text, sizeof(name.text), "%c%u", letter, number);
    return name;
}

struct sim_regions_name sim_regions_id(uint32_t value)
{
    struct sim_regions_name id;

    (void)text_format(id.text, sizeof(id.text), SIM_ID_FORMAT, 0u, value + 1ull);
    return id;
}

bool sim_regions_value(struct sim_regions *regions, struct bytes id, uint32_t *out)
{
    uint64_t value = sim_client_value_of(id, BYTES_NONE) - 1;

    if (value >= regions->sent_count ||
        !bytes_equal_text(id, sim_regions_id((uint32_t)value).text)) {
        sim_regions_fail(
            regions, "the message \"%.*s\" was delivered, but never sent", ADMIN_TEXT(id));
        return false;
    }
    *out = (uint32_t)value;
    return true;
}

enum sim_verdict sim_regions_deliver(struct sim_actor *consumer, struct bytes body)
{
    struct sim_regions *regions = consumer->regions;
    bool may_fail = regions->side == SIM_SOURCE && sim_regions_has(regions, SIM_REGIONS_RETRY);
    uint64_t lot = may_fail ? prng_below(&consumer->prng, 100) : 0;
    enum sim_verdict verdict = lot < 70   ? SIM_VERDICT_DONE
                               : lot < 88 ? SIM_VERDICT_RETRY
                                          : SIM_VERDICT_DEAD;
    static const char *const words[] = { "consumes", "retries", "gives up" };
    uint32_t value;

    if (!sim_regions_value(regions, body, &value))
        return SIM_VERDICT_DONE;
    struct sim_fate *fate = &regions->sent[value].fates[consumer->group];

    sim_world_say(
        regions->worlds[SIM_SOURCE], "g%u %s message %u", consumer->group, words[verdict], value);
    if (regions->side == SIM_STANDBY)
        fate->is_got = true;
    else if (verdict == SIM_VERDICT_DONE)
        fate->consumed_ms = sim_regions_now_ms(regions);
    else
        fate->has_failed = true;
    regions->figures.kinds[SIM_REGIONS_RETRY] += verdict != SIM_VERDICT_DONE;
    return verdict;
}

/* ---- programs -------------------------------------------------------------------------------- */

void sim_regions_start(struct sim_actor *actor, void (*body)(struct sim_program *program))
{
    actor->metas[SIM_SOURCE] = actor->metas[SIM_STANDBY] = NULL;
    sim_program_start(&actor->program, body);
}

static void run_us(struct sim_regions *regions, uint64_t us)
{
    struct sim_world *world = regions->worlds[SIM_SOURCE];

    sim_world_run_until(world, env_sim_now_ns(world->sim) + us * NS_PER_US);
}

/* A mirror that has ended is started again, as a service is. */
static void supervise(struct sim_regions *regions)
{
    uint64_t now_ms = sim_regions_now_ms(regions);

    if (!sim_program_runs(&regions->mirror.program) && now_ms >= regions->mirror_start_ms) {
        sim_world_say(regions->worlds[SIM_SOURCE], "the mirror starts");
        sim_regions_start(&regions->mirror, sim_regions_mirror);
        regions->mirror_start_ms = now_ms + 500;
    }
    if (sim_program_runs(&regions->operator_.program) || now_ms < regions->operator_start_ms)
        return;
    sim_regions_start(&regions->operator_, sim_regions_operate);
    regions->operator_start_ms = now_ms + prng_between(&regions->prng, 1, 2 * OPERATOR_MS);
}

static void run_ms(struct sim_regions *regions, uint64_t ms)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += SLICE_MS) {
        supervise(regions);
        run_us(regions, SLICE_MS * US_PER_MS);
    }
}

static void await(struct sim_regions *regions, const struct sim_actor *actor)
{
    for (uint64_t ms = 0; sim_program_runs(&actor->program) && regions->exit == SIM_PASSED;
        ms += SLICE_MS) {
        if (ms >= STEP_MS_MAX)
            stall(regions, "a program has not ended after the heal: ", actor->program.name);
        run_ms(regions, SLICE_MS);
        /* A node that starts after the heal finds only now that its disk is lost. */
        for (unsigned side = regions->side; side < SIM_SIDE_COUNT; side++)
            sim_operator_replace(regions->ops[side]);
    }
}

/* Runs one more program of the standby's operator, whose rounds have ended, to its end. */
static void operate(struct sim_regions *regions, void (*body)(struct sim_program *program))
{
    ASSERT(regions->operator_start_ms == UINT64_MAX);
    await(regions, &regions->operator_);
    if (regions->exit != SIM_PASSED)
        return;
    sim_regions_start(&regions->operator_, body);
    await(regions, &regions->operator_);
}

/* ---- the mirror's faults --------------------------------------------------------------------- */

static void cut_end(struct sim_regions *regions)
{
    for (unsigned side = 0; side < SIM_SIDE_COUNT; side++) {
        for (uint32_t i = 0; i < regions->worlds[side]->count; i++) {
            struct env_sim_node *node = regions->worlds[side]->nodes[i].machine;

            env_sim_cut(regions->mirror.program.machine, node, false);
            env_sim_cut(node, regions->mirror.program.machine, false);
        }
    }
    regions->cut_end_us = 0;
}

/* A cut of the answers alone leaves the mirror unsure of what it has done. */
static void cut_begin(struct sim_regions *regions, uint64_t until_us)
{
    struct prng *prng = &regions->prng;
    struct sim_world *world = regions->worlds[prng_below(prng, SIM_SIDE_COUNT)];
    uint64_t nodes = prng_chance(prng, 500) ? UINT64_MAX : prng_next(prng);
    bool has_requests = prng_chance(prng, 300);

    for (uint32_t i = 0; i < world->count; i++) {
        if ((nodes >> i & 1) == 0)
            continue;
        sim_world_say(world, "the mirror is cut from %s", world->nodes[i].name);
        env_sim_cut(regions->mirror.program.machine, world->nodes[i].machine, !has_requests);
        env_sim_cut(world->nodes[i].machine, regions->mirror.program.machine, true);
    }
    regions->cut_end_us = until_us;
    regions->figures.kinds[SIM_REGIONS_CUT]++;
}

/* Most of the time a mirror sleeps. So half of the kills wait until it is in the middle of its
 * work. */
static void mirror_hit(struct sim_regions *regions, uint64_t pause_ms)
{
    struct sim_program *mirror = &regions->mirror.program;
    uint64_t lot = prng_below(&regions->prng, 10);

    sim_world_say(mirror->world, "the mirror is %s for %" PRIu64 " ms",
        lot < 2 ? "paused" : "killed", pause_ms);
    regions->figures.kinds[SIM_REGIONS_KILL]++;
    if (lot < 2) {
        env_sim_node_pause(
            mirror->machine, env_sim_now_ns(mirror->world->sim) + pause_ms * US_PER_MS * NS_PER_US);
        return;
    }
    regions->mirror_start_ms = sim_regions_now_ms(regions) + pause_ms;
    if (lot < 6)
        sim_program_kill(mirror);
    else
        mirror->waits_left = (uint32_t)prng_between(&regions->prng, 1, 20);
}

/* Does what is due. Returns when the next thing is. */
static uint64_t mirror_faults_step(struct sim_regions *regions, uint64_t now_us)
{
    struct prng *prng = &regions->prng;
    uint64_t span_ms = regions->worlds[SIM_SOURCE]->options.seconds * 1000;

    if (regions->cut_end_us != 0 && now_us >= regions->cut_end_us) {
        sim_world_say(regions->worlds[SIM_SOURCE], "the mirror's cut ends");
        cut_end(regions);
    }
    if (now_us >= regions->fault_us) {
        uint64_t pause_ms = prng_between(prng, 1, prng_chance(prng, 200) ? span_ms + 1 : 2000);
        bool is_cut = prng_chance(prng, 500);

        if (is_cut && sim_regions_has(regions, SIM_REGIONS_CUT) && regions->cut_end_us == 0)
            cut_begin(regions, now_us + pause_ms * US_PER_MS);
        if (!is_cut && sim_regions_has(regions, SIM_REGIONS_KILL) &&
            sim_program_runs(&regions->mirror.program))
            mirror_hit(regions, pause_ms);
        regions->fault_us = now_us + prng_between(prng, 1, 12000 * US_PER_MS);
    }
    return u64_min(regions->fault_us, regions->cut_end_us != 0 ? regions->cut_end_us : UINT64_MAX);
}

/* ---- the course of a run --------------------------------------------------------------------- */

static void set_up(struct sim_regions *regions)
{
    const struct sim_options *options = &regions->standby.options;
    const struct meta_row instance = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"),
            .shard_count = (uint32_t)options->shards,
            .replicas = (uint8_t)options->replicas,
            .ack_quorum = (uint8_t)options->quorum,
            .retention_ms = DAY_MS } };

    sim_regions_start(&regions->admin, sim_regions_prepare);
    run_ms(regions, 1500); /* a shard is given to a node that lives */
    if (sim_operator_command(&regions->standby_op, &instance, META_INSTANCE_CREATE) != STATUS_OK)
        stall(regions, "the standby did not come up: ", regions->standby_op.text);
    sim_watch_begin(&regions->standby_watch, &regions->standby_op, &regions->standby_nemesis);
    await(regions, &regions->admin);
    regions->mirror_start_ms = 0;
    run_ms(regions, FIRST_COPY_MS);
}

static void endure(struct sim_regions *regions)
{
    uint64_t span_us = regions->standby.options.seconds * 1000 * US_PER_MS;

    if (regions->ending == SIM_ENDING_LOST)
        span_us = prng_between(&regions->prng, span_us / 2, span_us);
    if (regions->ending == SIM_ENDING_PARTIAL)
        regions->switch_ms =
            sim_regions_now_ms(regions) + prng_between(&regions->prng, 0, span_us / 2 / US_PER_MS);
    regions->operator_start_ms = 0;
    regions->fault_us = prng_between(&regions->prng, 1, span_us / 2 + 1);
    sim_regions_start(&regions->admin, sim_regions_administer);
    sim_regions_start(&regions->producer, sim_regions_produce);
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
        sim_regions_start(&regions->consumers[i], sim_regions_consume);
    for (uint64_t now_us = 0; now_us < span_us && regions->exit == SIM_PASSED;) {
        uint64_t next_us = u64_min(span_us, now_us + SLICE_MS * US_PER_MS);

        next_us = u64_min(next_us, mirror_faults_step(regions, now_us));
        for (unsigned side = 0; side < SIM_SIDE_COUNT; side++)
            next_us = u64_min(next_us, sim_nemesis_step(regions->nemeses[side], now_us));
        supervise(regions);
        run_us(regions, next_us - now_us);
        now_us = next_us;
    }
    regions->operator_start_ms = UINT64_MAX;
}

static void heal(struct sim_regions *regions, enum sim_side side)
{
    sim_nemesis_heal(regions->nemeses[side]);
    sim_operator_replace(regions->ops[side]);
    const char *why = sim_drain_end(&regions->nemeses[side]->drain);

    if (why != NULL)
        stall(regions, why, "");
}

/* A mirror that runs is not restarted, because it has to continue by itself. */
static void calm(struct sim_regions *regions)
{
    regions->is_calm = true;
    regions->mirror_start_ms = 0;
    regions->mirror.program.waits_left = 0;
    env_sim_node_pause(regions->mirror.program.machine, 0);
    cut_end(regions);
    sim_nemesis_heal(regions->nemeses[SIM_STANDBY]);
    heal(regions, SIM_SOURCE);
    heal(regions, SIM_STANDBY);
    await(regions, &regions->admin);
    await(regions, &regions->producer);
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
        await(regions, &regions->consumers[i]);
    regions->quiet_ms = sim_regions_now_ms(regions);
    sim_world_say(regions->worlds[SIM_SOURCE], "the calm begins");
    do {
        operate(regions, sim_regions_operate);
        run_ms(regions, COMPARE_MS);
        operate(regions, sim_regions_compare);
        if (regions->difference[0] != 0 &&
            sim_regions_now_ms(regions) > regions->quiet_ms + CALM_MS_MAX)
            stall(regions, "after the calm, ", regions->difference);
    } while (regions->difference[0] != 0 && regions->exit == SIM_PASSED);
    regions->figures.compared_count = regions->exit == SIM_PASSED;
    regions->figures.partial_count = regions->exit == SIM_PASSED && regions->local.is_done;
}

/* The mirror returns to a backlog, and dies in its first rounds. Its lanes are far apart only then,
 * which a loss at a drawn time nearly never meets. */
static void restart_briefly(struct sim_regions *regions)
{
    struct sim_program *mirror = &regions->mirror.program;

    cut_end(regions);
    sim_program_kill(mirror);
    regions->mirror_start_ms = UINT64_MAX;
    run_ms(regions, prng_between(&regions->prng, 2000, 6000));
    sim_world_say(mirror->world, "the mirror starts for the last time");
    sim_regions_start(&regions->mirror, sim_regions_mirror);
    mirror->waits_left = (uint32_t)prng_between(&regions->prng, 1, RESTART_WAITS);
    await(regions, &regions->mirror);
}

static void source_lose(struct sim_regions *regions)
{
    struct sim_world *source = regions->worlds[SIM_SOURCE];

    sim_world_say(source, "the source is lost");
    for (uint32_t i = 0; i < source->count; i++) {
        source->nodes[i].is_held = true;
        sim_world_stop(&source->nodes[i], true);
    }
    sim_program_kill(&regions->admin.program);
    sim_program_kill(&regions->producer.program);
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
        sim_program_kill(&regions->consumers[i].program);
    regions->side = SIM_STANDBY;
    regions->is_calm = false;
}

/* The report has to be true also if the standby's nodes have forgotten what they had in memory. */
static void fail_over(struct sim_regions *regions)
{
    source_lose(regions);
    run_ms(regions, prng_chance(&regions->prng, 500) ? prng_below(&regions->prng, 4000) : 0);
    sim_program_kill(&regions->mirror.program);
    regions->mirror_start_ms = UINT64_MAX;
    cut_end(regions);
    if (regions->standby.options.faults != 0 && prng_chance(&regions->prng, 300)) {
        sim_world_say(&regions->standby, "all nodes of the standby restart");
        for (uint32_t i = 0; i < regions->standby.count; i++)
            sim_world_stop(&regions->standby.nodes[i], false);
    }
    heal(regions, SIM_STANDBY);
    operate(regions, sim_regions_fail_over);
}

void sim_regions_run(struct sim_regions *regions)
{
    set_up(regions);
    if (regions->exit == SIM_PASSED)
        endure(regions);
    if (regions->exit == SIM_PASSED && regions->ending == SIM_ENDING_RESTART)
        restart_briefly(regions);
    else if (regions->exit == SIM_PASSED && regions->ending != SIM_ENDING_LOST)
        calm(regions);
    if (regions->exit == SIM_PASSED)
        fail_over(regions);
}

/* ---- creating and ending --------------------------------------------------------------------- */

void sim_regions_draw(struct sim_options *options)
{
    options->topics = options->groups = options->producers = 0; /* the run has its own */
    options->retention_s = options->sleep_ms = options->secrets = 0;
    /* Idle nodes and TLS take most of the time of a run, so most runs have small clusters. */
    if (options->seed % 8 != 0)
        options->tls = 0;
    if (options->seed % 4 != 0) {
        options->meta = 1;
        options->storage = 3;
        options->compute = 2;
        options->stays_full = u64_min(options->stays_full, 1);
        options->clocks = u64_min(options->clocks, 2); /* fewer than half of the nodes */
    }
}

void sim_regions_configure(const struct sim_options *options, struct meta_config *config)
{
    if (options->mirror != 2)
        return;
    config->max_shards = sim_regions_max_shards(options);
    config->growth_wait_ms = options->seed % 3 * 1500; /* with 0, sends overtake the mirror */
}

static void choices_draw(struct sim_regions *regions, struct sim_options *standby)
{
    const struct sim_options *source = &regions->worlds[SIM_SOURCE]->options;
    struct prng *prng = &regions->prng;
    uint64_t ending = prng_below(prng, 10), shard_count = prng_between(prng, 1, 4);

    for (unsigned kind = 0; kind < SIM_REGIONS_KIND_COUNT; kind++)
        regions->kinds |= (uint64_t)prng_chance(prng, 750) << kind;
    if (source->mirror_with != 0)
        regions->kinds = source->mirror_with;
    regions->ending = source->mirror_end != 0 ? (enum sim_ending)source->mirror_end
                      : ending < 5            ? SIM_ENDING_LOST
                      : ending < 8            ? SIM_ENDING_CALM
                                              : SIM_ENDING_PARTIAL;
    if (!sim_regions_has(regions, SIM_REGIONS_FEW_SHARDS))
        shard_count = u64_max(shard_count, source->shards);
    *standby = *source;
    standby->seed = prng_next(prng);
    standby->shards = source->mirror_shards != 0 ? source->mirror_shards : shard_count;
    regions->figures.kinds[SIM_REGIONS_FEW_SHARDS] = standby->shards < source->shards;
    sim_world_say(regions->worlds[SIM_SOURCE],
        "--mirror_with=%" PRIu64 " --mirror_end=%u --mirror_shards=%" PRIu64, regions->kinds,
        regions->ending, standby->shards);
}

static void actor_init(struct sim_regions *regions, struct sim_actor *actor, const char *name)
{
    actor->regions = regions;
    prng_init(&actor->prng, prng_next(&regions->prng));
    sim_program_init(&actor->program, regions->worlds[SIM_SOURCE], name);
}

struct sim_regions *sim_regions_create(
    struct sim_operator *op, struct sim_nemesis *nemesis, const struct sim_run_options *run)
{
    static const char *const names[SIM_REGIONS_GROUPS] = { "g0", "g1", "g2" };
    struct sim_regions *regions =
        (struct sim_regions *)mem_alloc(op->world->operator_env->mem, sizeof(*regions));
    struct sim_options options;

    regions->worlds[SIM_SOURCE] = op->world;
    regions->worlds[SIM_STANDBY] = &regions->standby;
    regions->ops[SIM_SOURCE] = op;
    regions->ops[SIM_STANDBY] = &regions->standby_op;
    regions->nemeses[SIM_SOURCE] = nemesis;
    regions->nemeses[SIM_STANDBY] = &regions->standby_nemesis;
    regions->mirror_start_ms = regions->operator_start_ms = UINT64_MAX;
    prng_init(&regions->prng, op->world->options.seed ^ 0x2e61045u);
    choices_draw(regions, &options);
    sim_world_create_beside(&regions->standby, &options, op->world);
    sim_watch_open(&regions->standby_watch, &regions->standby);
    sim_operator_open(&regions->standby_op, &regions->standby);
    sim_nemesis_draw(&regions->standby_nemesis, &regions->standby);
    sim_nemesis_begin(&regions->standby_nemesis, &regions->standby_op);
    /* For --omit, the standby's faults are numbered after the source's. */
    for (uint32_t i = 0; i < regions->standby_nemesis.count && nemesis->count + i < SIM_OMIT_MAX;
        i++)
        regions->standby_nemesis.ops[i].is_omitted = run->is_omitted[nemesis->count + i];
    actor_init(regions, &regions->mirror, "mirror");
    actor_init(regions, &regions->admin, "admin");
    actor_init(regions, &regions->operator_, "operator");
    actor_init(regions, &regions->producer, "producer");
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++) {
        actor_init(regions, &regions->consumers[i], names[i]);
        regions->consumers[i].group = i;
    }
    return regions;
}

void sim_regions_end(struct sim_regions *regions, struct sim_result *result)
{
    if (regions->standby_watch.error[0] != 0)
        sim_regions_fail(regions, "the standby has logged %s", regions->standby_watch.error);
    if (regions->exit != SIM_PASSED) {
        result->exit = regions->exit;
        (void)text_copy(result->why, sizeof(result->why), bytes_from_text(regions->why));
    }
    result->regions = regions->figures;
    result->op_count =
        (uint32_t)u64_min(result->op_count + regions->standby_nemesis.count, SIM_OMIT_MAX);
    memcpy(result->begun, regions->standby_nemesis.begun, sizeof(result->begun));
    for (const struct sim_sent *sent = regions->sent; sent < regions->sent + regions->sent_count;
        sent++) {
        result->sends_ok += sent->stored_ms != 0;
        result->uncertain += sent->stored_ms == 0;
    }
    sim_program_deinit(&regions->mirror.program);
    sim_program_deinit(&regions->admin.program);
    sim_program_deinit(&regions->operator_.program);
    sim_program_deinit(&regions->producer.program);
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
        sim_program_deinit(&regions->consumers[i].program);
    sim_operator_close(&regions->standby_op);
    sim_world_destroy(&regions->standby);
    mem_free(regions->worlds[SIM_SOURCE]->operator_env->mem, regions);
}

/* ---- figures --------------------------------------------------------------------------------- */

void sim_regions_add(struct sim_regions_figures *sum, const struct sim_regions_figures *part)
{
    for (unsigned kind = 0; kind < SIM_REGIONS_KIND_COUNT; kind++)
        sum->kinds[kind] += part->kinds[kind];
    sum->compared_count += part->compared_count;
    sum->partial_count += part->partial_count;
    sum->continued_count += part->continued_count;
    sum->owed_count += part->owed_count;
    sum->owed_delayed_count += part->owed_delayed_count;
    sum->owed_failed_count += part->owed_failed_count;
    sum->owed_resent_count += part->owed_resent_count;
    sum->excused_count += part->excused_count;
}

void sim_regions_print(const struct sim_regions_figures *figures, FILE *out)
{
    static const char *const names[SIM_REGIONS_KIND_COUNT] = { "kills", "cuts", "recalls",
        "failures", "resends", "protocols", "resets", "settings", "permissions", "resizes",
        "topics", "groups", "users", "fewer-shards", "growths", "standby-growths" };

    if (figures->owed_count + figures->excused_count + figures->compared_count == 0)
        return;
    (void)fprintf(out, "Two regions:");
    for (unsigned kind = 0; kind < SIM_REGIONS_KIND_COUNT; kind++)
        (void)fprintf(out, " %s %" PRIu64, names[kind], figures->kinds[kind]);
    (void)fprintf(out,
        "\n%" PRIu64 " standbys were equal after a calm, %" PRIu64 " of them partly switched; the "
        "operator continued %" PRIu64 " topics\nAfter the failovers, %" PRIu64
        " deliveries were owed (%" PRIu64 " delayed, %" PRIu64 " failed before, %" PRIu64
        " resent), and the reports excused %" PRIu64 "\n",
        figures->compared_count, figures->partial_count, figures->continued_count,
        figures->owed_count, figures->owed_delayed_count, figures->owed_failed_count,
        figures->owed_resent_count, figures->excused_count);
}
