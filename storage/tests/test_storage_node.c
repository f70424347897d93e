/* Goal: a node boots in the right order, serves, refuses what is not its own with a sentence, and
 * outlives its metadata service. Method: a real node over the simulated network, a scripted meta.
 */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "storage/tests/node_fixture.h"

static size_t make_append(uint8_t *out, size_t out_bytes, uint64_t first, uint64_t epoch)
{
    uint8_t block[BLOCK_HEADER_BYTES + 4];
    struct segment_id segment = { { 1 }, epoch, 1 };
    struct storage_append_part part = { .segment = segment,
        .owner = { { { 9 } }, 1 },
        .epoch = epoch,
        .first = first,
        .count = 1,
        .replica_count = 1,
        .replicas = { fixture_node_uuid } };
    struct block_header header = { .segment = segment, .raw_bytes = 4, .payload_bytes = 4 };
    uint32_t chain = 0;

    memcpy(block + BLOCK_HEADER_BYTES, "body", 4);
    header.payload_crc = crc32c(0, "body", 4);
    for (uint64_t i = 0; i <= first; i++) {
        part.chain_prev = chain;
        header.index = i;
        chain = header.chain = block_chain(chain, &header);
    }
    block_header_encode(&header, block);
    part.blocks = bytes_make(block, sizeof(block));
    struct writer writer = writer_make(out, out_bytes);
    storage_parts_encode_begin(&writer, 1);
    storage_append_encode_part(&writer, &part);
    cr_assert_eq(writer_done(&writer), STATUS_OK);
    return writer.used_bytes;
}

/* As the metadata service does before an owner names the epoch. */
static void issue(struct node_fixture *fixture, struct shard_id shard, uint64_t epoch)
{
    if (fixture->watch != NULL)
        node_fixture_meta_tell(fixture, &(struct meta_row){ .table = META_TABLE_SHARD,
                                            .shard = { .id = shard, .epoch = epoch } });
}

static struct storage_append_result append(
    struct node_fixture *fixture, uint64_t first, uint64_t epoch)
{
    uint8_t bytes[1024];
    struct storage_append_result result;
    uint16_t count;

    issue(fixture, (struct shard_id){ 1 }, epoch);
    node_fixture_call(fixture, STORAGE_APPEND,
        bytes_make(bytes, make_append(bytes, sizeof(bytes), first, epoch)));
    cr_assert_eq(fixture->call_status, STATUS_OK, "%s", status_name(fixture->call_status));
    struct reader in = { bytes_make(fixture->answer, fixture->answer_bytes) };
    cr_assert_eq(storage_parts_decode_begin(&in, &count), STATUS_OK);
    cr_assert_eq(count, 1);
    cr_assert_eq(storage_append_result_decode(&in, &result), STATUS_OK);
    return result;
}

static enum status read_count(struct node_fixture *fixture, uint64_t index, uint32_t *count)
{
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct storage_read_request request = { { { 1 }, 1, 1 }, index, 65536 };
    struct storage_read_result result = { .count = 0 };

    storage_read_encode(&out, &request);
    node_fixture_call(fixture, STORAGE_READ, writer_slice(&out));
    if (fixture->call_status == STATUS_OK) {
        struct reader in = { bytes_make(fixture->answer, fixture->answer_bytes) };
        cr_assert_eq(storage_read_result_decode(&in, &result), STATUS_OK);
    }
    *count = result.count;
    return fixture->call_status;
}

static struct storage_fence_result fence_segment(
    struct node_fixture *fixture, struct segment_id segment, uint64_t epoch)
{
    uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct storage_fence_part part = { .shard = segment.shard,
        .epoch = epoch,
        .owner = { { { 8 } }, 1 },
        .has_segment = true,
        .segment = segment,
        .replica_count = 1,
        .replicas = { fixture_node_uuid } };
    struct storage_fence_result result;
    uint16_t count;

