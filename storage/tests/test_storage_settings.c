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

Test(storage_settings, volumes_grow_unless_their_size_is_set)
{
    static const char *const lines[] = { "volume-bytes = auto", "volume-bytes = 64MiB" };
    static struct node_fixture fixture;
    struct config_error error;

    for (size_t i = 0; i < ARRAY_COUNT(lines); i++) {
        node_fixture_open(&fixture, 1);
        cr_assert_eq(
            config_parse_text(&storage_config_table, &fixture.config, lines[i], &error), STATUS_OK);
        cr_assert(node_fixture_start(&fixture));
        const struct volume_options *options = &storage_node_store(fixture.node)->volumes.options;
        cr_expect_eq(options->volume_bytes, MIB(64));
        cr_expect_eq(options->grown_bytes_max, MIB(i == 0 ? 256 : 0));
        node_fixture_free(&fixture);
    }
}

Test(storage_settings, only_some_take_auto)
{
    static const char *const lines[] = { "volume-bytes = 0", "reserve-bytes = auto" };
    static struct storage_config config;
    struct config_error error;

    for (size_t i = 0; i < ARRAY_COUNT(lines); i++)
        cr_expect_eq(
            config_parse_text(&storage_config_table, &config, lines[i], &error), STATUS_INVALID);
}
