/* Goal: damage at the beginning of a volume costs what it hit and no more, is never silent, and
 * does not keep a node from starting. Method: heads and first commits are hit one by one and
 * together, with boots in between that go on in other volumes. */
#include <criterion/criterion.h>

#include "base/list.h"
#include "base/prng.h"
#include "base/tests/sweep.h"
#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

#define PAGE JOURNAL_PAGE_BYTES

struct story {
    struct segment_store_fixture fixture;
    struct fixture_append what, other;
    uint64_t epoch;
    char path[ENV_PATH_BYTES_MAX]; /* of the volume that was written when the power went */
};

static void begin(struct story *story, uint64_t seed)
{
    *story = (struct story){ .what = { .segment = fixture_segment(1, 1, 1),
                                 .count = 1,
                                 .block_bytes = 12000,
                                 .replica_count = 3 },
        .other = { .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3 },
        .epoch = 1 };
    segment_store_fixture_open(&story->fixture, seed);
    story->fixture.options.space_interval_ms = 20;
    story->fixture.options.first_volume_bytes = KIB(128);
    cr_assert(segment_store_fixture_boot(&story->fixture));
    segment_store_fixture_pass(&story->fixture, 10000); /* the reserve is made */
}

static const struct journal *journal_of(const struct story *story)
{
    return &story->fixture.store->journal;
}

static void cut(struct story *story)
{
    const struct journal *journal = journal_of(story);

    volumes_path(journal->volumes, journal->current->number, "vol", story->path);
    segment_store_fixture_power_cut(&story->fixture);
}

static void boot(struct story *story)
{
    const struct volume *volume;

    cr_assert(segment_store_fixture_recover(&story->fixture), "%s", story->fixture.store->error);
    DL_FOREACH(story->fixture.store->volumes.set.list, volume)
    {
        if (volume->state != VOLUME_FULL)
            cr_assert_eq(volume->live_count, 0, "volume %u is free and has blocks", volume->number);
    }
    cr_assert(segment_store_fixture_start(&story->fixture), "%s", story->fixture.store->error);
}

static void rot(struct story *story, uint64_t position, uint64_t size_bytes)
{
    cr_assert_eq(
        env_sim_disk_rot(story->fixture.node, story->path, position, size_bytes, 1), STATUS_OK);
}

static void rot_table(struct story *story)
{
    rot(story, PAGE + JOURNAL_COMMIT_HEADER_BYTES + 16, 8);
}

static void rot_first_header(struct story *story)
{
    rot(story, PAGE, 4);
}

static void make_garbage(struct story *story, uint64_t position, uint64_t size_bytes)
{
    cr_assert_eq(env_sim_disk_rot(story->fixture.node, story->path, position, size_bytes,
                     (uint32_t)size_bytes * 4),
        STATUS_OK);
}

static void make_unreadable(struct story *story, uint64_t position, uint64_t size_bytes)
{
    cr_assert_eq(
        env_sim_disk_unreadable(story->fixture.node, story->path, position, size_bytes), STATUS_OK);
}

struct waited {
    struct env_req req;
    bool is_done;
};

static void on_done(struct env_req *req)
{
    cr_assert_eq(req->status, STATUS_OK);
    CONTAINER_OF(req, struct waited, req)->is_done = true;
}

/* Of the volume that is written. */
static void zero_head_and_table(struct story *story)
{
    struct env *env = story->fixture.env;
    struct waited write = { .is_done = false };

    env_file_write(env, &write.req, journal_of(story)->current->file,
        (uint8_t *)mem_alloc_aligned(env->mem, 2 * PAGE, PAGE), 2 * PAGE, 0, on_done);
    cr_assert(segment_store_fixture_wait(&story->fixture, &write.is_done));
}

static void fence(struct story *story)
{
    cr_assert_eq(
        segment_store_fixture_fence(&story->fixture, ++story->epoch, 0, &story->other).status,
        STATUS_OK);
}

