/* Goal: a volume is a spare only when it is whole and durable; failures leave nothing behind; a
 * used one gets a new life. Method: one preparation at a time on the simulated disk. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "storage/journal/journal.h"

struct bench {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct volumes volumes;
    bool is_done;
};

static void on_prepared(UNUSED struct volumes *volumes, void *context)
{
    ((struct bench *)context)->is_done = true;
}

static void bench_open(struct bench *bench, uint64_t seed)
{
    struct env_sim_options sim;
    struct volume_options options = {
        .dir = ".", .volume_bytes = MIB(3), .first_volume_bytes = MIB(1)
    };

    memset(bench, 0, sizeof(*bench));
    env_sim_options_default(&sim, seed);
    bench->world = env_sim_create(&sim);
    bench->node = env_sim_node_add(bench->world, "n1");
    bench->env = env_sim_node_start(bench->node);
    options.env = bench->env;
    volumes_init(&bench->volumes, &options);
}

static enum status prepare(struct bench *bench, bool is_first)
{
    bench->is_done = false;
    volumes_prepare(&bench->volumes, is_first, false, on_prepared, bench);
    cr_assert(volumes_is_preparing(&bench->volumes));
    cr_assert(env_sim_run_while_not(bench->world, &bench->is_done, 60000000000u));
    return bench->volumes.status;
}

Test(volumes, made_ahead_and_durable)
{
    struct bench bench;
    uint8_t *bytes;
    size_t size_bytes;
    struct journal_head head;

    bench_open(&bench, 1);
    cr_assert_eq(prepare(&bench, true), STATUS_OK);
    struct volume *spare = volumes_spare(&bench.volumes);
    cr_assert_eq(spare->bytes, MIB(1));
    struct uuid uuid = spare->uuid;
    volume_set_state(spare, VOLUME_CURRENT);
    cr_assert_eq(prepare(&bench, false), STATUS_OK);
    cr_assert_eq(volumes_spare(&bench.volumes)->bytes, MIB(3));
    cr_assert_gt(volumes_spare(&bench.volumes)->generation, spare->generation);
    env_sim_node_crash(bench.node);
    struct mem mem;
    mem_init(&mem, 0);
    cr_assert_eq(
        env_sim_disk_read(bench.node, "00000001.vol", &mem, &bytes, &size_bytes), STATUS_OK);
    cr_assert_eq(size_bytes, MIB(1));
    cr_assert_eq(
        journal_format_head_decode(bytes_make(bytes, JOURNAL_PAGE_BYTES), &head), STATUS_OK);
    cr_assert(uuid_equal(head.volume, uuid));
    mem_free(&mem, bytes);
    cr_assert_eq(
        env_sim_disk_read(bench.node, "00000002.vol", &mem, &bytes, &size_bytes), STATUS_OK);
    cr_assert_eq(size_bytes, MIB(3));
    mem_free(&mem, bytes);
    env_sim_destroy(bench.world);
}

/* The n-th write or sync fails, and space ends: no spare, no file left, and the next try works. */
Test(volumes, failures_leave_nothing)
{
    uint8_t *bytes;
    size_t size_bytes;
    struct mem mem;

    mem_init(&mem, 0);
    for (uint32_t nth = 1; nth <= 5; nth++) {
        struct bench bench;

        bench_open(&bench, nth);
        if (nth == 5)
            env_sim_disk_limit(bench.node, MIB(2));
        else
            env_sim_disk_fail(bench.node, nth);
        cr_assert_eq(prepare(&bench, false), nth == 5 ? STATUS_FULL : STATUS_IO, "%u", nth);
        env_sim_disk_fail(bench.node, 0);
        env_sim_disk_limit(bench.node, 0);
        cr_assert_null(volumes_spare(&bench.volumes));
        cr_assert_eq(bench.volumes.count, 0);
        cr_assert_neq(
            env_sim_disk_read(bench.node, "00000001.new", &mem, &bytes, &size_bytes), STATUS_OK);
        cr_assert_eq(prepare(&bench, false), STATUS_OK);
        env_sim_destroy(bench.world);
    }
}

/* A used volume holds blocks, is pinned by a reader, or is the newest full one: not yet. */
Test(volumes, used_again_when_empty)
{
    struct bench bench;
    struct volume *first, *second, *third;

    bench_open(&bench, 3);
    cr_assert_eq(prepare(&bench, false), STATUS_OK);
    first = volumes_spare(&bench.volumes);
    volume_set_state(first, VOLUME_FULL);
    volume_hold(first, 1, 100);
    cr_assert_eq(prepare(&bench, false), STATUS_OK);
    second = volumes_spare(&bench.volumes);
    volume_set_state(second, VOLUME_FULL);
    volumes_collect(&bench.volumes);
    cr_assert_null(volumes_free_one(&bench.volumes));
    volume_release(first, 1, 100);
    volumes_collect(&bench.volumes);
    cr_assert_eq(volumes_free_one(&bench.volumes), first);
    uint64_t generation = first->generation;
    struct uuid uuid = first->uuid;
    volume_pin(first);
    cr_assert_eq(prepare(&bench, false), STATUS_OK);
    third = volumes_spare(&bench.volumes);
    cr_assert_neq(third, first);
    volume_set_state(third, VOLUME_CURRENT);
    volume_unpin(first);
    cr_assert_eq(prepare(&bench, false), STATUS_OK);
    cr_assert_eq(volumes_spare(&bench.volumes), first);
    cr_assert_gt(first->generation, generation);
    cr_assert_not(uuid_equal(first->uuid, uuid));
    cr_assert_eq(bench.volumes.recycled_count, 1);
    cr_assert_eq(volumes_find(&bench.volumes, first->number, generation), NULL);
    env_sim_destroy(bench.world);
}

