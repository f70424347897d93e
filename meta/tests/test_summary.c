/* The gauges of the whole cluster. */
#include "meta/node/metadata_node_private.h"
#include "meta/tests/meta_desk.h"

Test(summary, follows_nodes_and_shards)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    const struct summary *summary = &fixture.voter->summary;
    cr_assert_eq(command(&fixture, meta_fixture_instance("shop", 2)), STATUS_OK);
    join(&fixture, META_ROLE_STORAGE, 0x20);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    metadata_node_on_scrape(fixture.voter);
    cr_assert_eq(summary->format, FORMAT_LAST);
    cr_assert_eq(summary->storage_serving, 1);
    cr_assert_eq(summary->compute_serving, 1);
    cr_assert_eq(summary->replicas_most, 1);
    cr_assert_eq(summary->shards_unowned, 2);
    run_ms(&fixture, 3000); /* nobody renews */
    metadata_node_on_scrape(fixture.voter);
    cr_assert_eq(summary->storage_lost, 1);
    cr_assert_eq(summary->storage_serving + summary->compute_serving + summary->voters_lost, 0);
    meta_fixture_deinit(&fixture);
}
