/* Every other stop of a metadata node, judged as in meta_cuts.h: kill -9, in order, a disk that
 * fails one write or sync (as on Linux: the page cache shows bytes that a later cut takes), a disk
 * without space, cuts while it opens. And damage to its files while it is down: it finds
 * everything, or refuses with the way out. */
#include "base/text.h"
#include "meta/tests/meta_cuts.h"
#include "meta/node/metadata_node_private.h"

/* ---- every other stop ------------------------------------------------------------------------ */

/* Commands while the disk fails one of its next writes or has no more space; until the node has
 * failed, or for a while. */
static void run_faulty(struct cuts *cuts)
{
    struct meta_fixture *fixture = &cuts->fixture;
    uint64_t until_ns =
        env_sim_now_ns(fixture->world) + prng_between(&cuts->prng, 1, 1500) * 1000000u;
    unsigned budget =
        120; /* less than the log keeps behind its snapshot: the model follows later */
    uint64_t used_bytes = fixture->voter->disk.total_bytes - fixture->voter->disk.free_bytes;

    if (prng_chance(&cuts->prng, 500))
        env_sim_disk_fail(fixture->node, (uint32_t)prng_between(&cuts->prng, 1, 60));
    else if (prng_chance(&cuts->prng, 700))
        env_sim_disk_limit(fixture->node, used_bytes + prng_between(&cuts->prng, 1, 200000));
    while (!fixture->is_failed && env_sim_now_ns(fixture->world) < until_ns) {
        if (cuts->inflight < CUTS_INFLIGHT_MAX && cuts->op_count < CUTS_OPS_MAX && budget > 0 &&
            prng_chance(&cuts->prng, 250)) {
            cuts_issue(cuts);
            budget--;
        }
        cr_assert(env_sim_step(fixture->world));
    }
    if (!fixture->is_failed)
        return;
    cuts->failures++;
    cr_assert(strstr(fixture->reason, "the node stops") != NULL ||
                  strstr(fixture->reason, "state.db could not be written") != NULL,
        "%s", fixture->reason);
}

static void stop_somehow(struct cuts *cuts)
{
    env_sim_disk_fail(cuts->fixture.node, 0);
    env_sim_crash_at_disk_op(cuts->fixture.node, 0);
    if (prng_chance(&cuts->prng, 350))
        meta_fixture_close(&cuts->fixture);
    else if (prng_chance(&cuts->prng, 500))
        env_sim_node_kill(cuts->fixture.node);
    else
        env_sim_node_crash(cuts->fixture.node);
    cuts->fixture.voter = NULL;
    env_sim_disk_limit(cuts->fixture.node, 0);
}

static void faulty_world_run(uint64_t seed, struct cuts_tally *tally)
{
    struct cuts *cuts = cuts_create(seed);

    for (unsigned stop = 0; stop < CUTS_PER_WORLD; stop++) {
        tally->stops++;
        if (prng_chance(&cuts->prng, 250))
            env_sim_disk_fail(cuts->fixture.node, (uint32_t)prng_between(&cuts->prng, 1, 40));
        env_sim_crash_at_disk_op(cuts->fixture.node,
            prng_chance(&cuts->prng, 250) ? prng_between(&cuts->prng, 1, 60) : 0);
        if (!meta_fixture_start(&cuts->fixture)) {
            cuts->unfinished_starts++;
            if (cuts->fixture.voter == NULL) /* the power went */
                continue;
            cr_assert(strstr(cuts->fixture.reason, "/meta: ") == cuts->fixture.reason);
            cr_assert_null(strstr(cuts->fixture.reason, "Restore"), "seed %lu: %s",
                (unsigned long)seed, cuts->fixture.reason);
            stop_somehow(cuts);
            continue;
        }
        env_sim_crash_at_disk_op(cuts->fixture.node, 0);
        cuts_check_after_start(cuts);
        run_faulty(cuts);
        stop_somehow(cuts);
    }
    env_sim_crash_at_disk_op(cuts->fixture.node, 0);
    env_sim_disk_fail(cuts->fixture.node, 0);
    cr_assert(meta_fixture_start(&cuts->fixture), "seed %lu: %s", (unsigned long)seed,
        cuts->fixture.reason);
    cuts_check_at_end(cuts);
    cuts_destroy(cuts, tally);
}

static void faulty_part_run(unsigned part)
{
    unsigned wanted = cuts_wanted();
    struct cuts_tally tally = { 0 };
    uint64_t seed = 100000u * (part + 1);

    while (tally.stops < wanted / 4)
        faulty_world_run(seed++, &tally);
    cr_assert_gt(tally.failures, tally.stops / 8);
    cuts_tally_print("disk faults, part", part, &tally);
}

Test(meta_faults, disk_faults_0)
{
    faulty_part_run(0);
}
Test(meta_faults, disk_faults_1)
{
    faulty_part_run(1);
}

/* Goal: the name of a WAL that an earlier life made and did not sync does not go with the power,
 * nor what was promised on it. Method: the n-th write or sync of a start fails, kill -9, a cut at
 * operation k of the next start, and one start more. */
