/* See sim_sleep.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_sleep.h"

#include "base/text.h"
#include "cluster-tests/sim/scenarios/tenants/sim_bill.h"
#include "cluster-tests/sim/harness/sim_watch.h"
#include "compute/ownership.h"

#define MS            UINT64_C(1000000)
#define HOUR_MS       (3600000u / SIM_BILL_SPEED)
#define BUSY_MS_MAX   2500u
#define PAUSE_MS_MAX  2500u  /* beyond sleep_ms */
#define ASLEEP_MS_MAX 60000u /* what push consumers hold runs out first */
#define WAKE_MS_MAX   1000u  /* with the slowest disks and wires, and a new route */
#define NO_LEADER_MS  1500u
#define AFTER_MS      1000u

static void wait_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

static void on_timer(struct env_timer *timer)
{
    struct sim_sleep *sleep = CONTAINER_OF(timer, struct sim_sleep, timer);
    struct sim_world *world = sleep->op->world;
    uint64_t ms = 1 + prng_below(&sleep->prng, BUSY_MS_MAX);

    if (world->is_pause) {
        world->is_pause = false;
        sleep->sends_ok = sleep->clients->sends_ok;
    } else if (sleep->clients->sends_ok > sleep->sends_ok) {
        world->is_pause = true;
        ms = world->options.sleep_ms + prng_below(&sleep->prng, PAUSE_MS_MAX);
        ms += prng_chance(&sleep->prng, 300) ? HOUR_MS : 0; /* then the bill wakes it no more */
    }
    sim_world_say(world, "clients %s", world->is_pause ? "pause" : "go on");
    env_timer_after_ms(world->operator_env, &sleep->timer, ms, on_timer);
}

void sim_sleep_start(struct sim_sleep *sleep, struct sim_operator *op, struct sim_clients *clients)
{
    *sleep = (struct sim_sleep){ .op = op, .clients = clients };
    prng_init(&sleep->prng, op->world->options.seed ^ 0x51ee9u);
    if (op->world->options.sleep_ms != 0)
        on_timer(&sleep->timer);
}

const char *sim_sleep_end(struct sim_sleep *sleep)
{
    struct sim_world *world = sleep->op->world;
    const struct sim_options *options = &world->options;

    env_timer_stop(world->operator_env, &sleep->timer);
    if (world->options.restore == 0) /* else the pause is the restore's */
        world->is_pause = false;
    bool is_judged = options->sleep_ms != 0 && options->faults == 0 && options->drains == 0 &&
                     options->stale == 0 && options->survivor == 0;
    return is_judged && sleep->clients->calls_failed > 0
               ? "sends failed, and sleep was all there was"
               : NULL;
}

/* NULL: nothing. */
static const char *what_is_awake(const struct sim_sleep *sleep)
{
    const struct sim_operator *op = sleep->op;
    struct shard_report report;

    for (uint32_t i = 0; i < op->shard_count; i++) {
        const struct meta_shard *shard = &op->shards[i];

        if (!shard->is_asleep || !uuid_is_zero(shard->owner.node) || !uuid_is_zero(shard->desired))
            return "a shard's row";
        for (uint32_t k = 0; k < op->segment_count; k++) {
            if (op->segments[k].id.shard.value == shard->id.value &&
                op->segments[k].state == META_SEGMENT_OPEN)
                return "a segment";
        }
        for (uint32_t k = 0; k < op->world->count; k++) {
            const struct sim_node *node = &op->world->nodes[k];

            if (node->role == SIM_COMPUTE && node->env != NULL &&
                ownership_report(node->compute->ownership, shard->id, &report))
                return "a shard at a node";
        }
    }
    return NULL;
}

/* It may be woken once for the bill, and for a short retention now and then. */
static const char *fall_asleep(struct sim_sleep *sleep)
{
    struct sim_world *world = sleep->op->world;
    uint64_t wanted_ms = world->options.retention_s == 0 ? 2 * HOUR_MS : HOUR_MS / 4;
    const char *awake = NULL;

    for (uint64_t ms = 0, asleep_ms = 0; ms < ASLEEP_MS_MAX; ms += 50) {
        const char *now = what_is_awake(sleep);

        awake = now != NULL ? now : awake;
        asleep_ms = now == NULL ? asleep_ms + 50 : 0;
        if (asleep_ms >= wanted_ms)
            return NULL;
        wait_ms(world, 50);
    }
    (void)text_format(sleep->why, sizeof(sleep->why), "%s is not asleep %u ms after the last use",
        awake, ASLEEP_MS_MAX);
    return sleep->why;
}

/* The first requests come when there is no leader, and none wakes it afterwards by chance. */
static const char *wake_without_leader(struct sim_sleep *sleep)
{
    struct sim_world *world = sleep->op->world;
    uint64_t sends_ok = sleep->clients->sends_ok;

    for (uint32_t i = 0; i < world->count; i++) {
        world->nodes[i].is_held |= world->nodes[i].role == SIM_META;
        if (world->nodes[i].role == SIM_META)
            sim_world_stop(&world->nodes[i], false);
    }
    wait_ms(world, NO_LEADER_MS);
    for (uint32_t i = 0; i < world->count; i++)
        world->nodes[i].is_held &= world->nodes[i].role != SIM_META;
    for (uint64_t ms = 0; ms < SIM_UNSERVED_MS_MAX; ms += 100) {
        if (sleep->clients->sends_ok > sends_ok)
            return NULL;
        wait_ms(world, 100);
    }
    return "the instance did not wake when metadata was back";
}

const char *sim_sleep_once(struct sim_sleep *sleep)
{
    struct sim_world *world = sleep->op->world;
    struct sim_clients *clients = sleep->clients;

    /* Shards on full disks cannot trim, and go on looking for others. */
    if (world->options.stays_full > 1)
        return NULL;
    world->is_pause = true;
    const char *wrong = fall_asleep(sleep);
    uint64_t sends_ok = clients->sends_ok, failed = clients->calls_failed;
    world->is_pause = false;
    if (wrong == NULL && world->options.seed % 3 == 0)
        return wake_without_leader(sleep);
    wait_ms(world, WAKE_MS_MAX);
    if (wrong == NULL && clients->sends_ok == sends_ok)
        wrong = "no send was answered in the second after the instance had slept";
    wait_ms(world, AFTER_MS);
    if (wrong == NULL && clients->calls_failed > failed)
        wrong = "a send to the sleeping instance failed";
    return wrong;
}