/* A segment that is CORRUPT takes blocks, too. It says a shorter length. */
static void append(struct story *story, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++) {
        cr_assert_eq(segment_store_fixture_append(&story->fixture, &story->what).status, STATUS_OK);
        story->what.lac = story->what.first += story->what.count;
    }
}

static void append_one(struct story *story)
{
    append(story, 1);
}

/* Until the log is in the next volume, which has one commit. */
static void go_on(struct story *story, void (*step)(struct story *))
{
    const struct volume *before = journal_of(story)->current;

    while (journal_of(story)->current == before)
        step(story);
}

static void read_from(struct story *story, uint64_t first)
{
    segment_store_fixture_read_all(&story->fixture, &story->what, first, story->what.first);
}

Test(journal_recover, a_full_disk_starts_after_damage_to_a_first_commit)
{
    for (unsigned kind = 0; kind < 2; kind++) {
        struct story story;

        begin(&story, 1);
        env_sim_disk_limit(story.fixture.node, MIB(3));
        while (segment_store_fixture_append(&story.fixture, &story.what).status == STATUS_OK)
            story.what.first++;
        segment_store_fixture_pass(&story.fixture, 500);
        env_sim_disk_limit(story.fixture.node, story.fixture.store->volumes.set.bytes);
        for (unsigned round = 0; round < 12; round++) {
            for (unsigned i = 0; i <= round % 5; i++)
                go_on(&story, fence);
            cut(&story);
            if (kind == 0)
                rot_table(&story);
            else
                make_unreadable(&story, PAGE, PAGE);
            boot(&story);
            cr_assert_eq(segment_store_fixture_append(&story.fixture, &story.what).status,
                STATUS_FULL, "the reserve is not for appends");
        }
        read_from(&story, 0);
        segment_store_fixture_free(&story.fixture);
    }
}

/* The boot that found it is cut at each of its writes. */
Test(journal_recover, a_damaged_first_commit_is_not_forgotten)
{
    for (uint64_t seed = 0; seed < 48; seed++) {
        struct story story;

        begin(&story, seed);
        go_on(&story, append_one);
        segment_store_fixture_pass(&story.fixture, 1000);
        cut(&story);
        rot(&story, PAGE + 2 * PAGE, 8);
        cr_assert(segment_store_fixture_recover(&story.fixture));
        env_sim_crash_at_disk_op(story.fixture.node, 1 + seed % 4);
        segment_store_fixture_start_begin(&story.fixture);
        segment_store_fixture_pass(&story.fixture, 1000);
        if (env_sim_node_is_up(story.fixture.node))
            segment_store_fixture_power_cut(&story.fixture);
        boot(&story);
        struct storage_fence_result result =
            segment_store_fixture_fence(&story.fixture, 2, 1, &story.what);
        cr_assert_eq(result.durable_length, story.what.first - 1);
        cr_assert(result.cut_at_boot, "seed %u", (unsigned)seed);
        segment_store_fixture_free(&story.fixture);
    }
}

Test(journal_recover, two_bad_pages_of_an_old_volume_cost_no_more)
{
    for (unsigned kind = 0; kind < 2; kind++) {
        struct story story;
        char old[ENV_PATH_BYTES_MAX];

        begin(&story, 2);
        go_on(&story, append_one);
        uint64_t first = story.what.first; /* behind the one of its first commit */
        volumes_path(journal_of(&story)->volumes, journal_of(&story)->current->number, "vol", old);
        for (unsigned i = 0; i < 3; i++)
            go_on(&story, append_one);
        cut(&story);
        memcpy(story.path, old, sizeof(old));
        if (kind == 0)
            make_unreadable(&story, 0, 2 * PAGE);
        else
            make_garbage(&story, 0, 2 * PAGE);
        for (unsigned i = 0; i < 2; i++) {
            boot(&story);
            cr_expect_not(story.fixture.store->table.is_unverified);
            read_from(&story, first);
            go_on(&story, append_one);
            cut(&story);
        }
        segment_store_fixture_free(&story.fixture);
    }
}

