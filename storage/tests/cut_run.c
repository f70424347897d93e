/* Boot, work, cut, again: see cut_run.h. */
#include "storage/tests/cut_run.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/list.h"
#include "storage/tests/cut_private.h"

void cut_fail(struct cut_run *run, const char *format, ...)
{
    va_list args;
    size_t used;

    if (run->result->failure[0] != 0)
        return;
    used = (size_t)snprintf(run->result->failure, sizeof(run->result->failure),
        "seed %llu cut %llu: ", (unsigned long long)run->options->seed,
        (unsigned long long)run->result->cuts);
    va_start(args, format);
    vsnprintf(run->result->failure + used, sizeof(run->result->failure) - used, format, args);
    va_end(args);
}

bool cut_has_failed(const struct cut_run *run)
{
    return run->result->failure[0] != 0;
}

uint64_t cut_draw(struct cut_run *run, uint64_t low, uint64_t high)
{
    return prng_between(&run->model.prng, low, high);
}

bool cut_chance(struct cut_run *run, uint32_t in_thousand)
{
    return prng_chance(&run->model.prng, in_thousand);
}

/* ---- running --------------------------------------------------------------------------------- */

static void on_store(struct segment_store *store, enum status status, void *context)
{
    struct cut_run *run = (struct cut_run *)context;

    run->is_journal_failed = store->journal.is_failed; /* also by a write that a close waits for */
    run->is_done = true;
    run->status = status;
}

/* Steps until is_done; false: the power went. */
bool cut_wait_done(struct cut_run *run)
{
    while (!run->is_done && env_sim_node_is_up(run->node)) {
        if (!env_sim_step(run->world)) {
            cut_fail(run, "nothing left to do, and not done");
            return false;
        }
    }
    return env_sim_node_is_up(run->node);
}

/* What meta says at a boot. Seals that nobody told the segment store yet come now. */
static void tell_meta(struct cut_run *run)
{
    for (unsigned s = 0; s < MODEL_SHARDS; s++) {
        struct model_shard *shard = &run->model.shards[s];

        if (run->has_rot)
            segment_store_raise_epoch(run->store, shard->id, shard->epoch, shard->owner);
        for (uint32_t i = 0; i < shard->segment_count; i++) {
            struct model_segment *segment = &shard->segments[i];

            bool is_sealed = segment->sealed_length != SEGMENT_OPEN;
            const struct segment_store_expected expected = { .id = segment->id,
                .base = segment->base,
                .sealed_length = is_sealed ? segment->sealed_length : 0,
                .replica_count = segment->replica_count,
                .replicas = (const struct uuid[REPLICAS_MAX]){ { { 7 } } } };

            if (segment->is_deleted)
                segment_store_delete(run->store, segment->id);
            else if (segment->is_created)
                segment_store_unverified_expect(run->store, &expected);
            if (!segment->is_deleted && is_sealed)
                segment_store_seal(
                    run->store, segment->id, segment->sealed_length, segment->seal_index);
        }
        segment_store_trim(run->store, shard->id, shard->trim);
    }
}

static bool boot(struct cut_run *run)
{
    struct uuid id = { { 7 } };
    struct segment_store_options options = {
        .dir = "journal",
        .cluster = id,
        .node = id,
        .disk = id,
        .volume_bytes = KIB(256),
        .first_volume_bytes = KIB(128),
        .queue_bytes_limit = KIB(512),
        .read_bytes_limit = MIB(4),
        .files_limit = 4,
        .index_bytes_limit = KIB(64), /* loaded rows are let go soon */
        .reserve_bytes = MIB(1),
        .space_interval_ms = 20,
        .volume_idle_ms = 20,
        .catalog_span = run->options->catalog_span,
    };

    bool was_closed = run->was_closed;

    run->was_closed = false; /* a boot that is cut may leave a torn commit of its own */
    run->env = env_sim_node_start(run->node);
    options.env = run->env;
    options.incarnation = ++run->incarnation;
    run->store = segment_store_create(&options);
    run->is_done = false;
    segment_store_recover(run->store, on_store, run);
    if (!cut_wait_done(run))
        return false;
    if (run->status != STATUS_OK) {
        if (!run->has_rot || !run->may_refuse)
            cut_fail(run, "recover: %s: %s", status_name(run->status), run->store->error);
        return false;
    }
    if (run->store->recover.is_torn)
        run->result->torn++;
    if (run->store->recover.is_torn && was_closed && !run->has_rot)
        cut_fail(run, "a torn tail after an orderly stop");
    run->result->gaps += run->store->recover.scan.gap_count;
    run->result->volumes_unread += run->store->restart.unread_count;
    run->result->recoveries_repeated += run->store->restart.attempt_count - 1;
    tell_meta(run);
    cut_copy_tell(run);
    run->is_done = false;
    segment_store_start(run->store, on_store, run);
    if (!cut_wait_done(run))
        return false;
    if (run->status != STATUS_OK)
        cut_fail(run, "start: %s: %s", status_name(run->status), run->store->error);
    run->result->cut_marks += run->store->cut_at_boot;
    return !cut_has_failed(run);
}

