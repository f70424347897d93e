/* Who leads, as each of three voters tells it, and that the duties go with the lead. */
#include "meta/tests/voters_watch.h"

#define SETTLE_NS 60000000000ull

/* The voter that all who live name; it alone does the leader's duties. */
static unsigned agreed_leader(struct voters_fixture *fixture)
{
    cr_assert(voters_fixture_settle(fixture, SETTLE_NS));
    uint64_t until_ns = env_sim_now_ns(fixture->world) + 1000000000u; /* followers apply, too */
    while (env_sim_now_ns(fixture->world) < until_ns)
        voters_fixture_step(fixture);
    int leader = voters_fixture_leader(fixture);
    cr_assert_geq(leader, 0);
    for (int i = 0; i < VOTERS; i++) {
        struct metadata_node *node = fixture->ones[i].voter;
        char address[NAME_BYTES_MAX + 1];

        if (node == NULL)
            continue;
        cr_assert(leader_lookup_address(node, address, sizeof(address)));
        cr_assert_str_eq(address, fixture->ones[leader].config.listen);
        cr_assert_eq(node->reconcile.is_leading, i == leader);
    }
    return (unsigned)leader;
}

/* Goal: followers name the leader's address, before and after it changes. */
Test(leader, all_name_the_one_that_does_the_duties)
{
    struct voters_fixture *fixture = voters_fixture_create(3);

    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    unsigned first = agreed_leader(fixture);
    voters_fixture_kill(fixture, first);
    cr_assert_neq(agreed_leader(fixture), first);
    voters_fixture_destroy(fixture);
}

static void on_decided(struct propose_command *op)
{
    *(bool *)op->context = true;
}

static enum status ask_for_no_region(struct voters_fixture *fixture, struct metadata_node *node)
{
    bool is_done = false;
    struct propose_command op = { .done = on_decided,
        .context = &is_done,
        .command = { .type = META_CLUSTER_REGION,
            .caller = meta_fixture_uuid(0x0A),
            .row = {
                .table = META_TABLE_CLUSTER, .cluster = { .region = BYTES_LITERAL("moon") } } } };

    propose_submit(&node->propose, NULL, &op);
    while (!is_done)
        voters_fixture_step(fixture);
    return op.status;
}

/* Goal: no operator is refused by a voter that would not write it into the audit. One that is
 * elected does so only once it has applied what its predecessors left. */
Test(leader, refuses_only_with_its_duties)
{
    struct voters_fixture *fixture = voters_fixture_create(3);
    struct metadata_node *elected = NULL;

    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    voters_fixture_kill(fixture, agreed_leader(fixture));
    for (unsigned i = 0; elected == NULL; i = (i + 1) % VOTERS) {
        struct metadata_node *node = fixture->ones[i].voter;

        if (node != NULL && node->duties.is_leader)
            elected = node;
        else if (i == 0)
            voters_fixture_step(fixture);
    }
    cr_assert_not(elected->reconcile.is_leading);
    cr_assert_eq(ask_for_no_region(fixture, elected), STATUS_NOT_LEADER);
    cr_assert_eq(fixture->ones[agreed_leader(fixture)].voter, elected);
    cr_assert_eq(ask_for_no_region(fixture, elected), STATUS_INVALID);
    voters_fixture_destroy(fixture);
}

/* ---- a leader stops -------------------------------------------------------------------------- */

#define ELECTION_NS 250000000u

static void on_left(void *context)
{
    ((struct voters_one *)context)->is_closed = true;
}

/* How long it took, by the simulated clock. `dies`: that voter, when the leave has begun; or -1. */
static uint64_t leave(struct voters_fixture *fixture, unsigned number, int dies)
{
    struct voters_one *one = &fixture->ones[number];
    uint64_t begun_ns = env_sim_now_ns(fixture->world);

    metadata_node_leave(one->voter, on_left);
    if (dies >= 0)
        voters_fixture_kill(fixture, (unsigned)dies);
    while (!one->is_closed) {
        cr_assert_lt(env_sim_now_ns(fixture->world) - begun_ns, SETTLE_NS);
        voters_fixture_step(fixture);
    }
    one->is_closed = false;
    voters_fixture_kill(fixture, number);
    return env_sim_now_ns(fixture->world) - begun_ns;
}

