/* See sim_run.h. */
#include "cluster-tests/sim/harness/sim_run.h"

#include <stdarg.h>

#include "base/text.h"
#include "cluster-tests/sim/scenarios/messages/sim_balance.h"
#include "cluster-tests/sim/scenarios/messages/sim_outage.h"
#include "cluster-tests/sim/scenarios/messages/sim_poison.h"
#include "cluster-tests/sim/scenarios/messages/sim_admin.h"
#include "cluster-tests/sim/scenarios/tenants/sim_access.h"
#include "cluster-tests/sim/scenarios/tenants/sim_ceiling.h"
#include "cluster-tests/sim/scenarios/tenants/sim_suffering.h"
#include "cluster-tests/sim/scenarios/cluster/sim_audit.h"
#include "cluster-tests/sim/scenarios/cluster/sim_filling.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic.h"
#include "cluster-tests/sim/scenarios/classic/sim_recreate.h"
#include "cluster-tests/sim/scenarios/tenants/sim_settings.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_hints.h"
#include "cluster-tests/sim/scenarios/messages/sim_delay.h"
#include "cluster-tests/sim/scenarios/tenants/sim_elastic.h"
#include "cluster-tests/sim/scenarios/messages/sim_fifo.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"
#include "cluster-tests/sim/scenarios/cluster/sim_join.h"
#include "cluster-tests/sim/scenarios/tenants/sim_neighbour.h"
#include "cluster-tests/sim/scenarios/messages/sim_offsets.h"
#include "cluster-tests/sim/scenarios/mirror/sim_mirror.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions.h"
#include "cluster-tests/sim/harness/sim_operator.h"
#include "cluster-tests/sim/scenarios/messages/sim_priority.h"
#include "cluster-tests/sim/scenarios/cluster/sim_restore.h"
#include "cluster-tests/sim/scenarios/messages/sim_retention.h"
#include "cluster-tests/sim/scenarios/cluster/sim_scrub.h"
#include "cluster-tests/sim/scenarios/messages/sim_search.h"
#include "cluster-tests/sim/scenarios/messages/sim_sparse.h"
#include "cluster-tests/sim/scenarios/cluster/sim_secrets.h"
#include "cluster-tests/sim/scenarios/tenants/sim_sleep.h"
#include "cluster-tests/sim/scenarios/tenants/sim_space.h"
#include "cluster-tests/sim/scenarios/messages/sim_transaction.h"
#include "cluster-tests/sim/scenarios/cluster/sim_upgrade.h"
#include "cluster-tests/sim/harness/sim_watch.h"
#include "compute/ownership.h"
#include "compute/reach.h"

#define MS                 1000000ull
#define SERVE_MS_MAX       10000u /* C20: after the last heal everything works again */
#define SETTLED_MS         1000u  /* every shard serves for so long: nobody is moving one */
#define LOSE_MS            2000u
#define DEAD_META_MS       2500u /* a node that meta does not hear is lost after 1500 */
#define SEND_MS_MAX        1000u
#define DRAIN_MS_MAX       180000u /* invisible times and retries run out */
#define QUIET_MS           1000u
#define CALL_BYTES         256u /* of the log, more or less */
#define SHARD_SEGMENTS_MAX 50u  /* of a shard, with a short retention: none is made in vain */

struct run {
    const struct sim_run_options *options;
    struct sim_result *result;
    struct sim_world world;
    struct sim_operator op;
    struct sim_nemesis nemesis;
    struct sim_watch watch;
    struct sim_audit audit;
    struct sim_admin *admin;
    struct sim_access *access;
    struct sim_quota quota;
    struct sim_priority priority;
    struct sim_elastic elastic;
    struct sim_clients *clients;
    struct sim_neighbour neighbour;
    struct sim_ceiling *ceiling;
    struct sim_sleep sleep;
    struct sim_restore *restore;
    struct sim_sparse *sparse;
    struct sim_fifo_reorder *reorder;
    struct sim_secrets secrets;
    struct sim_settings settings;
    uint64_t healed_ms;
    uint64_t drained_us; /* all that was there then is done in all groups */
};

PRINTF_LIKE(3, 4)
static void fail(struct run *run, int code, const char *format, ...)
{
    va_list args;

    if (run->result->exit != SIM_PASSED)
        return;
    run->result->exit = code;
    va_start(args, format);
    (void)vsnprintf(run->result->why, sizeof(run->result->why), format, args);
    va_end(args);
    sim_world_say(&run->world, "%s", run->result->why);
}

static void check_text(struct run *run, const char *wrong)
{
    if (wrong != NULL)
        fail(run, SIM_WRONG, "%s", wrong);
}