/* What can be read of the damaged commit is all that there is of its first block. */
Test(journal_recover, a_volume_without_a_valid_commit_keeps_its_blocks)
{
    struct story story;

    begin(&story, 3);
    story.what.count = 7;
    go_on(&story, append_one);
    cr_assert_geq(journal_of(&story)->current->live_count, 2);
    uint32_t position =
        segment_store_fixture_place(&story.fixture, &story.what, story.what.first - 1).row.position;
    cut(&story);
    make_unreadable(&story, position - position % PAGE + 2 * PAGE, PAGE);
    boot(&story);
    fence(&story);
    cut(&story);
    make_unreadable(&story, PAGE, PAGE); /* the TABLE, and the mark that cuts that block off */
    boot(&story);
    segment_store_fixture_free(&story.fixture);
}

/* A boot leaves a volume with a damaged TABLE without a footer. */
Test(journal_recover, the_log_is_followed_through_damaged_tables)
{
    for (unsigned kind = 0; kind < 2; kind++) {
        struct story story;

        begin(&story, 4);
        go_on(&story, append_one);
        for (unsigned i = 0; i < 3; i++) {
            append(&story, 3);
            cut(&story);
            if (kind == 0)
                rot_table(&story);
            else
                rot_first_header(&story);
            boot(&story);
            read_from(&story, 0);
        }
        segment_store_fixture_free(&story.fixture);
    }
}

/* A TABLE counts only in the volume that recovery begins with. So what a volume between the two
 * said is not known, if that one was used again. */
Test(journal_recover, a_volume_that_is_missing_in_between_is_a_loss)
{
    struct story story;

    begin(&story, 5);
    append(&story, 3);
    for (unsigned i = 0; i < 2; i++)
        go_on(&story, fence);
    char before[ENV_PATH_BYTES_MAX];
    for (unsigned i = 0; i < 3; i++) {
        volumes_path(
            journal_of(&story)->volumes, journal_of(&story)->current->number, "vol", before);
        go_on(&story, fence);
    }
    for (unsigned i = 0; i < 20; i++)
        fence(&story); /* the next one is prepared */
    cut(&story);
    rot_first_header(&story);
    memcpy(story.path, before, sizeof(before));
    rot_first_header(&story);
    boot(&story);
    cr_expect(story.fixture.store->table.is_unverified);
    read_from(&story, 0);
    segment_store_fixture_free(&story.fixture);
}

Test(journal_recover, a_newest_volume_that_nobody_names_is_found_by_any_commit)
{
    struct story story;

    begin(&story, 6);
    go_on(&story, append_one);
    append(&story, 3);
    cut(&story);
    rot_first_header(&story);
    boot(&story);
    cr_assert_not(story.fixture.store->table.is_unverified);
    append(&story, 3);
    zero_head_and_table(&story);
    cut(&story);
    boot(&story);
    cr_expect(story.fixture.store->table.is_unverified);
    segment_store_fixture_free(&story.fixture);
}

/* The footer before it names the volume, or a TABLE names an earlier life of it. With its head, and
 * without. */
Test(journal_recover, a_newest_volume_of_which_nothing_is_left_is_a_loss)
{
    for (unsigned kind = 0; kind < 8; kind++) {
        struct story story;
        bool is_unnamed = kind / 2 % 2 == 1;
        uint64_t from = kind / 4 * PAGE;

        begin(&story, 7);
        for (unsigned i = 0; is_unnamed && i < 5; i++)
            go_on(&story, fence);
        go_on(&story, is_unnamed ? fence : append_one);
        if (is_unnamed) {
            append(&story, 3);
            cut(&story);
            rot_first_header(&story);
            boot(&story);
            cr_assert_not(story.fixture.store->table.is_unverified);
            append(&story, 1);
        }
        uint64_t size_bytes = journal_of(&story)->position;
        cut(&story);
        if (kind % 2 == 0)
            make_unreadable(&story, from, size_bytes - from);
        else
            make_garbage(&story, from, size_bytes - from);
        boot(&story);
        cr_expect(story.fixture.store->table.is_unverified, "kind %u", kind);
        segment_store_fixture_free(&story.fixture);
    }
}

