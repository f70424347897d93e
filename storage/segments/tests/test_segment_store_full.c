/* Stories of a segment store whose disk is full: what is refused, what goes on, and how service
 * returns. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

/* A full disk: appends are refused with FULL, announcements and fences go on, nothing is lost, and
 * service comes back by itself when space does. */
Test(store, a_full_disk_refuses_and_returns)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };
    struct fixture_append idle, question;
    bool never = false, was_nearly = false;

    segment_store_fixture_open(&fixture, 8);
    fixture.options.space_interval_ms = 100;
    env_sim_disk_limit(fixture.node, MIB(1));
    cr_assert(segment_store_fixture_boot(&fixture));
    for (;;) {
        struct storage_append_result result = segment_store_fixture_append(&fixture, &what);

        was_nearly |= result.is_nearly_full;
        if (result.status == STATUS_FULL)
            break;
        cr_assert_eq(result.status, STATUS_OK);
        what.first++;
        cr_assert_lt(what.first, 100);
    }
    cr_assert(was_nearly, "the owner hears of it before");
    cr_assert(segment_store_is_full(fixture.store));
    idle = question = what;
    idle.count = question.count = 0;
    idle.lac = what.first;
    for (unsigned i = 0; i < 3; i++) {
        uint64_t commits = fixture.store->journal.stats.commits;
        struct storage_append_result result = segment_store_fixture_append(&fixture, &question);

        cr_assert_eq(result.status, STATUS_OK);
        cr_assert(result.is_nearly_full);
        cr_assert_eq(fixture.store->journal.stats.commits, commits, "a question is not written");
        cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_FULL);
        cr_assert_eq(segment_store_fixture_append(&fixture, &idle).status, STATUS_OK);
        cr_assert_eq(segment_store_fixture_fence(&fixture, 1, 0, &what).status, STATUS_OK);
    }
    segment_store_fixture_read_all(&fixture, &what, 0, what.first);
    env_sim_disk_limit(fixture.node, MIB(4));
    (void)env_sim_run_while_not(fixture.world, &never, 1000000000u);
    cr_assert(!segment_store_fixture_append(&fixture, &question).is_nearly_full);
    segment_store_fixture_append_some(&fixture, &what, 30);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_read_all(&fixture, &what, 0, what.first);
    segment_store_fixture_close(&fixture);
    segment_store_fixture_free(&fixture);
}

/* An owner asks for space behind blocks that are on their way; then there is none, and they are
 * given back. OK would say that all below the question is durable. */
Test(store, a_question_behind_blocks_that_were_given_back)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };
    struct fixture_appending blocks[10], question;
    bool is_full = false;

    segment_store_fixture_open(&fixture, 10);
    env_sim_disk_limit(fixture.node, MIB(1));
    cr_assert(segment_store_fixture_boot(&fixture));
    while (!is_full) {
        struct fixture_append next = what;

        for (size_t i = 0; i < ARRAY_COUNT(blocks); i++, next.first++)
            segment_store_fixture_append_begin(&fixture, &next, &blocks[i]);
        next.count = 0;
        segment_store_fixture_append_begin(&fixture, &next, &question);
        for (size_t i = 0; i < ARRAY_COUNT(blocks); i++) {
            is_full |= segment_store_fixture_append_end(&fixture, &blocks[i]).status == STATUS_FULL;
            what.first += !is_full;
        }
        struct storage_append_result result = segment_store_fixture_append_end(&fixture, &question);
        cr_assert_eq(result.status, is_full ? STATUS_FULL : STATUS_OK, "%s, %lu of %lu",
            status_name(result.status), result.durable_length, next.first);
        cr_assert_lt(what.first, 100);
    }
    segment_store_fixture_free(&fixture);
}

