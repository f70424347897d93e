/* Goal: a node that is full, idle or only just started goes on by itself. Method: each story takes
 * away what mostly triggers the next step (a commit, a full volume, a trim) and waits. */
#include <criterion/criterion.h>

#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"
#include "storage/tests/node_fixture.h"

static struct fixture_append large_blocks(uint64_t shard)
{
    return (struct fixture_append){ .segment = fixture_segment(shard, 1, 1),
        .count = 1,
        .block_bytes = 12000,
        .replica_count = 3 };
}

static struct fixture_append small_blocks(uint64_t shard)
{
    struct fixture_append what = large_blocks(shard);

    what.block_bytes = 2000;
    return what;
}

/* A busy shard fills the disk; a quiet one has a block in each volume. */
struct full_fixture {
    struct segment_store_fixture fixture;
    struct fixture_append busy, quiet;
};

static void open_full(struct full_fixture *full, uint64_t seed)
{
    full->busy = large_blocks(1);
    full->quiet = (struct fixture_append){
        .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3
    };
    segment_store_fixture_open(&full->fixture, seed);
    full->fixture.options.space_interval_ms = 20;
    full->fixture.options.volume_idle_ms = 7200000;
    full->fixture.options.files_limit = 4;
    full->fixture.options.volume_bytes = full->fixture.options.first_volume_bytes = KIB(512);
    env_sim_disk_limit(full->fixture.node, MIB(6));
    cr_assert(segment_store_fixture_boot(&full->fixture));
}

static void fill(struct full_fixture *full)
{
    struct storage_append_result result = { .status = STATUS_OK };

    while (result.status == STATUS_OK) {
        if (full->busy.first % 30 == 0 &&
            segment_store_fixture_append(&full->fixture, &full->quiet).status == STATUS_OK)
            full->quiet.first++;
        result = segment_store_fixture_append(&full->fixture, &full->busy);
        full->busy.first += result.status == STATUS_OK;
        cr_assert_lt(full->busy.first, 1000);
    }
    cr_assert_eq(result.status, STATUS_FULL);
    segment_store_fixture_pass(&full->fixture, 500);
    cr_assert(segment_store_is_full(full->fixture.store));
}

/* All was trimmed, then the node is restarted. No owner writes to a node that was full, so no
 * commit comes that would count its volumes as free. With volumes of one size, and on a disk that
 * was full before any could be kept back. */
Test(segment_store_goes_on, restarted_when_it_is_empty)
{
    for (unsigned is_one_size = 0; is_one_size < 2; is_one_size++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
        };

        segment_store_fixture_open(&fixture, 1);
        fixture.options.space_interval_ms = 100;
        fixture.options.volume_bytes = is_one_size ? KIB(256) : KIB(512);
        env_sim_disk_limit(fixture.node, MIB(3));
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_pass(&fixture, is_one_size ? 10000 : 0);
        while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK)
            what.first++;
        segment_store_trim(fixture.store, what.segment.shard, what.first);
        segment_store_fixture_pass(&fixture, 5000);
        cr_assert_not(segment_store_is_full(fixture.store));
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_pass(&fixture, 60000);
        cr_expect_not(segment_store_is_full(fixture.store), "one size: %u", is_one_size);
        segment_store_fixture_free(&fixture);
    }
}

/* The process ends when a trim is durable, before the few blocks that are left have moved. */
Test(segment_store_goes_on, restarted_while_it_is_emptied)
{
    struct full_fixture full;

    open_full(&full, 7);
    fill(&full);
    const struct segment *segment =
        segment_table_find(&full.fixture.store->table, full.busy.segment);
    segment_store_trim(full.fixture.store, full.busy.segment.shard, full.busy.first - 1);
    while (segment->first == 0)
        cr_assert(env_sim_step(full.fixture.world));
    segment_store_fixture_power_cut(&full.fixture);
    cr_assert(segment_store_fixture_boot(&full.fixture));
    segment_store_fixture_pass(&full.fixture, 60000);
    cr_assert_not(segment_store_is_full(full.fixture.store));
    segment_store_fixture_append_some(&full.fixture, &full.busy, 100);
    segment_store_fixture_free(&full.fixture);
}

/* The busy shard is trimmed at once, and others have more in each volume than fits what is kept for
 * control: instances keep their messages for different times. Again and again. */
