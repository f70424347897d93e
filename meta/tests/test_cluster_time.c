/* Cluster time: one clock does not move it, all clocks together not at once, and a person does. The
 * fixture's metadata node leads; a compute and a storage node renew as real ones do. */
#include "base/tests/event_spy.h"
#include "meta/tests/meta_desk.h"
#include "meta/node/metadata_node_private.h"

#define HOUR_MS 3600000

struct scene {
    struct meta_fixture fixture;
    uint64_t start_ms;         /* true time when the world began */
    uint64_t told_ms, told_at; /* what the two nodes know of cluster time, and since when */
};

static uint64_t world_ms(const struct scene *scene)
{
    return env_sim_now_ns(scene->fixture.world) / 1000000u;
}

static uint64_t true_ms(const struct scene *scene)
{
    return scene->start_ms + world_ms(scene);
}

static void renew_at(struct scene *scene, uint8_t byte, int64_t ahead_ms)
{
    struct call call = { .is_done = false };

    call.meta.renew = (struct meta_renew){ .node = { meta_fixture_uuid(byte), 1 },
        .state = META_NODE_ACTIVE,
        .format = FORMAT_LAST,
        .time_ms = scene->told_ms == 0 ? 0 : scene->told_ms + world_ms(scene) - scene->told_at,
        .wall_ms = 1 };
    env_sim_clock_skew(scene->fixture.client, ahead_ms); /* the clock is read when it leaves */
    call_begin(&scene->fixture, &call, META_RENEW);
    cr_assert_eq(call_wait(&scene->fixture, &call), STATUS_OK);
    if (call.meta.renew_result.time_ms == 0)
        return;
    scene->told_ms = call.meta.renew_result.time_ms;
    scene->told_at = world_ms(scene);
}

/* The nodes live for so long, with clocks that are ahead of true time by so much. */
static void live(struct scene *scene, uint64_t ms, int64_t compute_ms, int64_t storage_ms)
{
    for (uint64_t end_ms = world_ms(scene) + ms; world_ms(scene) < end_ms;) {
        renew_at(scene, 0x30, compute_ms);
        renew_at(scene, 0x31, storage_ms);
        run_ms(&scene->fixture, 100);
    }
}

/* By how much a command's stamp is ahead of true time. */
static int64_t stamp(struct scene *scene)
{
    const struct meta_command again =
        meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_META, 0x32, 1);

    cr_assert_eq(command(&scene->fixture, again), STATUS_OK, "%s", answer.text);
    return (int64_t)store_time_ms(scene->fixture.voter->store) - (int64_t)true_ms(scene);
}

#define expect_near(value, wanted, by)                                                             \
    do {                                                                                           \
        int64_t is = (value);                                                                      \
        cr_expect(is >= (wanted) - (by) && is <= (wanted) + (by), "%lld", (long long)is);          \
    } while (0)

