/* Goal: the node's settings become the limits of its store, whose own tests show what each limit
 * does. Method: values that all differ, read back from the store of a node that serves. */
#include <criterion/criterion.h>

#include "storage/segments/segment_store.h"
#include "storage/tests/node_fixture.h"

Test(storage_settings, reach_the_store)
{
    static struct node_fixture fixture;

    node_fixture_open(&fixture, 1);
    fixture.config.queue_bytes = MIB(17);
    fixture.config.read_bytes = MIB(19);
    fixture.config.index_bytes = MIB(23);
    fixture.config.space_interval_ms = 290;
    cr_assert(node_fixture_start(&fixture));
    const struct segment_store *store = storage_node_store(fixture.node);
    cr_expect_eq(store->journal.queue_bytes_limit, MIB(17));
    cr_expect_eq(store->options.read_bytes_limit, MIB(19));
    cr_expect_eq(store->options.index_bytes_limit, MIB(23));
    cr_expect_eq(store->options.space_interval_ms, 290);
    node_fixture_free(&fixture);
}