    issue(fixture, segment.shard, epoch);
    storage_parts_encode_begin(&out, 1);
    storage_fence_encode_part(&out, &part);
    node_fixture_call(fixture, STORAGE_FENCE, writer_slice(&out));
    cr_assert_eq(fixture->call_status, STATUS_OK);
    struct reader in = { bytes_make(fixture->answer, fixture->answer_bytes) };
    cr_assert_eq(storage_parts_decode_begin(&in, &count), STATUS_OK);
    cr_assert_eq(storage_fence_result_decode(&in, &result), STATUS_OK);
    return result;
}

/* One that says nothing: whether it is heard at all. */
static enum status try_fence(struct node_fixture *fixture)
{
    const uint8_t part_count[2] = { 0, 0 };

    node_fixture_call(fixture, STORAGE_FENCE, bytes_make(part_count, sizeof(part_count)));
    return fixture->call_status;
}

static struct storage_fence_result fence(struct node_fixture *fixture, uint64_t epoch)
{
    return fence_segment(fixture, (struct segment_id){ { 1 }, 1, 1 }, epoch);
}

Test(storage_node, boots_serves_and_comes_back)
{
    static struct node_fixture fixture;
    uint32_t count;

    node_fixture_open(&fixture, 1);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(fixture.registered, 1);
    cr_assert(fixture.is_active);
    cr_assert_eq(fixture.known_incarnation, 1);
    for (uint64_t i = 0; i < 5; i++)
        cr_assert_eq(append(&fixture, i, 1).durable_length, i + 1);
    cr_assert_eq(read_count(&fixture, 1, &count), STATUS_OK);
    cr_assert_eq(count, 4);
    cr_assert_eq(read_count(&fixture, 5, &count), STATUS_AGAIN);
    node_fixture_run_ms(&fixture, 1000);
    cr_assert_gt(fixture.renewed, 5);
    node_fixture_stop(&fixture);
    cr_assert_eq(fixture.stop_status, STATUS_OK);
    cr_assert(node_fixture_start(&fixture)); /* the same machine */
    cr_assert_eq(fixture.known_incarnation, 2);
    node_fixture_kill(&fixture);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(fixture.known_incarnation, 3);
    cr_assert_eq(read_count(&fixture, 0, &count), STATUS_OK);
    cr_assert_eq(count, 5);
    storage_node_on_scrape(fixture.node);
    struct storage_fence_result result = fence(&fixture, 2);
    cr_assert_eq(result.durable_length, 5);
    cr_assert_eq(append(&fixture, 5, 1).status, STATUS_FENCED);
    node_fixture_free(&fixture);
}

Test(storage_node, believes_no_epoch_that_was_not_issued)
{
    static struct node_fixture fixture;
    uint8_t bytes[1024];

    node_fixture_open(&fixture, 1);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).status, STATUS_OK);
    node_fixture_call(
        &fixture, STORAGE_APPEND, bytes_make(bytes, make_append(bytes, sizeof(bytes), 0, 2)));
    cr_assert_eq(fixture.call_status, STATUS_UNAVAILABLE);
    cr_assert_eq(append(&fixture, 1, 1).status, STATUS_OK, "its owner was fenced");
    node_fixture_free(&fixture);
}

/* What the snapshot says holds before the first request is taken; later rows as they come. */
Test(storage_node, follows_meta)
{
    static struct node_fixture fixture;
    uint32_t count;
    struct meta_row row = { .table = META_TABLE_SEGMENT,
        .segment = { .id = { { 1 }, 1, 1 },
            .state = META_SEGMENT_SEALED,
            .length = 3,
            .seal_index = 5,
            .replica_count = 1,
            .replicas = { fixture_node_uuid } } };

    node_fixture_open(&fixture, 2);
    cr_assert(node_fixture_start(&fixture));
    for (uint64_t i = 0; i < 5; i++)
        cr_assert_eq(append(&fixture, i, 1).status, STATUS_OK);
    node_fixture_meta_tell(&fixture, &row);
    node_fixture_run_ms(&fixture, 100);
    cr_assert_eq(read_count(&fixture, 0, &count), STATUS_OK);
    cr_assert_eq(count, 3);
    cr_assert_eq(append(&fixture, 5, 1).status, STATUS_SEALED);
    node_fixture_kill(&fixture);
    fixture.rows[0] = (struct meta_row){ .table = META_TABLE_SHARD,
        .shard = { .id = { 1 }, .epoch = 7, .trim = 2 } };
    fixture.rows[1] = row;
    fixture.row_count = 2;
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 6).status, STATUS_FENCED, "boot: max(journal, meta's epoch)");
    node_fixture_run_ms(&fixture, 100);
    cr_assert_eq(read_count(&fixture, 1, &count), STATUS_NOT_FOUND);
    cr_assert_eq(read_count(&fixture, 2, &count), STATUS_OK);
    cr_assert_eq(count, 1);
    row.segment.state = META_SEGMENT_TRIMMED;
    node_fixture_meta_tell(&fixture, &row);
    node_fixture_run_ms(&fixture, 100);
    cr_assert_eq(read_count(&fixture, 2, &count), STATUS_NOT_FOUND);
    node_fixture_free(&fixture);
}