Test(journal_recover, the_head_of_an_unused_volume_is_no_loss)
{
    struct story story;

    begin(&story, 8);
    append(&story, 3);
    const struct volumes *volumes = journal_of(&story)->volumes;
    volumes_path(volumes, volumes->set.kept_back->number, "vol", story.path);
    segment_store_fixture_power_cut(&story.fixture);
    make_unreadable(&story, 0, PAGE);
    boot(&story);
    cr_expect_not(story.fixture.store->table.is_unverified);
    segment_store_fixture_free(&story.fixture);
}

/* Else each boot would ask again whether the log went on in it. */
Test(journal_recover, old_damage_is_no_loss_when_its_volume_is_empty_or_used_again)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        struct story story;
        char old[ENV_PATH_BYTES_MAX];
        uint64_t from = kind / 2 * PAGE;

        begin(&story, 9);
        go_on(&story, append_one);
        volumes_path(journal_of(&story)->volumes, journal_of(&story)->current->number, "vol", old);
        for (unsigned i = 0; i < 3; i++)
            go_on(&story, append_one);
        cut(&story);
        memcpy(story.path, old, sizeof(old));
        if (kind % 2 == 0)
            make_unreadable(&story, from, 2 * PAGE - from);
        else
            make_garbage(&story, from, 2 * PAGE - from);
        boot(&story);
        for (unsigned i = 0; i < 100; i++) {
            append(&story, 2);
            segment_store_trim(story.fixture.store, story.what.segment.shard, story.what.first - 1);
            segment_store_fixture_pass(&story.fixture, 200);
            cut(&story);
            boot(&story);
            cr_assert_not(story.fixture.store->table.is_unverified, "kind %u, boot %u", kind, i);
        }
        segment_store_fixture_free(&story.fixture);
    }
}

Test(journal_recover, a_lost_volume_is_told_once)
{
    for (unsigned kind = 0; kind < 2; kind++) {
        struct story story;

        begin(&story, 10);
        append(&story, 3);
        const struct volumes *volumes = journal_of(&story)->volumes;
        volumes_path(volumes, volumes->set.kept_back->number, "vol", story.path);
        segment_store_fixture_power_cut(&story.fixture);
        make_garbage(&story, kind * PAGE, 2 * PAGE);
        for (unsigned i = 0; i < 2; i++) {
            boot(&story);
            cr_assert_eq(story.fixture.store->recover.is_tail_lost, i == 0, "kind %u", kind);
            cr_assert(story.fixture.store->table.is_unverified, "meta has not settled it");
            segment_store_fixture_pass(&story.fixture, 200);
            cut(&story);
        }
        segment_store_fixture_free(&story.fixture);
    }
}

/* In the journal's first volume, and in a later one on a full disk. The boot that finds it is cut
 * at each of its writes. */