static void wait_ms(struct run *run, uint64_t ms)
{
    sim_world_run_until(&run->world, env_sim_now_ns(run->world.sim) + ms * MS);
}

/* What stands in the way, for the reader of a seed that does not go on. */
static void describe(struct run *run, char *out, size_t out_bytes)
{
    size_t used = 0;

    out[0] = 0;
    for (uint32_t i = 0; i < run->world.count; i++) {
        const struct sim_node *node = &run->world.nodes[i];
        const char *why = node->env == NULL           ? "down"
                          : node->role == SIM_META    ? metadata_node_not_ready(node->voter)
                          : node->role == SIM_STORAGE ? storage_node_not_ready(node->storage)
                          : node->compute->self.is_registered ? NULL
                                                              : "not registered";

        if (why == NULL || node->is_absent)
            continue;
        (void)text_format(out + used, out_bytes - used, " %s: %.60s", node->name, why);
        used = strlen(out);
    }
}

/* C20: sends are answered again soon after the heal. */
static void must_serve(struct run *run)
{
    uint64_t before = run->clients->sends_ok;
    char why[300];

    for (uint64_t waited_ms = 0; waited_ms < SERVE_MS_MAX; waited_ms += 100) {
        wait_ms(run, 100);
        if (run->clients->sends_ok > before)
            return;
        sim_operator_replace(&run->op); /* who starts after the heal finds its disk lost only now */
    }
    describe(run, why, sizeof(why));
    fail(run, SIM_NO_LIVENESS, "no send was answered within %u ms of the heal;%s", SERVE_MS_MAX,
        why);
}

struct shards {
    uint32_t count, rolling_count;
};

static void look_at_shard(struct shard *shard, void *context)
{
    struct shards *shards = (struct shards *)context;
    struct shard_figures figures;

    shard_figures(shard, &figures);
    shards->count++;
    shards->rolling_count += strcmp(figures.state, "serving") != 0;
}

static struct shards look_at_shards(struct run *run)
{
    struct shards shards = { 0 };

    for (uint32_t i = 0; i < run->world.count; i++) {
        const struct sim_node *node = &run->world.nodes[i];

        if (node->role == SIM_COMPUTE && node->env != NULL)
            ownership_each_serving(node->compute->ownership, look_at_shard, &shards);
    }
    return shards;
}

/* A compute node that metadata has lost cannot come back without it. One that still takes a link to
 * another for cut may be about to lose its shards and its clients. */
static bool are_all_known(const struct run *run)
{
    const struct sim_world *world = &run->world;

    for (uint32_t i = 0; i < world->count; i++) {
        for (uint32_t k = 0; k < world->count; k++) {
            const struct sim_node *a = &world->nodes[i], *b = &world->nodes[k];

            if (a->role != SIM_COMPUTE || b->role != SIM_COMPUTE)
                continue;
            const struct view_node *row =
                a->env == NULL || b->env == NULL
                    ? NULL
                    : cluster_view_node(a->compute->view, b->compute->self.uuid);
            if (row == NULL || row->state != META_NODE_ACTIVE ||
                reach_is_cut(a->compute->reach, b->uuid) || reach_is_isolated(a->compute->reach))
                return false;
        }
    }
    return true;
}

/* C20 for all of it: every shard is served and stays where it is, every node knows the others. */
static void settle(struct run *run)
{
    uint64_t settled_ms = 0, now_ms = sim_world_now_ms(&run->world);
    uint64_t until_ms = run->healed_ms + SERVE_MS_MAX + SETTLED_MS;
    struct shards shards = { 0 };
    char why[300];

    for (; now_ms <= until_ms && settled_ms < SETTLED_MS; now_ms += 100) {
        shards = look_at_shards(run);
        bool is_settled = shards.count == run->world.options.shards && shards.rolling_count == 0 &&
                          are_all_known(run);

        settled_ms = is_settled ? settled_ms + 100 : 0;
        wait_ms(run, 100);
    }
    run->result->settled_ms =
        u64_max(run->result->settled_ms, now_ms - run->healed_ms - SETTLED_MS);
    if (settled_ms >= SETTLED_MS)
        return;
    describe(run, why, sizeof(why));
    fail(run, SIM_NO_LIVENESS, "%u of %llu shards are served %u ms after the heal, %u roll;%s%s",
        shards.count, (unsigned long long)run->world.options.shards, SERVE_MS_MAX,
        shards.rolling_count, are_all_known(run) ? "" : " nodes miss each other;", why);
}

static void hold_meta(struct run *run, bool is_held)
{
    for (uint32_t i = 0; i < run->world.count; i++) {
        struct sim_node *node = &run->world.nodes[i];

        if (node->role != SIM_META)
            continue;
        node->is_held = is_held;
        if (is_held)
            sim_world_stop(node, false);
    }
}

