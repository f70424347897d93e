/* Goal: C16 holds for requests of any size on any nodes, and a quota that is exceeded is used in
 * full in every second. Method: random loads on share_model.h; TIDE_LOADS=N: N times as many. */
#include "cluster-tests/sim/share_model.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define PATTERN_MAX 12u

static const uint32_t node_counts[] = { 1, 2, MODEL_NODES_MAX };

static uint64_t seeds(uint64_t count)
{
    const char *times = getenv("TIDE_LOADS");

    return count * (times == NULL ? 1 : strtoull(times, NULL, 10));
}

static uint32_t draw(struct model *model, uint32_t low, uint32_t high)
{
    return (uint32_t)prng_between(&model->prng, low, high);
}

static struct model *any_model(uint64_t seed)
{
    static const uint32_t limits[] = { 20, 116, 1000, 25000 };

    return model_create(
        seed, QUOTA_INSTANCE_SEND, limits[seed % 4], 1 + seed / 4 % MODEL_NODES_MAX);
}

static void finish(struct model *model, uint64_t seed)
{
    cr_expect(model->why[0] == 0, "seed %lu, %u nodes: %s", seed, model->node_count, model->why);
    model_destroy(model);
}

/* ---- below the limit ------------------------------------------------------------------------- */

struct request {
    uint32_t units, at_ms, node;
};

/* The same in each second, at the same nodes or at others. */
static void repeat(struct model *model, const struct request *requests, uint32_t count,
    uint32_t seconds, bool moves)
{
    for (uint32_t ms = 0; ms < seconds * 1000; ms++, model_step(model)) {
        for (uint32_t i = 0; i < count; i++) {
            if (requests[i].at_ms == ms % 1000)
                model_send(model, (requests[i].node + (moves ? ms / 1000 : 0)) % model->node_count,
                    requests[i].units);
        }
    }
}

Test(share_model, one_large_request_a_second_does_not_fall_behind)
{
    for (uint64_t seed = 0; seed < 12; seed++) {
        struct model *model = model_create(seed, QUOTA_INSTANCE_SEND, 1000, node_counts[seed % 3]);

        repeat(model, &(struct request){ .units = seed < 6 ? 600 : 800 }, 1, 60, seed % 2);
        cr_expect(model->refused_count == 0 && model->longest_wait_ms <= 100,
            "seed %lu: %u refused, one waited %u ms", seed, model->refused_count,
            model->longest_wait_ms);
        finish(model, seed);
    }
}

Test(share_model, four_fifths_in_any_requests_do_not_fall_behind)
{
    for (uint64_t seed = 0; seed < seeds(250); seed++) {
        struct model *model = any_model(seed);
        struct request requests[PATTERN_MAX];
        uint32_t count = draw(model, 1, draw(model, 1, PATTERN_MAX)), left = model->limit * 4 / 5;
        bool is_even = draw(model, 0, 1), is_burst = draw(model, 0, 1);

        for (uint32_t i = 0; i < count; i++) {
            uint32_t after = count - 1 - i;

            requests[i] = (struct request){ is_even || after == 0 ? left / (after + 1)
                                                                  : draw(model, 1, left - after),
                is_burst ? 0 : draw(model, 0, 999), draw(model, 0, MODEL_NODES_MAX) };
            left -= requests[i].units;
        }
        repeat(model, requests, count, 30, draw(model, 0, 1));
        cr_expect(model->refused_count == 0 && model->longest_wait_ms <= 250,
            "seed %lu: %u refused, one waited %u ms", seed, model->refused_count,
            model->longest_wait_ms);
        finish(model, seed);
    }
}

/* ---- around it ------------------------------------------------------------------------------- */

Test(share_model, loads_that_come_and_go_keep_c16)
{
    for (uint64_t seed = 0; seed < seeds(1000); seed++) {
        struct model *model = any_model(seed);
        uint32_t largest = u32_max(model->limit * draw(model, 5, 120) / 100, 2);

        for (uint32_t phase = 0; phase < 6; phase++) {
            uint32_t percent = draw(model, 10, draw(model, 0, 1) ? 80 : 250);
            uint32_t small = draw(model, 1, u32_max(largest / 4, 1)) + model->limit / 200;
            uint32_t mean = (3 * (1 + small) + 1 + largest) / 8 + 1;

            for (uint32_t ms = draw(model, 100, 2000); ms > 0; ms--, model_step(model)) {
                if (prng_below(&model->prng, mean * UINT64_C(100000)) < model->limit * percent)
                    model_send(model, draw(model, 0, model->node_count - 1),
                        draw(model, 1, draw(model, 0, 3) == 0 ? largest : small));
            }
        }
        finish(model, seed);
    }
}

/* ---- above it -------------------------------------------------------------------------------- */

/* Of all seconds from that time on, wherever they begin: those with less than 98 %. */
static uint32_t short_count(const struct model *model, uint32_t from_ms)
{
    uint32_t count = 0;

    for (uint32_t end_ms = from_ms + 1000; end_ms < model->now_ms; end_ms++)
        count += model_admitted(model, end_ms) * 100 < model->limit * 98;
    return count;
}

/* Sends that were admitted together make space together, up to 4 ms more than a second later: a
 * second that begins just then lacks them. Three beginnings in 1,000 may be such, however
 * long it lasts. */
Test(share_model, half_as_much_again_is_admitted_within_two_percent)
{
    static const uint32_t sizes[] = { 15, 30, 75 }; /* down to 25 a second for each node */

    for (uint64_t seed = 0; seed < seeds(18); seed++) {
        struct model *model = model_create(seed, QUOTA_INSTANCE_SEND, 15000, node_counts[seed % 3]);
        uint32_t units = sizes[seed / 3 % 3], from_ms = model->now_ms + 1000, turn = 0;

        for (uint32_t ms = 0; ms < 60000; ms++, model_step(model)) {
            while (turn * units * 2 <= ms * 45)
                model_send(model, turn++ % model->node_count, units);
        }
        cr_expect_leq(short_count(model, from_ms), 174, "seed %lu: %u seconds are short", seed,
            short_count(model, from_ms));
        finish(model, seed);
    }
}

/* A consumer at each node takes up to 16 messages, and is back when it has worked on them. */
Test(share_model, a_backlog_is_received_within_two_percent)
{
    for (uint64_t seed = 0; seed < seeds(24); seed++) {
        struct model *model =
            model_create(seed, QUOTA_INSTANCE_RECEIVE, 15000, node_counts[seed % 3]);
        uint32_t units = seed / 3 % 2 ? 15 : 30, from_ms = model->now_ms + 1100;
        uint32_t work_ms = draw(model, 1, 5), back_ms[MODEL_NODES_MAX] = { 0 };

        for (uint32_t ms = 0; ms < 20000; ms++, model_step(model)) {
            for (uint32_t node = 0; node < model->node_count; node++) {
                uint32_t count = 0, rest_ms = 0;

                if (ms < back_ms[node])
                    continue;
                while (count < 16 && model_receive(model, node, units, &rest_ms))
                    count++;
                back_ms[node] = ms + (count > 0 ? work_ms : rest_ms);
            }
        }
        cr_expect_eq(short_count(model, from_ms), 0, "seed %lu: %u seconds are short", seed,
            short_count(model, from_ms));
        finish(model, seed);
    }
}