Test(journal_recover, a_volume_of_which_only_the_head_is_left_is_a_loss_through_any_cut)
{
    for (uint64_t seed = 0; seed < sweep_count(480); seed++) {
        struct story story;

        begin(&story, seed);
        append(&story, 3);
        if (seed % 2 == 1) {
            go_on(&story, append_one);
            append(&story, 3);
            cut(&story);
            rot_first_header(&story); /* the log goes on in a volume that no footer names */
            boot(&story);
            append(&story, 1);
            env_sim_disk_limit(story.fixture.node, story.fixture.store->volumes.set.bytes);
        }
        uint64_t size_bytes = journal_of(&story)->position;
        cut(&story);
        make_garbage(&story, PAGE, size_bytes - PAGE);
        cr_assert(segment_store_fixture_recover(&story.fixture));
        cr_assert(story.fixture.store->table.is_unverified);
        env_sim_crash_at_disk_op(story.fixture.node, 1 + seed / 2 % 8);
        segment_store_fixture_start_begin(&story.fixture);
        segment_store_fixture_pass(&story.fixture, 1000);
        if (env_sim_node_is_up(story.fixture.node))
            segment_store_fixture_power_cut(&story.fixture);
        boot(&story);
        cr_assert(story.fixture.store->table.is_unverified, "seed %u", (unsigned)seed);
        segment_store_fixture_free(&story.fixture);
    }
}

/* None of this damage hits a block, however much of it there is. */
Test(journal_recover, damaged_tables_in_any_order_cost_no_block)
{
    for (uint64_t seed = 0; seed < sweep_count(40); seed++) {
        struct story story;
        struct prng prng;
        uint64_t first = 0;

        prng_init(&prng, seed);
        begin(&story, seed);
        go_on(&story, append_one);
        for (unsigned i = 0; i < 30; i++) {
            uint64_t step = prng_below(&prng, 7);

            append(&story, (uint32_t)prng_between(&prng, 1, 8));
            if (step == 0)
                go_on(&story, fence);
            if (step == 1 && seed % 2 == 1) {
                first = prng_between(&prng, first, story.what.first - 1);
                segment_store_trim(story.fixture.store, story.what.segment.shard, first);
                segment_store_fixture_pass(&story.fixture, 200);
            }
            if (step < 3)
                continue;
            fence(&story); /* a first commit that is the last one would be a torn tail */
            fence(&story);
            if (journal_of(&story)->position < 8 * PAGE)
                append(&story, 2);
            cut(&story);
            if (step == 4 || step == 5)
                rot_table(&story);
            if (step == 6)
                rot_first_header(&story);
            boot(&story);
            read_from(&story, first);
        }
        segment_store_fixture_free(&story.fixture);
    }
}

/* Any pages of a volume that is in use; mostly the first ones, and of the newest. */
static void cut_and_damage(struct story *story, struct prng *prng)
{
    const struct journal *journal = journal_of(story);
    const struct volume *volume, *victim = journal->current;
    uint64_t end = journal->position;

    DL_FOREACH(journal->volumes->set.list, volume)
    {
        if (volume->state == VOLUME_FULL && prng_chance(prng, 150)) {
            victim = volume;
            end = volume->bytes;
        }
    }
    uint64_t page = prng_below(prng, prng_chance(prng, 600) ? 2 : end / PAGE);
    uint64_t pages = prng_between(prng, 1, prng_chance(prng, 800) ? 2 : 16);
    uint64_t size_bytes = u64_min(pages * PAGE, victim->bytes - page * PAGE);

    volumes_path(journal->volumes, victim->number, "vol", story->path);
    segment_store_fixture_power_cut(&story->fixture);
    if (prng_chance(prng, 400))
        make_unreadable(story, page * PAGE, size_bytes);
    else if (page < 2 && prng_chance(prng, 500))
        make_garbage(story, page * PAGE, size_bytes);
    else
        rot(story, page * PAGE, prng_chance(prng, 500) ? 200 : size_bytes);
}

/* A read is right or CORRUPT, and who has less than it acknowledged says why. */
static void check_segment(struct story *story, uint64_t seed)
{
    struct storage_fence_result result =
        segment_store_fixture_fence(&story->fixture, story->what.segment.epoch, 0, &story->what);

    cr_assert_eq(result.status, STATUS_OK);
    cr_assert(result.durable_length == story->what.first || result.health != STORAGE_CLEAN ||
                  result.cut_at_boot,
        "seed %u", (unsigned)seed);
    for (uint64_t index = 0; index < result.durable_length; index++) {
        uint32_t count;
        enum status status =
            segment_store_fixture_read(&story->fixture, &story->what, index, &count);

        cr_assert(status == STATUS_OK || status == STATUS_CORRUPT || status == STATUS_IO,
            "seed %u: %s", (unsigned)seed, status_name(status));
    }
}

