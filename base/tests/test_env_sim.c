/* Goal: equal seeds give equal runs; a node that crashes gets no further callback, wherever its
 * code was, and comes back with a fresh env; kill, skew and bounded runs do what env_sim.h says.
 * Method: small worlds with counters. */
#include "base/tests/sim_fixture.h"

#include <signal.h>

struct busy {
    struct sim sim;
    struct env_timer timer;
    struct env_req work, defer, write, sync;
    struct env_file *file;
    unsigned callbacks;
    bool crashes_inside;
    bool kills;
    uint8_t bytes[3000];
};

static void on_req(struct env_req *req)
{
    ((struct busy *)req->owner)->callbacks++;
}

static void work(void *argument)
{
    ((uint8_t *)argument)[0]++;
}

static void busy_submit(struct busy *busy)
{
    busy->work.owner = busy->defer.owner = busy->write.owner = busy->sync.owner = busy;
    env_work(busy->sim.env, &busy->work, work, busy->bytes, on_req);
    env_defer(busy->sim.env, &busy->defer, on_req);
    env_file_write(
        busy->sim.env, &busy->write, busy->file, busy->bytes, sizeof(busy->bytes), 0, on_req);
    env_file_sync(busy->sim.env, &busy->sync, busy->file, on_req);
}

static void on_timer(struct env_timer *timer)
{
    struct busy *busy = CONTAINER_OF(timer, struct busy, timer);

    busy->callbacks++;
    if (busy->crashes_inside) {
        busy_submit(busy);
        if (busy->kills)
            env_sim_node_kill(busy->sim.node);
        else
            env_sim_node_crash(busy->sim.node);
        cr_assert(!env_sim_node_is_up(busy->sim.node));
        /* Its code is still running, and what it asks for has no effect. */
        (void)mem_alloc(busy->sim.env->mem, 100);
        env_timer_after_ms(busy->sim.env, &busy->timer, 1, on_timer);
        memset(&busy->work, 0, sizeof(busy->work));
        busy->work.owner = busy;
        env_work(busy->sim.env, &busy->work, work, busy->bytes, on_req);
        log_event(busy->sim.env->log, LOG_ERROR, "node.dying", "%s", "");
        return;
    }
    env_timer_after_ms(busy->sim.env, &busy->timer, 10, on_timer);
}

static void busy_open(struct busy *busy, uint64_t seed)
{
    memset(busy, 0, sizeof(*busy));
    sim_open(&busy->sim, seed);
    busy->file = sim_new_file(&busy->sim, "/f", 0);
    env_timer_after_ms(busy->sim.env, &busy->timer, 10, on_timer);
}

Test(env_sim, a_node_without_power_gets_no_callback_and_starts_afresh)
{
    for (unsigned how = 0; how < 4; how++) {
        static struct busy busy;
        busy_open(&busy, how);
        env_sim_run_until(busy.sim.world, env_sim_now_ns(busy.sim.world) + 25000000);
        cr_assert_eq(busy.callbacks, 2);
        busy.crashes_inside = how >= 2;
        busy.kills = how % 2 == 1;
        if (how < 2) {
            busy_submit(&busy);
            (void)mem_alloc(busy.sim.env->mem, 1000);
            if (busy.kills)
                env_sim_node_kill(busy.sim.node);
            else
                env_sim_node_crash(busy.sim.node);
        }
        env_sim_run_until(busy.sim.world, env_sim_now_ns(busy.sim.world) + 1000000000);
        cr_assert_eq(busy.callbacks, how < 2 ? 2 : 3);
        cr_assert_eq(busy.bytes[0], 0);
        cr_assert(!env_sim_node_is_up(busy.sim.node));
        cr_assert_eq(env_sim_log_errors(busy.sim.world), 0);
        cr_assert(!env_sim_step(busy.sim.world), "nothing is left");
        busy.sim.env = env_sim_node_start(busy.sim.node);
        cr_assert(sim_exists(&busy.sim, "/f"));
        sim_close(&busy.sim);
    }
}

/* ---- determinism ----------------------------------------------------------------------------- */

