/* Three voters whose disks fill up or hang: the lead goes to one that can write, and stays where it
 * is if none can. cluster_sim --grey has the leader that hears no other nodes. */
#include "meta/tests/voters_fixture.h"

#define SECOND_NS UINT64_C(1000000000)

static void run_seconds(struct voters_fixture *fixture, uint64_t seconds)
{
    uint64_t until_ns = env_sim_now_ns(fixture->world) + seconds * SECOND_NS;

    while (env_sim_now_ns(fixture->world) < until_ns)
        voters_fixture_step(fixture);
}

static struct voters_one *start(struct voters_fixture *fixture)
{
    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    cr_assert(voters_fixture_settle(fixture, 60 * SECOND_NS));
    run_seconds(fixture, 2);
    return &fixture->ones[voters_fixture_leader(fixture)];
}

static bool leads(struct voters_one *one)
{
    return raft_node_status(one->voter->raft).is_leader;
}

Test(succession, a_leader_whose_disk_is_full_hands_over)
{
    struct voters_fixture *fixture = voters_fixture_create(41);
    struct voters_one *first = start(fixture);

    env_sim_disk_limit(first->node, NODE_DISK_STOP_BYTES - 1);
    run_seconds(fixture, 2);
    cr_expect(leads(first), "the others may be about to notice the same");
    run_seconds(fixture, 4);
    cr_expect_not(leads(first));
    cr_expect_geq(voters_fixture_leader(fixture), 0);
    voters_fixture_destroy(fixture);
}

Test(succession, a_leader_whose_disk_hangs_hands_over)
{
    struct voters_fixture *fixture = voters_fixture_create(42);
    struct voters_one *first = start(fixture);

    env_sim_disk_hang(first->node, true);
    voters_fixture_issue(fixture, 1);
    run_seconds(fixture, 7);
    cr_expect_not(leads(first));
    cr_expect_geq(voters_fixture_leader(fixture), 0);
    cr_expect_eq(first->voter->voters.succession.is_disk_hung, 1);
    cr_expect_not_null(metadata_node_not_ready(first->voter));
    env_sim_disk_hang(first->node, false);
    run_seconds(fixture, 3);
    cr_expect_null(metadata_node_not_ready(first->voter));
    voters_fixture_check_answers(fixture);
    voters_fixture_destroy(fixture);
}

Test(succession, the_lead_stays_when_all_disks_are_full)
{
    struct voters_fixture *fixture = voters_fixture_create(43);
    struct voters_one *first = start(fixture);
    uint64_t term = raft_node_status(first->voter->raft).term;

    for (unsigned i = 0; i < VOTERS; i++)
        env_sim_disk_limit(fixture->ones[i].node, NODE_DISK_STOP_BYTES - 1);
    run_seconds(fixture, 20);
    cr_expect(leads(first));
    cr_expect_eq(raft_node_status(first->voter->raft).term, term);
    voters_fixture_destroy(fixture);
}