struct failover {
    const struct compute_node *owner;
    bool has_begun;
};

static void look_at_epoch(const struct view_shard *row, void *context)
{
    struct failover *failover = (struct failover *)context;
    struct shard *shard = ownership_serving(failover->owner->ownership, row->row.id);
    struct shard_figures figures;

    if (shard == NULL)
        return;
    shard_figures(shard, &figures);
    failover->has_begun |= figures.epoch < row->row.epoch;
}

/* Some node has heard of a later epoch than the one that is served. Its owner may fence the log at
 * any moment, and cannot open it without metadata: requests go to it, and wait there. */
static bool is_failing_over(const struct sim_world *world)
{
    struct failover failover = { 0 };

    for (const struct sim_node *a = world->nodes; a < world->nodes + world->count; a++) {
        for (const struct sim_node *b = world->nodes; b < world->nodes + world->count; b++) {
            if (a->role != SIM_COMPUTE || b->role != SIM_COMPUTE || a->env == NULL ||
                b->env == NULL)
                continue;
            failover.owner = a->compute;
            cluster_view_shards(b->compute->view, look_at_epoch, &failover);
        }
    }
    return failover.has_begun;
}

/* Metadata's last act may be a false alarm: a compute node that only stood still is lost there, and
 * every other one has heard it, but it owns what it owned. False: another one was quicker to take a
 * shard, and who stood still cannot hear of it. */
static bool lose_wrongly(struct run *run)
{
    struct sim_node *lost = sim_world_node(&run->world, SIM_COMPUTE, 1);
    struct sim_node *other = sim_world_node(&run->world, SIM_COMPUTE, 2);

    if (other == NULL || run->world.options.seed % 2 == 0)
        return true;
    if (ownership_serving_count(lost->compute->ownership) == 0) {
        struct sim_node *idle = lost;

        lost = other;
        other = idle;
    }
    uint32_t owned = ownership_serving_count(lost->compute->ownership);
    env_sim_node_pause(lost->machine, env_sim_now_ns(run->world.sim) + LOSE_MS * MS);
    sim_quota_paused(&run->quota, lost, LOSE_MS);
    for (uint64_t ms = 0; ms < LOSE_MS; ms++) {
        const struct view_node *row =
            cluster_view_node(other->compute->view, lost->compute->self.uuid);

        if (row != NULL && row->state == META_NODE_LOST)
            break;
        wait_ms(run, 1);
    }
    hold_meta(run, true);
    wait_ms(run, 2 * LOSE_MS); /* it goes on, and what waited for it is answered */
    return ownership_serving_count(lost->compute->ownership) == owned &&
           !is_failing_over(&run->world);
}

/* Meta stops no data path: with all voters dead, sends are answered as before. A roll or a move
 * that had just begun waits for them, and so does a shard on two full disks, which would move to
 * others: such runs are not counted. */
static void must_serve_without_meta(struct run *run)
{
    struct sim_clients *clients = run->clients;

    if (run->result->exit != SIM_PASSED)
        return;
    if (!lose_wrongly(run)) { /* the failover ends first */
        hold_meta(run, false);
        run->healed_ms = sim_world_now_ms(&run->world);
        settle(run);
    }
    uint64_t before = clients->sends_ok, failed = clients->calls_failed;
    uint64_t throttled = clients->sends_throttled;
    hold_meta(run, true);
    wait_ms(run, DEAD_META_MS);
    uint64_t late = sim_client_sends_late(
        clients, SEND_MS_MAX + (run->world.options.quota != 0 ? ADMISSION_HOLD_MS : 0));
    struct shards shards = look_at_shards(run);
    run->result->without_meta = !is_failing_over(&run->world) &&
                                run->world.options.stays_full < 2 && shards.rolling_count == 0 &&
                                shards.count == run->world.options.shards;
    if (run->result->without_meta != 0 &&
        (late > 0 || clients->calls_failed > failed ||
            clients->sends_ok + clients->sends_throttled == before + throttled))
        fail(run, SIM_NO_LIVENESS, "without meta %llu sends were answered, %llu failed, %llu wait",
            (unsigned long long)(clients->sends_ok - before),
            (unsigned long long)(clients->calls_failed - failed), (unsigned long long)late);
    hold_meta(run, false);
}

/* Instead of a drain, where the retention is short. */
static void expire(struct run *run, bool with_auditor)
{
    struct sim_retention retention = {
        .world = &run->world, .op = &run->op, .clients = run->clients
    };
    uint64_t got = run->clients->got;

    if (!with_auditor) {
        sim_retention_goes(&retention);
        check_text(run, sim_cold_expired(run->world.cold));
    } else {
        wait_ms(run, SERVE_MS_MAX);
        if (run->clients->got > got)
            fail(run, SIM_WRONG, "%llu messages were given that had expired",
                (unsigned long long)(run->clients->got - got));
        sim_retention_stays(&retention);
    }
    if (retention.why[0] != 0)
        fail(run, SIM_WRONG, "%s", retention.why);
}