Test(meta_faults, names_of_a_life_that_was_killed)
{
    struct cuts *cuts = cuts_create(7);
    struct cuts_tally tally = { 0 };
    unsigned failed = 0, cut = 0;

    for (uint32_t nth = 1; nth <= 6; nth++) {
        for (uint64_t k = 4; k <= 24; k++) {
            tally.stops += 3;
            env_sim_disk_fail(cuts->fixture.node, nth);
            failed += !meta_fixture_start(&cuts->fixture);
            env_sim_disk_fail(cuts->fixture.node, 0);
            env_sim_node_kill(cuts->fixture.node);
            env_sim_crash_at_disk_op(cuts->fixture.node, k);
            (void)meta_fixture_start(&cuts->fixture);
            cut += cuts->fixture.voter == NULL;
            env_sim_crash_at_disk_op(cuts->fixture.node, 0);
            meta_fixture_crash(&cuts->fixture);
            cr_assert(meta_fixture_start(&cuts->fixture), "%u, %lu: %s", nth, (unsigned long)k,
                cuts->fixture.reason);
            meta_fixture_close(&cuts->fixture); /* its WALs are gone: the next start makes them */
        }
    }
    cr_assert_gt(failed, 60);
    cr_assert_gt(cut, 60);
    cuts_destroy(cuts, &tally);
}

/* ---- damage ---------------------------------------------------------------------------------- */

static const char *const damaged_names[] = { "raft.db", "raft.db-wal", "head", "state.db",
    "state.db-wal" };

struct files { /* of a node that is down */
    struct mem mem;
    uint8_t *bytes[ARRAY_COUNT(damaged_names)];
    size_t sizes[ARRAY_COUNT(damaged_names)];
};

static void files_take(struct files *files, struct meta_fixture *fixture)
{
    char path[64];

    for (unsigned i = 0; i < ARRAY_COUNT(damaged_names); i++) {
        (void)text_format(path, sizeof(path), "%s/%s", META_FIXTURE_DIR, damaged_names[i]);
        enum status status =
            env_sim_disk_read(fixture->node, path, &files->mem, &files->bytes[i], &files->sizes[i]);
        if (status != STATUS_OK) { /* a WAL that is gone: as good as an empty one */
            cr_assert_eq(status, STATUS_NOT_FOUND);
            files->bytes[i] = NULL;
            files->sizes[i] = 0;
        }
    }
}

/* Bits, a sector of zeros, or the end cut off. */
static void damage(struct prng *prng, uint8_t *bytes, size_t *size)
{
    size_t at = (size_t)prng_below(prng, *size);

    switch (prng_below(prng, 3)) {
    case 0:
        for (unsigned i = 0; i < 3; i++)
            bytes[prng_below(prng, *size)] ^= (uint8_t)(1u << prng_below(prng, 8));
        return;
    case 1:
        at -= at % 512;
        memset(bytes + at, 0, *size - at < 512 ? *size - at : 512);
        return;
    default:
        *size = at;
        return;
    }
}

static void files_put_damaged(struct files *files, struct cuts *cuts, unsigned target)
{
    for (unsigned i = 0; i < ARRAY_COUNT(damaged_names); i++) {
        size_t size = files->sizes[i];
        uint8_t *copy = (uint8_t *)mem_alloc(&files->mem, size + 1);

        memcpy(copy, files->bytes[i] == NULL ? copy : files->bytes[i], size);
        if (i == target && size > 0)
            damage(&cuts->prng, copy, &size);
        meta_fixture_file_put(&cuts->fixture, damaged_names[i], copy, size);
        mem_free(&files->mem, copy);
    }
}

/* All that the model has is in the log of a node that serves. */
static void check_nothing_is_missing(struct cuts *cuts, const char *what)
{
    struct raft_log *log = &cuts->fixture.voter->raft->log;

    cr_assert_geq(raft_log_last(log), cuts->model.index, "%s: the end is gone", what);
    for (uint64_t i = raft_log_first(log); i <= cuts->model.index; i++)
        cr_assert_eq(raft_log_at(log, i)->chain, cuts->model.chains[i], "%s: entry %lu", what,
            (unsigned long)i);
}

static void damaged_world_run(uint64_t seed, unsigned trials, struct cuts_tally *tally)
{
    struct cuts *cuts = cuts_create(seed);
    struct files files = { .sizes = { 0 } };

    mem_init(&files.mem, 0);
    for (unsigned i = 0; i < 3; i++) { /* until the log has some length, and may be trimmed */
        cr_assert(meta_fixture_start(&cuts->fixture), "%s", cuts->fixture.reason);
        cuts_check_after_start(cuts);
        cuts_run_until_cut(cuts, 150);
    }
    cr_assert(meta_fixture_start(&cuts->fixture), "%s", cuts->fixture.reason);
    cuts_check_at_end(cuts);
    if (seed % 2 == 0) {
        meta_fixture_close(&cuts->fixture);
    } else {
        meta_fixture_crash(&cuts->fixture);
    }
    files_take(&files, &cuts->fixture);
    for (unsigned i = 0; i < trials; i++) {
        unsigned target = i % ARRAY_COUNT(damaged_names);

        tally->stops++;
        files_put_damaged(&files, cuts, target);
        if (meta_fixture_start(&cuts->fixture)) {
            check_nothing_is_missing(cuts, damaged_names[target]);
        } else {
            cr_assert_not_null(strstr(cuts->fixture.reason, REFUSAL_VOTER), "%s: %s",
                damaged_names[target], cuts->fixture.reason);
            tally->damage_refused++;
        }
        meta_fixture_close(&cuts->fixture);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(damaged_names); i++)
        mem_free(&files.mem, files.bytes[i]);
    cr_assert_null(cuts->fixture.voter);
    cuts_destroy(cuts, tally);
    mem_deinit(&files.mem);
}

/* Goal: rot and truncation of any file of the directory: all is there, or the node refuses and says
 * the way out. */
Test(meta_faults, damage)
{
    struct cuts_tally tally = { 0 };

    for (uint64_t seed = 1; seed <= 12; seed++)
        damaged_world_run(seed, 40, &tally);
    cr_assert_gt(tally.damage_refused, tally.stops / 4);
    cuts_tally_print("damage, part", 0, &tally);
}
