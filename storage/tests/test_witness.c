/* A storage node as a witness: its file outlives power cuts and keeps the latest rows, and it
 * refuses a fence that overlooks a segment. */
#include <criterion/criterion.h>

#include "storage/tests/node_fixture.h"
#include "storage/tests/segment_store_fixture.h"
#include "storage/witness_node.h"

static struct segment_store_fixture fixture;
static struct witness_file *file;
static bool is_done;

static void on_done(UNUSED void *context)
{
    is_done = true;
}

static void file_open(void)
{
    is_done = false;
    file = witness_file_open(fixture.env, "/", on_done, NULL);
    cr_assert(env_sim_run_while_not(fixture.world, &is_done, 1000000000u));
}

static void power_cycle(void)
{
    env_sim_node_crash(fixture.node);
    fixture.env = env_sim_node_start(fixture.node);
    file_open();
}

static void note_topic(uint64_t id, uint32_t queue_count, bool is_snapshot)
{
    const struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .id = { id },
            .instance = { 1 },
            .name = BYTES_LITERAL("orders"),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = queue_count } };

    witness_file_note(file, &row, is_snapshot);
}

/* Returns how many rows the file has. `last` borrows nothing that is used. */
static uint32_t rows_of(struct witness_holdings *holdings, struct meta_row *last)
{
    uint8_t *bytes = witness_file_holdings(file, holdings);
    struct reader rows = { holdings->rows };
    uint32_t count = 0;

    for (; reader_left(&rows) > 0; count++)
        cr_assert_eq(meta_row_decode(&rows, last), STATUS_OK);
    mem_free(fixture.env->mem, bytes);
    return count;
}

static void begin(uint64_t seed)
{
    struct env_sim_options options;

    env_sim_options_default(&options, seed);
    fixture.world = env_sim_create(&options);
    fixture.node = env_sim_node_add(fixture.world, "s1");
    fixture.env = env_sim_node_start(fixture.node);
    file_open();
}

static void pass(uint64_t ms)
{
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + ms * 1000000u);
}

static void end(void)
{
    env_sim_node_kill(fixture.node);
    env_sim_destroy(fixture.world);
}

Test(witness_file, a_power_cut_leaves_the_old_mark_or_the_new_one)
{
    uint32_t old_count = 0, new_count = 0;

    for (uint64_t op = 1; op <= 8; op++) {
        begin(op);
        witness_file_set_mark(file, (struct witness_mark){ 10, 1, 1 });
        pass(1000);
        env_sim_crash_at_disk_op(fixture.node, op);
        witness_file_set_mark(file, (struct witness_mark){ 20, 1, 2 });
        pass(1000);
        if (env_sim_node_is_up(fixture.node))
            env_sim_node_crash(fixture.node);
        fixture.env = env_sim_node_start(fixture.node);
        file_open();
        old_count += witness_file_mark(file).index == 10;
        new_count += witness_file_mark(file).index == 20;
        end();
    }
    cr_assert(old_count > 0 && new_count > 0);
    cr_assert_eq(old_count + new_count, 8);
}

static void note_storage(uint8_t id, const char *rpc, uint8_t state)
{
    const struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .uuid = { { id } },
            .role = META_ROLE_STORAGE,
            .state = state,
            .name = BYTES_LITERAL("storage"),
            .rpc = bytes_from_text(rpc) } };

    witness_file_note(file, &row, false);
}

Test(witness_file, it_keeps_the_other_storage_nodes_until_they_are_removed)
{
    struct witness_holdings holdings;
    struct witness_peer peer;
    struct meta_row last;

    begin(1);
    note_storage(1, "a:1", META_NODE_ACTIVE);
    note_storage(2, "b:1", META_NODE_ACTIVE);
    note_storage(2, "c:1", META_NODE_LOST);
    note_storage(1, "a:1", META_NODE_REMOVED);
    pass(1000);
    power_cycle();
    cr_assert_eq(rows_of(&holdings, &last), 0);
    struct reader peers = { holdings.peers };
    cr_assert_eq(witness_peer_decode(&peers, &peer), STATUS_OK);
    cr_assert(peer.node.bytes[0] == 2 && bytes_equal_text(peer.rpc, "c:1"));
    cr_assert_eq(reader_left(&peers), 0);
    end();
}

Test(witness_file, it_keeps_the_latest_rows_and_a_stale_snapshot_takes_none_back)
{
    struct witness_holdings holdings;
    struct meta_row last;

    begin(1);
    for (uint64_t id = 1; id <= WITNESS_FILE_ROWS_MAX + 5; id++)
        note_topic(id, 2, true);
    note_topic(3, 8, false);
    note_topic(3, 2, true);
    pass(1000);
    power_cycle();
    cr_assert_eq(rows_of(&holdings, &last), WITNESS_FILE_ROWS_MAX);
    cr_assert_eq(holdings.highest_ids[1], WITNESS_FILE_ROWS_MAX + 5);
    cr_assert(last.topic.id.value == 3 && last.topic.queue_count == 8);
    end();
}