/* A trim makes space as well: no new file is needed. */
Test(store, a_trim_ends_a_full_disk)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };

    segment_store_fixture_open(&fixture, 9);
    fixture.options.space_interval_ms = 100;
    env_sim_disk_limit(fixture.node, MIB(1));
    cr_assert(segment_store_fixture_boot(&fixture));
    while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK)
        what.first++;
    segment_store_trim(fixture.store, what.segment.shard, what.first);
    struct fixture_append idle = what;
    idle.lac = what.first;
    idle.count = 0;
    cr_assert_eq(segment_store_fixture_append(&fixture, &idle).status, STATUS_OK);
    bool never = false;
    (void)env_sim_run_while_not(fixture.world, &never, 500000000u);
    segment_store_fixture_append_some(&fixture, &what, 10);
    segment_store_fixture_free(&fixture);
}

/* What is no append never waits for space that only a trim makes: fences beyond the control
 * space go
 * into small volumes out of the reserve, which take turns. */
Test(store, a_full_disk_takes_fences_for_ever)
{
    struct segment_store_fixture fixture;
    struct storage_metrics gauges;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };
    bool never = false;
    uint64_t epoch;

    segment_store_fixture_open(&fixture, 11);
    fixture.options.space_interval_ms = 100;
    fixture.options.reserve_bytes = MIB(1);
    env_sim_disk_limit(fixture.node, MIB(2));
    cr_assert(segment_store_fixture_boot(&fixture));
    while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK)
        what.first++;
    cr_assert_gt(what.first, 30);
    for (epoch = 2; epoch < 500; epoch++) {
        cr_assert_eq(segment_store_fixture_fence(&fixture, epoch, 0, &what).status, STATUS_OK);
        while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK)
            what.first++; /* what becomes free is not kept from them, but for the last of it */
    }
    cr_assert(segment_store_is_full(fixture.store));
    segment_store_metrics(fixture.store, &gauges);
    cr_assert_leq(gauges.journal_bytes, MIB(2));
    cr_assert_gt(gauges.volumes_recycled, 1);
    segment_store_trim(fixture.store, what.segment.shard, what.first);
    (void)env_sim_run_while_not(fixture.world, &never, 500000000u);
    what.segment = fixture_segment(1, epoch, 1);
    what.base = what.first;
    what.first = 0;
    segment_store_fixture_append_some(&fixture, &what, 20);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_read_all(&fixture, &what, 0, 20);
    segment_store_fixture_free(&fixture);
}

/* The first volume does not fit, or the one that a lost tail asks for: said, not waited for. */
Test(store, no_space_at_a_boot_is_said)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000, .lac = 0
    };

    segment_store_fixture_open(&fixture, 12);
    env_sim_disk_limit(fixture.node, KIB(200));
    cr_assert(!segment_store_fixture_recover(&fixture));
    cr_assert_eq(fixture.status, STATUS_FULL);
    cr_assert_not_null(strstr(fixture.store->error, "256 KiB"));
    cr_assert_not_null(strstr(fixture.store->error, "200 KiB are free"));
    segment_store_fixture_close(&fixture);
    env_sim_disk_limit(fixture.node, KIB(300));
    cr_assert(segment_store_fixture_boot(&fixture));
    cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_OK);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_recover(&fixture));
    segment_store_seal(
        fixture.store, what.segment, 2, 9); /* of the only replica: a block was lost here */
    bool must_switch = fixture.store->tail.must_switch;
    cr_assert_eq(segment_store_fixture_start(&fixture), !must_switch);
    cr_assert(must_switch);
    cr_assert_eq(fixture.status, STATUS_FULL);
    cr_assert_not_null(strstr(fixture.store->error, "cannot be written"));
    env_sim_disk_limit(fixture.node, MIB(2));
    segment_store_fixture_close(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture), "it goes on when there is space");
    segment_store_fixture_free(&fixture);
}

/* A restart that finds the newest table damaged goes on in another volume. There is one each time,
 * although the disk has been full to its last byte since the first minute, and nothing is trimmed.
 */
