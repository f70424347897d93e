/* Goal: a disk that is full to its last byte always has space for what makes space again, and for
 * the copies of a recovery, whatever happened before; and it is emptied when it can be. Method: one
 * thing that uses the reserve after the other, restarts in between, then a thousand fences. */
#include <criterion/criterion.h>

#include "base/list.h"
#include "base/prng.h"
#include "base/tests/sweep.h"
#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

/* KiB: volumes, small ones. */
static const uint32_t sizes[][2] = { { 512, 512 }, { 512, 256 }, { 1024, 256 } };

static struct fixture_append blocks_of(uint64_t shard, uint32_t block_bytes)
{
    return (struct fixture_append){ .segment = fixture_segment(shard, 1, 1),
        .count = 1,
        .block_bytes = block_bytes,
        .replica_count = 3 };
}

struct reserve_space {
    struct segment_store_fixture fixture;
    struct fixture_append busy, quiet, moved, other;
    uint64_t epoch;
};

static void open_fixture(struct reserve_space *own, const uint32_t size[2], uint64_t limit_bytes)
{
    *own = (struct reserve_space){ .busy = blocks_of(1, 12000),
        .quiet = blocks_of(2, 2000),
        .moved = blocks_of(3, 1000),
        .other = blocks_of(4, 100),
        .epoch = 2 };
    segment_store_fixture_open(&own->fixture, limit_bytes);
    own->fixture.options.space_interval_ms = 20;
    own->fixture.options.volume_idle_ms = 7200000;
    own->fixture.options.volume_bytes = KIB(size[0]);
    own->fixture.options.first_volume_bytes = KIB(size[1]);
    env_sim_disk_limit(own->fixture.node, limit_bytes);
    cr_assert(segment_store_fixture_boot(&own->fixture));
}

static void restart(struct reserve_space *own)
{
    segment_store_fixture_power_cut(&own->fixture);
    cr_assert(segment_store_fixture_boot(&own->fixture), "%s", own->fixture.store->error);
}

/* `quiet_every`: so many blocks of the busy shard for one of the quiet one; 0: none of it. */
static void fill(struct reserve_space *own, uint32_t quiet_every)
{
    while (segment_store_fixture_append(&own->fixture, &own->busy).status == STATUS_OK) {
        own->busy.first++;
        if (quiet_every != 0 && own->busy.first % quiet_every == 0 &&
            segment_store_fixture_append(&own->fixture, &own->quiet).status == STATUS_OK)
            own->quiet.first++;
    }
    segment_store_fixture_pass(&own->fixture, 500);
}

static void fence(struct reserve_space *own, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++)
        cr_assert_eq(
            segment_store_fixture_fence(&own->fixture, ++own->epoch, 0, &own->other).status,
            STATUS_OK);
}

/* A new owner copies blocks until there is no space for them; how many. */
static uint32_t copy(struct reserve_space *own, uint32_t count_max)
{
    uint32_t count = 0;

    own->moved.epoch = ++own->epoch;
    cr_assert_eq(
        segment_store_fixture_fence(&own->fixture, own->epoch, 0, &own->moved).status, STATUS_OK);
    while (count < count_max &&
           segment_store_fixture_append(&own->fixture, &own->moved).status == STATUS_OK) {
        own->moved.first++;
        count++;
    }
    return count;
}

static void trim(struct reserve_space *own, const struct fixture_append *what, uint64_t position)
{
    segment_store_trim(own->fixture.store, what->segment.shard, position);
}

/* The disk is full before any volume could be kept back; when something was trimmed, they are. */
Test(segment_store_reserve, full_in_the_first_second)
{
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
        struct reserve_space own;

        open_fixture(&own, sizes[i], MIB(8));
        fill(&own, 0);
        trim(&own, &own.busy, own.busy.first - 100);
        segment_store_fixture_pass(&own.fixture, 20000);
        fill(&own, 0);
        restart(&own);
        fill(&own, 0);
        (void)copy(&own, 100);
        fence(&own, 1000);
        segment_store_fixture_free(&own.fixture);
    }
}