static void drain(struct run *run, bool with_auditor)
{
    uint64_t waited_ms = 0, quiet_ms = 0;
    char why[300];

    run->clients->only_drain = true;
    if (run->world.options.retention_s > 0) {
        expire(run, with_auditor);
        return;
    }
    if (with_auditor)
        sim_cold_hide(run->world.cold);
    /* What nobody was answered may come last: it is waited for once it was seen. */
    for (; waited_ms < DRAIN_MS_MAX && quiet_ms < QUIET_MS; waited_ms += 100) {
        quiet_ms = sim_client_is_drained(run->clients, with_auditor) ? quiet_ms + 100 : 0;
        wait_ms(run, 100);
    }
    if (sim_client_is_drained(run->clients, with_auditor))
        return;
    describe(run, why, sizeof(why));
    const uint64_t *pending = run->clients->pending;
    fail(run, SIM_NO_LIVENESS,
        "acknowledged and not done after %u s: %llu %llu %llu %llu, auditor %llu;%s",
        DRAIN_MS_MAX / 1000, (unsigned long long)pending[0], (unsigned long long)pending[1],
        (unsigned long long)pending[2], (unsigned long long)pending[3],
        (unsigned long long)pending[SIM_GROUPS_MAX], why);
}

static void power_cut_of_all(struct run *run)
{
    for (uint32_t i = 0; i < run->world.count; i++)
        sim_world_stop(&run->world.nodes[i], true);
}

static void add_groups(struct run *run)
{
    struct history *history = &run->clients->history;
    char text[16];

    for (uint32_t t = 0; t < run->world.options.topics; t++) {
        for (uint32_t g = 0; g <= SIM_GROUPS_MAX; g++) {
            if (g >= run->world.options.groups && g < SIM_GROUPS_MAX)
                continue;
            uint32_t topic = history_name(history, bytes_from_text(sim_operator_topic(t, text)));
            uint32_t group = history_name(history, bytes_from_text(sim_operator_group(g, text)));
            struct history_event *event = history_add(history, HISTORY_GROUP);

            event->topic = topic;
            event->group = group;
            event->is_drained = run->world.options.retention_s == 0;
            event->is_ordered = sim_fifo_is_judged(&run->world.options) && g < SIM_GROUPS_MAX;
            event->invoked_us = run->clients->ordered_us;
            event->completed_us = run->drained_us;
            event->skips = sim_filter_skips(&run->world.options, g);
            event->max = g < SIM_GROUPS_MAX ? (uint32_t)run->world.options.attempts : 0;
        }
    }
}

/* With a short retention a message may go before anybody got it: that send promises nothing. */
static void forget_expired(struct run *run)
{
    struct history *history = &run->clients->history;
    struct mem *mem = run->world.operator_env->mem;
    uint8_t *is_got = (uint8_t *)mem_alloc(mem, SIM_VALUES_MAX);

    history->is_log_trimmed = true;
    history->retention_us = run->world.options.retention_s * 1000000;
    for (size_t i = 0; i < history->count; i++) {
        const struct history_event *event = &history->events[i];

        /* A dead letter is a message of its own: its source may have gone unseen. */
        if (event->kind == HISTORY_GOT && event->value < SIM_VALUES_MAX &&
            strncmp(history_name_text(history, event->topic), "%DLQ%", 5) != 0)
            is_got[event->value] = 1;
    }
    for (size_t i = 0; i < history->count; i++) {
        struct history_event *event = &history->events[i];

        if ((event->kind == HISTORY_SEND || event->kind == HISTORY_HALF_COMMIT) &&
            event->outcome == HISTORY_OK && !is_got[event->value] &&
            !sim_delay_is_promised(run->clients, event))
            event->outcome = HISTORY_INFO;
    }
    mem_free(mem, is_got);
}

/* As many as all that was sent could have filled, and the records of all other calls. */
static uint64_t full_segments(const struct run *run)
{
    const struct sim_options *options = &run->world.options;

    return (run->result->sends_ok * options->body_bytes + run->clients->calls * CALL_BYTES) /
           (options->segment_kib << 10);
}