/* Meta away: it serves. Meta forgets it: it registers again. Meta away at boot: it waits, unready.
 */
Test(storage_node, outlives_its_meta)
{
    static struct node_fixture fixture;

    node_fixture_open(&fixture, 3);
    cr_assert(node_fixture_start(&fixture));
    fixture.forget_once = true;
    issue(&fixture, (struct shard_id){ 1 }, 1);
    node_fixture_run_ms(&fixture, 500);
    cr_assert_eq(fixture.registered, 2);
    cr_assert_null(storage_node_not_ready(fixture.node));
    node_fixture_meta_stop(&fixture);
    for (uint64_t i = 0; i < 5; i++)
        cr_assert_eq(append(&fixture, i, 1).status, STATUS_OK);
    node_fixture_run_ms(&fixture, 3000);
    cr_assert_eq(append(&fixture, 5, 1).status, STATUS_OK);
    node_fixture_kill(&fixture);
    cr_assert_not(node_fixture_start(&fixture));
    cr_assert_not_null(storage_node_not_ready(fixture.node));
    node_fixture_meta_start(&fixture);
    node_fixture_run_ms(&fixture, 10000);
    cr_assert_null(storage_node_not_ready(fixture.node));
    cr_assert_eq(append(&fixture, 6, 1).status, STATUS_OK);
    node_fixture_stop(&fixture);
    node_fixture_free(&fixture);
}

/* An old copy of the directory is put back: meta knows a later life, so nothing is denied. */
Test(storage_node, a_restored_disk_is_limbo)
{
    static struct node_fixture fixture;
    uint32_t count;

    node_fixture_open(&fixture, 4);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).health, STORAGE_CLEAN);
    node_fixture_kill(&fixture);
    fixture.known_incarnation = 17;
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(fixture.known_incarnation, 18);
    struct storage_fence_result result = fence(&fixture, 2);
    cr_assert_eq(result.health, STORAGE_LIMBO);
    cr_assert_eq(result.durable_length, 1);
    cr_assert_eq(read_count(&fixture, 0, &count), STATUS_OK);
    node_fixture_free(&fixture);
}

/* A copy of the directory from the present life: its starts are those that meta knows, but the
 * journal has gone on since. */
Test(storage_node, a_copy_of_this_life_is_limbo)
{
    static struct node_fixture fixture;

    node_fixture_open(&fixture, 14);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).health, STORAGE_CLEAN);
    node_fixture_run_ms(&fixture, 200);
    uint64_t journal = fixture.known_journal;
    cr_assert_gt(journal, 0);
    node_fixture_kill(&fixture);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(fence(&fixture, 2).health, STORAGE_CLEAN, "nothing is missing");
    cr_assert_geq(fixture.known_journal, journal);
    node_fixture_run_ms(&fixture, 200);
    node_fixture_kill(&fixture);
    fixture.known_journal++;
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(fence(&fixture, 3).health, STORAGE_LIMBO);
    node_fixture_free(&fixture);
}