/* Returns the noted version of topic 1, whose slices must not be read. */
static struct meta_topic first_topic(void)
{
    struct witness_holdings holdings;
    uint8_t *bytes = witness_file_holdings(file, &holdings);
    struct reader rows = { holdings.rows };
    struct meta_row row;

    do
        cr_assert_eq(meta_row_decode(&rows, &row), STATUS_OK);
    while (row.topic.id.value != 1);
    mem_free(fixture.env->mem, bytes);
    return row.topic;
}

Test(witness_file, the_growth_of_an_old_topic_outlasts_later_changes_and_stale_snapshots)
{
    static const uint8_t table[META_PLACED_QUEUES_MAX] = { 0 };
    const struct meta_row closed = { .table = META_TABLE_TOPIC,
        .topic = { .id = { 1 },
            .instance = { 1 },
            .name = BYTES_LITERAL("orders"),
            .queue_count = 2 + sizeof(table),
            .open_queue_count = 2,
            .grown_ms = 5000,
            .placed_first = 2,
            .placed_shards = bytes_make(table, sizeof(table)) } };
    struct meta_row row = closed;
    struct witness_holdings holdings;

    begin(1);
    note_topic(2, 2, true);
    witness_file_note(file, &closed, true);
    cr_expect_eq(first_topic().open_queue_count, 2);
    row.topic.open_queue_count = 0;
    row.topic.uses = META_USE_ORDERLY;
    witness_file_note(file, &row, true);
    row.topic.grown_ms = 4000;
    row.topic.placed_shards = BYTES_NONE;
    for (row.topic.id.value = 3; row.topic.id.value < 3000; row.topic.id.value++)
        witness_file_note(file, &row, false);
    pass(1000);
    power_cycle();
    witness_file_note(file, &closed, true);
    note_topic(1, 2, true);
    cr_expect_eq(first_topic().placed_shards.size_bytes, sizeof(table));
    cr_expect(first_topic().open_queue_count == 0 && first_topic().uses == META_USE_ORDERLY);
    cr_expect_eq(rows_of(&holdings, &row), WITNESS_FILE_ROWS_MAX + WITNESS_FILE_GROWN_MAX);
    end();
}

Test(witness_file, it_lists_the_newest_shards_once_the_format_allows_growth)
{
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { 1 }, .instance = { 7 }, .number = 255 } },
                    last;
    struct witness_holdings holdings;
    struct witness_shard shard;

    begin(1);
    witness_file_note(file, &row, true);
    cr_assert(rows_of(&holdings, &last) == 0 && holdings.shards.size_bytes == 0);
    witness_file_note(file,
        &(struct meta_row){ .table = META_TABLE_CLUSTER, .cluster.format = FORMAT_GROWTH }, false);
    for (uint64_t i = 0; i < 2 * (WITNESS_FILE_SHARDS_MAX + 5); i++) {
        row.shard.id.value = 1 + i / 2;
        witness_file_note(file, &row, false);
    }
    row.shard.id.value = 6;
    row.deleted = true;
    witness_file_note(file, &row, false);
    pass(1000);
    power_cycle();
    uint8_t *bytes = witness_file_holdings(file, &holdings);
    cr_expect_eq(holdings.shards.size_bytes / WITNESS_SHARD_BYTES, WITNESS_FILE_SHARDS_MAX - 1);
    cr_assert_eq(witness_shard_decode(&(struct reader){ holdings.shards }, &shard), STATUS_OK);
    cr_expect(shard.id.value == 7 && shard.instance.value == 7 && shard.number == 255);
    mem_free(fixture.env->mem, bytes);
    end();
}

Test(witness_file, a_corrupt_file_proves_nothing_and_is_written_again)
{
    begin(1);
    witness_file_set_mark(file, (struct witness_mark){ 10, 1, 1 });
    pass(1000);
    cr_assert_eq(env_sim_disk_rot(fixture.node, "/witness", 0, 32, 1), STATUS_OK);
    power_cycle();
    cr_assert_eq(witness_file_mark(file).index, 0);
    witness_file_set_mark(file, (struct witness_mark){ 11, 1, 1 });
    pass(1000);
    power_cycle();
    cr_assert_eq(witness_file_mark(file).index, 11);
    end();
}

static enum status check(struct witness_node *witness, uint64_t epoch, struct segment_id open)
{
    const struct storage_fence_part part = {
        .shard = open.shard, .epoch = epoch, .has_segment = true, .segment = open
    };

    return witness_node_check_fence(witness, &part);
}