/* Others take all space that is given for the reserve: it is not given again and again. */
Test(segment_store_reserve, fixture_that_others_take)
{
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
        struct reserve_space own;

        open_fixture(&own, sizes[i], MIB(10));
        fill(&own, 0);
        uint64_t bytes = own.fixture.store->volumes.set.bytes;
        env_sim_disk_limit(own.fixture.node, bytes);
        trim(&own, &own.busy, own.busy.first);
        for (unsigned look = 0; look < 1000; look++) {
            segment_store_fixture_pass(&own.fixture, 10);
            env_sim_disk_limit(own.fixture.node, own.fixture.store->volumes.set.bytes);
        }
        cr_expect_geq(
            own.fixture.store->volumes.set.bytes, bytes - 4 * KIB(sizes[i][0]), "case %zu", i);
        fence(&own, 1000);
        segment_store_fixture_free(&own.fixture);
    }
}

/* Others took the last byte, a new owner copied so much that a volume of the reserve was made ready
 * for it, and then the others go: appends go on. */
Test(segment_store_reserve, fixture_comes_back_after_copies)
{
    for (uint32_t copies = 15; copies < 25; copies++) {
        struct reserve_space own;

        open_fixture(&own, sizes[0], MIB(6));
        own.moved.block_bytes = 12000;
        segment_store_fixture_pass(&own.fixture, 10000);
        fill(&own, 0);
        cr_assert_eq(copy(&own, copies), copies);
        env_sim_disk_limit(own.fixture.node, MIB(60));
        segment_store_fixture_pass(&own.fixture, 10000);
        cr_expect_not(segment_store_is_full(own.fixture.store), "%u copies", copies);
        segment_store_fixture_free(&own.fixture);
    }
}

/* The busy shard is trimmed when the current volume has nearly no space left, and nobody writes any
 * more: what others have in the old volumes moves into the next one. The same after a restart. */
Test(segment_store_reserve, emptied_whatever_fixture_is_left)
{
    for (uint32_t fences = 0; fences < 160; fences += 4) {
        struct reserve_space own;

        open_fixture(&own, sizes[1], MIB(10));
        segment_store_fixture_pass(&own.fixture, 10000);
        fill(&own, 4);
        fence(&own, fences);
        if (fences % 8 == 0)
            restart(&own);
        trim(&own, &own.busy, own.busy.first);
        segment_store_fixture_pass(&own.fixture, 10000);
        cr_expect_not(segment_store_is_full(own.fixture.store), "%u fences", fences);
        segment_store_fixture_free(&own.fixture);
    }
}

/* What happens to a full disk, in any order. */
static void any_step(struct reserve_space *own, struct prng *prng)
{
    switch (prng_below(prng, 7)) {
    case 0:
    case 1:
        fill(own, 12);
        return;
    case 2:
        fence(own, (uint32_t)prng_below(prng, 300));
        return;
    case 3:
        (void)copy(own, (uint32_t)prng_below(prng, 12));
        return;
    case 4:
        restart(own);
        return;
    case 5:
        segment_store_fixture_pass(&own->fixture, prng_below(prng, 5000));
        return;
    default:
        trim(own, &own->busy, own->busy.first * prng_below(prng, 5) / 4);
        trim(own, &own->quiet, own->quiet.first / 2);
        segment_store_fixture_pass(&own->fixture, 100);
    }
}