static void judge(struct run *run)
{
    struct mem *mem = run->world.operator_env->mem;
    struct check_report *report = (struct check_report *)mem_alloc(mem, sizeof(*report));
    struct sim_result *result = run->result;
    bool is_stuck = result->exit == SIM_NO_LIVENESS;

    /* Nobody sets these clocks: a new leader's time may be as far ahead as they have drifted apart,
     * and cluster time was as wrong as was seen. Deadlines go by it. */
    run->clients->history.slack_us +=
        2 * run->world.options.drift_ppm * sim_world_now_ms(&run->world) / 1000 +
        run->watch.time_apart_ms * 1000;
    check_history(&run->clients->history, report);
    memcpy(result->of_clause, report->of_clause, sizeof(result->of_clause));
    result->sends_ok = report->sends_ok;
    result->uncertain = report->sends_uncertain;
    result->got = report->got;
    result->again = report->again;
    result->acks_ok = report->acks_ok;
    for (uint32_t i = 0; i < report->breach_count && i < CHECK_BREACHES_KEPT; i++) {
        const struct check_breach *breach = &report->breaches[i];

        if (run->options->is_verbose)
            (void)fprintf(stderr, "C%u: %s\n", breach->clause, breach->text);
        if (is_stuck && breach->clause == 3) /* the same told twice */
            continue;
        if (result->exit == SIM_NO_LIVENESS)
            result->exit = SIM_PASSED; /* a wrong answer says more */
        fail(run, SIM_WRONG, "C%u: %s", breach->clause, breach->text);
    }
    mem_free(mem, report);
    check_text(run, sim_grow_model_judge(run->op.growth, &run->clients->history, &result->grow));
    if (run->op.kept_rolls_most > SHARD_SEGMENTS_MAX)
        fail(run, SIM_WRONG, "a shard kept %u rolled segments", run->op.kept_rolls_most);
    /* An owner rolls to leave a failed replica, so a long run may need a roll for each failure. */
    uint64_t rolls_max = u64_max(SHARD_SEGMENTS_MAX, sim_nemesis_storage_failures(&run->nemesis));
    if (run->op.rolls_most > rolls_max + full_segments(run))
        fail(run, SIM_WRONG, "a shard was rolled %u times", run->op.rolls_most);
    if (run->op.segments_short > 0)
        fail(run, SIM_WRONG, "fewer than a quorum of whole copies: %s", run->op.shortage);
    if (run->op.dictionary_fault != NULL)
        fail(run, SIM_WRONG, "%s", run->op.dictionary_fault);
    if (run->op.batches_split > 0)
        fail(run, SIM_WRONG, "a batch is split between two blocks");
    if (env_sim_log_errors(run->world.sim) > 0)
        fail(run, SIM_WRONG, "%llu errors in logs, the first: %s",
            (unsigned long long)env_sim_log_errors(run->world.sim), run->watch.error);
    /* If the nodes with right clocks are away, nothing can tell the leader which clock is right. */
    bool is_time_unknowable = run->watch.is_time_guessed && run->world.options.clocks > 1;
    if (run->watch.time_apart_ms > SIM_TIME_APART_MS_MAX && !is_time_unknowable)
        fail(run, SIM_WRONG, "cluster time was %llu ms from the true time",
            (unsigned long long)run->watch.time_apart_ms);
    if (run->watch.rolling_ms > SIM_ROLLING_MS_MAX + run->world.options.trouble_ms)
        fail(run, SIM_NO_LIVENESS, "shard %llu waited %llu ms for a set that lost its quorum",
            (unsigned long long)run->watch.rolling_shard,
            (unsigned long long)run->watch.rolling_ms);
    if (run->op.misplaced_count > 0)
        fail(run, SIM_WRONG, "%u segments were opened on full nodes beside free ones: %s",
            run->op.misplaced_count, run->op.misplaced);
    if (run->op.foreign_count > 0)
        fail(run, SIM_WRONG, "%u segments were opened by somebody else than the owner: %s",
            run->op.foreign_count, run->op.foreign);
    if (run->watch.unserved_ms > SIM_UNSERVED_MS_MAX)
        fail(run, SIM_NO_LIVENESS, "shard %llu was not served for %llu ms with nothing in the way",
            (unsigned long long)run->watch.unserved_shard,
            (unsigned long long)run->watch.unserved_ms);
}

static void account(struct run *run)
{
    struct sim_result *result = run->result;

    result->trace = env_sim_trace_hash(run->world.sim);
    result->history_hash = history_hash(&run->clients->history);
    result->virtual_ms = sim_world_now_ms(&run->world);
    result->calls = run->clients->calls;
    result->calls_failed = run->clients->calls_failed;
    result->blocks = run->op.blocks_read;
    result->events = run->clients->history.count;
    result->time_apart_ms = run->watch.time_apart_ms;
    result->unserved_ms = run->watch.unserved_ms;
    for (uint32_t i = 0; i < run->world.count; i++)
        result->restarts += u32_max(run->world.nodes[i].starts, 1) - 1;
    for (unsigned i = 0; i < SIM_FAULT_COUNT; i++)
        result->begun[i] += run->nemesis.begun[i];
    memcpy(result->years.done, run->world.deeds, sizeof(run->world.deeds));
    if (run->options->history_path != NULL) {
        FILE *out = fopen(run->options->history_path, "w");

        if (out != NULL) {
            history_write(&run->clients->history, out);
            (void)fclose(out);
        }
    }
}

