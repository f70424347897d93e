/* See meta_cuts.h. */
#include "meta/tests/meta_cuts.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/node/metadata_node_private.h"

#define CALL_MS 20000

/* ---- the model ------------------------------------------------------------------------------- */

static void model_init(struct cuts_model *model, struct env_sim_world *world)
{
    struct store_options options = { .path = "/model.db" };

    memset(model, 0, sizeof(*model));
    model->node = env_sim_node_add(world, "model");
    model->env = env_sim_node_start(model->node);
    options.mem = model->env->mem;
    options.vfs = env_sql_vfs(model->env);
    cr_assert_eq(store_open(&options, &model->store), STATUS_OK);
    model->fsm = fsm_create(model->env->mem, model->store);
}

static void model_deinit(struct cuts_model *model)
{
    fsm_destroy(model->fsm);
    store_close(model->store);
}

static void model_apply(struct cuts_model *model, const struct raft_log_entry *entry)
{
    struct fsm_answer answer;
    struct meta_command command;
    struct reader in = { entry->payload };

    cr_assert_lt(entry->index, CUTS_LOG_MAX);
    cr_assert_eq(entry->index, model->index + 1);
    model->chains[entry->index] = entry->chain;
    cr_assert_eq(store_begin(model->store), STATUS_OK);
    if (entry->type == RAFT_RECORD_COMMAND) {
        cr_assert_eq(meta_command_decode(&in, &command), STATUS_OK);
        memcpy(model->requests[entry->index], command.request, 16);
        model->is_command[entry->index] = true;
        cr_assert_eq(fsm_apply(model->fsm, entry->index, entry->payload, &answer), STATUS_OK);
    }
    cr_assert_eq(store_commit(model->store, entry->index, entry->term), STATUS_OK);
    model->index = entry->index;
}

/* Takes what the node's log has more than the model, up to what the node has applied. */
static void model_follow(struct cuts_model *model, struct metadata_node *voter)
{
    struct raft_log *log = &voter->raft->log;
    struct metadata_node_status status;

    metadata_node_status(voter, &status);
    cr_assert_leq(raft_log_first(log), model->index + 1, "the log was trimmed unseen");
    for (uint64_t i = raft_log_first(log); i <= status.raft.applied_index; i++) {
        const struct raft_log_entry *entry = raft_log_at(log, i);

        cr_assert_not_null(entry);
        if (i <= model->index)
            cr_assert_eq(entry->chain, model->chains[i], "entry %lu has changed", (unsigned long)i);
        else
            model_apply(model, entry);
    }
    cr_assert_geq(status.raft.applied_index, model->index, "the log has lost its end");
    cr_assert_eq(store_hash(model->store), status.state_hash, "state differs from its log");
}

/* ---- commands -------------------------------------------------------------------------------- */

static void on_done(struct meta_client_call *call)
{
    struct cut_op *op = CONTAINER_OF(call, struct cut_op, call);
    struct cuts *cuts = op->cuts;

    op->is_done = true;
    cuts->inflight--;
    op->index = call->answer.index;
    switch (status_class(call->status)) {
    case STATUS_CLASS_OK:
        cr_assert_gt(op->index, 0);
        cuts->acked++;
        return;
    case STATUS_CLASS_FINAL:
    case STATUS_CLASS_RETRY:
    case STATUS_CLASS_REROUTE:
        cuts->refused++;
        return;
    case STATUS_CLASS_UNCERTAIN:
        cuts->uncertain++;
        return;
    case STATUS_CLASS_FATAL:
        break;
    }
    cr_assert_fail("a command was answered with %s", status_name(call->status));
}

static struct meta_command draw_shard_command(struct cuts *cuts)
{
    struct meta_command command = { .type = META_SHARD_ACQUIRE };

    command.shard.value = prng_between(&cuts->prng, 1, 4);
    command.owner = (struct owner_id){ meta_fixture_uuid(0x30), 1 };
    command.epoch = prng_between(&cuts->prng, 1, 8);
    switch (prng_below(&cuts->prng, 6)) {
    case 0:
        return command;
    case 1:
        command.type = META_SHARD_TRIM;
        command.position = prng_below(&cuts->prng, 500);
        return command;
    case 2:
        command.type = META_SHARD_RELEASE;
        return command;
    default:
        command.type = META_SEGMENT_ROLL;
        command.roll.segment.shard = command.shard;
        command.roll.segment.seq = (uint32_t)prng_below(&cuts->prng, 4);
        command.roll.segment.epoch =
            command.roll.segment.seq == 0 ? 0 : prng_between(&cuts->prng, 1, 4);
        command.roll.epoch = command.epoch;
        command.roll.length = 10 * command.roll.segment.seq;
        command.roll.open_next = prng_chance(&cuts->prng, 800);
        return command;
    }
}

static struct meta_command draw_command(struct cuts *cuts, struct cut_op *op)
{
    uint64_t kind = prng_below(&cuts->prng, 16);
    struct meta_command command;

    (void)text_format(op->name, sizeof(op->name), "n%u", (unsigned)prng_below(&cuts->prng, 40));
    if (kind < 1)
        return meta_fixture_instance(prng_chance(&cuts->prng, 500) ? "default" : op->name, 4);
    if (kind < 6)
        return meta_fixture_topic(1, op->name, (uint32_t)prng_between(&cuts->prng, 1, 3));
    if (kind < 8) {
        command = meta_fixture_topic(1, op->name, 0);
        command.type = META_TOPIC_DELETE;
        return command;
    }
    if (kind < 9)
        return meta_fixture_group(1, op->name);
    if (kind < 10)
        return meta_fixture_user(1, prng_chance(&cuts->prng, 500) ? op->name : "");
    if (kind < 11)
        return meta_fixture_node(
            prng_chance(&cuts->prng, 500) ? META_NODE_REGISTER : META_NODE_ACTIVATE,
            META_ROLE_STORAGE, (uint8_t)prng_between(&cuts->prng, 0x20, 0x22), 1);
    if (kind < 12)
        return meta_fixture_node(
            prng_chance(&cuts->prng, 500) ? META_NODE_REGISTER : META_NODE_ACTIVATE,
            META_ROLE_COMPUTE, 0x30, 1);
    return draw_shard_command(cuts);
}