static struct voters_fixture *three(uint64_t seed, unsigned *leader)
{
    struct voters_fixture *fixture = voters_fixture_create(seed);

    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    (void)agreed_leader(fixture);
    *leader = agreed_leader(fixture); /* by now each has asked the others how they are */
    return fixture;
}

/* Goal: another leads when the leader has left, also with commands in flight, and also when one
 * voter has just died. */
Test(leader, one_that_stops_hands_over)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        unsigned leader;
        struct voters_fixture *fixture = three(seed, &leader);

        if (seed % 2 == 0)
            voters_fixture_kill(fixture, (leader + 1 + (seed % 4 == 0)) % VOTERS);
        for (uint64_t until_ns = env_sim_now_ns(fixture->world) + ELECTION_NS / 5;
            env_sim_now_ns(fixture->world) < until_ns;) {
            voters_fixture_issue(fixture, VOTERS_INFLIGHT_MAX);
            voters_fixture_step(fixture);
        }
        cr_expect_lt(leave(fixture, leader, -1), ELECTION_NS / 2, "seed %lu", seed);
        cr_expect_geq(voters_fixture_leader(fixture), 0, "seed %lu", seed);
        voters_fixture_start(fixture, leader);
        while (fixture->inflight > 0)
            voters_fixture_step(fixture);
        cr_expect_eq(fixture->uncertain, 0);
        voters_fixture_check_answers(fixture);
        voters_fixture_destroy(fixture);
    }
}

/* Goal: a follower and a sole voter do not wait at all, and a leader not for voters that stop. */
Test(leader, nobody_waits_in_vain)
{
    unsigned leader;
    struct voters_fixture *fixture = three(1, &leader);

    cr_expect_eq(leave(fixture, (leader + 1) % VOTERS, -1), 0);
    cr_expect_lt(leave(fixture, leader, (int)(leader + 2) % VOTERS), ELECTION_NS / 5);
    voters_fixture_destroy(fixture);

    fixture = voters_fixture_create(1);
    fixture->ones[0].config.voters[0] = 0;
    voters_fixture_start(fixture, 0);
    cr_expect_eq(leave(fixture, agreed_leader(fixture), -1), 0);
    voters_fixture_destroy(fixture);
}

/* Goal: a leader whose successors have fallen silent stops all the same. */
Test(leader, the_wait_has_an_end)
{
    unsigned leader;
    struct voters_fixture *fixture = three(1, &leader);

    for (unsigned i = 1; i < VOTERS; i++)
        env_sim_cut(fixture->ones[leader].node, fixture->ones[(leader + i) % VOTERS].node, true);
    cr_expect_leq(leave(fixture, leader, -1), ELECTION_NS + ELECTION_NS / 10);
    cr_expect_neq(agreed_leader(fixture), leader);
    voters_fixture_heal(fixture); /* a connect over a cut link never ends */
    voters_fixture_destroy(fixture);
}

/* ---- a leader's state may be stale ----------------------------------------------------------- */

static void run_for(struct voters_fixture *fixture, uint64_t ns)
{
    for (ns += env_sim_now_ns(fixture->world); env_sim_now_ns(fixture->world) < ns;)
        voters_fixture_step(fixture);
}

static void commit_commands(struct voters_fixture *fixture)
{
    for (unsigned wanted = fixture->acked + 5; fixture->acked < wanted || fixture->inflight > 0;) {
        voters_fixture_issue(fixture, fixture->acked < wanted);
        voters_fixture_step(fixture);
    }
}

/* A power cut takes the state back to its last checkpoint, and the election comes before the log is
 * applied again. */