/* Brings a growth and the bucket to their ends. */
static void finish_changes(struct run *run)
{
    const char *stuck = sim_grow_end(run->nemesis.grow);

    if (stuck != NULL)
        fail(run, SIM_NO_LIVENESS, "%s", stuck);
    check_text(run, sim_cold_settle(run->world.cold));
    if (run->nemesis.grow != NULL || run->world.cold != NULL) /* shards have come and gone */
        run->healed_ms = sim_world_now_ms(&run->world);
}

static void must_outlast_grey(struct run *run)
{
    const char *why = sim_grey_end(&run->nemesis.grey);

    if (why != NULL)
        fail(run, SIM_NO_LIVENESS, "%s", why);
    if (run->world.options.grey != 0) /* shards have moved back */
        run->healed_ms = sim_world_now_ms(&run->world);
    run->result->grey_ms = run->nemesis.grey.unserved_ms;
}

static void endure_faults(struct run *run)
{
    check_text(run, sim_settings_begin(&run->settings, &run->op, run->clients, NULL));
    sim_priority_begin(&run->priority, &run->op, run->clients, &run->nemesis);
    sim_outage_begin(run->clients);
    sim_nemesis_run(&run->nemesis, run->world.options.seconds * 1000);
    sim_priority_end(&run->priority);
    memcpy(run->result->years.amid, run->world.deeds, sizeof(run->world.deeds));
}

/* Returns false if the run ends here, because all later steps would only wait for their limits. */
static bool recover_metadata(struct run *run)
{
    const char *stuck = sim_stale_end(&run->nemesis);

    if (stuck != NULL)
        fail(run, SIM_NO_LIVENESS, "%s", stuck);
    const char *wrong = sim_survivor_end(run->nemesis.survivor, &run->result->survivor);
    check_text(run, wrong);
    if (stuck == NULL && wrong == NULL)
        return true;
    sim_client_stop(run->clients);
    return false;
}