Test(segment_store_goes_on, much_is_left_in_each_volume)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = large_blocks(1), quiet = small_blocks(2);
    struct fixture_append other = { .segment = fixture_segment(3, 1, 1), .replica_count = 3 };

    segment_store_fixture_open(&fixture, 8);
    fixture.options.space_interval_ms = 20;
    fixture.options.volume_bytes = KIB(512);
    fixture.options.first_volume_bytes = KIB(256);
    env_sim_disk_limit(fixture.node, MIB(10));
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_pass(&fixture, 10000);
    for (unsigned round = 0; round < 6; round++) {
        struct storage_append_result result = { .status = STATUS_OK };

        while (result.status == STATUS_OK) {
            if (busy.first % 4 == 0 &&
                segment_store_fixture_append(&fixture, &quiet).status == STATUS_OK)
                quiet.first++;
            result = segment_store_fixture_append(&fixture, &busy);
            busy.first += result.status == STATUS_OK;
        }
        cr_assert_eq(result.status, STATUS_FULL);
        segment_store_fixture_pass(&fixture, 500);
        if (round == 3) {
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        for (uint64_t epoch = 0; epoch < 100; epoch++)
            cr_assert_eq(
                segment_store_fixture_fence(&fixture, 2 + round * 100 + epoch, 0, &other).status,
                STATUS_OK);
        segment_store_trim(fixture.store, busy.segment.shard, busy.first - 1);
        segment_store_fixture_pass(&fixture, 60000);
        cr_assert_not(segment_store_is_full(fixture.store), "round %u", round);
        segment_store_fixture_read_all(&fixture, &quiet, quiet.first / 2, quiet.first);
        segment_store_trim(fixture.store, quiet.segment.shard, quiet.first / 2);
    }
    segment_store_fixture_free(&fixture);
}

/* A block of an open segment rots: what is behind it does not move until a seal ends the unverified
 * state. No further volume is filled then, and nothing is trimmed. */
Test(segment_store_goes_on, a_seal_ends_being_unverified_on_a_full_disk)
{
    struct full_fixture full;

    open_full(&full, 2);
    segment_store_fixture_append_some(&full.fixture, &full.quiet, 5);
    uint32_t position = segment_store_fixture_place(&full.fixture, &full.quiet, 2).row.position;
    fill(&full);
    cr_assert_eq(env_sim_disk_rot(full.fixture.node, "journal/00000001.vol", position + 150, 8, 1),
        STATUS_OK);
    segment_store_trim(full.fixture.store, full.busy.segment.shard, full.busy.first - 1);
    segment_store_fixture_pass(&full.fixture, 5000);
    cr_assert(segment_store_is_full(full.fixture.store));
    segment_store_seal(full.fixture.store, full.quiet.segment, full.quiet.first, 7);
    segment_store_fixture_pass(&full.fixture, 60000);
    cr_assert_not(segment_store_is_full(full.fixture.store));
    segment_store_fixture_read_all(&full.fixture, &full.quiet, 3, full.quiet.first);
    segment_store_fixture_free(&full.fixture);
}

/* Answers of the env that the simulated disk does not give: no descriptor, no space. */
static struct {
    struct env_ops ops;
    const struct env_ops *real;
    enum status status; /* of opens (OVERLOAD) or of commits (FULL) */
    env_cb done;
    uint32_t count;
} faults;

static void faults_on_refused(struct env_req *req)
{
    req->status = faults.status;
    req->cb = faults.done;
    faults.count++;
    req->cb(req);
}

static void faults_refuse(struct env *env, struct env_req *req)
{
    faults.done = req->cb; /* one at a time */
    req->cb = faults_on_refused;
    faults.real->defer(env, req);
}

static void faults_open(
    struct env *env, struct env_req *req, const char *path, unsigned flags, struct env_file **out)
{
    if (faults.status == STATUS_OVERLOAD)
        faults_refuse(env, req);
    else
        faults.real->file_open(env, req, path, flags, out);
}

static void faults_write(struct env *env, struct env_req *req, struct env_file *file,
    const void *buffer, size_t size_bytes, uint64_t position)
{
    if (faults.status == STATUS_FULL && position >= JOURNAL_PAGE_BYTES)
        faults_refuse(env, req);
    else
        faults.real->file_write(env, req, file, buffer, size_bytes, position);
}

static void faults_put(struct env *env, enum status status)
{
    faults.real = env->ops;
    faults.ops = *faults.real;
    faults.ops.file_open = faults_open;
    faults.ops.file_write = faults_write;
    faults.status = status;
    faults.count = 0;
    env->ops = &faults.ops;
}