static uint64_t a_run(uint64_t seed)
{
    static struct busy busy;
    uint64_t secret;

    busy_open(&busy, seed);
    for (unsigned i = 0; i < 5; i++) {
        busy_submit(&busy);
        env_sim_run_until(busy.sim.world,
            env_sim_now_ns(busy.sim.world) + 1000000 + env_random(busy.sim.env) % 100000000);
        env_secret(busy.sim.env, &secret, sizeof(secret));
        memcpy(busy.bytes, &secret, sizeof(secret));
    }
    env_sim_crash_at_disk_op(busy.sim.node, 2);
    busy_submit(&busy);
    env_sim_run_until(busy.sim.world, env_sim_now_ns(busy.sim.world) + 10000000);
    cr_assert(!env_sim_node_is_up(busy.sim.node));
    busy.sim.env = env_sim_node_start(busy.sim.node);
    cr_assert_eq(sim_file(&busy.sim, "/f", SIM_RW, &busy.file), STATUS_OK);
    (void)sim_read(&busy.sim, busy.file, busy.bytes, sizeof(busy.bytes), 0);
    uint64_t hash = env_sim_trace_hash(busy.sim.world);
    sim_close(&busy.sim);
    return hash;
}

Test(env_sim, equal_seeds_give_equal_runs_and_different_ones_differ)
{
    uint64_t hashes[20];

    for (uint64_t seed = 0; seed < ARRAY_COUNT(hashes); seed++) {
        hashes[seed] = a_run(seed);
        cr_assert_eq(a_run(seed), hashes[seed], "seed %lu", (unsigned long)seed);
        for (uint64_t other = 0; other < seed; other++)
            cr_assert_neq(hashes[other], hashes[seed]);
    }
}

/* ---- clocks, runs, logs ---------------------------------------------------------------------- */

Test(env_sim, time_passes_only_in_events_and_runs_and_skew_moves_the_wall_clock_alone)
{
    struct sim sim;
    bool never = false;

    sim_open(&sim, 1);
    uint64_t now_ns = env_now_ns(sim.env);
    uint64_t wall_ms = env_wall_ms(sim.env);
    cr_assert_gt(now_ns, 0);
    cr_assert_eq(now_ns, env_sim_now_ns(sim.world));
    cr_assert(!env_sim_run_while_not(sim.world, &never, 5000000));
    cr_assert_eq(env_now_ns(sim.env), now_ns + 5000000);
    env_sim_run_until(sim.world, now_ns + 20000000);
    cr_assert_eq(env_now_ns(sim.env), now_ns + 20000000);
    cr_assert_eq(env_wall_ms(sim.env), wall_ms + 20);
    env_sim_clock_skew(sim.node, -3600000);
    cr_assert_eq(env_wall_ms(sim.env), wall_ms + 20 - 3600000);
    cr_assert_eq(env_now_ns(sim.env), now_ns + 20000000);
    sim_close(&sim);
}

static void keep_time(struct env_timer *timer)
{
    (void)timer;
}

/* A clock that runs fast reaches its moments early, and never before its own time. */
Test(env_sim, clocks_drift_and_never_fall)
{
    static const int32_t rates[] = { 200, -200, 50000 };

    for (unsigned i = 0; i < ARRAY_COUNT(rates); i++) {
        struct env_timer timer = { .cb = NULL };
        struct sim sim;

        sim_open(&sim, 1);
        env_sim_clock_drift(sim.node, rates[i]);
        uint64_t before_ns = env_now_ns(sim.env);
        env_sim_run_until(sim.world, env_sim_now_ns(sim.world) + 3000000000u);
        cr_assert_eq(env_now_ns(sim.env), before_ns + 3000000000u, "from the next start on");
        sim_cycle(&sim);
        uint64_t start_ns = env_now_ns(sim.env);
        uint64_t world_ns = env_sim_now_ns(sim.world);
        cr_assert_eq(start_ns, before_ns + 3000000000u);
        env_timer_after_ms(sim.env, &timer, 10000, keep_time);
        cr_assert(env_sim_step(sim.world));
        cr_expect_geq(env_now_ns(sim.env), start_ns + 10000000000u, "not before its time");
        cr_expect_leq(env_now_ns(sim.env), start_ns + 10000000100u);
        uint64_t took_ns = env_sim_now_ns(sim.world) - world_ns;
        cr_expect_eq(took_ns<10000000000u, rates[i]> 0, "%d ppm took %lu ns", rates[i], took_ns);
        sim_cycle(&sim);
        cr_expect_geq(env_now_ns(sim.env), start_ns + 10000000000u, "not by a start either");
        sim_close(&sim);
    }
}