static void story(struct run *run)
{
    check_text(run, sim_upgrade_refused(&run->op));
    check_text(run, sim_neighbour_start(&run->neighbour, &run->op, run->clients));
    check_text(run, sim_quota_begin(&run->quota, &run->op));
    check_text(run, sim_elastic_begin(&run->elastic));
    sim_audit_start(&run->audit, &run->op);
    struct sim_offsets *offsets = sim_offsets_start(&run->op, run->clients);
    run->admin = sim_admin_start(&run->op);
    run->access = sim_access_start(&run->op);
    run->sparse = sim_sparse_start(&run->op, run->clients);
    run->ceiling = sim_ceiling_start(&run->op, run->clients);
    struct sim_filling *filling = sim_filling_start(&run->op, run->clients);
    sim_client_start(run->clients);
    sim_filter_begin(run->clients);
    run->reorder = sim_fifo_start(&run->op);
    sim_transaction_start(run->clients);
    sim_sleep_start(&run->sleep, &run->op, run->clients);
    struct sim_join *join = sim_join_start(&run->op);
    struct sim_search *search = sim_search_start(&run->op, run->clients);
    run->restore = sim_restore_start(&run->op, run->clients);
    check_text(run, sim_secrets_begin(&run->secrets, &run->op));
    run->nemesis.survivor = sim_survivor_start(&run->op, &run->nemesis);
    endure_faults(run);
    check_text(run, sim_neighbour_judge(&run->neighbour));
    sim_audit_stop(&run->audit);
    sim_fifo_stop(run->reorder);
    check_text(run, sim_sleep_end(&run->sleep));
    sim_nemesis_heal(&run->nemesis);
    if (!recover_metadata(run))
        return;
    check_text(run, sim_voters_end(&run->nemesis.voters));
    sim_turnover_heal(&run->nemesis.turnover);
    sim_operator_replace(&run->op);
    check_text(run, sim_restore_end(run->restore));
    check_text(run, sim_admin_end(run->admin));
    check_text(run, sim_access_end(run->access));
    check_text(run, sim_settings_resume(&run->settings, run->clients));
    check_text(run, sim_ceiling_end(run->ceiling));
    check_text(run, sim_filling_end(filling));
    run->healed_ms = sim_world_now_ms(&run->world);
    must_serve(run);
    must_outlast_grey(run);
    check_text(run, sim_drain_end(&run->nemesis.drain));
    finish_changes(run);
    check_text(run, sim_elastic_end(&run->elastic, run->clients));
    if (run->world.options.elastic != 0) /* it has started the voters again */
        run->healed_ms = sim_world_now_ms(&run->world);
    settle(run);
    check_text(run, sim_fifo_order(&run->op, run->clients));
    check_text(run, sim_fifo_grow(&run->op));
    check_text(run, sim_turnover_served(&run->nemesis.turnover));
    check_text(run, sim_audit_judge(&run->audit));
    check_text(run, sim_join_end(join));
    check_text(run, sim_offsets_settle(offsets));
    check_text(run, sim_sparse_end(run->sparse));
    check_text(run, sim_search_end(search));
    check_text(run, sim_neighbour_end(&run->neighbour));
    check_text(run, sim_upgrade_taken(&run->op));
    check_text(run, sim_delay_end(run->clients));
    if (run->world.options.sleep_ms != 0) {
        check_text(run, sim_sleep_once(&run->sleep));
        run->healed_ms = sim_world_now_ms(&run->world);
        settle(run);
    }
    check_text(run, sim_secrets_settle(&run->secrets));
    if (run->world.options.grey == 0) /* one of its episodes shows that, and its seeds are short */
        must_serve_without_meta(run);
    check_text(run, sim_quota_end(&run->quota, &run->op));
    check_text(run, sim_transaction_end(run->clients));
    check_text(run, sim_outage_end(run->clients));
    drain(run, false);
    sim_offsets_end(offsets);
    power_cut_of_all(run);
    sim_client_audit(run->clients, true);
    drain(run, true);
    run->drained_us = sim_client_now_us(run->clients);
    sim_client_stop(run->clients);
    run->world.is_pause = true;
    check_text(run, sim_secrets_end(&run->secrets));
    add_groups(run);
    check_text(run, sim_turnover_end(&run->nemesis.turnover));
    check_text(run, sim_scrub_end(&run->op, &run->nemesis));
    if (run->nemesis.has_lied)
        run->op.liar = run->world.nodes[run->nemesis.atlas].uuid;
    struct sim_bill *bill = sim_bill_create(&run->op);
    if (run->world.options.retention_s > 0)
        forget_expired(run);
    else
        sim_operator_dump(&run->op, &run->clients->history, bill);
    check_text(run, sim_sparse_judge(run->sparse));
    check_text(run, sim_fifo_judge(run->clients));
    check_text(run, sim_poison_judge(run->clients));
    check_text(run, sim_settings_judge(&run->settings, run->clients));
    const char *misbilled = run->result->exit != SIM_PASSED ? NULL
                            : run->restore != NULL          ? sim_restore_bill(run->restore)
                                                   : sim_bill_check(bill, &run->clients->history);
    check_text(run, sim_quota_judge(&run->quota, &run->nemesis, run->clients, &run->result->quota));
    judge(run);
    run->result->of_clause[17] += misbilled != NULL;
    check_text(run, misbilled); /* last: a lost message is a wrong bill, too */
    if (run->result->exit == SIM_PASSED && sim_bill_hours(bill) > 0)
        run->result->bill = (struct sim_bill_figures){ sim_bill_hours(bill), run->op.failovers,
            run->op.handovers, run->watch.leader_count - 1 };
    sim_bill_destroy(bill);
}

static void deletion_story(struct run *run)
{
    char why[200];

    if (!sim_space_run(&run->op, &run->nemesis, run->clients, why, sizeof(why)))
        fail(run, SIM_WRONG, "%s", why);
    run->result->sends_ok = run->clients->sends_ok;
}

static void balance_story(struct run *run)
{
    struct sim_balance *balance = sim_balance_start(&run->op, run->clients);

    sim_nemesis_run(&run->nemesis, run->world.options.seconds * 1000);
    sim_nemesis_heal(&run->nemesis);
    sim_operator_replace(&run->op);
    check_text(run, sim_drain_end(&run->nemesis.drain));
    check_text(run, sim_balance_judge(balance));
    sim_client_stop(run->clients);
    sim_balance_destroy(balance);
    if (env_sim_log_errors(run->world.sim) > 0)
        fail(run, SIM_WRONG, "an error in a log: %s", run->watch.error);
    run->result->sends_ok = run->clients->sends_ok;
}