/* The process has no descriptor left for a second, and the only trim comes then. */
Test(segment_store_goes_on, no_descriptor_for_a_moment)
{
    struct full_fixture full;

    open_full(&full, 3);
    fill(&full);
    faults_put(full.fixture.env, STATUS_OVERLOAD);
    segment_store_trim(full.fixture.store, full.busy.segment.shard, full.busy.first - 1);
    segment_store_fixture_pass(&full.fixture, 1000);
    cr_assert_gt(faults.count, 0);
    faults.status = STATUS_OK;
    segment_store_fixture_pass(&full.fixture, 60000);
    cr_assert_not(segment_store_is_full(full.fixture.store));
    segment_store_fixture_free(&full.fixture);
}

static void on_fenced(struct segment_store_fence *op)
{
    *(bool *)op->context = true;
}

/* Nothing at all fits any more, and the first that a new life has to write is a deletion, which
 * metadata tells once. It waits for space. */
Test(segment_store_goes_on, a_deletion_waits_for_space)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };
    struct storage_fence_result result;
    struct storage_fence_part part = { .shard = what.segment.shard, .owner = fixture_owner(0) };
    bool is_done = true;
    struct segment_store_fence op = {
        .parts = &part, .part_count = 1, .results = &result, .done = on_fenced, .context = &is_done
    };

    segment_store_fixture_open(&fixture, 4);
    fixture.options.space_interval_ms = 100;
    env_sim_disk_limit(fixture.node, MIB(1));
    cr_assert(segment_store_fixture_boot(&fixture));
    while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK)
        what.first++;
    for (part.epoch = 2; is_done; part.epoch++) {
        cr_assert_lt(part.epoch, 500);
        is_done = false;
        segment_store_fence(fixture.store, &op);
        segment_store_fixture_pass(&fixture, 300);
    }
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_delete(fixture.store, what.segment);
    segment_store_fixture_pass(&fixture, 1000);
    cr_assert_not_null(segment_table_find(&fixture.store->table, what.segment));
    env_sim_disk_limit(fixture.node, MIB(4));
    segment_store_fixture_pass(&fixture, 5000);
    cr_assert_null(segment_table_find(&fixture.store->table, what.segment));
    segment_store_fixture_free(&fixture);
}

/* As many segments as there may be, then as many volumes: the TABLE of all still fits. */
Test(segment_store_goes_on, most_segments_and_most_volumes)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = { .count = 1 };
    uint64_t shards = 0;

    segment_store_fixture_open(&fixture, 5);
    fixture.options.space_interval_ms = 100;
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_pass(&fixture, 10000);
    do {
        what.segment = fixture_segment(++shards, 1, 1);
    } while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK);
    segment_store_fixture_pass(&fixture, 200);
    struct volumes *volumes = &fixture.store->volumes;
    while (!volumes_is_crowded(volumes)) { /* some hundred megabytes, but for their files */
        struct volume *volume = volumes_add(volumes, volumes->next_number);

        volume_set_bytes(volume, KIB(256));
        volume_hold(volume, 1, 100);
        volume_set_state(volume, VOLUME_FULL);
    }
    what.segment = fixture_segment(1, 1, 1);
    for (uint64_t epoch = 2; epoch < 200; epoch++)
        cr_assert_eq(segment_store_fixture_fence(&fixture, epoch, 0, &what).status, STATUS_OK);
    segment_store_fixture_free(&fixture);
}

/* The start has something to write, and the file system no space for it (btrfs): a stop is obeyed.
 */
Test(segment_store_goes_on, stopped_while_it_starts_without_space)
{
    static struct node_fixture fixture;

    node_fixture_open(&fixture, 6);
    cr_assert(node_fixture_start(&fixture));
    node_fixture_stop(&fixture);
    fixture.known_incarnation = 99; /* an old disk: that is marked */
    fixture.storage_env = env_sim_node_start(fixture.storage_machine);
    faults_put(fixture.storage_env, STATUS_FULL);
    cr_assert_not(node_fixture_start(&fixture));
    cr_assert_not(fixture.is_stopped, "it waits");
    cr_assert_str_eq(storage_node_not_ready(fixture.node), "waiting for space on the disk");
    cr_assert_gt(faults.count, 10);
    node_fixture_stop(&fixture);
    cr_assert_eq(fixture.stop_status, STATUS_OK);
    node_fixture_free(&fixture);
}

/* Blocks of a replica that was behind come after the trim that covers them. Nobody sends to the
 * shard any more, so no other trim comes. */