void cuts_issue(struct cuts *cuts)
{
    struct cut_op *op = &cuts->ops[cuts->op_count++];

    op->cuts = cuts;
    op->is_used = true;
    op->call.method = META_COMMAND;
    op->call.command = draw_command(cuts, op);
    op->call.deadline_ns = env_now_ns(cuts->fixture.client_env) + (uint64_t)CALL_MS * 1000000u;
    op->call.done = on_done;
    cuts->inflight++;
    meta_client_call(cuts->fixture.meta, &op->call);
}

/* ---- one world ------------------------------------------------------------------------------- */

/* Each acknowledged command is in the log where its answer said. */
static void check_answers(struct cuts *cuts)
{
    for (uint32_t i = 0; i < cuts->op_count; i++) {
        struct cut_op *op = &cuts->ops[i];

        if (!op->is_done || op->is_checked || op->call.status != STATUS_OK)
            continue;
        cr_assert_leq(op->index, cuts->model.index, "an answered command is gone");
        cr_assert(cuts->model.is_command[op->index]);
        cr_assert_arr_eq(cuts->model.requests[op->index], op->call.command.request, 16);
        op->is_checked = true;
    }
}

void cuts_check_after_start(struct cuts *cuts)
{
    struct metadata_node_status status;

    metadata_node_status(cuts->fixture.voter, &status);
    cr_assert_gt(status.raft.term, cuts->term, "the term fell or stayed");
    cuts->term = status.raft.term;
    cuts->trimmed += status.raft.first_index > 1;
    model_follow(&cuts->model, cuts->fixture.voter);
    check_answers(cuts);
}

/* Commands that are refused for now are repeated: many entries may come in 20 s, and the log keeps
 * the last ones only. */
static void follow_in_time(struct cuts *cuts)
{
    const struct raft_log *log = &cuts->fixture.voter->raft->log;

    if (raft_log_last(log) > cuts->model.index + CUTS_TRAILING / 2)
        model_follow(&cuts->model, cuts->fixture.voter);
}

void cuts_run_until_cut(struct cuts *cuts, uint32_t budget)
{
    struct meta_fixture *fixture = &cuts->fixture;

    while (env_sim_node_is_up(fixture->node)) {
        if (fixture->is_failed)
            cr_assert_fail("the node failed: %s", fixture->reason);
        if (budget == 0 && prng_chance(&cuts->prng, 5))
            break;
        if (budget > 0 && cuts->inflight < CUTS_INFLIGHT_MAX && cuts->op_count < CUTS_OPS_MAX &&
            prng_chance(&cuts->prng, 250)) {
            cuts_issue(cuts);
            budget--;
        }
        cr_assert(env_sim_step(fixture->world));
    }
    meta_fixture_crash(fixture);
}

void cuts_check_at_end(struct cuts *cuts)
{
    cuts_check_after_start(cuts);
    while (cuts->inflight > 0) {
        cr_assert(env_sim_step(cuts->fixture.world));
        follow_in_time(cuts);
    }
    model_follow(&cuts->model, cuts->fixture.voter);
    check_answers(cuts);
}

struct cuts *cuts_create(uint64_t seed)
{
    struct cuts *cuts = (struct cuts *)calloc(1, sizeof(*cuts));

    cr_assert_not_null(cuts);
    meta_fixture_init(&cuts->fixture, seed);
    prng_init(&cuts->prng, seed * 77 + 5);
    model_init(&cuts->model, cuts->fixture.world);
    cuts->fixture.config.create_wait_ms = prng_chance(&cuts->prng, 500) ? 0 : 40;
    cuts->fixture.config.snapshot_entries = prng_chance(&cuts->prng, 600) ? 16 : 4096;
    cuts->fixture.config.trailing_entries = CUTS_TRAILING;
    cuts->fixture.config.checkpoint_entries = prng_between(&cuts->prng, 1, 64);
    return cuts;
}

void cuts_destroy(struct cuts *cuts, struct cuts_tally *tally)
{
    tally->acked += cuts->acked;
    tally->refused += cuts->refused;
    tally->uncertain += cuts->uncertain;
    tally->trimmed += cuts->trimmed;
    tally->unfinished += cuts->unfinished_starts;
    tally->failures += cuts->failures;
    model_deinit(&cuts->model);
    meta_fixture_deinit(&cuts->fixture);
    free(cuts);
}

void cuts_tally_print(const char *what, unsigned part, const struct cuts_tally *tally)
{
    (void)fprintf(stderr,
        "%s %u: %u stops (%u while opening, %u disk failures), %u commands acknowledged, %u "
        "refused, %u outcome unknown, %u starts over a trimmed log, %u refusals to serve\n",
        what, part, tally->stops, tally->unfinished, tally->failures, tally->acked, tally->refused,
        tally->uncertain, tally->trimmed, tally->damage_refused);
}

unsigned cuts_wanted(void)
{
    const char *text = getenv("TIDE_CUTS");

    return text == NULL ? 2000 : (unsigned)strtoul(text, NULL, 10);
}
