/* A sole voter grows, and what may go wrong at the worst moments of that. Method: the three voters
 * of the fixture, of which two join; its checks hold at each step. TIDE_SEED picks the world. */
#include <stdlib.h>

#include "base/text.h"
#include "meta/tests/voters_fixture.h"

#define SECOND_NS 1000000000ull
#define WAIT_NS   (30 * SECOND_NS)

/* Steps the world until the condition holds. */
#define UNTIL(fixture, condition)                                                                  \
    for (uint64_t end_ns = env_sim_now_ns((fixture)->world) + WAIT_NS; !(condition);) {            \
        if (env_sim_now_ns((fixture)->world) > end_ns)                                             \
            cr_assert_fail("not in time: " #condition);                                            \
        voters_fixture_step(fixture);                                                              \
    }

static struct raft_node *raft_of(struct voters_fixture *fixture, unsigned number)
{
    return fixture->ones[number].voter->raft;
}

static bool is_ready(struct voters_fixture *fixture, unsigned number)
{
    return metadata_node_not_ready(fixture->ones[number].voter) == NULL;
}

/* By a committed configuration; 0: nobody leads, or something changes. */
static uint32_t voter_count(struct voters_fixture *fixture)
{
    int leader = voters_fixture_leader(fixture);

    if (leader < 0 || !raft_node_may_change(raft_of(fixture, (unsigned)leader)))
        return 0;
    return raft_voters_voting_count(&raft_of(fixture, (unsigned)leader)->voters);
}

static void run_for(struct voters_fixture *fixture, uint64_t seconds)
{
    uint64_t until_ns = env_sim_now_ns(fixture->world) + seconds * SECOND_NS;

    UNTIL(fixture, env_sim_now_ns(fixture->world) >= until_ns);
}

static void work(struct voters_fixture *fixture, unsigned count)
{
    for (unsigned until = fixture->acked + fixture->barriers + count;
        fixture->acked + fixture->barriers < until;) {
        cr_assert_lt(fixture->op_count, VOTERS_OPS_MAX, "nothing is answered");
        voters_fixture_issue(fixture, 1);
        UNTIL(fixture, fixture->inflight == 0);
        cr_assert_eq(fixture->uncertain, 0, "a command found no leader");
    }
}

static struct voters_fixture *alone(void)
{
    const char *seed = getenv("TIDE_SEED");
    struct voters_fixture *fixture =
        voters_fixture_create(seed == NULL ? 1 : strtoull(seed, NULL, 10));

    for (unsigned i = 0; i < VOTERS; i++) {
        struct meta_config *config = &fixture->ones[i].config;

        config->voters[0] = 0;
        config->voter = 1;
        config->bootstrap = i == 0;
        if (i > 0)
            (void)text_copy(config->join, sizeof(config->join), BYTES_LITERAL("m1:9701"));
    }
    voters_fixture_start(fixture, 0);
    UNTIL(fixture, is_ready(fixture, 0));
    work(fixture, 5);
    return fixture;
}

static void join(struct voters_fixture *fixture, unsigned number)
{
    voters_fixture_start(fixture, number);
    UNTIL(fixture, is_ready(fixture, number));
}

static struct voters_fixture *grown(void)
{
    struct voters_fixture *fixture = alone();

    join(fixture, 1);
    join(fixture, 2);
    UNTIL(fixture, voter_count(fixture) == 3);
    return fixture;
}

/* The first voter has promoted the second, who dies without having heard of it. */
static struct voters_fixture *second_dies(void)
{
    struct voters_fixture *fixture = alone();

    join(fixture, 1);
    voters_fixture_start(fixture, 2);
    UNTIL(fixture, raft_of(fixture, 0)->second_voter.term != 0);
    voters_fixture_crash(fixture, 1);
    return fixture;
}

static void end(struct voters_fixture *fixture)
{
    work(fixture, 5);
    voters_fixture_check_answers(fixture);
    cr_assert_eq(env_sim_log_errors(fixture->world), 0);
    voters_fixture_destroy(fixture);
}

/* Moves the first voter's log beyond all that it holds now. */
static void outrun(struct voters_fixture *fixture)
{
    uint64_t index = raft_node_status(raft_of(fixture, 0)).commit_index;

    work(fixture, 400);
    metadata_node_checkpoint(fixture->ones[0].voter, 0);
    UNTIL(fixture, raft_log_first(&raft_of(fixture, 0)->log) > index + 1);
}

/* The leader still keeps the first snapshot, which is too old for the second newcomer. */
Test(members, two_join_by_different_snapshots)
{
    struct voters_fixture *fixture = alone();

    outrun(fixture);
    join(fixture, 1);
    outrun(fixture);
    voters_fixture_start(fixture, 2);
    run_for(fixture, 1);
    work(fixture, 20);
    run_for(fixture, 1);
    metadata_node_checkpoint(fixture->ones[0].voter, 0); /* see RAFT_NODE_INSTALL_MS */
    UNTIL(fixture, is_ready(fixture, 2));
    cr_assert_eq(raft_of(fixture, 2)->install_count, 1);
    UNTIL(fixture, voter_count(fixture) == 3);
    end(fixture);
}

/* The leader offers the snapshot again several times while the newcomer installs it. */
Test(members, an_installation_outlasts_the_install_timeout)
{
    struct voters_fixture *fixture = alone();

    join(fixture, 1);
    outrun(fixture);
    voters_fixture_start(fixture, 2);
    UNTIL(fixture, raft_of(fixture, 2) != NULL && raft_of(fixture, 2)->is_installing);
    env_sim_disk_hang(fixture->ones[2].node, true);
    for (unsigned i = 0; i < 3; i++) {
        run_for(fixture, 1 + RAFT_NODE_INSTALL_MS / 1000);
        work(fixture, 5);
    }
    cr_assert(raft_of(fixture, 2)->is_installing);
    env_sim_disk_hang(fixture->ones[2].node, false);
    UNTIL(fixture, is_ready(fixture, 2));
    cr_assert_eq(raft_of(fixture, 2)->install_count, 1);
    UNTIL(fixture, voter_count(fixture) == 3);
    end(fixture);
}

Test(members, one_joins_by_the_log_and_one_by_a_snapshot)
{
    struct voters_fixture *fixture = alone();

    join(fixture, 1);
    run_for(fixture, 3);
    cr_assert_eq(voter_count(fixture), 1, "two voters would survive less than one");
    outrun(fixture);
    join(fixture, 2);
    cr_assert_eq(raft_of(fixture, 1)->install_count, 0);
    cr_assert_eq(raft_of(fixture, 2)->install_count, 1);
    UNTIL(fixture, voter_count(fixture) == 3);
    for (unsigned i = 0; i < VOTERS; i++) { /* a second start needs no settings of the others */
        voters_fixture_crash(fixture, i);
        fixture->ones[i].config.join[0] = 0;
    }
    voters_fixture_start(fixture, 1);
    voters_fixture_start(fixture, 2);
    cr_assert(voters_fixture_settle(fixture, WAIT_NS));
    end(fixture);
}

/* Method: its power goes at its n-th disk operation. With the first entry alone, which names a sole
 * voter and no disk, it must not take itself for that one. */
Test(members, power_cuts_while_it_joins)
{
    for (uint64_t count = 1; count < 120; count += 3) {
        struct voters_fixture *fixture = alone();

        voters_fixture_start(fixture, 1);
        env_sim_crash_at_disk_op(fixture->ones[1].node, count);
        UNTIL(fixture, fixture->ones[1].voter == NULL || is_ready(fixture, 1));
        env_sim_crash_at_disk_op(fixture->ones[1].node, 0);
        voters_fixture_crash(fixture, 1);
        join(fixture, 1);
        cr_assert_eq(raft_node_status(raft_of(fixture, 1)).id, 2);
        cr_assert_eq(raft_of(fixture, 0)->voters.count, 2);
        end(fixture);
    }
}

Test(members, the_second_voter_dies_as_it_is_promoted)
{
    struct voters_fixture *fixture = second_dies();

    UNTIL(fixture, voter_count(fixture) == 1);
    work(fixture, 5);
    voters_fixture_start(fixture, 1);
    UNTIL(fixture, voter_count(fixture) == 3);
    end(fixture);
}

/* The first one cannot take the promotion back after a start. It needs the vote of the second, who
 * does not know that it has one. */
Test(members, both_die_at_that_moment)
{
    struct voters_fixture *fixture = second_dies();
    struct raft_node *first = raft_of(fixture, 0);

    UNTIL(fixture, first->log.durable_index >= first->voters_index);
    voters_fixture_crash(fixture, 0);
    voters_fixture_start(fixture, 0);
    run_for(fixture, 3);
    cr_assert_eq(voters_fixture_leader(fixture), -1);
    voters_fixture_start(fixture, 1);
    UNTIL(fixture, voter_count(fixture) == 3);
    end(fixture);
}

Test(members, the_first_voter_is_cut_off_in_its_first_term)
{
    struct voters_fixture *fixture = grown();

    for (unsigned i = 1; i < VOTERS; i++) {
        env_sim_cut(fixture->ones[0].node, fixture->ones[i].node, true);
        env_sim_cut(fixture->ones[i].node, fixture->ones[0].node, true);
    }
    run_for(fixture, 5);
    work(fixture, 10);
    voters_fixture_heal(fixture);
    run_for(fixture, 5);
    end(fixture);
}

Test(members, a_voter_that_has_moved_is_found)
{
    struct voters_fixture *fixture = grown();
    struct meta_config *config = &fixture->ones[2].config;

    voters_fixture_kill(fixture, 2);
    (void)text_copy(config->raft, sizeof(config->raft), BYTES_LITERAL("0.0.0.0:9800"));
    (void)text_copy(config->advertise, sizeof(config->advertise), BYTES_LITERAL("m3"));
    work(fixture, 5);
    uint64_t applied = raft_of(fixture, 0)->applied_index;
    join(fixture, 2);
    UNTIL(fixture, raft_of(fixture, 2)->applied_index >= applied);
    end(fixture);
}

static void is_refused(struct voters_fixture *fixture, const char *words)
{
    struct voters_one *one = &fixture->ones[1];
    const struct meta_config as_it_was = one->config;

    one->may_fail = true;
    voters_fixture_start(fixture, 1);
    UNTIL(fixture, one->is_failed);
    cr_assert_not_null(strstr(one->reason, words), "%s", one->reason);
    voters_fixture_kill(fixture, 1);
    one->config = as_it_was;
    cr_assert_eq(raft_of(fixture, 0)->voters.count, 1);
}

Test(members, a_newcomer_that_could_not_serve_is_refused)
{
    struct voters_fixture *fixture = alone();
    struct meta_config *config = &fixture->ones[1].config;

    (void)text_copy(config->raft, sizeof(config->raft), BYTES_LITERAL("0.0.0.0:9700"));
    is_refused(fixture, "--advertise");
    (void)text_copy(config->raft, sizeof(config->raft), BYTES_LITERAL("127.0.0.1:9700"));
    is_refused(fixture, "the others cannot reach");
    (void)text_copy(config->raft, sizeof(config->raft), BYTES_LITERAL("m2:9700"));
    (void)text_copy(config->name, sizeof(config->name), BYTES_LITERAL("meta-1"));
    is_refused(fixture, "meta-1 has this name");
    (void)text_copy(config->advertise, sizeof(config->advertise), BYTES_LITERAL("m2:9701"));
    is_refused(fixture, "is not a host");
    end(fixture);
}

Test(members, a_slow_disk_is_told)
{
    struct voters_fixture *fixture = grown();
    const struct voters *voters = &fixture->ones[1].voter->voters;

    work(fixture, 10);
    run_for(fixture, 11);
    cr_assert_not(voters->is_too_slow);
    cr_assert_gt(voters->trip_us, 0);
    env_sim_disk_slow(fixture->ones[1].node, 300);
    for (unsigned i = 0; i < 25; i++) {
        work(fixture, 1);
        run_for(fixture, 1);
    }
    cr_assert(voters->is_too_slow, "%llu us", (unsigned long long)voters->write_us);
    end(fixture);
}

/* ---- a state that differs -------------------------------------------------------------------- */

static enum status apply_wrongly(void *context, uint64_t index, uint64_t term, struct bytes entry,
    struct raft_proposal *proposal)
{
    uint64_t sum;

    TRY(store_count(((struct metadata_node *)context)->store, BYTES_LITERAL("wrong"), 1, &sum));
    return metadata_node_apply(context, index, term, entry, proposal);
}

static void on_called(struct meta_client_call *call)
{
    *(bool *)call->context = true;
}

static void on_nothing(UNUSED void *context)
{
}

static void on_row(UNUSED const struct meta_row *row, UNUSED void *context)
{
}

static void on_index(
    UNUSED uint64_t index, UNUSED uint64_t time_ms, UNUSED bool is_snapshot, UNUSED void *context)
{
}

/* The leader's, where a node watches. Without the fixture's steps, which would object first. */
Test(members, a_state_that_differs_is_outvoted)
{
    static const struct meta_client_watch_handlers handlers = { on_nothing, on_row, on_index,
        NULL };
    struct voters_fixture *fixture = grown();
    struct metadata_node *wrong = fixture->ones[0].voter;
    bool is_done = false;
    struct meta_client_call call = { .method = META_COMMAND,
        .command = meta_fixture_instance("other", 1),
        .deadline_ns = env_now_ns(fixture->client_env) + WAIT_NS,
        .done = on_called,
        .context = &is_done };

    meta_client_watch(fixture->meta, &handlers, false);
    run_for(fixture, 3);
    cr_assert_eq(watch_count(wrong->watch), 1);
    cr_assert_eq(env_sim_log_errors(fixture->world), 0);
    wrong->raft->options.apply = apply_wrongly;
    meta_client_call(fixture->meta, &call);
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + 5 * SECOND_NS);
    cr_assert(is_done);
    cr_assert_gt(env_sim_log_errors(fixture->world), 0);
    cr_assert_not_null(strstr(metadata_node_not_ready(wrong), "differs"));
    cr_assert_eq(watch_count(wrong->watch), 0);
    cr_assert_gt(voters_fixture_leader(fixture), 0, "it has handed the lead over");
    for (unsigned i = 1; i < VOTERS; i++) {
        cr_assert(is_ready(fixture, i));
        cr_assert_eq(fixture->ones[i].voter->voters.differing_count, 1);
    }
    cr_assert_eq(
        watch_count(fixture->ones[1].voter->watch) + watch_count(fixture->ones[2].voter->watch), 1);
    voters_fixture_destroy(fixture);
}