Test(segment_store_reserve, anything_in_any_order)
{
    for (uint64_t seed = 0; seed < sweep_count(16); seed++) {
        struct reserve_space own;
        struct prng prng;

        prng_init(&prng, seed);
        open_fixture(&own, sizes[seed % ARRAY_COUNT(sizes)], MIB(6 + prng_below(&prng, 6)));
        segment_store_fixture_pass(&own.fixture, 10000);
        for (unsigned i = 0; i < 40; i++)
            any_step(&own, &prng);
        segment_store_fixture_read_all(&own.fixture, &own.moved, 0, own.moved.first);
        segment_store_fixture_read_all(
            &own.fixture, &own.quiet, own.quiet.first / 2, own.quiet.first);
        trim(&own, &own.busy, own.busy.first);
        segment_store_fixture_pass(&own.fixture, 600000);
        cr_expect_not(
            segment_store_is_full(own.fixture.store), "seed %llu", (unsigned long long)seed);
        fence(&own, 1000);
        segment_store_fixture_free(&own.fixture);
    }
}

/* The disk has been full for long, and a new owner copied four blocks into the reserve. Then
 * retention trims nearly all, and the little that quiet shards have in each volume moves together,
 * as it does without these copies. */
Test(segment_store_reserve, emptied_also_after_copies)
{
    for (uint32_t copies = 0; copies <= 4; copies += 4) {
        struct reserve_space own;

        open_fixture(&own, sizes[2], MIB(10));
        segment_store_fixture_pass(&own.fixture, 10000);
        fill(&own, 4);
        env_sim_disk_limit(
            own.fixture.node, own.fixture.store->volumes.set.bytes); /* by others, too */
        fence(&own, 100); /* owners came and went: the rest of the current volume is used */
        cr_assert_eq(copy(&own, copies), copies);
        trim(&own, &own.busy, own.busy.first);
        segment_store_fixture_pass(&own.fixture, 36000000);
        cr_expect_not(
            segment_store_is_full(own.fixture.store), "%u copies: full after ten hours", copies);
        trim(&own, &own.moved, own.moved.first);
        segment_store_fixture_pass(&own.fixture, 10000);
        cr_expect_not(
            segment_store_is_full(own.fixture.store), "%u copies: also without them", copies);
        segment_store_fixture_free(&own.fixture);
    }
}

/* As many small volumes as a version before had: the others go, and others take their space. */
static void keep_only(struct reserve_space *own, uint32_t count)
{
    struct volumes *volumes = &own->fixture.store->volumes;

    while (volumes->set.kept_back_count > count) {
        volumes_return(volumes, volumes->set.kept_back);
        while (volumes->returning != NULL)
            cr_assert(env_sim_step(own->fixture.world));
        env_sim_disk_limit(own->fixture.node, volumes->set.bytes);
    }
}

/* The same with four small volumes, or three as version 0.6.2 had; after as many copies as the node
 * takes; and with fences in between, so that what was copied is no longer in the current volume. */
Test(segment_store_reserve, emptied_whatever_it_holds)
{
    for (uint32_t i = 0; i < 24; i++) {
        struct reserve_space own;

        open_fixture(&own, sizes[1 + i % 2], MIB(10));
        own.moved.block_bytes = 4000;
        segment_store_fixture_pass(&own.fixture, 10000);
        fill(&own, 4);
        env_sim_disk_limit(own.fixture.node, own.fixture.store->volumes.set.bytes);
        keep_only(&own, i % 4 < 2 ? 4 : 3);
        fence(&own, 40 * (i % 5));
        (void)copy(&own, i % 3 == 0 ? 1000 : 10);
        fence(&own, 30 * i);
        if (i % 7 == 0)
            restart(&own);
        trim(&own, &own.busy, own.busy.first);
        segment_store_fixture_pass(&own.fixture, 600000);
        cr_expect_not(segment_store_is_full(own.fixture.store), "case %u", i);
        fence(&own, 1000);
        segment_store_fixture_read_all(&own.fixture, &own.moved, 0, own.moved.first);
        segment_store_fixture_read_all(&own.fixture, &own.quiet, 0, own.quiet.first);
        segment_store_fixture_free(&own.fixture);
    }
}

