/* Goal: filling the next volume with zeroes keeps out of the way of commits, and is still done
 * before the volume is needed. Method: loads of one append at a time on the simulated disk, which
 * takes 20 to 200 µs a write. */
#include <criterion/criterion.h>

#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

#define VOLUME_BYTES MIB(16)
#define STEP_BYTES   KIB(256)

struct pace {
    struct segment_store_fixture fixture;
    struct fixture_append what;
    uint32_t met_count; /* appends that found a step at the disk */
};

struct start {
    uint64_t first_bytes;
    uint64_t idle_ms;     /* the reserve is made after two seconds */
    uint64_t spare_bytes; /* of the disk, beside two volumes and the reserve; 0: no limit */
};

static const struct start usual = { VOLUME_BYTES, 3000, 0 };

static void pace_open(struct pace *pace, uint64_t seed, const struct start *start)
{
    *pace = (struct pace){ .what = { .segment = fixture_segment(1, 1, 1), .count = 1 } };
    segment_store_fixture_open(&pace->fixture, seed);
    pace->fixture.options.volume_bytes = VOLUME_BYTES;
    pace->fixture.options.first_volume_bytes = start->first_bytes;
    pace->fixture.options.space_interval_ms = 20;
    if (start->spare_bytes != 0)
        env_sim_disk_limit(
            pace->fixture.node, (2 + VOLUMES_KEPT_BACK) * VOLUME_BYTES + start->spare_bytes);
    cr_assert(segment_store_fixture_boot(&pace->fixture));
    segment_store_fixture_pass(&pace->fixture, start->idle_ms);
}

static const struct volumes *volumes_in(const struct pace *pace)
{
    return &pace->fixture.store->volumes;
}

/* Each is answered, and the next one comes `pause_us` later. */
static void append(struct pace *pace, uint32_t block_bytes, uint64_t pause_us)
{
    struct env_sim_world *world = pace->fixture.world;

    if (block_bytes != pace->what.block_bytes) {
        pace->what.segment.shard.value++;
        pace->what.first = pace->what.lac = 0;
        pace->what.block_bytes = block_bytes;
    }
    pace->met_count += volumes_in(pace)->step == VOLUME_FILLING;
    segment_store_fixture_append_some(&pace->fixture, &pace->what, 1);
    env_sim_run_until(world, env_sim_now_ns(world) + pause_us * 1000);
}

static void append_until(struct pace *pace, uint64_t percent, uint32_t bytes, uint64_t pause_us)
{
    const struct journal *journal = &pace->fixture.store->journal;
    const struct volume *current = journal->current;

    while (journal->position < current->bytes * percent / 100) {
        append(pace, bytes, pause_us);
        cr_assert_eq(journal->current, current);
    }
}

Test(volumes_pace, steps_follow_commits_and_end_in_time)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct pace pace;

        pace_open(&pace, seed, &usual);
        append_until(&pace, 30, 12000, 500);
        pace.met_count = 0; /* the first step did not wait for its turn */
        append_until(&pace, 50, 12000, 500);
        cr_assert_geq(volumes_in(&pace)->position, VOLUME_BYTES / 2 - STEP_BYTES);
        cr_assert_leq(volumes_in(&pace)->position, VOLUME_BYTES / 2 + 2 * STEP_BYTES);
        append_until(&pace, 70, 12000, 500);
        cr_assert_leq(pace.met_count, 1, "the sync of the zeroes delays one step");
        append_until(&pace, 80, 12000, 500);
        cr_assert_not_null(volumes_spare(volumes_in(&pace)));
        segment_store_fixture_free(&pace.fixture);
    }
}

/* Wherever a slow load turns into a fast one, no append waits for the volume. */
Test(volumes_pace, a_load_that_rises_finds_its_volume)
{
    for (uint64_t percent = 26; percent < 90; percent += 12) {
        struct pace pace;

        pace_open(&pace, percent, &usual);
        append_until(&pace, percent, 12000, 500);
        while (pace.fixture.store->journal.stats.volumes_switched < 4) {
            append(&pace, 60000, 0);
            cr_assert_not(volumes_in(&pace)->is_urgent, "from %u %%", (unsigned)percent);
        }
        segment_store_fixture_free(&pace.fixture);
    }
}

