/* Which compute nodes keep their shards, and which voter leads better, by tables. */
#include <criterion/criterion.h>

#include "meta/fitness.h"

#define MS       UINT64_C(1000000)
#define COMPUTES 3u
#define STORAGES 3u
#define HEARS    (VOTERS_HEARS_COMPUTE | VOTERS_HEARS_FIT_COMPUTE | VOTERS_HEARS_STORAGE)
#define ALL      (VOTERS_WRITES | VOTERS_HAS_SPACE | HEARS)

/* Compute nodes have the ids 1 to 3, and storage nodes follow. Arrays go by id. */
struct scene {
    struct mem mem;
    struct lease lease;
    struct meta_links links[1 + COMPUTES + STORAGES];
    bool is_silent[1 + COMPUTES + STORAGES];
    uint64_t now_ns;
    uint32_t eviction_count;
};

static struct uuid uuid_of(uint32_t id)
{
    return (struct uuid){ { (uint8_t)id } };
}

static void scene_open(struct scene *scene)
{
    *scene = (struct scene){ .now_ns = 1000 * MS };
    mem_init(&scene->mem, 0);
    lease_init(&scene->lease, &scene->mem);
    for (uint32_t id = 1; id <= COMPUTES + STORAGES; id++) {
        const struct meta_node row = { .id = id,
            .uuid = uuid_of(id),
            .role = id <= COMPUTES ? META_ROLE_COMPUTE : META_ROLE_STORAGE,
            .state = META_NODE_ACTIVE,
            .incarnation = 1 };

        lease_set(&scene->lease, &row, scene->now_ns);
        if (id <= COMPUTES)
            scene->links[id] = (struct meta_links){ .is_known = true, .storage_count = STORAGES };
    }
}

static void scene_close(struct scene *scene)
{
    lease_deinit(&scene->lease);
    mem_deinit(&scene->mem);
}

static void on_change(const struct lease_node *node, enum lease_fitness before, void *context)
{
    cr_assert_neq(node->fitness, before);
    ((struct scene *)context)->eviction_count += node->fitness >= LEASE_UNFIT;
}

static void run_ms(struct scene *scene, uint64_t ms)
{
    for (uint64_t until_ns = scene->now_ns + ms * MS; scene->now_ns < until_ns;) {
        scene->now_ns += 100 * MS;
        for (uint32_t id = 1; id <= COMPUTES + STORAGES; id++) {
            const struct meta_renew renew = { .node = { uuid_of(id), 1 },
                .links = scene->links[id] };

            if (!scene->is_silent[id])
                lease_hear(&scene->lease, &renew, scene->now_ns);
        }
        fitness_rank(&scene->lease, scene->now_ns, on_change, scene);
    }
}

static enum lease_fitness fitness_of(const struct scene *scene, uint32_t id)
{
    return lease_find(&scene->lease, uuid_of(id))->fitness;
}

static void cut_storage(struct scene *scene, uint32_t id, uint16_t count, bool is_stalled)
{
    scene->links[id].storage_cut_count = count;
    scene->links[id].is_stalled = is_stalled;
}

static void cut_peer(struct scene *scene, uint32_t id, uint32_t peer)
{
    scene->links[id].cut_peer_ids[scene->links[id].peer_cut_count++] = peer;
}

Test(fitness, a_stalled_owner_that_reaches_less_loses_its_shards_until_after_the_heal)
{
    struct scene scene;

    scene_open(&scene);
    cut_storage(&scene, 1, 3, true);
    run_ms(&scene, 2900);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_AVOIDED);
    run_ms(&scene, 300);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_UNFIT);
    cut_storage(&scene, 1, 3, false); /* it has no shards any more */
    run_ms(&scene, 60000);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_UNFIT);
    cut_storage(&scene, 1, 0, false);
    run_ms(&scene, 4000);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_AVOIDED);
    run_ms(&scene, 1200);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_FIT);
    cr_expect_eq(scene.eviction_count, 1);
    scene_close(&scene);
}

Test(fitness, a_node_that_notices_dead_storage_nodes_first_still_gets_shards)
{
    struct scene scene;

    scene_open(&scene);
    scene.is_silent[COMPUTES + 1] = true;
    run_ms(&scene, 2000);
    cut_storage(&scene, 1, 1, true);
    cut_storage(&scene, 2, 2, true);
    run_ms(&scene, 2900);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_FIT);
    cr_expect_eq(fitness_of(&scene, 2), LEASE_AVOIDED, "it misses a node that lives");
    run_ms(&scene, 300);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_UNFIT, "another node still reaches all");
    scene_close(&scene);
}

Test(fitness, a_cut_that_stalls_nothing_moves_nothing)
{
    struct scene scene;

    scene_open(&scene);
    cut_storage(&scene, 1, 1, false);
    run_ms(&scene, 60000);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_AVOIDED);
    cr_expect_eq(scene.eviction_count, 0);
    scene_close(&scene);
}