static void classic_story(struct run *run)
{
    struct sim_classic *classic = sim_classic_start(&run->op, &run->nemesis, run->clients);

    sim_nemesis_run(&run->nemesis, run->world.options.seconds * 1000);
    sim_nemesis_heal(&run->nemesis);
    sim_operator_replace(&run->op);
    check_text(run, sim_drain_end(&run->nemesis.drain));
    finish_changes(run);
    const char *undrained = sim_classic_drain(classic);
    power_cut_of_all(run);
    const char *unread = sim_classic_audit(classic);
    if (run->nemesis.has_lied)
        run->op.liar = run->world.nodes[run->nemesis.atlas].uuid;
    check_text(run, sim_classic_judge(classic));
    if (undrained != NULL || unread != NULL)
        fail(run, SIM_NO_LIVENESS, "%s", undrained != NULL ? undrained : unread);
    judge(run);
    sim_classic_destroy(classic);
}

static void recreate_story(struct run *run)
{
    char why[300];

    if (!sim_recreate_run(&run->op, &run->nemesis, run->clients, why, sizeof(why)))
        fail(run, SIM_WRONG, "%s", why);
    check_text(run, sim_drain_end(&run->nemesis.drain));
    run->result->sends_ok = run->clients->sends_ok;
}

static void mirror_story(struct run *run)
{
    struct sim_mirror *mirror = sim_mirror_start(&run->op, run->clients);

    sim_nemesis_run(&run->nemesis, run->world.options.seconds * 1000);
    sim_nemesis_heal(&run->nemesis);
    sim_operator_replace(&run->op);
    check_text(run, sim_drain_end(&run->nemesis.drain));
    const char *undrained = sim_mirror_drain(mirror);
    power_cut_of_all(run);
    const char *unread = sim_mirror_audit(mirror);
    check_text(run, sim_mirror_judge(mirror));
    if (undrained != NULL || unread != NULL)
        fail(run, SIM_NO_LIVENESS, "%s", undrained != NULL ? undrained : unread);
    judge(run);
    run->result->sends_ok = run->clients->sends_ok;
    run->result->got = run->clients->got;
    sim_mirror_destroy(mirror);
}

static void regions_story(struct run *run)
{
    struct sim_regions *regions = sim_regions_create(&run->op, &run->nemesis, run->options);

    sim_regions_run(regions);
    judge(run);
    sim_regions_end(regions, run->result);
}

void sim_run(const struct sim_run_options *options, struct sim_result *out)
{
    struct mem mem;

    mem_init(&mem, 0);
    struct run *run = (struct run *)mem_alloc(&mem, sizeof(*run));
    memset(out, 0, sizeof(*out));
    run->options = options;
    run->result = out;
    sim_hints_begin(&options->options);
    sim_world_create(&run->world, &options->options, options->is_verbose);
    sim_watch_open(&run->watch, &run->world);
    sim_quota_open(&run->quota, &run->world);
    sim_operator_open(&run->op, &run->world);
    sim_elastic_open(&run->elastic, &run->op);
    sim_nemesis_draw(&run->nemesis, &run->world);
    sim_nemesis_begin(&run->nemesis, &run->op);
    run->nemesis.grow = sim_grow_create(&run->op, &run->nemesis);
    run->world.cold = sim_cold_create(&run->op);
    out->op_count = run->nemesis.count;
    for (uint32_t i = 0; i < run->nemesis.count; i++)
        run->nemesis.ops[i].is_omitted = options->is_omitted[i];
    run->clients = sim_client_create(&run->world, SIM_ACCESS_KEY);
    if (sim_operator_setup(&run->op)) {
        sim_watch_begin(&run->watch, &run->op, &run->nemesis);
        if (run->world.options.classic != 0)
            classic_story(run);
        else if (run->world.options.recreate != 0)
            recreate_story(run);
        else if (run->world.options.mirror == 2)
            regions_story(run);
        else if (run->world.options.mirror != 0)
            mirror_story(run);
        else if (run->world.options.balance != 0)
            balance_story(run);
        else if (run->world.options.deletions == 0)
            story(run);
        else
            deletion_story(run);
        check_text(run, sim_suffering_verdict(run->clients->suffering));
        if (out->exit == SIM_PASSED)
            check_text(run, sim_cold_end(run->world.cold));
    } else {
        fail(run, SIM_NO_LIVENESS, "the cluster did not come up: %s", run->op.text);
    }
    account(run);
    sim_quota_close(&run->quota);
    sim_sparse_destroy(run->sparse);
    sim_restore_destroy(run->restore);
    sim_survivor_destroy(run->nemesis.survivor);
    run->nemesis.survivor = NULL;
    sim_operator_close(&run->op);
    sim_grow_destroy(run->nemesis.grow);
    mem_free(run->world.operator_env->mem, run->reorder);
    sim_client_destroy(run->clients);
    sim_cold_destroy(run->world.cold, &out->cold);
    sim_world_destroy(&run->world);
    mem_free(&mem, run);
    mem_deinit(&mem);
}