static struct meta_row given(uint64_t shard, uint8_t state, uint64_t length)
{
    return (struct meta_row){ .table = META_TABLE_SEGMENT,
        .segment = { .id = { { shard }, 1, 1 },
            .state = state,
            .length = length,
            .seal_index = 1,
            .replica_count = 1,
            .replicas = { fixture_node_uuid } } };
}

/* Goal: a node whose disk is an old one cannot say "no" until meta has named all that it was ever
 * given; then those alone are LIMBO, and a seal ends that where nothing is
 * missing. Method: the first snapshot is behind the node's REGISTER, as a voter's that lags, and
 * lacks a segment. */
Test(storage_node, being_unverified_ends)
{
    static struct node_fixture fixture;
    struct meta_row late = given(3, META_SEGMENT_SEALED, 4);
    struct meta_row seal = given(1, META_SEGMENT_SEALED, 1);
    const struct meta_row owner = { .table = META_TABLE_SHARD,
        .shard = { .id = { 1 }, .epoch = 2, .owner = { { { 8 } }, 1 } } };
    uint32_t count;
    struct storage_read_request request = { late.segment.id, 0, 100 };
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));

    node_fixture_open(&fixture, 5);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).health, STORAGE_CLEAN);
    node_fixture_kill(&fixture);
    fixture.known_incarnation = 17;
    fixture.rows[0] = given(1, META_SEGMENT_OPEN, 0);
    fixture.rows[1] = given(2, META_SEGMENT_OPEN, 0);
    fixture.row_count = 2;
    fixture.registered_index = fixture.index + 2;
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(read_count(&fixture, 0, &count), STATUS_OK);
    cr_assert_eq(try_fence(&fixture), STATUS_UNAVAILABLE);
    node_fixture_meta_tell(&fixture, &late);
    node_fixture_run_ms(&fixture, 100);
    cr_assert_eq(try_fence(&fixture), STATUS_UNAVAILABLE, "meta has not said all");
    node_fixture_meta_tell(&fixture, &owner);
    node_fixture_run_ms(&fixture, 100);
    cr_assert_eq(
        append(&fixture, 1, 1).status, STATUS_FENCED, "a fence that was lost with the rest");
    cr_assert_eq(
        fence_segment(&fixture, (struct segment_id){ { 11 }, 1, 1 }, 2).health, STORAGE_CLEAN);
    cr_assert_eq(fence_segment(&fixture, fixture.rows[1].segment.id, 2).health, STORAGE_LIMBO);
    storage_read_encode(&out, &request);
    node_fixture_call(&fixture, STORAGE_READ, writer_slice(&out));
    cr_assert_eq(fixture.call_status, STATUS_CORRUPT, "lost, not absent");
    cr_assert_eq(fence(&fixture, 2).health, STORAGE_LIMBO);
    node_fixture_meta_tell(&fixture, &seal);
    node_fixture_run_ms(&fixture, 100);
    cr_assert_eq(fence(&fixture, 3).health, STORAGE_CLEAN, "sealed, and all of it is here");
    node_fixture_free(&fixture);
}

static void on_written(struct node_identity_op *op, enum status status)
{
    cr_assert_eq(status, STATUS_OK);
    *(bool *)op->context = true;
}

static void on_unlinked(struct env_req *req)
{
    cr_assert_eq(req->status, STATUS_OK);
}

/* Goal: a node.id that is damaged or deleted is rebuilt with the disk id of the journal. The count
 * of starts is lost with it, so the node cannot prove that its directory is current. */