/* The half-filled file is in nobody's way: the journal goes on, and all of it can be read. */
Test(volumes_pace, the_power_goes_during_a_fill)
{
    for (uint64_t percent = 27; percent < 75; percent += 9) {
        struct pace pace;

        pace_open(&pace, percent, &usual);
        append_until(&pace, percent, 12000, 500);
        cr_assert(volumes_is_preparing(volumes_in(&pace)));
        segment_store_fixture_power_cut(&pace.fixture);
        cr_assert(segment_store_fixture_boot(&pace.fixture));
        while (pace.fixture.store->journal.stats.volumes_switched < 2)
            append(&pace, 12000, 500);
        segment_store_fixture_read_all(&pace.fixture, &pace.what, 0, pace.what.first);
        segment_store_fixture_free(&pace.fixture);
    }
}

/* Somebody else takes the space that the rest of the fill was to get, and gives it back. */
Test(volumes_pace, the_disk_fills_during_a_fill)
{
    struct pace pace;

    pace_open(&pace, 1, &usual);
    append_until(&pace, 40, 12000, 500);
    cr_assert(volumes_is_preparing(volumes_in(&pace)));
    env_sim_disk_limit(pace.fixture.node, VOLUME_BYTES);
    append_until(&pace, 80, 12000, 500);
    cr_assert_null(volumes_spare(volumes_in(&pace)));
    env_sim_disk_limit(pace.fixture.node, 0);
    segment_store_fixture_pass(&pace.fixture, 3000);
    uint64_t switched_count = pace.fixture.store->journal.stats.volumes_switched;
    while (pace.fixture.store->journal.stats.volumes_switched < switched_count + 2)
        append(&pace, 12000, 500);
    cr_assert(volumes_is_reserve_whole(volumes_in(&pace)));
    segment_store_fixture_read_all(&pace.fixture, &pace.what, 0, pace.what.first);
    segment_store_fixture_free(&pace.fixture);
}

/* How long a volume takes that was begun under load, while appends come each `pause_ms`. */
static uint64_t filled_after_ms(uint64_t pause_ms, const struct start *start)
{
    struct pace pace;

    pace_open(&pace, 1, start);
    cr_assert_eq(volumes_is_reserve_whole(volumes_in(&pace)), start->idle_ms > 0);
    append_until(&pace, 26, 12000, 500);
    cr_assert(volumes_is_preparing(volumes_in(&pace)));
    uint64_t begun_ns = env_sim_now_ns(pace.fixture.world);
    while (volumes_spare(volumes_in(&pace)) == NULL)
        append(&pace, 100, pause_ms * 1000);
    uint64_t took_ms = (env_sim_now_ns(pace.fixture.world) - begun_ns) / 1000000;
    segment_store_fixture_free(&pace.fixture);
    return took_ms;
}

Test(volumes_pace, a_trickle_gets_a_step_each_20_ms)
{
    const uint64_t step_count = VOLUME_BYTES / STEP_BYTES;
    uint64_t took_ms = filled_after_ms(10, &usual);

    cr_assert_geq(took_ms, step_count * 15);
    cr_assert_leq(took_ms, step_count * 21);
}

Test(volumes_pace, where_nothing_is_paced)
{
    const struct start low = { VOLUME_BYTES, 3000, STEP_BYTES }, young = { VOLUME_BYTES, 0, 0 };
    const struct start small = { VOLUME_BYTES / 4, 3000, 0 };

    cr_assert_leq(filled_after_ms(100, &usual), 101, "the journal is quiet");
    cr_assert_leq(filled_after_ms(10, &low), 100, "space is low");
    cr_assert_leq(filled_after_ms(10, &young), 100, "there is no reserve yet");
    cr_assert_leq(filled_after_ms(10, &small), 100, "the current volume is a small one");
}