Test(journal_recover, damage_upon_damage_is_never_silent)
{
    for (uint64_t seed = 0; seed < sweep_count(200); seed++) {
        struct story story;
        struct prng prng;

        prng_init(&prng, seed);
        begin(&story, seed);
        go_on(&story, append_one);
        for (unsigned i = 0; i < 12; i++) {
            append(&story, (uint32_t)prng_between(&prng, 1, 25));
            if (prng_chance(&prng, 200))
                go_on(&story, fence);
            cut_and_damage(&story, &prng);
            if (!segment_store_fixture_recover(&story.fixture)) {
                cr_assert_eq(story.fixture.status, STATUS_CORRUPT);
                break;
            }
            segment_store_unverified_expect(story.fixture.store, /* as meta does */
                &(struct segment_store_expected){ .id = story.what.segment,
                    .base = story.what.base,
                    .replica_count = 3,
                    .replicas = (const struct uuid[REPLICAS_MAX]){ { { 7 } } } });
            cr_assert(segment_store_fixture_start(&story.fixture));
            check_segment(&story, seed);
            segment_store_seal(story.fixture.store, story.what.segment, story.what.first, i + 1);
            if (prng_chance(&prng, 500))
                segment_store_delete(story.fixture.store, story.what.segment);
            segment_store_unverified_settle(story.fixture.store);
            story.what.segment.epoch++;
            story.what.base += story.what.first;
            story.what.first = story.what.lac = 0;
        }
        segment_store_fixture_free(&story.fixture);
    }
}

/* Appends that are trimmed at once, so that volumes are used again. False: the disk has failed. */
static bool append_and_trim(struct story *story, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (segment_store_fixture_append(&story->fixture, &story->what).status != STATUS_OK)
            return false;
        segment_store_trim(story->fixture.store, story->what.segment.shard, story->what.first++);
    }
    return true;
}

static void kill_node(struct story *story)
{
    env_sim_node_kill(story->fixture.node);
    story->fixture.store = NULL;
}

/* The n-th write fails, and so does one of the next start, or none. The power stays on. */
static void fail_and_go_on(uint64_t seed, uint32_t nth, uint32_t nth_of_boot)
{
    struct story story;
    struct segment_store_fixture *fixture = &story.fixture;

    begin(&story, seed);
    cr_assert(append_and_trim(&story, 80));
    env_sim_disk_fail(fixture->node, nth);
    cr_assert_not(append_and_trim(&story, 80));
    kill_node(&story);
    env_sim_disk_fail(fixture->node, nth_of_boot);
    (void)segment_store_fixture_boot(fixture);
    env_sim_disk_fail(fixture->node, 0);
    kill_node(&story);
    boot(&story);
    const struct volume *first = journal_of(&story)->current;
    story.other.block_bytes = story.what.block_bytes;
    do /* a start reads only the newest volume whole */
        segment_store_fixture_append_some(fixture, &story.other, 1);
    while (seed % 2 == 0 && journal_of(&story)->current == first);
    cut(&story);
    boot(&story);
    const struct segment *found = segment_table_find(&fixture->store->table, story.other.segment);
    cr_assert_eq(fixture->store->recover.scan.gap_count, 0, "a gap: seed %lu, failures %u and %u",
        seed, nth, nth_of_boot);
    cr_assert(found != NULL && found->durable == story.other.first,
        "blocks are lost: seed %lu, failures %u and %u", seed, nth, nth_of_boot);
    segment_store_fixture_read_all(fixture, &story.other, 0, story.other.first);
    segment_store_fixture_free(fixture);
}

