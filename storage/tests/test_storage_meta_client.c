/* Goal: what meta's stream says of this node is acted on. Method: rows to a serving node. */
#include <criterion/criterion.h>

#include "storage/tests/segment_store_fixture.h"
#include "storage/tests/node_fixture.h"

/* Meta believed the node lost: it says that it lives; another's row changes nothing. */
Test(storage_meta_client, a_lost_node_that_lives_says_so)
{
    static struct node_fixture fixture;
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .uuid = fixture_node_uuid, .role = META_ROLE_STORAGE, .state = META_NODE_LOST } };

    node_fixture_open(&fixture, 1);
    cr_assert(node_fixture_start(&fixture));
    row.node.incarnation = fixture.known_incarnation;
    row.node.uuid.bytes[3] = 1;
    node_fixture_meta_tell(&fixture, &row);
    node_fixture_run_ms(&fixture, 300);
    cr_assert_eq(fixture.registered, 1);
    row.node.uuid = fixture_node_uuid;
    node_fixture_meta_tell(&fixture, &row);
    node_fixture_run_ms(&fixture, 300);
    cr_assert_eq(fixture.registered, 2);
    cr_assert_eq(fixture.activated, 2);
    cr_assert_null(storage_node_not_ready(fixture.node));

    /* A later life of the same identity was registered: this one is over. */
    fixture.known_incarnation += 5;
    row.node.incarnation = fixture.known_incarnation - 5;
    node_fixture_meta_tell(&fixture, &row);
    cr_assert(env_sim_run_while_not(fixture.world, &fixture.is_stopped, 5000000000u));
    cr_assert_eq(fixture.stop_status, STATUS_FENCED);
    node_fixture_free(&fixture);
}

/* A segment was deleted while the node was away: the snapshot says so by its absence, but only of
 * one that it must have known. The last rows: a segment that took the place of an empty one after
 * the snapshot was taken, under a later epoch or by the owner that had just come. */
Test(storage_meta_client, a_snapshot_deletes_what_it_should_have)
{
    static const struct {
        uint64_t epoch; /* of the shard, and the number of its next segment, in the snapshot */
        uint32_t next_seq;
        uint64_t held_epoch; /* of segment 2, which the node has */
        bool is_named, is_deleted;
    } cases[] = { { 5, 4, 5, false, true }, { 5, 4, 5, true, false }, { 6, 3, 5, false, true },
        { 6, 3, 5, true, false }, { 5, 2, 5, false, false }, { 5, 3, 6, false, false },
        { 5, 3, 5, false, false } };
    static struct node_fixture fixture;

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct segment_id id = fixture_segment(1, cases[i].held_epoch, 2);

        node_fixture_open(&fixture, i + 1);
        cr_assert(node_fixture_start(&fixture));
        struct segment_table *table = &storage_node_store(fixture.node)->table;
        segment_table_raise(table, id.shard, cases[i].held_epoch, fixture_owner(0));
        cr_assert_not_null(segment_table_add(table, id, 0, 0, NULL));
        fixture.rows[0] = (struct meta_row){ .table = META_TABLE_SHARD,
            .shard = { .id = id.shard, .epoch = cases[i].epoch, .next_seq = cases[i].next_seq } };
        fixture.rows[1] = (struct meta_row){ .table = META_TABLE_SEGMENT,
            .segment = { .id = id,
                .state = META_SEGMENT_OPEN,
                .replica_count = 1,
                .replicas = { fixture_node_uuid } } };
        fixture.row_count = 1 + cases[i].is_named;
        fixture.index += 10;
        node_fixture_meta_stop(&fixture);
        node_fixture_run_ms(&fixture, 100);
        node_fixture_meta_start(&fixture);
        node_fixture_run_ms(&fixture, 5000);
        cr_assert_eq(segment_table_find(table, id) == NULL, cases[i].is_deleted, "case %u", i);
        node_fixture_free(&fixture);
    }
}