Test(leader, a_new_leader_serves_no_older_state)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        unsigned leader;
        struct voters_fixture *fixture = three(seed, &leader);
        struct voters_watch watches[VOTERS];

        commit_commands(fixture);
        for (unsigned i = 0; i < VOTERS; i++) {
            voters_fixture_crash(fixture, i);
            voters_fixture_start(fixture, i);
            voters_watch_open(&watches[i], fixture, i);
        }
        for (unsigned served_count = 0; served_count < VOTERS; voters_fixture_step(fixture)) {
            served_count = 0;
            for (unsigned i = 0; i < VOTERS; i++) {
                voters_watch_ask(&watches[i], fixture->answered);
                served_count += watches[i].served_count > 0;
            }
        }
        for (unsigned i = 0; i < VOTERS; i++) {
            cr_expect_eq(watches[i].older_count, 0, "seed %lu", seed);
            voters_watch_close(&watches[i]);
        }
        voters_fixture_destroy(fixture);
    }
}

/* The request waits at a paused leader, which has a successor when it continues. */
Test(leader, a_deposed_leader_serves_no_older_state)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        unsigned leader;
        struct voters_fixture *fixture = three(seed, &leader);
        struct env_sim_node *paused = fixture->ones[leader].node;
        struct voters_watch watch;

        voters_watch_open(&watch, fixture, leader);
        run_for(fixture, ELECTION_NS);
        uint64_t until_ns = env_sim_now_ns(fixture->world) + 8000000000u;
        env_sim_node_pause(paused, until_ns);
        for (unsigned i = 1; i < VOTERS; i++)
            env_sim_cut(fixture->ones[(leader + i) % VOTERS].node, paused, true);
        commit_commands(fixture);
        cr_assert_lt(env_sim_now_ns(fixture->world), until_ns);
        run_for(fixture, until_ns - ELECTION_NS - env_sim_now_ns(fixture->world));
        voters_watch_ask(&watch, fixture->answered);
        while (watch.is_asking)
            voters_fixture_step(fixture);
        cr_expect_eq(watch.served_count, 0, "seed %lu", seed);
        voters_fixture_heal(fixture);
        voters_watch_close(&watch);
        voters_fixture_destroy(fixture);
    }
}

/* After a restore of the whole cluster, a watcher has seen an index that no voter has. */
Test(leader, only_a_confirmed_leader_takes_a_watcher_back)
{
    unsigned leader;
    struct voters_fixture *fixture = three(1, &leader);

    for (unsigned i = 0; i < VOTERS; i++) {
        struct voters_watch watch;

        voters_watch_open(&watch, fixture, i);
        voters_watch_ask(&watch, fixture->last + 1000);
        run_for(fixture, ELECTION_NS);
        cr_expect_eq(watch.older_count, i == leader);
        cr_expect_eq(watch.refused_count, i != leader);
        voters_watch_close(&watch);
    }
    voters_fixture_destroy(fixture);
}

Test(leader, a_watcher_that_leaves_during_the_barrier_is_not_kept)
{
    unsigned leader;
    struct voters_fixture *fixture = three(1, &leader);
    struct metadata_node *node = fixture->ones[leader].voter;
    uint32_t count = watch_count(node->watch);
    struct voters_watch watch;

    voters_watch_open(&watch, fixture, leader);
    run_for(fixture, ELECTION_NS);
    for (unsigned i = 1; i < VOTERS; i++)
        env_sim_node_pause(fixture->ones[(leader + i) % VOTERS].node,
            env_sim_now_ns(fixture->world) + ELECTION_NS / 5);
    voters_watch_ask(&watch, fixture->last + 1000);
    run_for(fixture, ELECTION_NS / 10);
    cr_assert_eq(node->barriers.count, 1);
    voters_watch_close(&watch);
    cr_assert_eq(agreed_leader(fixture), leader);
    cr_expect_eq(node->barriers.count, 0);
    cr_expect_eq(watch_count(node->watch), count);
    voters_fixture_destroy(fixture);
}