Test(storage_node, node_id_is_rebuilt_from_the_journal)
{
    static struct node_fixture fixture;
    struct env_req req = { .status = STATUS_OK };
    uint32_t count;

    for (unsigned is_deleted = 0; is_deleted < 2; is_deleted++) {
        node_fixture_open(&fixture, 15);
        cr_assert(node_fixture_start(&fixture));
        cr_assert_eq(append(&fixture, 0, 1).status, STATUS_OK);
        struct uuid disk = fixture.known_disk;
        node_fixture_stop(&fixture);
        if (is_deleted) {
            fixture.storage_env = env_sim_node_start(fixture.storage_machine);
            env_path_unlink(fixture.storage_env, &req, "data/node.id", on_unlinked);
            node_fixture_run_ms(&fixture, 100);
        } else {
            cr_assert_eq(
                env_sim_disk_rot(fixture.storage_machine, "data/node.id", 8, 4, 1), STATUS_OK);
        }
        cr_assert(node_fixture_start(&fixture), "%s", fixture.stop_reason);
        cr_assert(!uuid_is_zero(disk) && uuid_equal(fixture.known_disk, disk));
        cr_assert_eq(fixture.known_incarnation, 2);
        struct storage_fence_result result = fence(&fixture, 2);
        cr_assert_eq(result.health, STORAGE_LIMBO);
        cr_assert_eq(result.suspect_length, 1, "no loss is claimed");
        cr_assert_eq(read_count(&fixture, 0, &count), STATUS_OK);
        node_fixture_stop(&fixture);
        cr_assert(node_fixture_start(&fixture), "%s", fixture.stop_reason);
        node_fixture_free(&fixture);
    }
}

/* Goal: a journal that is shorter than the metadata service knows reports a loss for open segments
 * that have no other replica, also after a restart, until a seal shows where they end. */
Test(storage_node, a_shortened_only_copy_reports_a_loss)
{
    static struct node_fixture fixture;
    const struct meta_row seal = given(1, META_SEGMENT_SEALED, 1);

    node_fixture_open(&fixture, 16);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).status, STATUS_OK);
    node_fixture_run_ms(&fixture, 200);
    node_fixture_kill(&fixture);
    fixture.known_journal++;
    fixture.rows[fixture.row_count++] = given(7, META_SEGMENT_OPEN, 0);
    for (uint64_t epoch = 2; epoch < 4; epoch++) {
        if (epoch == 3)
            node_fixture_kill(&fixture);
        cr_assert(node_fixture_start(&fixture));
        struct storage_fence_result result = fence(&fixture, epoch);
        cr_assert_eq(result.durable_length, 1);
        cr_assert_eq(result.suspect_length, 2);
        result = fence_segment(&fixture, fixture.rows[0].segment.id, epoch);
        cr_assert_eq(result.suspect_length, 1, "a segment that the journal has lost entirely");
    }
    node_fixture_meta_tell(&fixture, &seal);
    node_fixture_run_ms(&fixture, 100);
    struct storage_fence_result sealed = fence(&fixture, 4);
    cr_assert_eq(sealed.health, STORAGE_CLEAN);
    cr_assert_eq(sealed.suspect_length, 1);
    node_fixture_free(&fixture);
}

Test(storage_node, refuses_with_a_sentence)
{
    static struct node_fixture fixture;
    const struct {
        uint8_t role;
        struct uuid cluster, node;
        const char *says;
    } cases[] = {
        { META_ROLE_META, fixture_cluster_uuid, fixture_node_uuid, "another role" },
        { META_ROLE_STORAGE, { { 1 } }, fixture_node_uuid, "another cluster" },
        { META_ROLE_STORAGE, fixture_cluster_uuid, { { 1 } }, "another node" },
    };

    node_fixture_open(&fixture, 5);
    cr_assert(node_fixture_start(&fixture));
    node_fixture_stop(&fixture);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        bool is_done = false;
        struct node_identity_op op = { .identity = { .role = cases[i].role,
                                           .cluster = cases[i].cluster,
                                           .node = cases[i].node,
                                           .incarnation = 3 },
            .context = &is_done };

        fixture.storage_env = env_sim_node_start(fixture.storage_machine);
        node_identity_write(&op, fixture.storage_env, "data", on_written);
        cr_assert(env_sim_run_while_not(fixture.world, &is_done, 1000000000u));
        cr_assert_not(node_fixture_start(&fixture));
        cr_assert_eq(fixture.stop_status, STATUS_DENIED);
        cr_assert(strstr(fixture.stop_reason, cases[i].says) != NULL, "%s", fixture.stop_reason);
        cr_assert_not_null(strstr(fixture.stop_reason, "data/node.id"));
        cr_assert_not_null(strstr(fixture.stop_reason, "delete node.id"));
    }
    node_fixture_free(&fixture);

    node_fixture_open(&fixture, 6); /* meta says no */
    fixture.refuse_register = true;
    cr_assert_not(node_fixture_start(&fixture));
    cr_assert_eq(fixture.stop_status, STATUS_FENCED);
    cr_assert(strstr(fixture.stop_reason, "go away") != NULL);
    node_fixture_free(&fixture);

    node_fixture_open(&fixture, 7); /* no address of meta */
    memcpy(fixture.config.meta, "nonsense", 9);
    cr_assert_not(node_fixture_start(&fixture));
    cr_assert(strstr(fixture.stop_reason, "--meta: nonsense") != NULL);
    node_fixture_free(&fixture);
}

