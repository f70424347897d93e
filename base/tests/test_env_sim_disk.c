/* Goal: the disk fails as its model in env_sim.h says, no more and no less. Method: small stories
 * over many seeds, each checked against what the model allows, and all that it allows must be seen.
 * Covers env_sim_disk.c, env_sim_names.c and env_sim_file.c. */
#include "base/tests/sim_fixture.h"

#include <signal.h>
#include <stdio.h>

#define SECTOR 512u
#define SEEDS  200u

static void fill(uint8_t *out, size_t size_bytes, uint8_t value)
{
    memset(out, value, size_bytes);
}

/* How many sectors of `bytes` hold only `value`; every sector must hold only one value. */
static unsigned sectors_with(const uint8_t *bytes, size_t size_bytes, uint8_t value)
{
    unsigned count = 0;

    for (size_t at = 0; at < size_bytes; at += SECTOR) {
        for (size_t i = 1; i < SECTOR; i++)
            cr_assert_eq(bytes[at + i], bytes[at], "a sector is never torn");
        count += bytes[at] == value;
    }
    return count;
}

Test(env_sim_disk, unsynced_bytes_are_kept_lost_or_torn_by_sector)
{
    static uint8_t buffer[16 * SECTOR];
    unsigned kept = 0, lost = 0, torn = 0, scattered = 0;

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim sim;
        sim_open(&sim, seed);
        struct env_file *file = sim_new_file(&sim, "/f", 0);
        fill(buffer, sizeof(buffer), 1);
        cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
        cr_assert_eq(sim_sync(&sim, file), STATUS_OK);
        fill(buffer, sizeof(buffer), 2);
        cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
        sim_cycle(&sim);
        cr_assert_eq(sim_file(&sim, "/f", ENV_FILE_READ, &file), STATUS_OK);
        cr_assert_eq(sim_read(&sim, file, buffer, sizeof(buffer), 0), sizeof(buffer));
        unsigned fresh = sectors_with(buffer, sizeof(buffer), 2);
        cr_assert_eq(fresh + sectors_with(buffer, sizeof(buffer), 1), 16);
        kept += fresh == 16;
        lost += fresh == 0;
        torn += fresh > 0 && fresh < 16;
        unsigned turns = 0;
        for (size_t at = SECTOR; at < sizeof(buffer); at += SECTOR)
            turns += buffer[at] != buffer[at - 1];
        scattered += turns > 1;
        sim_close(&sim);
    }
    cr_assert_gt(scattered, SEEDS / 20);
    cr_assert_gt(kept, SEEDS / 10);
    cr_assert_gt(lost, SEEDS / 10);
    cr_assert_gt(torn, SEEDS / 10);
}

Test(env_sim_disk, a_write_in_flight_may_be_there_in_any_part_and_a_finished_dsync_write_is)
{
    static uint8_t buffer[8 * SECTOR];
    unsigned seen[9] = { 0 };

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim sim;
        struct env_req req = { .result = 0 };
        sim_open(&sim, seed);
        struct env_file *file = sim_new_file(&sim, "/f", ENV_FILE_DSYNC);
        fill(buffer, sizeof(buffer), 1);
        cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
        fill(buffer, sizeof(buffer), 2);
        env_file_write(sim.env, &req, file, buffer, sizeof(buffer), 0, sim_on_call);
        sim_cycle(&sim);
        cr_assert_eq(sim_file(&sim, "/f", ENV_FILE_READ, &file), STATUS_OK);
        cr_assert_eq(sim_read(&sim, file, buffer, sizeof(buffer), 0), sizeof(buffer));
        unsigned fresh = sectors_with(buffer, sizeof(buffer), 2);
        cr_assert_eq(fresh + sectors_with(buffer, sizeof(buffer), 1), 8);
        seen[fresh]++;
        sim_close(&sim);
    }
    for (unsigned i = 0; i <= 8; i++)
        cr_assert_gt(seen[i], 0, "never %u of 8 sectors", i);
}

/* ---- any story: what is read is what was written, what is left is some moment of each sector - */

#define STORIES      600u
#define STORY_BYTES  (96 * SECTOR)
#define STORY_STEPS  40
#define STORY_IMAGES (STORY_STEPS * 2 + 2)