Test(witness_node, a_fence_that_overlooks_a_later_segment_is_refused_and_reported)
{
    struct fixture_append first = { .segment = fixture_segment(1, 1, 1), .count = 1 };
    struct fixture_append second = { .segment = fixture_segment(1, 3, 2), .count = 1, .base = 1 };

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    struct witness_node witness = { .store = fixture.store, .link.env = fixture.env };
    segment_store_fixture_append_some(&fixture, &first, 1);
    cr_assert_eq(check(&witness, 2, first.segment), STATUS_OK);
    segment_store_fixture_append_some(&fixture, &second, 1);
    cr_assert_eq(check(&witness, 3, first.segment), STATUS_COLLISION, "this epoch has been used");
    cr_assert_eq(check(&witness, 4, second.segment), STATUS_OK);
    cr_assert_eq(witness.link.report.needed_era, 0);
    cr_assert_eq(check(&witness, 4, first.segment), STATUS_UNAVAILABLE);
    cr_assert_eq(witness.link.report.needed_era, 1);
    witness.link.report.mark = (struct witness_mark){ UINT64_C(1) << WITNESS_ERA_BITS, 9, 1 };
    cr_assert_eq(check(&witness, 4, first.segment), STATUS_UNAVAILABLE);
    cr_assert_eq(witness.link.report.needed_era, 1, "a retry does not condemn the recovery");

    /* Stale metadata has issued a later epoch, and its snapshot lacks the second segment. */
    segment_store_names_begin(fixture.store);
    segment_store_names_shard(fixture.store, first.segment.shard, 4, 2);
    segment_store_names_segment(fixture.store, first.segment);
    segment_store_names_end(fixture.store);
    cr_assert_not(segment_table_find(&fixture.store->table, second.segment)->is_deleted);
    segment_store_fixture_close(&fixture);
    segment_store_fixture_free(&fixture);
}

Test(witness_node, a_pause_outlasts_a_recovered_voter_that_stays_down)
{
    const struct storage_append_part part = { .segment = fixture_segment(1, 1, 1) };

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    struct witness_node witness = {
        .store = fixture.store, .link.env = fixture.env, .paused_until_ns = UINT64_MAX
    };
    witness_node_on_index(&witness, 7);
    cr_assert_not(witness_node_admits_append(&witness, &part), "the recovery may still come");
    witness.paused_until_ns = env_now_ns(fixture.env);
    cr_assert_neq(witness.paused_until_ns, 0);
    cr_assert_not(witness_node_admits_append(&witness, &part), "no leader has sent rows");
    witness_node_on_index(&witness, 8);
    cr_assert(witness_node_admits_append(&witness, &part));
    segment_store_fixture_close(&fixture);
    segment_store_fixture_free(&fixture);
}

static void voter_on_report(struct rpc_request *request, void *context)
{
    uint8_t bytes[WITNESS_STANDING_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    witness_standing_encode(&out, (const struct witness_standing *)context);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

/* Asks for the holdings and a pause. A `survivor` of 0 is not sent. */
static enum status pause_for(struct node_fixture *node, uint8_t survivor)
{
    const uint8_t request[17] = { 1, survivor };

    node_fixture_call(node, WITNESS_HOLDINGS, bytes_make(request, survivor == 0 ? 1 : 17));
    return node->call_status;
}

Test(witness_node, without_a_leader_it_tells_its_holdings_to_one_survivor_and_serves_nothing)
{
    static struct node_fixture node;
    static struct witness_standing standing;

    node_fixture_open(&node, 1);
    rpc_server_handle(node.meta, WITNESS_REPORT, UINT32_MAX, voter_on_report, &standing);
    cr_assert_not(node_fixture_start(&node));
    cr_expect_str_eq(storage_node_not_ready(node.node), "waiting for the metadata service");
    cr_expect_eq(pause_for(&node, 1), STATUS_OK);
    cr_expect_eq(pause_for(&node, 2), STATUS_CONFLICT);
    cr_expect_eq(pause_for(&node, 0), STATUS_OK);
    cr_expect_eq(pause_for(&node, 2), STATUS_CONFLICT);
    cr_expect_eq(pause_for(&node, 1), STATUS_OK);
    node_fixture_run_ms(&node, WITNESS_NODE_PAUSE_MS);
    cr_expect_eq(pause_for(&node, 2), STATUS_OK);
    node_fixture_call(&node, WITNESS_HOLDINGS, BYTES_LITERAL("\1short"));
    cr_expect_eq(node.call_status, STATUS_INVALID);
    node_fixture_call(&node, STORAGE_APPEND, BYTES_NONE);
    cr_expect_eq(node.call_status, STATUS_UNAVAILABLE);

    standing.has_leader = true;
    node_fixture_run_ms(&node, 2000);
    cr_expect_null(storage_node_not_ready(node.node));
    node_fixture_call(&node, STORAGE_APPEND, BYTES_NONE);
    cr_expect_neq(node.call_status, STATUS_UNAVAILABLE);
    node_fixture_free(&node);
}
