/* Goal: what a client was told survives the power of any machine, or of all at once: every
 * acknowledged send is received with equal bytes, an acknowledged delivery never comes back,
 * offsets name one value for ever, nothing comes that was not sent, nothing is delivered early.
 * Method: the real roles on simulated machines, drawn cuts and kills in the middle of load; equal
 * seeds give equal runs. */
#include <criterion/criterion.h>

#include "cluster-tests/sim/harness/sim_cluster.h"

static const struct shard_limits small = {
    .segment_bytes_max = 500u << 10, .checkpoint_bytes = 200u << 10, .cache_bytes_max = 1u << 20
};

static struct sim_cluster *open_cluster(uint64_t seed)
{
    struct sim_cluster *cluster = sim_cluster_create(seed, &small);

    for (int i = 0; i < SIM_ROLES; i++)
        sim_cluster_start(cluster, (enum sim_role)i);
    cr_assert(sim_cluster_wait_serving(cluster, 30000), "seed %lu", seed);
    return cluster;
}

struct outcome {
    uint64_t sends_ok, acks_ok, redelivered, trace;
};

static struct outcome story(uint64_t seed, uint32_t stops)
{
    struct sim_cluster *cluster = open_cluster(seed);

    for (uint32_t i = 0; i < stops; i++) {
        uint64_t which = 1 + prng_below(&cluster->prng, 7); /* a set of machines */
        bool is_cut = prng_chance(&cluster->prng, 600);

        sim_cluster_run_ms(cluster, prng_between(&cluster->prng, 1, 700));
        for (int role = 0; role < SIM_ROLES; role++) {
            if ((which >> role & 1) != 0)
                sim_cluster_stop(cluster, (enum sim_role)role, is_cut);
        }
        sim_cluster_run_ms(cluster, prng_below(&cluster->prng, 100));
        for (int role = 0; role < SIM_ROLES; role++)
            sim_cluster_start(cluster, (enum sim_role)role);
        if (prng_chance(&cluster->prng, 700)) /* else: again before it serves */
            cr_assert(sim_cluster_wait_serving(cluster, 30000), "seed %lu stop %u: %s", seed, i,
                cluster->is_over ? status_name(cluster->over_reason) : "waits");
    }
    sim_cluster_drain(cluster);
    struct outcome outcome = { cluster->clients->sends_ok, cluster->clients->acks_ok,
        cluster->clients->redelivered, env_sim_trace_hash(cluster->world) };
    cr_expect_eq(env_sim_log_errors(cluster->world), 0, "seed %lu", seed);
    sim_cluster_destroy(cluster);
    return outcome;
}

Test(cluster, power_of_any_machine_at_any_moment, .timeout = 1000)
{
    struct outcome all = { 0 };

    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct outcome one = story(seed, 8);

        all.sends_ok += one.sends_ok;
        all.acks_ok += one.acks_ok;
        all.redelivered += one.redelivered;
    }
    cr_expect_gt(all.sends_ok, 3000);
    cr_expect_gt(all.acks_ok, 3000);
    cr_expect_gt(all.redelivered, 30);
}

Test(cluster, equal_seeds_give_equal_runs, .timeout = 1000)
{
    for (uint64_t seed = 500; seed <= 502; seed++) {
        struct outcome first = story(seed, 3), second = story(seed, 3);

        cr_expect_eq(first.trace, second.trace, "seed %lu", seed);
        cr_expect_eq(first.acks_ok, second.acks_ok);
    }
}

/* A full disk takes no messages, gives those it has, and serves again when space comes back; also
 * across the power of any machine. */
Test(cluster, a_full_disk_refuses_messages_and_gives_them, .timeout = 1000)
{
    for (uint64_t seed = 900; seed < 902; seed++) {
        struct sim_cluster *cluster = sim_cluster_create(seed, &small);
        struct clients *clients = cluster->clients;

        cluster->storage_config.volume_bytes = MIB(8); /* what is kept for consumers: two of them */
        for (int i = 0; i < SIM_ROLES; i++)
            sim_cluster_start(cluster, (enum sim_role)i);
        cr_assert(sim_cluster_wait_serving(cluster, 30000), "seed %lu", seed);
        clients->body_bytes_max = 30000;
        env_sim_disk_limit(cluster->machine[SIM_STORAGE], MIB(26));
        for (uint32_t i = 0; i < 300 && clients->sends_full == 0; i++)
            sim_cluster_run_ms(cluster, 100);
        cr_assert_gt(clients->sends_full, 0, "seed %lu: the disk was never full", seed);

        for (uint32_t round = 0; round < 3; round++) {
            uint64_t sends = clients->sends_ok, acks = clients->acks_ok,
                     received = clients->received;

            sim_cluster_run_ms(cluster, 400);
            cr_expect_gt(clients->received - received, 20, "seed %lu round %u", seed, round);
            cr_expect_gt(clients->acks_ok - acks, 20, "seed %lu round %u", seed, round);
            cr_expect_leq(clients->sends_ok - sends, 2 * CLIENTS, "seed %lu round %u: %lu", seed,
                round, clients->sends_ok - sends);
            if (round == 2)
                break;
            sim_cluster_stop(cluster, (enum sim_role)(SIM_STORAGE + round), true);
            sim_cluster_start(cluster, (enum sim_role)(SIM_STORAGE + round));
            cr_assert(sim_cluster_wait_serving(cluster, 30000));
            /* A call that was in flight at the power cut has to time out first. */
            acks = clients->acks_ok;
            for (uint32_t i = 0; i < 300 && clients->acks_ok == acks; i++)
                sim_cluster_run_ms(cluster, 10);
        }
        env_sim_disk_limit(cluster->machine[SIM_STORAGE], 0);
        uint64_t sends = clients->sends_ok;
        sim_cluster_run_ms(cluster, 3000);
        cr_expect_gt(clients->sends_ok - sends, 50, "seed %lu: it came back by itself", seed);
        sim_cluster_drain(cluster);
        sim_cluster_destroy(cluster);
    }
}

Test(cluster, an_owner_serves_soon_after_its_start)
{
    struct sim_cluster *cluster = open_cluster(77);

    sim_cluster_run_ms(cluster, 3000);
    cluster->serve_ns_max = 0;
    sim_cluster_stop(cluster, SIM_OWNER, false);
    sim_cluster_start(cluster, SIM_OWNER);
    cr_assert(sim_cluster_wait_serving(cluster, 5000));
    cr_expect_lt(
        cluster->serve_ns_max, 300000000u, "virtual: %lu us", cluster->serve_ns_max / 1000);
    sim_cluster_destroy(cluster);
}