struct story {
    uint8_t now[STORY_BYTES]; /* what reads must return */
    uint64_t size_bytes;
    uint8_t images[STORY_BYTES / SECTOR][STORY_IMAGES][SECTOR]; /* moments since it was durable */
    unsigned image_count[STORY_BYTES / SECTOR];
    uint64_t size_min, size_max; /* since the last sync */
};

static void story_moment(struct story *story, uint64_t from, uint64_t to, bool is_durable)
{
    for (uint64_t i = from / SECTOR; i * SECTOR < to; i++) {
        if (is_durable)
            story->image_count[i] = 0;
        cr_assert_lt(story->image_count[i], STORY_IMAGES);
        memcpy(story->images[i][story->image_count[i]++], story->now + i * SECTOR, SECTOR);
    }
}

static void story_size(struct story *story, uint64_t size_bytes)
{
    story->size_bytes = size_bytes;
    story->size_min = u64_min(story->size_min, size_bytes);
    story->size_max = u64_max(story->size_max, size_bytes);
}

static void story_write(
    struct sim *sim, struct story *story, struct prng *prng, struct env_file *file, bool is_dsync)
{
    static uint8_t bytes[STORY_BYTES];
    uint64_t position = prng_below(prng, STORY_BYTES - 1);
    uint64_t size_bytes = 1 + prng_below(prng, u64_min(STORY_BYTES - position, 9000));
    uint8_t value = (uint8_t)(prng_below(prng, 8) == 0 ? 0 : prng_next(prng));

    fill(bytes, size_bytes, value);
    cr_assert_eq(sim_write(sim, file, bytes, size_bytes, position), STATUS_OK);
    memcpy(story->now + position, bytes, size_bytes);
    uint64_t end = position + size_bytes;
    story_size(story, u64_max(story->size_bytes, end));
    if (is_dsync)
        story->size_min = u64_max(story->size_min, end);
    story_moment(story, position, end, is_dsync);
}

static void story_step(struct sim *sim, struct story *story, struct prng *prng,
    struct env_file *plain, struct env_file *dsync, bool has_truncate)
{
    uint64_t draw = prng_below(prng, 10);

    if (draw == 0) {
        cr_assert_eq(sim_sync(sim, plain), STATUS_OK);
        story_moment(story, 0, STORY_BYTES, true);
        story->size_min = story->size_max = story->size_bytes;
    } else if (draw <= 2) {
        story_write(sim, story, prng, dsync, true);
    } else if (draw == 3 && has_truncate) {
        uint64_t size_bytes = prng_below(prng, STORY_BYTES);
        cr_assert_eq(sim_truncate(sim, plain, size_bytes), STATUS_OK);
        memset(story->now + size_bytes, 0, STORY_BYTES - size_bytes);
        story_size(story, size_bytes);
        story_moment(story, size_bytes, STORY_BYTES, false);
    } else {
        story_write(sim, story, prng, plain, false);
    }
}

static void story_check(struct sim *sim, const struct story *story, uint64_t seed)
{
    static uint8_t got[STORY_BYTES + SECTOR];
    struct env_file *file;

    cr_assert_eq(sim_file(sim, "/f", SIM_RW, &file), STATUS_OK);
    uint64_t size_bytes = sim_read(sim, file, got, sizeof(got), 0);
    cr_assert_geq(size_bytes, story->size_min, "seed %lu", (unsigned long)seed);
    cr_assert_leq(size_bytes, story->size_max, "seed %lu", (unsigned long)seed);
    for (uint64_t at = 0; at < size_bytes; at += SECTOR) {
        uint64_t i = at / SECTOR;
        bool is_known = false;
        for (unsigned j = 0; j < story->image_count[i] && !is_known; j++)
            is_known = memcmp(got + at, story->images[i][j],
                           (size_t)u64_min(SECTOR, size_bytes - at)) == 0;
        cr_assert(is_known, "seed %lu: sector %lu is what it never was", (unsigned long)seed,
            (unsigned long)i);
    }
    /* Behind the end there is nothing: what is added reads as zeros. */
    cr_assert_eq(sim_truncate(sim, file, sizeof(got)), STATUS_OK);
    cr_assert_eq(sim_read(sim, file, got, sizeof(got), 0), sizeof(got));
    for (uint64_t at = size_bytes; at < sizeof(got); at++)
        cr_assert_eq(got[at], 0, "seed %lu", (unsigned long)seed);
}