/* An orderly stop: false if the power went before its end. */
static bool close_store(struct cut_run *run)
{
    run->is_done = false;
    segment_store_close(run->store, on_store, run);
    if (!cut_wait_done(run))
        return false;
    run->result->closes++;
    return true;
}

static void power_off(struct cut_run *run)
{
    struct cut_op *op, *next;

    if (env_sim_node_is_up(run->node)) {
        if (run->store != NULL) {
            struct storage_metrics gauges;

            segment_store_metrics(run->store, &gauges);
            run->result->switched += run->store->journal.stats.volumes_switched;
            run->result->recycled += gauges.volumes_recycled;
            run->result->returned += gauges.volumes_returned;
            run->result->moved_bytes += run->store->journal.stats.moved_bytes;
        }
        env_sim_node_crash(run->node);
    }
    run->store = NULL;
    DL_FOREACH_SAFE(run->ops, op, next)
    cut_op_free(op);
    for (unsigned s = 0; s < MODEL_SHARDS; s++) {
        struct model_shard *shard = &run->model.shards[s];
        struct model_segment *segment = model_current(shard);

        shard->outstanding = 0;
        if (shard->state != MODEL_SERVING)
            shard->state = MODEL_FENCE;
        else if (segment != NULL && segment->sealed_length != SEGMENT_OPEN)
            shard->state = MODEL_FENCE;
        else if (segment != NULL) {
            shard->next = segment->acked; /* the owner lives on and sends again */
            run->result->resends++;
            if (cut_chance(run, 400))
                shard->state = MODEL_FENCE;
        }
    }
    run->result->cuts++;
}

/* ---- the campaign ---------------------------------------------------------------------------- */

static void work(struct cut_run *run)
{
    uint32_t budget = (uint32_t)cut_draw(run, 5, 120);

    uint32_t steps_left = 1000000;

    env_sim_disk_limit(run->node, cut_chance(run, 200) ? cut_draw(run, 1, 8) * KIB(256) : 0);
    env_sim_crash_at_disk_op(run->node, cut_chance(run, 850) ? cut_draw(run, 1, 60) : 0);
    env_sim_disk_fail(run->node, cut_chance(run, 100) ? (uint32_t)cut_draw(run, 1, 30) : 0);
    while (env_sim_node_is_up(run->node) && !cut_has_failed(run)) {
        if (run->op_count < OPS_MAX && budget > 0) {
            struct model_shard *shard = &run->model.shards[cut_draw(run, 0, MODEL_SHARDS - 1)];

            budget--;
            if (cut_chance(run, 400))
                cut_copy_act(run);
            if (shard->state == MODEL_FENCE && shard->segment_count < MODEL_SEGMENTS)
                cut_op_fence(run, shard);
            else if (shard->state == MODEL_SERVING && cut_chance(run, 40) &&
                     shard->segment_count < MODEL_SEGMENTS)
                cut_op_fence(run, shard);
            else if (cut_chance(run, 60))
                cut_op_trim(run, shard);
            else
                cut_op_append(run);
        } else if (!env_sim_step(run->world)) {
            break;
        }
        if (budget == 0 && run->op_count == 0)
            break;
        if (--steps_left == 500000) /* full before anything was kept back: who waits goes on then */
            env_sim_disk_limit(run->node, 0);
        if (steps_left == 0)
            cut_fail(run, "%u operations are never answered", run->op_count);
        if (cut_chance(run, 300))
            (void)env_sim_step(run->world);
    }
    env_sim_crash_at_disk_op(run->node, 0);
    env_sim_disk_fail(run->node, 0);
    if (env_sim_node_is_up(run->node) && !cut_has_failed(run) && cut_chance(run, 500))
        run->was_closed = close_store(run) && !run->is_journal_failed;
    env_sim_disk_limit(run->node, 0);
}