static void begin(struct scene *scene, uint64_t seed)
{
    memset(scene, 0, sizeof(*scene));
    meta_fixture_init(&scene->fixture, seed);
    cr_assert(meta_fixture_start(&scene->fixture), "%s", scene->fixture.reason);
    scene->start_ms = env_wall_ms(scene->fixture.voter->env) - world_ms(scene);
    cr_assert_eq(command(&scene->fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    join(&scene->fixture, META_ROLE_COMPUTE, 0x30);
    join(&scene->fixture, META_ROLE_STORAGE, 0x31);
    join(&scene->fixture, META_ROLE_META, 0x32); /* what it says again changes nothing */
    live(scene, 5000, 0, 0);                     /* the format rises */
}

static void restart(struct scene *scene)
{
    meta_fixture_crash(&scene->fixture);
    cr_assert(meta_fixture_start(&scene->fixture), "%s", scene->fixture.reason);
}

static bool knows(const struct scene *scene)
{
    return cluster_clock_is_known(&scene->fixture.voter->propose.clock);
}

/* Goal: no single clock moves cluster time, the leader's own included, also of a new leader. */
Test(cluster_time, one_clock_of_three_is_outvoted)
{
    struct scene scene;

    begin(&scene, 9);
    env_sim_clock_skew(scene.fixture.node, HOUR_MS);
    live(&scene, 500, 0, 0);
    expect_near(stamp(&scene), 0, 50);
    env_sim_clock_skew(scene.fixture.node, 0);
    live(&scene, 500, HOUR_MS, 0);
    expect_near(stamp(&scene), 0, 50);
    live(&scene, 500, 0, -HOUR_MS);
    expect_near(stamp(&scene), 0, 50);
    env_sim_clock_skew(scene.fixture.node, HOUR_MS);
    restart(&scene);
    cr_assert_not(knows(&scene), "a new leader waits for the nodes");
    live(&scene, 300, 0, 0);
    cr_assert(knows(&scene));
    expect_near(stamp(&scene), 0, 50);
    /* All others fall silent, and are lost: the wrong clock is alone, and still not believed. */
    run_ms(&scene.fixture, 4000);
    expect_near(stamp(&scene), 0, 50);
    restart(&scene);
    run_ms(&scene.fixture, 10000);
    cr_assert_not(knows(&scene), "however long it waits alone");
    cr_expect_lt(stamp(&scene), 1000);
    join(&scene.fixture, META_ROLE_COMPUTE, 0x30);
    join(&scene.fixture, META_ROLE_STORAGE, 0x31);
    live(&scene, 300, 0, 0);
    cr_assert(knows(&scene));
    expect_near(stamp(&scene), 0, 50);
    meta_fixture_deinit(&scene.fixture);
    EXPECT_EVENT("clock.apart");
    EXPECT_EVENT("clock.own_apart");
}

static void clocks_are(struct scene *scene, int64_t ahead_ms, uint64_t for_ms)
{
    env_sim_clock_skew(scene->fixture.node, ahead_ms);
    live(scene, for_ms, ahead_ms, ahead_ms);
}

/* Goal: a renewal that the leader sent before it led reaches itself: its clock is still one. */
Test(cluster_time, the_leaders_clock_counts_once)
{
    struct scene scene;
    struct call call = { .is_done = false };

    begin(&scene, 15);
    restart(&scene); /* it was silent, and is back */
    live(&scene, 300, 0, 0);
    env_sim_clock_skew(scene.fixture.node, -HOUR_MS);
    env_sim_clock_skew(scene.fixture.client, -HOUR_MS);
    call.meta.renew = (struct meta_renew){ .node = { scene.fixture.voter->id.identity.node,
                                               scene.fixture.voter->id.identity.incarnation },
        .state = META_NODE_ACTIVE,
        .format = FORMAT_LAST,
        .wall_ms = 1 };
    call_begin(&scene.fixture, &call, META_RENEW);
    cr_assert_eq(call_wait(&scene.fixture, &call), STATUS_OK);
    cr_assert(call.meta.renew_result.is_known);
    live(&scene, 300, 0, 0);
    cr_expect_not(scene.fixture.voter->propose.clock.time.is_apart);
    meta_fixture_deinit(&scene.fixture);
}

/* Goal: clocks that are set together move nothing until a person says so, and leave nothing behind
 * when they are right again; a new leader knows what time it was. */
Test(cluster_time, a_step_of_all_clocks_waits)
{
    const int64_t steps[] = { 400ll * 24 * HOUR_MS, HOUR_MS, -HOUR_MS, -400ll * 24 * HOUR_MS };
    struct scene scene;

    begin(&scene, 10);
    for (size_t i = 0; i < ARRAY_COUNT(steps); i++) {
        clocks_are(&scene, steps[i], 7000); /* a clock that was set back is believed after 5 s */
        cr_expect(scene.fixture.voter->propose.clock.time.is_apart);
        expect_near(stamp(&scene), 0, 50);
        restart(&scene);
        clocks_are(&scene, steps[i], 500);
        expect_near(stamp(&scene), 0, 100);
        clocks_are(&scene, 0, 7000);
        cr_expect_not(scene.fixture.voter->propose.clock.time.is_apart);
        expect_near(stamp(&scene), 0, 100);
    }
    meta_fixture_deinit(&scene.fixture);
    EXPECT_EVENT("cluster.time_waits");
}

/* Goal: what clocks are set by in daily life is followed, so slowly that no invisible time ends
 * early by it. */
Test(cluster_time, a_small_step_is_followed_slowly)
{
    struct scene scene;

    begin(&scene, 11);
    clocks_are(&scene, 50, 10000);
    int64_t first_ms = stamp(&scene);
    cr_expect(first_ms >= 5 && first_ms <= 15, "%lld", (long long)first_ms);
    clocks_are(&scene, 50, 60000);
    expect_near(stamp(&scene), 50, 5);
    meta_fixture_deinit(&scene.fixture);
}

/* Goal: after a weekend without power it is Monday, at once. */
Test(cluster_time, a_pause_is_no_step)
{
    struct scene scene;

    begin(&scene, 12);
    meta_fixture_crash(&scene.fixture);
    scene.told_ms = 0; /* the nodes begin anew too */
    env_sim_clock_skew(scene.fixture.node, 60 * HOUR_MS);
    cr_assert(meta_fixture_start(&scene.fixture), "%s", scene.fixture.reason);
    clocks_are(&scene, 60 * HOUR_MS, 500);
    expect_near(stamp(&scene), 60 * HOUR_MS, 50);
    cr_expect_not(scene.fixture.voter->propose.clock.time.is_apart);
    cr_expect_not(scene.fixture.voter->propose.clock.has_guessed);
    meta_fixture_deinit(&scene.fixture);
}

Test(cluster_time, a_leader_that_finds_no_two_equal_clocks_reports_its_guess)
{
    struct scene scene;

    begin(&scene, 12);
    restart(&scene);
    scene.told_ms = 0;
    live(&scene, 4000, 30000, HOUR_MS);
    cr_expect_not(knows(&scene));
    live(&scene, 2000, 30000, HOUR_MS);
    expect_near(stamp(&scene), 30000, 50);
    cr_expect(scene.fixture.voter->propose.clock.has_guessed);
    meta_fixture_deinit(&scene.fixture);
}

/* Goal: the reports that a busy new leader reads first have waited in its sockets. Cluster time
 * must not stay behind by that delay, or it jumps ahead when the whole cluster restarts, and
 * invisible times end early. */
Test(cluster_time, late_first_reports_are_corrected)
{
    struct scene scene;

    begin(&scene, 17);
    restart(&scene);
    for (uint64_t late_ms = 400, round = 0; round < 6; round++) {
        if (knows(&scene))
            late_ms = 0;
        for (uint8_t node = 0x30; node <= 0x31; node++) {
            scene.told_ms = true_ms(&scene) - late_ms; /* nodes do not follow a leader back */
            scene.told_at = world_ms(&scene);
            renew_at(&scene, node, 0);
        }
        run_ms(&scene.fixture, 200);
    }
    expect_near(stamp(&scene), 0, 50);
    meta_fixture_deinit(&scene.fixture);
}

/* Goal: a new leader is paused before it knows the time. Whom it did not hear is not lost, and what
 * the nodes told it meanwhile is as late as it was paused: no time to go by. */
Test(cluster_time, a_paused_leader_hears_late)
{
    struct scene scene;
    struct call calls[2] = { { .is_done = false }, { .is_done = false } };

    begin(&scene, 14);
    meta_fixture_crash(&scene.fixture);
    scene.told_ms = 0;
    cr_assert(meta_fixture_start(&scene.fixture), "%s", scene.fixture.reason);
    uint64_t wake_ns = env_sim_now_ns(scene.fixture.world) + 6000000000u;
    env_sim_node_pause(scene.fixture.node, wake_ns);
    for (uint8_t i = 0; i < 2; i++) {
        calls[i].meta.renew =
            (struct meta_renew){ .node = { meta_fixture_uuid((uint8_t)(0x30 + i)), 1 },
                .state = META_NODE_ACTIVE,
                .format = FORMAT_LAST,
                .wall_ms = 1 };
        call_begin(&scene.fixture, &calls[i], META_RENEW);
    }
    for (unsigned i = 0; i < 2; i++)
        (void)call_wait(&scene.fixture, &calls[i]); /* nobody waits for so long */
    env_sim_run_until(scene.fixture.world, wake_ns + 300000000u);
    live(&scene, 500, 0, 0);
    cr_assert(knows(&scene));
    expect_near(stamp(&scene), 0, 50);
    meta_fixture_deinit(&scene.fixture);
}

/* Goal: a person sets cluster time by the nodes' clocks, also back; it stays so over a restart. */
Test(cluster_time, a_person_says_which_is_right)
{
    const struct meta_command accept = { .type = META_CLUSTER_TIME };
    const int64_t steps[] = { 100 * HOUR_MS, 0, -5 * HOUR_MS };
    struct scene scene;

    begin(&scene, 13);
    run_ms(&scene.fixture, 2000); /* the nodes are lost */
    restart(&scene);
    cr_assert_eq(command(&scene.fixture, accept), STATUS_UNAVAILABLE, "by which clocks?");
    join(&scene.fixture, META_ROLE_COMPUTE, 0x30);
    join(&scene.fixture, META_ROLE_STORAGE, 0x31);
    for (size_t i = 0; i < ARRAY_COUNT(steps); i++) {
        clocks_are(&scene, steps[i], 7000);
        cr_assert_eq(command(&scene.fixture, accept), STATUS_OK, "%s", answer.text);
        expect_near(stamp(&scene), steps[i], 50);
        clocks_are(&scene, steps[i], 500);
        cr_expect_not(scene.fixture.voter->propose.clock.time.is_apart);
        restart(&scene);
        clocks_are(&scene, steps[i], 500);
        expect_near(stamp(&scene), steps[i], 100);
    }
    meta_fixture_deinit(&scene.fixture);
}

/* Goal: where too few nodes are there to say what time it is, what they said before does not count:
 * a person accepts no clocks that may be right again, and time does not leap when they are back. */
Test(cluster_time, what_was_said_before_does_not_count)
{
    const struct meta_command accept = { .type = META_CLUSTER_TIME };
    struct scene scene;

    begin(&scene, 16);
    clocks_are(&scene, 100 * HOUR_MS, 7000);
    cr_assert(scene.fixture.voter->propose.clock.time.is_apart);
    env_sim_clock_skew(scene.fixture.node, 0);
    run_ms(&scene.fixture, 3000); /* the nodes are lost */
    cr_expect_eq(command(&scene.fixture, accept), STATUS_UNAVAILABLE);
    expect_near(stamp(&scene), 0, 50);
    run_ms(&scene.fixture, 10 * HOUR_MS);
    join(&scene.fixture, META_ROLE_COMPUTE, 0x30);
    join(&scene.fixture, META_ROLE_STORAGE, 0x31);
    clocks_are(&scene, 50000, 500);
    expect_near(stamp(&scene), 0, 50);
    meta_fixture_deinit(&scene.fixture);
}