/* Volumes that appends may use beside the current one. */
static uint32_t count_for_appends(const struct reserve_space *own)
{
    const struct volume *volume;
    uint32_t count = 0;

    DL_FOREACH(own->fixture.store->volumes.set.list, volume)
    {
        bool is_empty = volume->live_count == 0 && volume->state != VOLUME_CURRENT;

        count += is_empty && !volume->is_kept_back;
    }
    return count;
}

/* Two small volumes are empty, and a third one is as soon as its few blocks move. So a restart
 * takes none from appends: consumers need the last one on a full disk. */
Test(segment_store_reserve, a_restart_leaves_appends_their_volumes)
{
    struct reserve_space own;

    open_fixture(&own, sizes[2], MIB(10));
    segment_store_fixture_append_some(&own.fixture, &own.quiet, 40);
    segment_store_fixture_pass(&own.fixture, 10000);
    segment_store_move_hold(own.fixture.store, true); /* or the dense appends let them move now */
    fill(&own, 0);
    segment_store_move_hold(own.fixture.store, false);
    env_sim_disk_limit(own.fixture.node, own.fixture.store->volumes.set.bytes);
    trim(&own, &own.busy, own.busy.first / 2);
    segment_store_fixture_pass(&own.fixture, 500);
    keep_only(&own, 2);
    while (count_for_appends(&own) > 1) {
        cr_assert_eq(segment_store_fixture_append(&own.fixture, &own.busy).status, STATUS_OK);
        own.busy.first++;
    }
    cr_assert_eq(own.fixture.store->volumes.set.kept_back_count, 2);
    for (uint32_t i = 0; i < 3; i++) {
        segment_store_fixture_close(&own.fixture);
        cr_assert(segment_store_fixture_boot(&own.fixture));
        cr_expect_eq(count_for_appends(&own), 1);
    }
    segment_store_fixture_free(&own.fixture);
}

/* Beside the reserve there are two volumes, or one: the current one, and the one before it, which
 * stays until the next one is full. What a quiet shard has there keeps neither of them. */
Test(segment_store_reserve, emptied_where_appends_have_two_volumes)
{
    static const uint32_t small[][3] = { { 512, 512, 3072 }, { 512, 256, 3072 },
        { 1024, 256, 3072 }, { 1024, 512, 3072 }, { 2048, 512, 5120 } }; /* KiB: and the disk */

    for (size_t i = 0; i < ARRAY_COUNT(small); i++) {
        struct reserve_space own;

        open_fixture(&own, small[i], KIB(small[i][2]));
        segment_store_fixture_pass(&own.fixture, 10000);
        for (unsigned turn = 0; turn < 5; turn++) {
            fill(&own, 30);
            trim(&own, &own.busy, own.busy.first);
            segment_store_fixture_pass(&own.fixture, 10000);
            cr_expect_not(segment_store_is_full(own.fixture.store), "case %zu, turn %u", i, turn);
        }
        segment_store_fixture_read_all(&own.fixture, &own.quiet, 0, own.quiet.first);
        segment_store_fixture_free(&own.fixture);
    }
}

/* Volumes that an earlier version kept back are as large as others, and have never been used: each
 * of them is ready for the log. What is written behind a restart is there after the next one. With
 * `is_old` they are used as version 0.6.3 did, whatever their generations: that is read as well. */
static void open_kept(
    struct segment_store_fixture *fixture, struct fixture_append *what, uint32_t count, bool is_old)
{
    *what = blocks_of(1, 12000);
    segment_store_fixture_open(fixture, count);
    fixture->options.space_interval_ms = 20;
    fixture->options.volume_bytes = KIB(516);
    fixture->options.first_volume_bytes = KIB(512);
    cr_assert(segment_store_fixture_boot(fixture));
    segment_store_fixture_pass(fixture, 10000);
    segment_store_fixture_append_some(fixture, what, 50);
    segment_store_fixture_power_cut(fixture);
    fixture->options.volume_bytes = KIB(512);
    cr_assert(segment_store_fixture_boot(fixture));
    for (struct volume *volume = fixture->store->volumes.set.list; volume != NULL && is_old;
         volume = volume->next) {
        if (volume->state == VOLUME_FREE)
            volume_set_state(volume, VOLUME_SPARE);
    }
    segment_store_fixture_append_some(fixture, what, count);
}