static enum status apply_otherwise(void *context, uint64_t index, uint64_t term, struct bytes entry,
    struct raft_proposal *proposal)
{
    uint64_t sum;

    TRY(store_count(((struct metadata_node *)context)->store, BYTES_LITERAL("other"), 7, &sum));
    return metadata_node_apply(context, index, term, entry, proposal);
}

Test(members, of_three_different_states_the_leaders_stands)
{
    struct voters_fixture *fixture = grown();
    bool is_done = false;
    struct meta_client_call call = { .method = META_COMMAND,
        .command = meta_fixture_instance("other", 1),
        .deadline_ns = env_now_ns(fixture->client_env) + WAIT_NS,
        .done = on_called,
        .context = &is_done };

    run_for(fixture, 3);
    raft_of(fixture, 1)->options.apply = apply_wrongly;
    raft_of(fixture, 2)->options.apply = apply_otherwise;
    meta_client_call(fixture->meta, &call);
    for (unsigned i = 0; i < 100; i++) {
        env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + SECOND_NS / 20);
        cr_assert(is_ready(fixture, 0));
    }
    cr_assert(is_done);
    cr_assert_eq(voters_fixture_leader(fixture), 0);
    for (unsigned i = 0; i < VOTERS; i++) {
        cr_assert_eq(fixture->ones[i].voter->voters.differing_count, 2);
        cr_assert_eq(is_ready(fixture, i), i == 0);
    }
    struct voters_rule rule = voters_look(&fixture->ones[0].voter->voters, 0);
    for (unsigned i = 0; i < VOTERS; i++)
        cr_assert_eq(voters_rule_has_quorum(&rule, rule.members[i].id, false),
            rule.members[i].id != rule.leader_id, "only the followers can be removed");
    voters_fixture_destroy(fixture);
}