static void story_run(uint64_t seed, bool has_truncate)
{
    static struct story story;
    static uint8_t got[STORY_BYTES + SECTOR];
    struct prng prng;
    struct sim sim;
    struct env_file *dsync;

    prng_init(&prng, seed);
    memset(&story, 0, sizeof(story));
    sim_open(&sim, seed);
    struct env_file *plain = sim_new_file(&sim, "/f", 0);
    cr_assert_eq(sim_file(&sim, "/f", SIM_RW | ENV_FILE_DSYNC, &dsync), STATUS_OK);
    story_moment(&story, 0, STORY_BYTES, true);
    for (unsigned i = 0; i < STORY_STEPS; i++) {
        story_step(&sim, &story, &prng, plain, dsync, has_truncate);
        cr_assert_eq(sim_read(&sim, plain, got, sizeof(got), 0), story.size_bytes);
        cr_assert_eq(memcmp(got, story.now, story.size_bytes), 0, "seed %lu step %u",
            (unsigned long)seed, i);
    }
    sim_cycle(&sim);
    story_check(&sim, &story, seed);
    sim_close(&sim);
}

Test(env_sim_disk, each_sector_is_left_as_it_was_at_some_moment_since_it_was_durable)
{
    for (uint64_t seed = 1; seed <= STORIES; seed++) { /* 460: a truncate within a sector */
        story_run(seed, false);
        story_run(seed, true);
    }
}

Test(env_sim_disk, with_a_lost_truncate_goes_what_was_written_behind_it)
{
    static uint8_t buffer[8 * SECTOR];
    unsigned kept = 0, lost = 0;

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim sim;
        sim_open(&sim, seed);
        struct env_file *file = sim_new_file(&sim, "/f", 0);
        fill(buffer, sizeof(buffer), 1);
        cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
        cr_assert_eq(sim_sync(&sim, file), STATUS_OK);
        cr_assert_eq(sim_truncate(&sim, file, 0), STATUS_OK);
        fill(buffer, sizeof(buffer), 2);
        cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
        sim_cycle(&sim);
        cr_assert_eq(sim_file(&sim, "/f", ENV_FILE_READ, &file), STATUS_OK);
        size_t size_bytes = sim_read(&sim, file, buffer, sizeof(buffer), 0);
        unsigned old = sectors_with(buffer, size_bytes, 1);
        cr_assert(old == 0 || old == 8, "seed %lu: both", (unsigned long)seed);
        lost += old == 8;
        kept += old == 0;
        sim_close(&sim);
    }
    cr_assert_gt(kept, 20);
    cr_assert_gt(lost, 20);
}

/* ---- an append log, cut at every operation --------------------------------------------------- */

#define RECORD_BYTES 1536u
#define RECORDS      12u

/* Appends records of one byte value each; how many were said to be durable before the power went.
 */
static unsigned log_append(struct sim *sim, unsigned flags)
{
    static uint8_t record[RECORD_BYTES];
    struct env_file *file;
    unsigned done = 0;

    if (sim_file(sim, "/log", SIM_RW | ENV_FILE_CREATE | flags, &file) != STATUS_OK ||
        sim_dir_sync(sim, "/") != STATUS_OK)
        return 0;
    for (; done < RECORDS; done++) {
        fill(record, sizeof(record), (uint8_t)(done + 1));
        if (sim_write(sim, file, record, sizeof(record), done * RECORD_BYTES) != STATUS_OK)
            break;
        if ((flags & ENV_FILE_DSYNC) == 0 && sim_sync(sim, file) != STATUS_OK)
            break;
    }
    return done;
}