static void on_opened(struct env_req *req)
{
    cr_assert_eq(req->status, STATUS_OK);
}

/* The same directory twice: the second is refused. */
Test(storage_node, a_second_process_on_the_directory)
{
    static struct node_fixture fixture;
    struct env_req req = { .status = STATUS_OK };
    struct env_file *lock = NULL;

    node_fixture_open(&fixture, 8);
    cr_assert(node_fixture_start(&fixture));
    node_fixture_stop(&fixture);
    fixture.storage_env = env_sim_node_start(fixture.storage_machine);
    env_file_open(fixture.storage_env, &req, "data/lock",
        ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_CREATE | ENV_FILE_LOCK, &lock, on_opened);
    node_fixture_run_ms(&fixture, 10);
    cr_assert_not_null(lock);
    cr_assert_not(node_fixture_start(&fixture));
    cr_assert_eq(fixture.stop_status, STATUS_IN_USE);
    cr_assert(strstr(fixture.stop_reason, "in use") != NULL);
    node_fixture_free(&fixture);
}

/* The disk fails: requests hear IO, reads go on, meta hears that nothing new belongs here, the next
 * boot answers LIMBO; the one after it, when that is in the journal, too. */
Test(storage_node, a_failed_disk_is_told)
{
    static struct node_fixture fixture;
    uint32_t count;

    node_fixture_open(&fixture, 9);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).status, STATUS_OK);
    node_fixture_run_ms(&fixture, 100);
    env_sim_disk_fail(fixture.storage_machine, 1);
    cr_assert_eq(append(&fixture, 1, 1).status, STATUS_IO);
    cr_assert_not_null(storage_node_not_ready(fixture.node));
    cr_assert_eq(read_count(&fixture, 0, &count), STATUS_OK);
    node_fixture_run_ms(&fixture, 500);
    cr_assert_eq(fixture.last_state, META_NODE_DRAINING);
    node_fixture_stop(&fixture);
    for (uint64_t epoch = 2; epoch < 4; epoch++) {
        cr_assert(node_fixture_start(&fixture));
        cr_assert_eq(fence(&fixture, epoch).health, STORAGE_LIMBO);
        node_fixture_stop(&fixture);
    }
    node_fixture_free(&fixture);
}

/* It wants no more messages while it can still take some: new segments go elsewhere from then. */
Test(storage_node, a_nearly_full_disk_is_told)
{
    static struct node_fixture fixture;
    struct storage_append_result result;
    uint64_t first = 1;

    node_fixture_open(&fixture, 12);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).status, STATUS_OK);
    node_fixture_run_ms(&fixture, 1000);
    cr_assert_eq(fixture.last_state, META_NODE_ACTIVE);
    env_sim_disk_limit(fixture.storage_machine, 6u << 20);
    do {
        result = append(&fixture, first++, 1);
        cr_assert_eq(result.status, STATUS_OK);
    } while (!result.is_nearly_full);
    node_fixture_run_ms(&fixture, 1000);
    cr_expect_eq(fixture.last_state, META_NODE_DRAINING);
    cr_expect_eq(append(&fixture, first++, 1).status, STATUS_OK);
    env_sim_disk_limit(fixture.storage_machine, 0);
    node_fixture_run_ms(&fixture, 30000);
    cr_expect_eq(fixture.last_state, META_NODE_DRAINING, "it may be full again at once");
    node_fixture_run_ms(&fixture, 40000);
    cr_expect_eq(fixture.last_state, META_NODE_ACTIVE);
    node_fixture_free(&fixture);
}