Test(store, a_disk_full_to_the_last_byte_takes_any_number_of_damaged_starts)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000, .replica_count = 3
    };
    struct storage_metrics gauges;
    bool never = false;
    uint64_t length;

    segment_store_fixture_open(&fixture, 16);
    fixture.options.space_interval_ms = 50;
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = MIB(1);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 1);
    (void)env_sim_run_while_not(fixture.world, &never, 5000000000u);
    segment_store_metrics(fixture.store, &gauges);
    env_sim_disk_limit(fixture.node, gauges.journal_bytes);
    while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK)
        what.first++;
    length = what.first;
    cr_assert_gt(length, 5);
    for (unsigned boot = 0; boot < 12; boot++) {
        const struct journal *journal = &fixture.store->journal;
        char path[ENV_PATH_BYTES_MAX];

        cr_assert_eq(segment_store_fixture_fence(&fixture, boot + 2, 0, &what).status, STATUS_OK);
        volumes_path(journal->volumes, journal->current->number, "vol", path);
        segment_store_fixture_power_cut(&fixture);
        cr_assert_eq(env_sim_disk_rot(fixture.node, path, JOURNAL_PAGE_BYTES, 100, 3), STATUS_OK);
        cr_assert(segment_store_fixture_boot(&fixture), "boot %u: %s", boot, fixture.store->error);
        (void)env_sim_run_while_not(fixture.world, &never, 200000000u);
        cr_assert(segment_store_is_full(fixture.store));
    }
    segment_store_fixture_read_all(&fixture, &what, 0, length);
    segment_store_trim(fixture.store, what.segment.shard, length);
    (void)env_sim_run_while_not(fixture.world, &never, 1000000000u);
    cr_assert_not(segment_store_is_full(fixture.store), "a trim ends it");
    segment_store_fixture_free(&fixture);
}

/* Load moved away: what this node does not need is space for others on its file system. */
Test(store, free_volumes_go_back_after_a_while)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000, .replica_count = 3
    };
    struct storage_metrics before, after;
    bool never = false;

    segment_store_fixture_open(&fixture, 17);
    fixture.options.space_interval_ms = 50;
    fixture.options.volume_bytes = KIB(512);
    fixture.options.volume_idle_ms = 5000;
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 300);
    segment_store_metrics(fixture.store, &before);
    segment_store_trim(fixture.store, what.segment.shard, what.first - 5);
    (void)env_sim_run_while_not(fixture.world, &never, 3000000000u);
    segment_store_metrics(fixture.store, &after);
    cr_assert_eq(after.volumes_returned, 0, "not at once: more may come");
    (void)env_sim_run_while_not(fixture.world, &never, 8000000000u);
    segment_store_metrics(fixture.store, &after);
    cr_assert_gt(after.volumes_returned, 5);
    cr_assert_gt(before.journal_bytes, 12 * KIB(512));
    cr_assert_leq(after.journal_bytes, 3 * KIB(512) + VOLUMES_KEPT_BACK * KIB(256));
    for (unsigned boot = 0; boot < 2; boot++) {
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture), "%s", fixture.store->error);
        segment_store_fixture_read_all(&fixture, &what, what.first - 5, what.first);
        cr_assert_eq(segment_store_fixture_fence(&fixture, 1, 0, &what).health, STORAGE_CLEAN);
        segment_store_fixture_append_some(&fixture, &what, 60);
    }
    segment_store_fixture_free(&fixture);
}

/* ---- what only some file systems and machines say -------------------------------------------- */

/* Answers of the env that the simulated disk does not give: writes or opens end with `status`. */
static struct {
    struct env_ops ops;
    const struct env_ops *real;
    enum status status;
    env_cb done;
    uint32_t count;
    struct segment_store_fixture *fixture;
    uint32_t files_max; /* that the process may open; 0: many */
} faults;