static bool is_used_up(const struct cut_run *run)
{
    for (unsigned s = 0; s < MODEL_SHARDS; s++) {
        if (run->model.shards[s].segment_count >= MODEL_SEGMENTS - 1 ||
            run->model.shards[s].next > MODEL_BLOCKS / 2)
            return true;
    }
    return false;
}

static void new_disk(struct cut_run *run)
{
    env_sim_disk_wipe(run->node);
    cut_copy_free(run);
    model_reset(&run->model);
    run->has_rot = run->rot_in_tail = run->is_unreadable = false;
    run->incarnation = 0;
}

static void one_cut(struct cut_run *run)
{
    bool wants_rot = cut_chance(run, run->options->rot_in_thousand);

    /* A boot may itself be cut. */
    env_sim_crash_at_disk_op(run->node, cut_chance(run, 100) ? cut_draw(run, 1, 6) : 0);
    if (!boot(run)) {
        if (cut_has_failed(run))
            return;
        if (env_sim_node_is_up(run->node)) { /* refused, with rot: reported */
            run->result->rots_reported++;
            power_off(run);
            new_disk(run);
            return;
        }
        run->result->crashes_in_boot++;
        power_off(run);
        return;
    }
    env_sim_crash_at_disk_op(run->node, 0);
    cut_check(run);
    cut_copy_check(run);
    if (cut_has_failed(run))
        return;
    if (run->has_rot) {
        power_off(run);
        new_disk(run);
        return;
    }
    work(run);
    power_off(run);
    if (wants_rot)
        cut_rot(run);
    else if (is_used_up(run))
        new_disk(run);
}

/* The checks say whether the campaign has caused them: a gap without rot fails it. */
static bool is_expected(
    UNUSED void *context, UNUSED const struct env_sim_node *node, struct bytes line)
{
    static const char failed[] = " ERROR disk.failed ", corrupt[] = " ERROR commit.corrupt ";

    return memmem(line.base, line.size_bytes, failed, sizeof(failed) - 1) != NULL ||
           memmem(line.base, line.size_bytes, corrupt, sizeof(corrupt) - 1) != NULL;
}

void cut_run(const struct cut_options *options, struct cut_result *result)
{
    struct cut_run run = { .options = options, .result = result };
    struct env_sim_options sim;

    memset(result, 0, sizeof(*result));
    env_sim_options_default(&sim, options->seed);
    sim.log_level = options->is_verbose ? LOG_DEBUG : LOG_ERROR;
    sim.bug = options->bug;
    sim.log_expects = is_expected;
    run.world = env_sim_create(&sim);
    run.node = env_sim_node_add(run.world, "n1");
    model_init(&run.model, options->seed * 7919 + 1);
    while (result->cuts < options->cuts && !cut_has_failed(&run))
        one_cut(&run);
    if (env_sim_log_errors(run.world) > 0)
        cut_fail(&run, "an ERROR was logged");
    if (run.store != NULL)
        power_off(&run);
    result->trace = env_sim_trace_hash(run.world);
    cut_copy_free(&run);
    model_deinit(&run.model);
    env_sim_destroy(run.world);
}

void cut_result_add(struct cut_result *sum, const struct cut_result *one)
{
    uint64_t *to = &sum->cuts;
    const uint64_t *from = &one->cuts;

    for (size_t i = 0; i < offsetof(struct cut_result, failure) / sizeof(uint64_t); i++)
        to[i] += from[i];
    if (sum->failure[0] == 0)
        memcpy(sum->failure, one->failure, sizeof(sum->failure));
}

void cut_result_print(const char *title, const struct cut_result *r)
{
#define N(field) (unsigned long long)r->field
    printf("%s: %llu cuts (%llu in a boot), torn tails %llu, segments marked cut %llu, "
           "unacknowledged kept %llu; appends %llu acks %llu resends %llu fences %llu seals %llu "
           "trims %llu deletes %llu copies %llu; blocks compared %llu; "
           "volumes switched %llu, used again %llu, given back %llu, bytes moved %llu, gaps %llu; "
           "orderly stops "
           "%llu, refused by a full "
           "disk %llu; "
           "rot %llu (unreadable pages %llu, in the last commit %llu, reads refused %llu)\n",
        title, N(cuts), N(crashes_in_boot), N(torn), N(cut_marks), N(kept_unacked), N(appends),
        N(acks), N(resends), N(fences), N(seals), N(trims), N(deletes), N(copies), N(blocks_read),
        N(switched), N(recycled), N(returned), N(moved_bytes), N(gaps), N(closes), N(refused_full),
        N(rots), N(unreadable), N(rots_in_tail), N(rots_reported));
#undef N
}