Test(env_sim_disk, a_log_cut_at_every_operation_keeps_what_was_durable_and_tears_its_tail)
{
    static uint8_t bytes[RECORD_BYTES * RECORDS];
    unsigned torn = 0, whole = 0, gone = 0, crashes = 0;

    for (uint64_t round = 0; round < 400; round++) {
        unsigned flags = round % 2 == 0 ? ENV_FILE_DSYNC : 0;
        struct sim sim;
        struct env_file *file;
        sim_open(&sim, round);
        env_sim_crash_at_disk_op(sim.node, 1 + round / 2 % 30);
        unsigned done = log_append(&sim, flags);
        crashes += !env_sim_node_is_up(sim.node);
        cr_assert_eq(!env_sim_node_is_up(sim.node), done < RECORDS);
        sim_cycle(&sim);
        size_t size_bytes = 0;
        if (sim_file(&sim, "/log", SIM_RW, &file) == STATUS_OK)
            size_bytes = sim_read(&sim, file, bytes, sizeof(bytes), 0);
        cr_assert_geq(size_bytes, done * RECORD_BYTES);
        cr_assert_leq(size_bytes, (done + 1) * RECORD_BYTES);
        for (size_t i = 0; i < done * RECORD_BYTES; i++)
            cr_assert_eq(bytes[i], i / RECORD_BYTES + 1);
        unsigned tail = 0;
        for (size_t i = done * RECORD_BYTES; i < size_bytes; i++)
            tail += bytes[i] == done + 1;
        whole += done < RECORDS && tail == RECORD_BYTES;
        gone += done < RECORDS && size_bytes == done * RECORD_BYTES;
        torn += tail > 0 && tail < RECORD_BYTES;
        sim_close(&sim);
    }
    cr_assert_gt(crashes, 250);
    cr_assert_gt(torn, 20);
    cr_assert_gt(whole, 20);
    cr_assert_gt(gone, 20);
}

/* ---- names ----------------------------------------------------------------------------------- */

Test(env_sim_disk, names_need_the_directory_s_sync_and_go_in_order)
{
    unsigned seen[5] = { 0 };
    char path[16];

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim sim;
        struct env_file *file;
        unsigned kept = 0;
        sim_open(&sim, seed);
        file = sim_new_file(&sim, "/durable", 0);
        for (unsigned i = 0; i < 4; i++) {
            snprintf(path, sizeof(path), "/%c", 'z' - i); /* not in the order of names */
            cr_assert_eq(sim_file(&sim, path, SIM_RW | ENV_FILE_CREATE, &file), STATUS_OK);
            cr_assert_eq(sim_write(&sim, file, "x", 1, 0), STATUS_OK);
            cr_assert_eq(sim_sync(&sim, file), STATUS_OK); /* the content, not the name */
        }
        sim_cycle(&sim);
        cr_assert(sim_exists(&sim, "/durable"));
        for (unsigned i = 0; i < 4; i++) {
            snprintf(path, sizeof(path), "/%c", 'z' - i);
            bool is_there = sim_exists(&sim, path);
            cr_assert(!is_there || kept == i, "seed %lu: a gap", (unsigned long)seed);
            kept += is_there;
        }
        seen[kept]++;
        sim_close(&sim);
    }
    for (unsigned i = 0; i < 5; i++)
        cr_assert_gt(seen[i], SEEDS / 20, "%u names kept", i);
}

Test(env_sim_disk, a_rename_is_whole_and_an_unlinked_name_may_come_back)
{
    static const char *const targets[] = { "/new", "/dir/new" };
    unsigned moved[2] = { 0 }, back = 0, replaced = 0;

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        unsigned which = seed % 2;
        struct sim sim;
        struct env_file *file;
        uint8_t byte = 0;
        sim_open(&sim, seed);
        cr_assert_eq(sim_dir_make(&sim, "/dir"), STATUS_OK);
        file = sim_new_file(&sim, "/new", 0);
        cr_assert_eq(sim_write(&sim, file, "1", 1, 0), STATUS_OK);
        cr_assert_eq(sim_sync(&sim, file), STATUS_OK);
        file = sim_new_file(&sim, "/old", 0);
        cr_assert_eq(sim_write(&sim, file, "2", 1, 0), STATUS_OK);
        cr_assert_eq(sim_sync(&sim, file), STATUS_OK);
        (void)sim_new_file(&sim, "/gone", 0);
        cr_assert_eq(sim_rename(&sim, "/old", targets[which]), STATUS_OK);
        cr_assert_eq(sim_unlink(&sim, "/gone"), STATUS_OK);
        cr_assert(!sim_exists(&sim, "/old"));
        cr_assert(!sim_exists(&sim, "/gone"));
        sim_cycle(&sim);
        bool is_old = sim_exists(&sim, "/old");
        cr_assert_eq(sim_file(&sim, which == 0 ? "/new" : targets[1], ENV_FILE_READ, &file),
            which == 1 && is_old && !sim_exists(&sim, targets[1]) ? STATUS_NOT_FOUND : STATUS_OK);
        if (which == 0) { /* replaced at the moment in which the old name went */
            cr_assert_eq(sim_read(&sim, file, &byte, 1, 0), 1);
            cr_assert_eq(byte, is_old ? '1' : '2');
            replaced += byte == '2';
        }
        moved[which] += !is_old;
        back += sim_exists(&sim, "/gone");
        sim_close(&sim);
    }
    cr_assert_gt(moved[0], 0);
    cr_assert_gt(moved[1], 0);
    cr_assert_lt(moved[0] + moved[1], SEEDS);
    cr_assert_gt(replaced, 0);
    cr_assert_gt(back, 0);
    cr_assert_lt(back, SEEDS);
}