static void faults_on_refused(struct env_req *req)
{
    req->status = faults.files_max > 0 ? STATUS_OVERLOAD : faults.status;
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

static void faults_write(struct env *env, struct env_req *req, struct env_file *file,
    const void *buffer, size_t size_bytes, uint64_t position)
{
    if (faults.status == STATUS_FULL)
        faults_refuse(env, req);
    else
        faults.real->file_write(env, req, file, buffer, size_bytes, position);
}

static void faults_open(
    struct env *env, struct env_req *req, const char *path, unsigned flags, struct env_file **out)
{
    const struct volumes *volumes = &faults.fixture->store->volumes;
    bool is_over =
        faults.files_max > 0 && volumes->opened_count + volumes->closing_count >= faults.files_max;

    if (is_over || faults.status == STATUS_OVERLOAD)
        faults_refuse(env, req);
    else
        faults.real->file_open(env, req, path, flags, out);
}

static void faults_put(struct segment_store_fixture *fixture)
{
    faults.fixture = fixture;
    faults.files_max = 0;
    faults.real = fixture->env->ops;
    faults.ops = *faults.real;
    faults.ops.file_write = faults_write;
    faults.ops.file_open = faults_open;
    faults.status = STATUS_OK;
    faults.count = 0;
    fixture->env->ops = &faults.ops;
}

/* The process may open fewer files than there are volumes, and nobody told the store: it finds
 * out,
 * and neither becomes full nor refuses to start. */
Test(store, a_process_with_few_descriptors)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000, .replica_count = 3
    };
    bool never = false;

    segment_store_fixture_open(&fixture, 15);
    fixture.options.space_interval_ms = 50;
    cr_assert(segment_store_fixture_boot(&fixture));
    faults_put(&fixture);
    faults.files_max = 10;
    for (unsigned boot = 0; boot < 3; boot++) {
        for (unsigned i = 0; i < 100; i++) {
            while (segment_store_fixture_append(&fixture, &what).status != STATUS_OK) {
                cr_assert_lt(faults.count, 20, "it never ends");
                (void)env_sim_run_while_not(fixture.world, &never, 100000000u);
            }
            what.first++;
        }
        for (uint64_t index = 0; index < what.first; index++) {
            uint32_t count;

            while (segment_store_fixture_read(&fixture, &what, index, &count) != STATUS_OK) {
                cr_assert_lt(faults.count, 20, "it never ends");
                (void)env_sim_run_while_not(fixture.world, &never, 100000000u);
            }
        }
        segment_store_fixture_close(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture), "%s", fixture.store->error);
    }
    segment_store_fixture_free(&fixture);
}

/* btrfs wants space for an overwrite: the node is full as long as there is none, not failed, and
 * what was on its way is written then. A stop does not wait for it. */
Test(store, no_space_for_an_overwrite_is_a_full_disk)
{
    for (unsigned is_stopped = 0; is_stopped < 2; is_stopped++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = { .segment = fixture_segment(1, 1, 1), .count = 1 };
        struct fixture_appending appending;
        bool never = false;

        segment_store_fixture_open(&fixture, 13);
        cr_assert(segment_store_fixture_boot(&fixture));
        faults_put(&fixture);
        segment_store_fixture_append_some(&fixture, &what, 3);
        faults.status = STATUS_FULL;
        segment_store_fixture_append_begin(&fixture, &what, &appending);
        (void)env_sim_run_while_not(fixture.world, &never, 1000000000u);
        cr_assert_gt(faults.count, 3, "it is tried again");
        cr_assert(segment_store_is_full(fixture.store));
        cr_assert_not(fixture.store->journal.is_failed);
        struct fixture_append next = what;
        next.first++;
        cr_assert_eq(segment_store_fixture_append(&fixture, &next).status, STATUS_FULL);
        segment_store_fixture_read_all(&fixture, &what, 0, 3);
        if (is_stopped) {
            segment_store_fixture_close(&fixture);
            cr_assert_eq(
                segment_store_fixture_append_end(&fixture, &appending).status, STATUS_CANCELLED);
            faults.status = STATUS_OK;
            cr_assert(segment_store_fixture_boot(&fixture));
        } else {
            faults.status = STATUS_OK;
            cr_assert_eq(segment_store_fixture_append_end(&fixture, &appending).status, STATUS_OK);
            what.first++;
            cr_assert_not(segment_store_is_full(fixture.store));
        }
        cr_assert_eq(fixture.failed_count, 0);
        segment_store_fixture_append_some(&fixture, &what, 3);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        segment_store_fixture_free(&fixture);
    }
}