struct late {
    struct env_timer timer;
    struct env *env;
    uint64_t fired_ns, order;
};

static uint64_t late_count;

static void keep_late(struct env_timer *timer)
{
    struct late *late = CONTAINER_OF(timer, struct late, timer);

    late->fired_ns = env_now_ns(late->env);
    late->order = ++late_count;
}

Test(env_sim, a_paused_node_does_nothing_and_then_all_in_order)
{
    struct late late[3] = { { .env = NULL } };
    struct sim sim;

    sim_open(&sim, 1);
    uint64_t now_ns = env_now_ns(sim.env);
    for (unsigned i = 0; i < 3; i++) {
        late[i].env = sim.env;
        env_timer_start(sim.env, &late[i].timer, now_ns + (i + 1) * 1000000u, keep_late);
    }
    env_sim_node_pause(sim.node, now_ns + 2500000u);
    env_sim_run_until(sim.world, now_ns + 2400000u);
    cr_assert_eq(late_count, 0);
    env_sim_run_until(sim.world, now_ns + 9000000u);
    cr_expect_eq(late[0].fired_ns, now_ns + 2500000u);
    cr_expect_eq(late[1].fired_ns, now_ns + 2500000u);
    cr_expect_eq(late[2].fired_ns, now_ns + 3000000u);
    for (unsigned i = 0; i < 3; i++)
        cr_expect_eq(late[i].order, i + 1);
    sim_close(&sim);
}

/* What waited for it does not wait for the end that was planned. */
Test(env_sim, a_pause_ends_early)
{
    struct late late[3] = { { .env = NULL } };
    struct sim sim;

    sim_open(&sim, 1);
    uint64_t now_ns = env_now_ns(sim.env);
    for (unsigned i = 0; i < 3; i++) {
        late[i].env = sim.env;
        env_timer_start(sim.env, &late[i].timer, now_ns + (i + 1) * 30000000u, keep_late);
    }
    env_sim_node_pause(sim.node, now_ns + 9000000000u);
    env_sim_run_until(sim.world, now_ns + 200000000u);
    cr_assert_eq(late_count, 0);
    env_sim_node_pause(sim.node, 0);
    env_sim_run_until(sim.world, now_ns + 300000000u);
    cr_assert_eq(late_count, 3);
    for (unsigned i = 0; i < 3; i++)
        cr_expect_eq(late[i].order, i + 1);
    sim_close(&sim);
}

Test(env_sim, a_slow_disk_takes_its_time)
{
    struct env_file *file = NULL;
    struct sim sim;
    uint64_t took_ns[2];

    sim_open(&sim, 1);
    cr_assert_eq(sim_file(&sim, "f", SIM_RW | ENV_FILE_CREATE, &file), STATUS_OK);
    for (unsigned i = 0; i < 2; i++) {
        uint64_t before_ns = env_sim_now_ns(sim.world);

        env_sim_disk_slow(sim.node, i == 0 ? 1 : 1000);
        for (unsigned k = 0; k < 20; k++)
            cr_assert_eq(sim_write(&sim, file, "x", 1, 0), STATUS_OK);
        took_ns[i] = env_sim_now_ns(sim.world) - before_ns;
    }
    cr_expect_gt(took_ns[1], took_ns[0] * 100);
    sim_close(&sim);
}

Test(env_sim, errors_in_the_log_are_counted)
{
    struct env_sim_options options;

    env_sim_options_default(&options, 1);
    options.log_level = LOG_ERROR;
    struct env_sim_world *world = env_sim_create(&options);
    struct env *env = env_sim_node_start(env_sim_node_add(world, "n1"));
    LOG_EVENT(env, LOG_WARN, "disk.slow", "ms=%d", 3);
    cr_assert_eq(env_sim_log_errors(world), 0);
    LOG_EVENT(env, LOG_ERROR, "promise.broken", "%s", "on purpose");
    cr_assert_eq(env_sim_log_errors(world), 1);
    env_sim_destroy(world);
}

Test(env_sim, two_nodes_of_one_name_are_our_mistake, .signal = SIGABRT)
{
    struct sim sim;

    sim_open(&sim, 1);
    (void)env_sim_node_add(sim.world, "n1");
}
