/* The stamps of commands. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_desk.h"
#include "meta/node/metadata_node_private.h"

/* Goal: commands carry a time that never falls, though the wall clock does. */
Test(propose, time_does_not_fall)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 8);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    cr_assert_eq(command(&fixture, meta_fixture_topic(1, "a", 1)), STATUS_OK);
    uint64_t first_ms = first_row().topic.created_ms;
    env_sim_clock_skew(fixture.node, -3600000);
    cr_assert_eq(command(&fixture, meta_fixture_topic(1, "b", 1)), STATUS_OK);
    cr_assert_geq(first_row().topic.created_ms, first_ms);
    meta_fixture_crash(&fixture); /* and over a restart */
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_topic(1, "c", 1)), STATUS_OK);
    cr_assert_geq(first_row().topic.created_ms, first_ms);
    meta_fixture_deinit(&fixture);
}

/* Goal: a voter that has applied nothing yet does not know the time, and does not take its own
 * clock for it: what it says, or is asked to say, would stay. */
Test(propose, who_has_applied_nothing_knows_no_time)
{
    struct fsm_fixture fixture;

    memset(&fixture, 0, sizeof(fixture));
    fsm_fixture_init(&fixture);
    struct propose propose = { .env = fixture.env,
        .store = fixture.store,
        .clock = { .env = fixture.env, .store = fixture.store } };
    env_sim_clock_skew(fixture.node, 3600000);
    cr_assert_eq(cluster_clock_ms(&propose.clock), 0);
    env_sim_clock_skew(fixture.node, 0);
    store_set_time_ms(fixture.store, 5000);
    cr_assert_eq(cluster_clock_ms(&propose.clock), 5000, "what it has applied since");
    fsm_fixture_deinit(&fixture);
}

struct outcome {
    struct propose_command op;
    bool is_done;
    bool has_answer;
};

static void on_outcome(struct propose_command *op)
{
    struct outcome *outcome = CONTAINER_OF(op, struct outcome, op);

    outcome->is_done = true;
    outcome->has_answer = op->answer != NULL || op->index != 0;
}

/* Goal: a voter that is behind does not refuse for good what the cluster's format allows by now. */
Test(propose, only_a_leader_knows_the_format)
{
    static struct outcome outcome;
    struct fsm_fixture fixture;

    memset(&fixture, 0, sizeof(fixture));
    fsm_fixture_init(&fixture);
    struct propose propose = { .env = fixture.env,
        .store = fixture.store,
        .clock = { .env = fixture.env, .store = fixture.store } };
    for (unsigned leads = 0; leads <= 1; leads++) {
        memset(&outcome, 0, sizeof(outcome));
        propose.clock.is_leading = leads != 0;
        outcome.op.command = meta_fixture_node(META_NODE_MARK, META_ROLE_COMPUTE, 0x30, 0);
        outcome.op.done = on_outcome;
        propose_submit(&propose, NULL, &outcome.op);
        cr_assert(env_sim_run_while_not(fixture.world, &outcome.is_done, 1000000));
        cr_assert_eq(outcome.op.status, leads != 0 ? STATUS_VERSION : STATUS_NOT_LEADER);
    }
    fsm_fixture_deinit(&fixture);
}

/* Goal: what was applied in a transaction that failed has no answer: it is uncertain. Method: the
 * n-th write of a command fails, in raft.db, the head or state.db. */
Test(propose, an_answer_that_was_not_committed_is_none)
{
    unsigned in_state = 0;

    for (uint32_t nth = 1; nth <= 16; nth++) {
        static struct outcome outcome;
        struct meta_fixture fixture;

        memset(&outcome, 0, sizeof(outcome));
        meta_fixture_init(&fixture, 300 + nth);
        cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
        env_sim_disk_fail(fixture.node, nth);
        outcome.op.command = meta_fixture_instance("default", 1);
        outcome.op.done = on_outcome;
        propose_submit(&fixture.voter->propose, NULL, &outcome.op);
        cr_assert(meta_fixture_wait(&fixture, &outcome.is_done));
        cr_assert_eq(outcome.has_answer, outcome.op.status == STATUS_OK, "write %u", nth);
        cr_assert(outcome.op.status == STATUS_OK || outcome.op.status == STATUS_DEPOSED);
        in_state += strstr(fixture.reason, "state.db") != NULL;
        env_sim_disk_fail(fixture.node, 0);
        meta_fixture_deinit(&fixture);
    }
    cr_assert_gt(in_state, 0);
}
