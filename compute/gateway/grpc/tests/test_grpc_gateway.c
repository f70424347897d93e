/* The gateway's end. Goal: a stop under load answers or refuses everything, lets nothing outlive
 * it, and is over within its time. Method: many calls of every kind in flight, seeds, stop at drawn
 * moments. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/prng.h"
#include "compute/tests/compute_fixture.h"

#define CALLS_MAX 60

static struct compute_fixture r;
static struct asked calls[CALLS_MAX];

static void start_some(struct prng *prng, unsigned i)
{
    V2(ReceiveMessageRequest) *poll = make_receive(&r, "orders", "g", 4);
    char name[32];

    snprintf(name, sizeof(name), "fresh%u", i % 3);
    poll->long_polling_timeout = make_duration(&r, 10000);
    switch (prng_below(prng, 5)) {
    case 0:
        ask_start(&r, &calls[i], "SendMessage",
            &make_send(&r, make_message(&r, "orders", "x"))->base, NULL, 3000);
        return;
    case 1:
        ask_start(&r, &calls[i], "ReceiveMessage", &poll->base, NULL, 13000);
        return;
    case 2: /* confirms, creates, waits for the view */
        poll->group = make_resource(&r, name);
        ask_start(&r, &calls[i], "ReceiveMessage", &poll->base, NULL, 13000);
        return;
    case 3:
        ask_start(&r, &calls[i], "SendMessage", &make_send(&r, make_message(&r, name, "x"))->base,
            NULL, 3000);
        return;
    default:
        ask_stream(&r, &calls[i], "Telemetry", NULL);
        return;
    }
}

Test(grpc_gateway, stop_under_load, .timeout = 600)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct prng prng;

        prng_init(&prng, seed);
        compute_fixture_config(&r);
        compute_fixture_open(&r, seed);
        fake_shard.answer_ms = prng_between(&prng, 1, 40);
        fake_shard.is_held = prng_chance(&prng, 300);
        fake_meta.is_silent = prng_chance(&prng, 300);
        if (prng_chance(&prng, 300))
            fake_shard_depose((struct shard_id){ 11 + prng_below(&prng, 4) });
        for (unsigned i = 0; i < CALLS_MAX; i++)
            start_some(&prng, i);
        compute_fixture_run_ms(&r, prng_below(&prng, 60));
        for (unsigned i = 0; i < CALLS_MAX; i += 7) {
            if (!calls[i].is_done)
                grpc_client_cancel(calls[i].call);
        }
        compute_fixture_run_ms(&r, prng_below(&prng, 10));
        uint64_t began_ms = compute_fixture_now_ms(&r);
        compute_node_stop(r.node);
        fixture_run(&r.fixture, &r.is_stopped);
        cr_assert_eq(r.stop_reason, STATUS_OK);
        cr_assert_lt(compute_fixture_now_ms(&r) - began_ms, 5500, "seed %llu: %llu ms",
            (unsigned long long)seed, (unsigned long long)(compute_fixture_now_ms(&r) - began_ms));
        compute_fixture_close(&r);
        for (unsigned i = 0; i < CALLS_MAX; i++)
            cr_assert(
                calls[i].is_done || i % 7 == 0, "seed %llu call %u", (unsigned long long)seed, i);
    }
}