/* The nodes notice the fault, and later its end, a second after each other. */
Test(fitness, a_fault_that_hits_all_alike_moves_nothing)
{
    struct scene scene;

    scene_open(&scene);
    for (uint32_t i = 0; i < 2 * COMPUTES; i++) {
        cut_storage(&scene, 1 + i % COMPUTES, i < COMPUTES ? 2 : 0, i < COMPUTES);
        run_ms(&scene, i % COMPUTES == COMPUTES - 1 ? 60000 : 1000);
    }
    cr_expect_eq(scene.eviction_count, 0);
    scene_close(&scene);
}

/* One has died and is not lost yet, and the other is of a version that reports nothing. */
Test(fitness, only_a_living_node_that_reports_can_be_better)
{
    struct scene scene;

    scene_open(&scene);
    scene.links[3] = (struct meta_links){ 0 };
    run_ms(&scene, 100);
    scene.is_silent[2] = true;
    cut_storage(&scene, 1, 2, true);
    cut_peer(&scene, 1, 2);
    run_ms(&scene, 60000);
    cr_expect_eq(scene.eviction_count, 0);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_FIT);
    scene_close(&scene);
}

Test(fitness, of_two_nodes_that_are_cut_from_each_other_one_is_excluded)
{
    struct scene scene;

    scene_open(&scene);
    cut_peer(&scene, 1, 2);
    cut_peer(&scene, 2, 1);
    run_ms(&scene, 3200);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_FIT);
    cr_expect_eq(fitness_of(&scene, 2), LEASE_EXCLUDED);
    cut_peer(&scene, 1, 3); /* now it is the one that most cannot reach */
    cut_peer(&scene, 3, 1);
    run_ms(&scene, 5200);
    cr_expect_eq(fitness_of(&scene, 1), LEASE_EXCLUDED);
    cr_expect_eq(fitness_of(&scene, 2), LEASE_FIT);
    cr_expect_eq(fitness_of(&scene, 3), LEASE_FIT);
    scene_close(&scene);
}

Test(fitness, a_voter_hears_what_renewed_lately)
{
    struct scene scene;

    scene_open(&scene);
    cr_expect_eq(fitness_hearing(&scene.lease, 0, 2), 0);
    run_ms(&scene, 100);
    cr_expect_eq(fitness_hearing(&scene.lease, 0, 2), HEARS);
    uint64_t since_ns = scene.now_ns;
    scene.is_silent[2] = scene.is_silent[3] = scene.is_silent[4] = scene.is_silent[5] = true;
    cut_storage(&scene, 1, 2, true);
    run_ms(&scene, 100);
    cr_expect_eq(fitness_hearing(&scene.lease, since_ns, 2), VOTERS_HEARS_COMPUTE);
    lease_suspect(&scene.lease, uuid_of(1), scene.now_ns);
    cr_expect_eq(fitness_hearing(&scene.lease, since_ns, 1), VOTERS_HEARS_STORAGE);
    scene_close(&scene);
}

Test(fitness, no_two_voters_hand_the_lead_back_and_forth)
{
    for (unsigned a = 0; a <= ALL; a++) {
        for (unsigned b = 0; b <= ALL; b++)
            cr_assert_not(fitness_is_better_leader((uint8_t)a, (uint8_t)b) &&
                          fitness_is_better_leader((uint8_t)b, (uint8_t)a));
    }
    cr_expect(fitness_is_better_leader(ALL, ALL & ~VOTERS_HEARS_COMPUTE));
    cr_expect(fitness_is_better_leader(ALL, ALL & ~VOTERS_HAS_SPACE));
    cr_expect(fitness_is_better_leader(VOTERS_WRITES, ALL & ~VOTERS_WRITES));
    cr_expect_not(fitness_is_better_leader(ALL & ~VOTERS_WRITES, VOTERS_WRITES));
    cr_expect_not(
        fitness_is_better_leader(ALL & ~VOTERS_HEARS_STORAGE, ALL & ~VOTERS_HEARS_COMPUTE));
    cr_expect_not(fitness_is_better_leader(0, 0), "an earlier version names no ability");
}

Test(fitness, an_old_cut_from_storage_does_not_shorten_the_wait_before_an_exclusion)
{
    struct scene scene;

    scene_open(&scene);
    cut_storage(&scene, 2, 1, false);
    run_ms(&scene, 10000);
    cut_peer(&scene, 2, 1);
    run_ms(&scene, 2000);
    cr_expect_eq(fitness_of(&scene, 2), LEASE_AVOIDED);
    run_ms(&scene, 2000);
    cr_expect_eq(fitness_of(&scene, 2), LEASE_EXCLUDED);
    scene_close(&scene);
}