static void go_on_in_kept(uint32_t count, bool is_old)
{
    struct segment_store_fixture fixture;
    struct fixture_append what;

    open_kept(&fixture, &what, count, is_old);
    for (unsigned boot = 0; boot < 3; boot++) {
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        cr_assert_eq(segment_store_fixture_fence(&fixture, 1, 0, &what).durable_length, what.first,
            "%u blocks, old %d, boot %u", count, is_old, boot);
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        segment_store_fixture_append_some(&fixture, &what, 30);
    }
    segment_store_fixture_free(&fixture);
}

Test(segment_store_reserve, what_was_kept_and_never_used)
{
    for (uint32_t count = 10; count < 250; count += 10) {
        go_on_in_kept(count, false);
        go_on_in_kept(count, true);
    }
}

/* In such an old log a TABLE is damaged, of a volume whose blocks are all right: they are found. */
Test(segment_store_reserve, an_old_log_with_a_damaged_table)
{
    for (uint32_t count = 10; count < 250; count += 20) {
        struct segment_store_fixture fixture;
        struct fixture_append what;
        char path[ENV_PATH_BYTES_MAX];

        open_kept(&fixture, &what, count, true);
        volumes_path(
            &fixture.store->volumes, fixture.store->volumes.set.newest_full->number, "vol", path);
        segment_store_fixture_power_cut(&fixture);
        cr_assert_eq(env_sim_disk_rot(fixture.node, path, JOURNAL_PAGE_BYTES, 100, 3), STATUS_OK);
        cr_assert(segment_store_fixture_boot(&fixture));
        cr_expect_eq(segment_store_fixture_fence(&fixture, 1, 0, &what).durable_length, what.first,
            "%u", count);
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        segment_store_fixture_free(&fixture);
    }
}

static void fixture_on_nothing(
    UNUSED struct segment_store *store, UNUSED enum status status, UNUSED void *context)
{
}

/* The power is cut right behind a footer of such a log, and once more when the volume that it names
 * has got a new head. Nothing was torn, so nobody has to wait for a replica that is away. */
Test(segment_store_reserve, cut_again_while_an_old_log_goes_on)
{
    for (uint32_t i = 0; i < 40; i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what;
        struct fixture_appending appending = { .is_done = true };

        open_kept(&fixture, &what, i % 10 + 1, true);
        segment_store_fixture_pass(&fixture, 20000); /* small ones are kept back */
        uint64_t switched = fixture.store->journal.stats.volumes_switched + 1 + i / 10;
        for (; appending.is_done; what.first += appending.is_done) {
            segment_store_fixture_append_begin(&fixture, &what, &appending);
            while (!appending.is_done && fixture.store->journal.stats.volumes_switched < switched)
                cr_assert(env_sim_step(fixture.world));
            mem_release_all(&appending.mem);
        }
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_recover(&fixture));
        if (!fixture.store->recover.is_torn) {
            segment_store_start(fixture.store, fixture_on_nothing, NULL);
            while (
                fixture.store->volumes.step != VOLUME_SYNCING && !fixture.store->journal.is_writing)
                cr_assert(env_sim_step(fixture.world));
            bool is_written = fixture.store->journal.is_writing;
            env_sim_node_kill(fixture.node);
            cr_assert(segment_store_fixture_boot(&fixture));
            cr_expect(is_written || !fixture.store->recover.is_torn, "case %u", i);
        } else {
            cr_assert(segment_store_fixture_start(&fixture));
        }
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        segment_store_fixture_free(&fixture);
    }
}