/* Many volumes, few descriptors; and when the process has none left, the node is full for a while
 * and no read says that something is corrupt. */
Test(store, descriptors_do_not_grow_with_volumes)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000, .replica_count = 3
    };
    struct storage_append_result result;
    bool never = false;
    uint32_t count;

    segment_store_fixture_open(&fixture, 14);
    fixture.options.files_limit = 4;
    fixture.options.space_interval_ms = 50;
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 120);
    cr_assert_gt(fixture.store->volumes.count, 9);
    for (unsigned boot = 0; boot < 2; boot++) {
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        cr_assert_leq(fixture.store->volumes.opened_count, 6);
        segment_store_fixture_close(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
    }
    faults_put(&fixture);
    faults.status = STATUS_OVERLOAD;
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 1, &count), STATUS_OVERLOAD);
    while ((result = segment_store_fixture_append(&fixture, &what)).status == STATUS_OK)
        what.first++;
    cr_assert_eq(result.status, STATUS_FULL);
    cr_assert_not(fixture.store->journal.is_failed);
    faults.status = STATUS_OK;
    (void)env_sim_run_while_not(fixture.world, &never, 1000000000u);
    segment_store_fixture_append_some(&fixture, &what, 20);
    segment_store_fixture_read_all(&fixture, &what, 0, what.first);
    segment_store_fixture_power_cut(&fixture);
    segment_store_fixture_free(&fixture);
}

/* As many segments as its smallest volume can begin with: no more are written to, and all that are
 * there go on, over many volumes and a power cut. Shards change their owner also then. */
Test(store, as_many_segments_as_fit)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = { .count = 1 };
    struct fixture_append long_one = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };
    uint64_t shards = 1;
    struct storage_metrics gauges;

    segment_store_fixture_open(&fixture, 12);
    fixture.options.space_interval_ms = 100;
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &long_one, 1);
    do {
        what.segment = fixture_segment(++shards, 1, 1);
    } while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK);
    cr_expect_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_FULL);
    cr_expect_gt(shards, 600);
    segment_store_metrics(fixture.store, &gauges);
    cr_expect_gt(gauges.segments_limit, shards + 10);
    what.segment = fixture_segment(2, 2, 1);
    cr_expect_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).status, STATUS_OK);
    what.segment = fixture_segment(shards, 1, 1);
    bool never = false;
    (void)env_sim_run_while_not(fixture.world, &never, 1000000000u);
    cr_expect(fixture.store->is_nearly_crowded);
    segment_store_fixture_append_some(&fixture, &long_one, 100);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    cr_expect_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_FULL);
    segment_store_fixture_append_some(&fixture, &long_one, 20);
    for (uint64_t shard = 2; shard < shards; shard++) {
        what.segment = fixture_segment(shard, 1, 1);
        segment_store_fixture_read_all(&fixture, &what, 0, 1);
    }
    segment_store_fixture_free(&fixture);
}

/* The journal of 0.6.2 on a node with --first-volume-bytes = --volume-bytes: what it kept back for
 * a disk that others fill to the last byte is as large as other volumes, and still kept back. (The
 * first life has volumes that are one page larger: it makes the same files as 0.6.2 did.) */