Test(segment_store_goes_on, blocks_that_come_after_their_trim)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
    };

    segment_store_fixture_open(&fixture, 8);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 4);
    segment_store_trim(fixture.store, what.segment.shard, 8);
    segment_store_fixture_append_some(&fixture, &what, 6);
    segment_store_fixture_pass(&fixture, 100);
    const struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
    cr_expect_eq(segment->first, 8);
    segment_store_fixture_read_all(&fixture, &what, 8, 10);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment = segment_table_find(&fixture.store->table, what.segment);
    cr_expect_eq(segment->first, 8);
    segment_store_fixture_read_all(&fixture, &what, 8, 10);
    segment_store_fixture_free(&fixture);
}

/* A volume is filled before the file system has said for the first time how much is free. */
Test(segment_store_goes_on, free_space_that_nobody_knows_yet)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };

    segment_store_fixture_open(&fixture, 9); /* it is never asked */
    cr_assert(segment_store_fixture_boot(&fixture));
    for (unsigned boot = 0; boot < 2; boot++) {
        for (unsigned i = 0; i < 30; i++) {
            segment_store_fixture_append_some(&fixture, &what, 1);
            cr_assert_not(
                segment_store_is_nearly_full(fixture.store), "boot %u, block %u", boot, i);
        }
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
    }
    segment_store_fixture_free(&fixture);
}

/* A disk with space for four or five volumes, three of them in reserve. The newest full volume is
 * all that appends had, and the one behind it is full as well or too small for a commit. */
Test(segment_store_goes_on, a_small_disk_when_all_was_trimmed)
{
    static const uint32_t limits[][2] = { { 1368, 256 }, { 1100, 256 }, { 5500, 1024 },
        { 4300, 1024 } };

    for (size_t i = 0; i < ARRAY_COUNT(limits); i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
        };

        segment_store_fixture_open(&fixture, 10 + i);
        fixture.options.space_interval_ms = 100;
        fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(limits[i][1]);
        env_sim_disk_limit(fixture.node, KIB(limits[i][0]));
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_pass(&fixture, 10000);
        for (unsigned round = 0; round < 20; round++) {
            uint64_t first = what.first;

            while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK)
                what.first++;
            cr_assert_gt(what.first, first + 5, "case %zu, round %u", i, round);
            segment_store_trim(fixture.store, what.segment.shard, what.first);
            segment_store_fixture_pass(&fixture, 5000);
            cr_assert_not(segment_store_is_full(fixture.store), "case %zu, round %u", i, round);
            if (round % 5 == 4) {
                segment_store_fixture_power_cut(&fixture);
                cr_assert(segment_store_fixture_boot(&fixture));
                segment_store_fixture_pass(&fixture, 5000);
            }
        }
        segment_store_fixture_free(&fixture);
    }
}

/* Each volume of the busy shard has some blocks of a quiet one: too many to be moved when nobody
 * writes, few enough for what was written before to pay for it. */
static void write_side_by_side(struct segment_store_fixture *fixture, struct fixture_append *busy,
    struct fixture_append *quiet, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        segment_store_fixture_append_some(fixture, busy, 1);
        if (i % 4 == 0)
            segment_store_fixture_append_some(fixture, quiet, 1);
    }
}

/* Nobody writes any more, and the trim comes when that has been so for long. */
Test(segment_store_goes_on, a_trim_long_after_the_load)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = large_blocks(1), quiet = small_blocks(2);

    segment_store_fixture_open(&fixture, 20);
    fixture.options.space_interval_ms = 100;
    fixture.options.volume_idle_ms = 5000;
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(512);
    cr_assert(segment_store_fixture_boot(&fixture));
    write_side_by_side(&fixture, &busy, &quiet, 600);
    segment_store_fixture_pass(&fixture, 20000);
    cr_assert_gt(fixture.store->volumes.count, 15);
    segment_store_trim(fixture.store, busy.segment.shard, busy.first);
    segment_store_fixture_pass(&fixture, 120000);
    cr_expect_leq(fixture.store->volumes.count, 10, "%u volumes", fixture.store->volumes.count);
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_free(&fixture);
}

/* The disk was full once, so all volumes that there may be are there. Then the busy shard keeps a
 * tenth of it, and the quiet one needs less. */