/* A disk on which a write takes seconds gets no new segments, until it is itself again. */
Test(storage_node, a_slow_disk_is_told)
{
    static struct node_fixture fixture;
    uint64_t first = 1;

    node_fixture_open(&fixture, 10);
    cr_assert(node_fixture_start(&fixture));
    cr_assert_eq(append(&fixture, 0, 1).status, STATUS_OK);
    node_fixture_run_ms(&fixture, 1000);
    cr_assert_eq(fixture.last_state, META_NODE_ACTIVE);
    env_sim_disk_slow(fixture.storage_machine, 20000); /* a write takes 0.4 to 4 s */
    while (fixture.last_state != META_NODE_DRAINING && first < 20)
        cr_assert_eq(append(&fixture, first++, 1).status, STATUS_OK);
    cr_assert_eq(fixture.last_state, META_NODE_DRAINING);
    env_sim_disk_slow(fixture.storage_machine, 1);
    node_fixture_run_ms(&fixture, 4000);
    cr_assert_eq(append(&fixture, first, 1).status, STATUS_OK);
    node_fixture_run_ms(&fixture, 1000);
    cr_assert_eq(fixture.last_state, META_NODE_ACTIVE);
    node_fixture_free(&fixture);
}

/* It has nearly as many segments as it may: new ones go elsewhere before it refuses any. */
Test(storage_node, many_segments_are_told)
{
    static struct node_fixture fixture;
    uint64_t shard = 1;

    node_fixture_open(&fixture, 11);
    cr_assert(node_fixture_start(&fixture));
    for (; shard < 600 && fixture.last_state != META_NODE_DRAINING; shard++)
        cr_assert_eq(fence_segment(&fixture, (struct segment_id){ { shard }, 1, 1 }, 1).status,
            STATUS_OK, "segment %lu", shard);
    node_fixture_run_ms(&fixture, 3000);
    cr_assert_neq(fixture.last_state, META_NODE_DRAINING);
    for (; shard < 1000 && fixture.last_state != META_NODE_DRAINING; shard++) {
        cr_assert_eq(fence_segment(&fixture, (struct segment_id){ { shard }, 1, 1 }, 1).status,
            STATUS_OK, "segment %lu", shard);
        node_fixture_run_ms(&fixture, 200);
    }
    cr_assert_eq(fixture.last_state, META_NODE_DRAINING);
    node_fixture_free(&fixture);
}

/* Random bytes, and right ones with a byte changed: every call is answered, the node goes on. */
Test(storage_service, garbage_is_refused)
{
    static struct node_fixture fixture;
    const uint16_t methods[] = { STORAGE_APPEND, STORAGE_FENCE, STORAGE_READ, STORAGE_READ_MANY,
        0x7777 };
    struct prng prng;
    uint8_t bytes[1024];

    prng_init(&prng, 11);
    node_fixture_open(&fixture, 10);
    cr_assert(node_fixture_start(&fixture));
    for (unsigned i = 0; i < 400; i++) {
        size_t size_bytes = prng_below(&prng, sizeof(bytes));

        prng_fill(&prng, bytes, size_bytes);
        if (i % 2 == 0) {
            size_bytes = make_append(bytes, sizeof(bytes), 0, 1);
            bytes[prng_below(&prng, size_bytes)] ^= (uint8_t)prng_between(&prng, 1, 255);
        }
        node_fixture_call(
            &fixture, methods[i % ARRAY_COUNT(methods)], bytes_make(bytes, size_bytes));
        cr_assert_neq(status_class(fixture.call_status), STATUS_CLASS_FATAL);
    }
    cr_assert_eq(append(&fixture, 0, 9).status, STATUS_OK);
    node_fixture_stop(&fixture);
    node_fixture_free(&fixture);
}