Test(env_sim_disk, a_synced_move_between_directories_is_there_after_any_cut)
{
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct sim sim;
        sim_open(&sim, seed);
        cr_assert_eq(sim_dir_make(&sim, "/a"), STATUS_OK);
        cr_assert_eq(sim_dir_make(&sim, "/b"), STATUS_OK);
        struct env_file *file = sim_new_file(&sim, "/f", 0);
        cr_assert_eq(sim_close_file(&sim, file), STATUS_OK);
        cr_assert_eq(sim_rename(&sim, "/f", "/a/f"), STATUS_OK);
        cr_assert_eq(sim_rename(&sim, "/a/f", "/b/g"), STATUS_OK);
        /* Of the two the source's sync alone: the target's name is durable with it. */
        cr_assert_eq(sim_dir_sync(&sim, "/a"), STATUS_OK);
        if (seed % 2 == 0)
            cr_assert_eq(sim_dir_sync(&sim, "/b"), STATUS_OK);
        cr_assert_eq(sim_dir_sync(&sim, "/"), STATUS_OK);
        sim_cycle(&sim);
        cr_assert(!sim_exists(&sim, "/f"));
        cr_assert(!sim_exists(&sim, "/a/f"));
        cr_assert(sim_exists(&sim, "/b/g"));
        cr_assert_eq(sim_dir_make(&sim, "/b/g"), STATUS_EXISTS);
        cr_assert_eq(sim_unlink(&sim, "/b"), STATUS_DENIED);
        cr_assert_eq(sim_rename(&sim, "/b/none", "/b/x"), STATUS_NOT_FOUND);
        sim_close(&sim);
    }
}

/* ---- other faults ---------------------------------------------------------------------------- */

Test(env_sim_disk, a_full_disk_says_so_and_recovers)
{
    static uint8_t buffer[KIB(64)];
    struct sim_call call = { .is_done = false };
    struct env_space space;
    struct sim sim;

    sim_open(&sim, 1);
    struct env_file *file = sim_new_file(&sim, "/f", 0);
    struct env_file *other = sim_new_file(&sim, "/g", 0);
    fill(buffer, sizeof(buffer), 7);
    env_sim_disk_limit(sim.node, KIB(128));
    cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
    cr_assert_eq(sim_write(&sim, other, buffer, KIB(60), 0), STATUS_OK);
    env_path_space(sim.env, &call.req, "/", &space, sim_on_call);
    cr_assert_eq(sim_wait(&sim, &call), STATUS_OK);
    cr_assert_eq(space.total_bytes, KIB(128));
    cr_assert_eq(space.free_bytes, KIB(4));
    cr_assert_eq(sim_write(&sim, other, buffer, KIB(5), KIB(60)), STATUS_FULL);
    cr_assert_eq(sim_truncate(&sim, other, KIB(65)), STATUS_FULL);
    cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK); /* in place */
    cr_assert_eq(sim_close_file(&sim, file), STATUS_OK);
    cr_assert_eq(sim_unlink(&sim, "/f"), STATUS_OK);
    cr_assert_eq(sim_write(&sim, other, buffer, sizeof(buffer), KIB(64)), STATUS_OK);
    cr_assert_eq(sim_sync(&sim, other), STATUS_OK);
    sim_cycle(&sim); /* "/f" may be back: what is used is counted anew */
    cr_assert_eq(sim_file(&sim, "/g", SIM_RW, &other), STATUS_OK);
    cr_assert_eq(sim_truncate(&sim, other, 0), STATUS_OK);
    cr_assert_eq(sim_write(&sim, other, buffer, KIB(64), 0), STATUS_OK);
    sim_close(&sim);
}

