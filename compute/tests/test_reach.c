/* When a compute node is isolated, and what its clients see then. Two nodes probe each other over
 * simulated streams; the metadata service is the fixture's. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "compute/ownership.h"
#include "compute/reach.h"
#include "compute/sleeping.h"
#include "compute/tests/compute_fixture.h"

#define FIRST_SHARD 11u

static void open_two(struct compute_fixture *r, uint8_t owner)
{
    compute_fixture_config(r);
    compute_fixture_open(r, 1);
    compute_fixture_second(r);
    for (uint64_t id = FIRST_SHARD; id < FIRST_SHARD + CR_SHARDS; id++)
        compute_fixture_shard(r, id, owner, owner);
    compute_fixture_run_ms(r, 1000);
}

static void stop_second(struct compute_fixture *r, uint64_t ms)
{
    env_sim_node_pause(r->second.machine, (compute_fixture_now_ms(r) + ms) * 1000000u);
}

Test(reach, a_dead_metadata_service_isolates_no_node)
{
    struct compute_fixture r;

    open_two(&r, CR_SECOND);
    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 20000);
    cr_expect_not(reach_is_isolated(r.node->reach));
    cr_expect_not(reach_is_isolated(r.second.node->reach));
    cr_expect_not(r.is_closed);
    (void)send_one(&r, "orders", "forwarded");
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}

Test(reach, a_node_that_serves_shards_stays_when_all_else_is_silent)
{
    struct compute_fixture r;

    open_two(&r, CR_NODE);
    fake_meta.is_silent = true;
    stop_second(&r, 15000);
    compute_fixture_run_ms(&r, 14000);
    cr_expect_eq(reach_links(r.node->reach)->peer_cut_count, 1);
    cr_expect_not(reach_is_isolated(r.node->reach));
    (void)send_one(&r, "orders", "served here");
    fake_meta.is_silent = false;
    compute_fixture_run_ms(&r, 5000);
    cr_expect_eq(reach_links(r.node->reach)->peer_cut_count, 0);
    compute_fixture_close(&r);
}

Test(reach, an_excluded_node_closes_connections_until_it_is_taken_back)
{
    struct compute_fixture r;

    open_two(&r, CR_SECOND);
    fake_meta.excluded = r.node->self.uuid;
    compute_fixture_run_ms(&r, 300);
    cr_expect(r.is_closed);
    cr_expect(reach_refuses_clients(r.node->reach));
    cr_expect_eq(r.node->metrics.is_isolated, 1);
    cr_expect_not(reach_is_isolated(r.second.node->reach));
    compute_fixture_run_ms(&r, 600);
    cr_expect(reach_is_refusing(r.second.node->reach, r.node->self.uuid));
    fake_meta.excluded = (struct uuid){ 0 };
    compute_fixture_run_ms(&r, 900);
    cr_expect_not(reach_is_refusing(r.second.node->reach, r.node->self.uuid));
    compute_fixture_connect(&r, NULL);
    (void)send_one(&r, "orders", "forwarded");
    compute_fixture_close(&r);
}

Test(reach, a_node_that_cannot_wake_an_instance_sends_its_clients_to_one_that_can)
{
    const struct shard_id other = { 21 };
    struct compute_fixture r;

    open_two(&r, CR_NODE);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_SHARD,
        .shard = { .id = other, .instance = { 2 }, .is_asleep = true } });
    compute_fixture_run_ms(&r, 100);
    fake_meta.unheard = r.node->env;
    compute_fixture_run_ms(&r, 8000);
    cr_expect_not(reach_is_isolated(r.node->reach));
    sleeping_wake(r.node->sleeping, &cluster_view_shard(r.node->view, other)->row);
    compute_fixture_run_ms(&r, 4000);
    cr_expect(reach_refuses_clients(r.node->reach));
    fake_meta.unheard = NULL;
    compute_fixture_run_ms(&r, 3000);
    cr_expect_not(reach_is_isolated(r.node->reach));
    compute_fixture_close(&r);
}

Test(reach, only_a_later_epoch_replaces_an_owner)
{
    const struct shard_id id = { FIRST_SHARD };
    struct compute_fixture r;

    open_two(&r, CR_NODE);
    const struct owner_id second = { r.second.node->self.uuid, r.second.node->self.incarnation };
    const struct meta_shard *row = &cluster_view_shard(r.node->view, id)->row;
    cr_expect_not(cluster_view_adopt(r.node->view, id, row->epoch - 1, second));
    cr_expect_not(cluster_view_adopt(r.node->view, (struct shard_id){ 999 }, 1, second));
    cr_expect(uuid_equal(row->owner.node, r.node->self.uuid));
    cr_expect(cluster_view_adopt(r.node->view, id, row->epoch + 1, second));
    cr_expect(uuid_equal(row->owner.node, second.node));
    cr_expect_null(ownership_serving(r.node->ownership, id));
    compute_fixture_close(&r);
}