/* A TABLE names all of them, and has to fit the smallest. */
Test(volumes, as_many_as_there_may_be)
{
    struct bench bench;
    uint32_t most;

    bench_open(&bench, 4);
    bench.volumes.options.volume_bytes = bench.volumes.options.first_volume_bytes = KIB(8);
    most = volumes_max(&bench.volumes);
    cr_assert_leq(most * JOURNAL_VOLUME_ROW_BYTES, KIB(8) * 15 / 16);
    for (uint32_t i = 0; i < most; i++) {
        cr_assert_eq(prepare(&bench, false), STATUS_OK);
        volume_set_state(volumes_spare(&bench.volumes), VOLUME_FULL);
    }
    cr_expect_eq(prepare(&bench, false), STATUS_FULL);
    cr_expect_eq(bench.volumes.count, most);
    volumes_collect(&bench.volumes);
    cr_expect_eq(prepare(&bench, false), STATUS_OK, "one that became free");
    env_sim_destroy(bench.world);
}

static uint32_t fill_up(struct bench *bench)
{
    bench->volumes.options.volume_bytes = bench->volumes.options.first_volume_bytes = KIB(8);
    while (prepare(bench, false) == STATUS_OK)
        volume_set_state(volumes_spare(&bench->volumes), VOLUME_FULL);
    cr_assert_eq(bench->volumes.count, volumes_max(&bench->volumes));
    return bench->volumes.count;
}

static void pass_ms(struct bench *bench, uint64_t ms)
{
    env_sim_run_until(bench->world, env_sim_now_ns(bench->world) + ms * 1000000u);
}

/* An operator who has as many as there may be asks for larger ones: small ones make space. */
Test(volumes, a_larger_one_for_a_small_one_when_there_may_be_no_more)
{
    struct bench bench;
    char path[ENV_PATH_BYTES_MAX];
    struct mem mem;
    uint8_t *bytes;
    size_t size_bytes;

    mem_init(&mem, 0);
    bench_open(&bench, 5);
    uint32_t most = fill_up(&bench);
    bench.volumes.options.volume_bytes = KIB(16);
    volumes_collect(&bench.volumes);
    for (uint32_t i = 0; i < 3; i++) {
        volumes_path(&bench.volumes, volumes_free_one(&bench.volumes)->number, "vol", path);
        cr_assert_eq(prepare(&bench, false), STATUS_OK);
        cr_assert_eq(volumes_spare(&bench.volumes)->bytes, KIB(16));
        pass_ms(&bench, 100);
        cr_assert_eq(bench.volumes.count, most);
        cr_assert_eq(
            env_sim_disk_read(bench.node, path, &mem, &bytes, &size_bytes), STATUS_NOT_FOUND);
        volume_set_state(volumes_spare(&bench.volumes), VOLUME_FULL);
    }
    bench.volumes.space_bytes = KIB(15); /* no space for a larger one: the small one serves */
    cr_assert_eq(prepare(&bench, false), STATUS_OK);
    cr_assert_eq(volumes_spare(&bench.volumes)->bytes, KIB(8));
    env_sim_destroy(bench.world);
}

/* The journal looks for space twice a second: that says nothing while nothing has changed. */
Test(volumes, as_many_as_there_may_be_is_said_once)
{
    struct bench bench;
    struct segment_table table;
    struct journal journal;

    bench_open(&bench, 6);
    (void)fill_up(&bench);
    table = (struct segment_table){ .mem = bench.env->mem };
    journal = (struct journal){ .env = bench.env, .volumes = &bench.volumes, .table = &table };
    journal.current = bench.volumes.set.newest_full;
    journal.is_started = true;
    uint64_t warnings = log_count(bench.env->log, LOG_WARN);
    uint64_t errors = log_count(bench.env->log, LOG_ERROR);
    for (uint32_t i = 0; i < 10; i++) {
        journal_retry_space(&journal);
        pass_ms(&bench, 500);
    }
    cr_expect_eq(log_count(bench.env->log, LOG_WARN), warnings);
    cr_expect_eq(log_count(bench.env->log, LOG_ERROR), errors);
    volumes_collect(&bench.volumes);
    journal_retry_space(&journal);
    pass_ms(&bench, 500);
    cr_expect_not_null(volumes_spare(&bench.volumes), "one that became free is taken");
    env_sim_destroy(bench.world);
}