Test(segment_store_full, what_the_version_before_kept_back)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000
    };
    struct fixture_append other = { .segment = fixture_segment(2, 1, 1), .count = 1 };

    segment_store_fixture_open(&fixture, 90);
    fixture.options.space_interval_ms = 20;
    fixture.options.volume_idle_ms = 7200000;
    fixture.options.volume_bytes = KIB(516);
    fixture.options.first_volume_bytes = KIB(512);
    env_sim_disk_limit(fixture.node, MIB(10));
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_pass(&fixture, 10000);
    while (segment_store_fixture_append(&fixture, &busy).status == STATUS_OK)
        busy.first++;
    segment_store_fixture_pass(&fixture, 500);
    cr_assert_geq(fixture.store->volumes.set.kept_back_count, 3);
    env_sim_disk_limit(
        fixture.node, fixture.store->volumes.set.bytes); /* others take the last byte */
    segment_store_fixture_power_cut(&fixture);
    fixture.options.volume_bytes = KIB(512);
    cr_assert(segment_store_fixture_boot(&fixture));
    while (segment_store_fixture_append(&fixture, &busy).status == STATUS_OK)
        busy.first++;
    for (uint64_t epoch = 2; epoch < 1000; epoch++) /* owners come and go */
        cr_assert_eq(segment_store_fixture_fence(&fixture, epoch, 0, &other).status, STATUS_OK);
    segment_store_trim(fixture.store, busy.segment.shard, busy.first);
    segment_store_fixture_pass(&fixture, 10000);
    cr_expect_not(segment_store_is_full(fixture.store));
    segment_store_fixture_free(&fixture);
}

/* The same with other sizes, and at any moment: what is no append was going round in the reserve
 * when the version before was stopped. Then there is space again: small volumes take the places of
 * the large ones, and appends get these back. */
Test(segment_store_full, what_was_in_use_then)
{
    static const uint32_t sizes[][2] = { { 512, 512 },
        { 512, 1024 } }; /* KiB: volumes, first one */

    for (uint32_t i = 0; i < 12 * ARRAY_COUNT(sizes); i++) {
        const uint32_t *size = sizes[i % ARRAY_COUNT(sizes)];
        struct segment_store_fixture fixture;
        struct fixture_append busy = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000
        };
        struct fixture_append other = { .segment = fixture_segment(2, 1, 1), .count = 1 };
        uint64_t epoch = 2;

        segment_store_fixture_open(&fixture, 91 + i);
        fixture.options.space_interval_ms = 20;
        fixture.options.volume_idle_ms = 7200000;
        fixture.options.volume_bytes = KIB(size[1] + 4);
        fixture.options.first_volume_bytes = KIB(size[1]);
        env_sim_disk_limit(fixture.node, MIB(12));
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_pass(&fixture, 10000);
        while (segment_store_fixture_append(&fixture, &busy).status == STATUS_OK)
            busy.first++;
        env_sim_disk_limit(fixture.node, fixture.store->volumes.set.bytes);
        for (; epoch < 2 + 25 * i; epoch++)
            cr_assert_eq(segment_store_fixture_fence(&fixture, epoch, 0, &other).status, STATUS_OK);
        fixture.options.volume_bytes = KIB(size[0]);
        for (unsigned boot = 0; boot < 3; boot++) {
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
            while (segment_store_fixture_append(&fixture, &busy).status == STATUS_OK)
                busy.first++;
            for (unsigned fence = 0; fence < 500; fence++)
                cr_assert_eq(
                    segment_store_fixture_fence(&fixture, epoch++, 0, &other).status, STATUS_OK);
        }
        env_sim_disk_limit(fixture.node, MIB(40));
        segment_store_fixture_pass(&fixture, 20000);
        cr_expect_not(segment_store_is_full(fixture.store));
        cr_expect(volumes_is_reserve_whole(&fixture.store->volumes), "case %u", i);
        segment_store_fixture_free(&fixture);
    }
}