Test(env_sim_disk, after_a_failed_sync_a_later_one_proves_nothing)
{
    static uint8_t buffer[8 * SECTOR];
    unsigned lost = 0, torn = 0;

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim sim;
        sim_open(&sim, seed);
        struct env_file *file = sim_new_file(&sim, "/f", 0);
        fill(buffer, sizeof(buffer), 3);
        cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
        env_sim_disk_fail(sim.node, 1);
        cr_assert_eq(sim_sync(&sim, file), STATUS_IO);
        cr_assert_eq(sim_sync(&sim, file), STATUS_OK);
        fill(buffer, sizeof(buffer), 0);
        cr_assert_eq(sim_read(&sim, file, buffer, sizeof(buffer), 0), sizeof(buffer));
        cr_assert_eq(sectors_with(buffer, sizeof(buffer), 3), 8, "the page cache has it");
        env_sim_node_kill(sim.node);
        sim.env = env_sim_node_start(sim.node);
        sim_cycle(&sim);
        cr_assert_eq(sim_file(&sim, "/f", ENV_FILE_READ, &file), STATUS_OK);
        fill(buffer, sizeof(buffer), 0);
        (void)sim_read(&sim, file, buffer, sizeof(buffer), 0);
        unsigned left = sectors_with(buffer, sizeof(buffer), 3);
        lost += left == 0;
        torn += left > 0 && left < 8;
        sim_close(&sim);
    }
    cr_assert_gt(lost, 10);
    cr_assert_gt(torn, 10);
}

Test(env_sim_disk, the_nth_write_or_sync_fails_and_only_that_one)
{
    for (uint32_t nth = 1; nth <= 4; nth++) {
        struct sim sim;
        sim_open(&sim, nth);
        struct env_file *file = sim_new_file(&sim, "/f", 0);
        env_sim_disk_fail(sim.node, nth);
        for (uint32_t i = 1; i <= 6; i++) {
            enum status want = i == nth ? STATUS_IO : STATUS_OK;
            if (i % 2 == 1)
                cr_assert_eq(sim_write(&sim, file, "abc", 3, 0), want);
            else
                cr_assert_eq(sim_sync(&sim, file), want);
        }
        sim_close(&sim);
    }
}

Test(env_sim_disk, a_kill_keeps_the_page_cache_and_gives_locks_up)
{
    uint8_t bytes[4];
    struct sim sim;
    struct env_file *file;

    sim_open(&sim, 1);
    cr_assert_eq(sim_file(&sim, "/f", SIM_RW | ENV_FILE_CREATE | ENV_FILE_LOCK, &file), STATUS_OK);
    cr_assert_eq(sim_file(&sim, "/f", SIM_RW | ENV_FILE_LOCK, &file), STATUS_IN_USE);
    cr_assert_eq(sim_write(&sim, file, "abcd", 4, 0), STATUS_OK);
    env_sim_node_kill(sim.node);
    sim.env = env_sim_node_start(sim.node);
    cr_assert_eq(sim_file(&sim, "/f", SIM_RW | ENV_FILE_LOCK, &file), STATUS_OK);
    cr_assert_eq(sim_read(&sim, file, bytes, 4, 0), 4);
    cr_assert_eq(memcmp(bytes, "abcd", 4), 0);
    cr_assert_eq(sim_sync(&sim, file), STATUS_OK);
    cr_assert_eq(sim_dir_sync(&sim, "/"), STATUS_OK);
    sim_cycle(&sim);
    cr_assert_eq(sim_file(&sim, "/f", SIM_RW | ENV_FILE_LOCK, &file), STATUS_OK);
    sim_close(&sim);
}