Test(segment_store_goes_on, a_disk_that_was_full_once)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = large_blocks(1), quiet = small_blocks(2);

    segment_store_fixture_open(&fixture, 21);
    fixture.options.space_interval_ms = 100;
    fixture.options.volume_idle_ms = 7200000;
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(512);
    env_sim_disk_limit(fixture.node, MIB(10));
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_pass(&fixture, 10000);
    while (segment_store_fixture_append(&fixture, &busy).status == STATUS_OK)
        busy.first++;
    for (unsigned round = 0; round < 60; round++) {
        segment_store_trim(fixture.store, busy.segment.shard, busy.first - 80);
        segment_store_fixture_pass(&fixture, 2000);
        cr_assert_not(segment_store_is_full(fixture.store), "round %u, %llu quiet blocks", round,
            (unsigned long long)quiet.first);
        write_side_by_side(&fixture, &busy, &quiet, 40);
    }
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_free(&fixture);
}

/* A disk is full, is trimmed, and is full again, each time with a thousand fences: volumes for what
 * is no append go round as long as nothing stays in them, neither appends nor what is moved. */
Test(segment_store_goes_on, fences_on_a_disk_that_is_full_again)
{
    for (unsigned has_quiet = 0; has_quiet < 2; has_quiet++) {
        struct full_fixture full;
        struct fixture_append other = { .segment = fixture_segment(3, 1, 1) };

        open_full(&full, 22 + has_quiet);
        for (uint64_t epoch = 1; epoch < 5000; epoch++) {
            if (epoch % 1000 == 1) {
                segment_store_trim(full.fixture.store, full.busy.segment.shard, full.busy.first);
                segment_store_fixture_pass(&full.fixture, 10000);
                cr_assert_not(segment_store_is_full(full.fixture.store));
                while (
                    segment_store_fixture_append(&full.fixture, &full.busy).status == STATUS_OK) {
                    if (full.busy.first++ % 4 == 0 && has_quiet &&
                        segment_store_fixture_append(&full.fixture, &full.quiet).status ==
                            STATUS_OK)
                        full.quiet.first++;
                }
            }
            cr_assert_eq(
                segment_store_fixture_fence(&full.fixture, epoch, 0, &other).status, STATUS_OK);
        }
        segment_store_fixture_free(&full.fixture);
    }
}

/* New owners copy the last blocks of their shards to a node that is full: else nobody could trim
 * these. Copies get as much as leaves space for fences and trims, whatever is restarted. */
Test(segment_store_goes_on, copies_of_a_recovery_on_a_full_disk)
{
    struct full_fixture full;
    struct fixture_append shards[12], other = { .segment = fixture_segment(50, 1, 1) };
    struct storage_append_result result = { .status = STATUS_OK };
    uint64_t epoch = 2;

    open_full(&full, 24);
    segment_store_fixture_pass(&full.fixture, 10000);
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
        shards[i] = large_blocks(10 + i);
        segment_store_fixture_append_some(&full.fixture, &shards[i], 1);
    }
    fill(&full);
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
        shards[i].epoch = epoch;
        cr_assert_eq(
            segment_store_fixture_fence(&full.fixture, epoch, 0, &shards[i]).status, STATUS_OK);
        segment_store_fixture_append_some(&full.fixture, &shards[i], 2);
    }
    cr_assert_eq(segment_store_fixture_append(&full.fixture, &full.busy).status, STATUS_FULL);
    while (result.status == STATUS_OK) {
        result = segment_store_fixture_append(&full.fixture, &shards[0]);
        shards[0].first += result.status == STATUS_OK;
        cr_assert_lt(shards[0].first, 100, "nothing would be left");
    }
    cr_assert_eq(result.status, STATUS_FULL);
    for (unsigned boot = 0; boot < 3; boot++) {
        for (unsigned i = 0; i < 2000; i++)
            cr_assert_eq(
                segment_store_fixture_fence(&full.fixture, ++epoch, 0, &other).status, STATUS_OK);
        segment_store_fixture_power_cut(&full.fixture);
        cr_assert(segment_store_fixture_boot(&full.fixture), "%s", full.fixture.store->error);
    }
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++)
        segment_store_fixture_read_all(&full.fixture, &shards[i], 0, shards[i].first);
    segment_store_trim(full.fixture.store, full.busy.segment.shard, full.busy.first);
    segment_store_fixture_pass(&full.fixture, 10000);
    cr_assert_not(segment_store_is_full(full.fixture.store));
    segment_store_fixture_append_some(&full.fixture, &full.busy, 50);
    segment_store_fixture_free(&full.fixture);
}
