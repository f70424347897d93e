/* Who leads, as each of three voters tells it, and that the duties go with the lead. */
#include "meta/tests/voters_fixture.h"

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
        cr_assert(meta_leader_address(node, address, sizeof(address)));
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