Test(env_sim_disk, rot_flips_durable_bits_and_a_wiped_disk_is_empty)
{
    static uint8_t buffer[KIB(40)];
    struct mem mem;
    uint8_t *out;
    size_t out_bytes;
    unsigned flipped = 0;
    struct sim sim;

    mem_init(&mem, 0);
    sim_open(&sim, 3);
    struct env_file *file = sim_new_file(&sim, "/f", ENV_FILE_DSYNC);
    cr_assert_eq(env_sim_disk_rot(sim.node, "/none", 0, 1, 1), STATUS_NOT_FOUND);
    cr_assert_eq(env_sim_disk_rot(sim.node, "/f", 0, 1, 1), STATUS_INVALID);
    cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK); /* zeros */
    cr_assert_eq(env_sim_disk_rot(sim.node, "/f", KIB(20), KIB(1), 3), STATUS_OK);
    cr_assert_eq(sim_read(&sim, file, buffer, sizeof(buffer), 0), sizeof(buffer));
    cr_assert_eq(env_sim_disk_read(sim.node, "/f", &mem, &out, &out_bytes), STATUS_OK);
    cr_assert_eq(out_bytes, sizeof(buffer));
    cr_assert_eq(memcmp(out, buffer, out_bytes), 0);
    for (size_t i = 0; i < out_bytes; i++) {
        flipped += (unsigned)__builtin_popcount(out[i]);
        cr_assert(out[i] == 0 || (i >= KIB(20) && i < KIB(21)));
    }
    cr_assert(flipped == 3 || flipped == 1); /* two draws may hit one bit */
    mem_free(&mem, out);
    cr_assert_eq(sim_file(&sim, "/g", SIM_RW | ENV_FILE_CREATE, &file), STATUS_OK);
    cr_assert_eq(env_sim_disk_read(sim.node, "/g", &mem, &out, &out_bytes), STATUS_NOT_FOUND);
    env_sim_node_crash(sim.node);
    env_sim_disk_wipe(sim.node);
    sim.env = env_sim_node_start(sim.node);
    cr_assert(!sim_exists(&sim, "/f"));
    mem_deinit(&mem);
    sim_close(&sim);
}

Test(env_sim_disk, a_bad_place_cannot_be_read_until_it_is_written)
{
    static uint8_t buffer[KIB(12)];
    struct sim_call call = { .is_done = false };
    struct sim sim;

    sim_open(&sim, 4);
    struct env_file *file = sim_new_file(&sim, "/f", ENV_FILE_DSYNC);
    cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
    cr_assert_eq(env_sim_disk_unreadable(sim.node, "/f", KIB(4), KIB(4)), STATUS_OK);
    cr_assert_eq(sim_read(&sim, file, buffer, KIB(4), 0), KIB(4));
    cr_assert_eq(sim_read(&sim, file, buffer, KIB(4), KIB(8)), KIB(4));
    env_file_read(sim.env, &call.req, file, buffer, KIB(5), 0, sim_on_call);
    cr_assert_eq(sim_wait(&sim, &call), STATUS_IO);
    cr_assert_eq(sim_write(&sim, file, buffer, KIB(4), KIB(4)), STATUS_OK);
    cr_assert_eq(sim_read(&sim, file, buffer, sizeof(buffer), 0), sizeof(buffer));
    sim_close(&sim);
}

Test(env_sim_disk, a_misaligned_direct_transfer_is_our_mistake, .signal = SIGABRT)
{
    static alignas(ENV_DIRECT_ALIGN_BYTES) uint8_t buffer[ENV_DIRECT_ALIGN_BYTES];
    struct sim sim;

    sim_open(&sim, 1);
    struct env_file *file = sim_new_file(&sim, "/f", ENV_FILE_DIRECT);
    cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
    (void)sim_write(&sim, file, buffer, sizeof(buffer), 512);
}

Test(env_sim_disk, a_saved_disk_comes_back_as_it_was)
{
    static uint8_t buffer[4 * SECTOR];
    struct sim sim;

    sim_open(&sim, 5);
    struct env_file *file = sim_new_file(&sim, "/f", ENV_FILE_DSYNC);
    fill(buffer, sizeof(buffer), 1);
    cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), 0), STATUS_OK);
    env_sim_disk_save(sim.node);
    for (int round = 0; round < 2; round++) { /* a copy can be restored more than once */
        fill(buffer, sizeof(buffer), 2);
        cr_assert_eq(sim_write(&sim, file, buffer, sizeof(buffer), SECTOR), STATUS_OK);
        (void)sim_new_file(&sim, "/later", 0);
        env_sim_node_kill(sim.node);
        env_sim_disk_restore(sim.node);
        sim_cycle(&sim);
        sim_cycle(&sim); /* the restored files survive a power cut */
        cr_assert_eq(sim_file(&sim, "/later", ENV_FILE_READ, &file), STATUS_NOT_FOUND);
        cr_assert_eq(sim_file(&sim, "/f", SIM_RW | ENV_FILE_DSYNC, &file), STATUS_OK);
        cr_assert_eq(sim_read(&sim, file, buffer, sizeof(buffer), SECTOR), 3 * SECTOR);
        cr_assert_eq(sectors_with(buffer, 3 * SECTOR, 1), 3);
    }
    sim_close(&sim);
}