/* What a failed write leaves may be read and yet be on no disk: a commit, or the head of a volume
 * that is used again. A start that builds on it has made it durable. */
Test(journal_recover, a_failed_write_is_not_built_on, .timeout = 300)
{
    for (uint64_t seed = 1; seed <= sweep_count(8); seed++) {
        for (uint32_t nth = 1; nth <= 40; nth++) {
            for (uint32_t nth_of_boot = 0; nth_of_boot <= 2; nth_of_boot++)
                fail_and_go_on(nth * 100 + seed, nth, nth_of_boot);
        }
    }
}

/* False: the start was over before its n-th operation on the disk. */
static bool cut_during_a_start(uint64_t seed, uint32_t nth)
{
    struct story story;
    struct segment_store_fixture *fixture = &story.fixture;

    begin(&story, seed);
    cr_assert(append_and_trim(&story, 40 + (uint32_t)seed));
    story.other.block_bytes = story.what.block_bytes; /* a commit of many sectors */
    segment_store_fixture_append_some(fixture, &story.other, 2);
    cut(&story);
    env_sim_crash_at_disk_op(fixture->node, nth);
    segment_store_fixture_recover_begin(fixture);
    bool is_cut = !segment_store_fixture_wait(fixture, &fixture->is_done);
    if (is_cut) {
        cr_assert_not(env_sim_node_is_up(fixture->node));
        boot(&story);
        cr_assert_eq(fixture->store->recover.scan.gap_count, 0);
        segment_store_fixture_read_all(fixture, &story.other, 0, story.other.first);
        struct storage_fence_result result =
            segment_store_fixture_fence(fixture, 2, 0, &story.other);
        cr_assert_eq(result.health, STORAGE_CLEAN, "seed %lu, cut %u", seed, nth);
        cr_assert_eq(result.durable_length, story.other.first);
    }
    segment_store_fixture_free(fixture);
    return is_cut;
}

/* A start writes over a commit that was acknowledged. */
Test(journal_recover, a_power_cut_during_a_start_loses_nothing)
{
    for (uint64_t seed = 1; seed <= sweep_count(40); seed++) {
        uint32_t nth = 1;

        while (cut_during_a_start(seed, nth))
            nth++;
        cr_assert_gt(nth, 4, "the directory, the commit, its sync and the head");
    }
}

static struct {
    struct env_req *asked, later; /* a start writes one thing at a time */
    uint32_t count;
} refused;

static void on_write_without_space(UNUSED struct env_req *req)
{
    refused.asked->status = STATUS_FULL;
    refused.asked->cb(refused.asked);
}

static void write_without_space(struct env *env, struct env_req *req, UNUSED struct env_file *file,
    UNUSED const void *source, UNUSED size_t size_bytes, UNUSED uint64_t position)
{
    refused.asked = req;
    refused.count++;
    env_defer(env, &refused.later, on_write_without_space);
}

/* A file system that copies on write needs space to overwrite. */
Test(journal_recover, a_start_goes_on_where_overwriting_finds_no_space)
{
    struct story story;
    struct segment_store_fixture *fixture = &story.fixture;

    begin(&story, 1);
    cr_assert(append_and_trim(&story, 40));
    segment_store_fixture_append_some(fixture, &story.other, 2);
    cut(&story);
    fixture->env = env_sim_node_start(fixture->node);
    const struct env_ops *real = fixture->env->ops;
    struct env_ops full = *real;
    full.file_write = write_without_space;
    fixture->env->ops = &full;
    cr_assert(segment_store_fixture_recover(fixture), "%s", fixture->store->error);
    cr_assert_eq(refused.count, 2);
    fixture->env->ops = real;
    cr_assert(segment_store_fixture_start(fixture));
    segment_store_fixture_read_all(fixture, &story.other, 0, story.other.first);
    segment_store_fixture_free(fixture);
}
