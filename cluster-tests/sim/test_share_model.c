/* Goal: C16 holds for requests of any size on any nodes, and a quota that is exceeded is used in
 * full in every second. No request starves, and the time in a refusal is true. Method: random loads
 * on share_model.h; TIDE_LOADS=N: N times as many. */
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

/* A client that pauses for a moment sends a burst afterwards, and the window would repeat that
 * burst every second. Each request is 2 % of a node's share. */
Test(share_model, bursts_of_large_requests_are_dissolved)
{
    uint64_t count = 0, judged_count = 0;

    for (uint64_t seed = 0; seed < seeds(40); seed++) {
        struct model *model = model_create(seed, QUOTA_INSTANCE_SEND, 500, 2);
        uint32_t from_ms = model->now_ms + 2000, turn = 0, paused_until_ms = 0;

        for (uint32_t ms = 0; ms < 21000; ms++, model_step(model)) {
            if (ms >= paused_until_ms && draw(model, 1, 200) == 1)
                paused_until_ms = ms + draw(model, 3, 25);
            while (ms >= paused_until_ms && turn * 1000 <= ms * 150)
                model_send(model, turn++ % 2, 5);
        }
        count += short_count(model, from_ms);
        judged_count += model->now_ms - from_ms - 1000;
        finish(model, seed);
    }
    cr_expect_leq(count * 600, judged_count, "%lu of %lu seconds are short", count, judged_count);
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

/* ---- nothing starves ------------------------------------------------------------------------- */

enum role { CROWD, RIVAL, SUBJECT };
enum manner { OBEDIENT, IMPATIENT, FORGETFUL };

/* A crowd of small requests, perhaps a rival that repeats large ones without a pause, and a subject
 * that has requests of one size. */
struct scene {
    struct model *model;
    uint32_t crowd_percent, crowd_units, crowd_nodes, crowd_sent;
    uint32_t rival_units, rival_node, rival_at_ms; /* 0 units: there is no rival */
    uint32_t units, node, at_ms;
    enum manner manner;
    bool roams, is_command; /* each try goes to the next node; comes from a new process */
    uint32_t begun_ms;
};

static struct scene scene_of(uint64_t seed, enum quota_kind kind)
{
    static const uint32_t limits[] = { 5, 50, 1000, 25000 }, crowds[] = { 0, 10, 70, 300 };
    static const uint32_t percents[] = { 1, 10, 50, 100, 300 };
    uint32_t limit = limits[seed % 4];
    struct model *model = model_create(seed, kind, limit, node_counts[seed / 4 % 3]);
    struct scene scene = { .model = model, .crowd_units = limit / 200 + 1 };

    scene.crowd_percent = crowds[draw(model, 0, 3)];
    scene.crowd_nodes = draw(model, 0, 1) ? model->node_count : 1;
    scene.units = u32_max(limit * draw(model, 1, percents[draw(model, 0, 4)]) / 100, 1);
    scene.node = draw(model, 0, model->node_count - 1);
    scene.rival_node = draw(model, 0, model->node_count - 1);
    scene.is_command = draw(model, 0, 1);
    scene.begun_ms = model->now_ms;
    scene.at_ms = model->now_ms + draw(model, 1000, 2000);
    return scene;
}

static void others_step(struct scene *scene)
{
    struct model *model = scene->model;
    uint64_t due =
        (uint64_t)(model->now_ms - scene->begun_ms) * model->limit * scene->crowd_percent;
    bool is_receive = quota_is_of_receives(model->key);
    uint32_t rest_ms = 5;

    model->client = CROWD;
    for (; scene->crowd_sent * UINT64_C(100000) < due; scene->crowd_sent += scene->crowd_units) {
        uint32_t node = draw(model, 0, scene->crowd_nodes - 1);

        if (is_receive)
            (void)model_receive(model, node, scene->crowd_units, &rest_ms);
        else
            model_send(model, node, scene->crowd_units);
    }
    model->client = RIVAL;
    if (scene->rival_units == 0 || model->now_ms < scene->rival_at_ms ||
        model->clients[RIVAL].open_count > 0)
        return;
    rest_ms = 5;
    if (is_receive)
        (void)model_receive(model, scene->rival_node, scene->rival_units, &rest_ms);
    else
        model_send(model, scene->rival_node, scene->rival_units);
    scene->rival_at_ms = model->now_ms + rest_ms;
}

static void subject_step(struct scene *scene)
{
    struct model *model = scene->model;
    struct model_client *subject = &model->clients[SUBJECT];
    uint32_t rest_ms = scene->manner == FORGETFUL ? 3100 : 20;

    if (subject->open_count > 0 || model->now_ms < scene->at_ms ||
        (scene->manner == OBEDIENT && model->now_ms < subject->retry_at_ms))
        return;
    model->client = SUBJECT;
    /* Its loan is kept at one node. With random nodes, the time until it is there has no bound. */
    if (scene->roams)
        scene->node = (scene->node + 1) % model->node_count;
    if (quota_is_of_receives(model->key)) {
        (void)model_receive(model, scene->node, scene->units, &rest_ms);
    } else {
        subject->id += scene->is_command ? MODEL_CLIENTS_MAX : 0;
        model_send(model, scene->node, scene->units);
    }
    scene->at_ms = model->now_ms + rest_ms;
}

/* Until the subject's next request is admitted. Returns how often it was refused. */
static uint32_t get_through(struct scene *scene, uint64_t seed, uint32_t limit_ms)
{
    struct model *model = scene->model;
    const struct model_client before = model->clients[SUBJECT];
    uint32_t until_ms = (uint32_t)u64_min(model->now_ms + limit_ms, MODEL_MS_MAX - 1);

    while (model->clients[SUBJECT].admitted_count == before.admitted_count &&
           model->now_ms < until_ms) {
        others_step(scene);
        subject_step(scene);
        model_step(model);
    }
    cr_expect_gt(model->clients[SUBJECT].admitted_count, before.admitted_count,
        "seed %lu: %u of %u units starve beside %u %% and a rival of %u, manner %d", seed,
        scene->units, model->limit, scene->crowd_percent, scene->rival_units, scene->manner);
    return model->clients[SUBJECT].refused_count - before.refused_count;
}

/* The longest that a loan of so many units takes: it gets a fifth of the limit at least. */
static uint32_t repaying_ms(const struct model *model, uint32_t units)
{
    return 2000 + units * 5500 / model->limit;
}

/* All that was admitted is paid for, but for the last second and one loan. */
static void finish_scene(const struct scene *scene, uint64_t seed)
{
    struct model *model = scene->model;
    uint64_t earned = (uint64_t)(model->now_ms - scene->begun_ms + 1000) * model->limit / 1000;

    cr_expect_leq(model->admitted[model->now_ms],
        earned + earned / 50 + u32_max(scene->units, scene->rival_units), "seed %lu", seed);
    finish(model, seed);
}

Test(share_model, a_send_that_comes_back_when_it_is_told_to_is_admitted)
{
    for (uint64_t seed = 0; seed < seeds(120); seed++) {
        struct scene scene = scene_of(seed, QUOTA_INSTANCE_SEND);

        for (uint32_t i = 0; i < 3; i++) {
            uint32_t refused =
                get_through(&scene, seed, 3000 + repaying_ms(scene.model, scene.units));

            cr_expect_leq(refused, 1, "seed %lu: %u of %u units beside %u %%: refused %u times",
                seed, scene.units, scene.model->limit, scene.crowd_percent, refused);
        }
        finish_scene(&scene, seed);
    }
}

Test(share_model, no_send_starves_whatever_it_and_the_others_do)
{
    for (uint64_t seed = 0; seed < seeds(120); seed++) {
        struct scene scene = scene_of(seed, QUOTA_INSTANCE_SEND);
        struct model *model = scene.model;

        scene.manner = (enum manner)draw(model, OBEDIENT, FORGETFUL);
        if (scene.manner != FORGETFUL) /* a loan is not kept for a client that is late */
            scene.rival_units = model->limit * draw(model, 30, 200) / 100;
        scene.roams = scene.manner == IMPATIENT && draw(model, 0, 1);
        for (uint32_t i = 0; i < 2; i++)
            (void)get_through(&scene, seed,
                6000 + repaying_ms(model, scene.units) + repaying_ms(model, scene.rival_units));
        finish_scene(&scene, seed);
    }
}

Test(share_model, no_message_waits_without_end_for_a_receive_quota)
{
    for (uint64_t seed = 0; seed < seeds(120); seed++) {
        struct scene scene = scene_of(seed, QUOTA_INSTANCE_RECEIVE);
        struct model *model = scene.model;

        if (draw(model, 0, 1))
            scene.rival_units = model->limit * draw(model, 30, 200) / 100;
        for (uint32_t i = 0; i < 2; i++)
            (void)get_through(&scene, seed,
                6000 + repaying_ms(model, scene.units) + repaying_ms(model, scene.rival_units));
        finish_scene(&scene, seed);
    }
}

Test(share_model, large_sends_get_what_small_ones_leave_and_refuse_none_of_them)
{
    for (uint64_t seed = 0; seed < 12; seed++) {
        struct scene scene = scene_of(seed, QUOTA_INSTANCE_SEND);
        struct model *model = scene.model;

        scene.crowd_percent = 40;
        scene.rival_units = 2 * model->limit;
        for (uint32_t ms = 0; ms < 30000; ms++, model_step(model))
            others_step(&scene);
        cr_expect_eq(model->clients[CROWD].refused_count, 0, "seed %lu", seed);
        cr_expect_geq(model->admitted[model->now_ms], 28 * model->limit, "seed %lu", seed);
        finish_scene(&scene, seed);
    }
}

/* ---- several clients with large sends -------------------------------------------------------- */

#define SENDERS_MAX (MODEL_CLIENTS_MAX - 1)

/* Sends one large message after another. */
struct sender {
    uint32_t units, node;
    uint32_t late_ms;  /* it is back up to so long after the time that it was told */
    uint32_t pause_ms; /* if not 0, it ignores that time and pauses so long between its tries */
    bool is_command, roams; /* each try comes from a new process; goes to any node */

    uint32_t at_ms;
    struct model_client seen;
    uint32_t refused, refused_max; /* for one message */
};

static void sender_step(struct model *model, struct sender *sender, uint32_t index)
{
    struct model_client *client = &model->clients[index];

    if (client->admitted_count > sender->seen.admitted_count) {
        sender->refused = 0;
        sender->at_ms = model->now_ms + draw(model, 0, 100);
    } else if (client->refused_count > sender->seen.refused_count) {
        sender->refused_max = u32_max(sender->refused_max, ++sender->refused);
        sender->at_ms = sender->pause_ms != 0
                            ? model->now_ms + sender->pause_ms
                            : client->retry_at_ms + draw(model, 0, sender->late_ms);
    }
    sender->seen = *client;
    if (client->open_count > 0 || model->now_ms < sender->at_ms)
        return;
    model->client = index;
    client->id += sender->is_command ? MODEL_CLIENTS_MAX : 0;
    if (sender->roams)
        sender->node = draw(model, 0, model->node_count - 1);
    model_send(model, sender->node, sender->units);
}

/* The senders share one topic with small sends, which use a tenth of the limit. */
static struct scene scene_of_senders(uint64_t seed, uint32_t node_count)
{
    uint32_t limit = seed % 2 ? 50 : 1000;
    struct model *model = model_create(seed, QUOTA_TOPIC_SEND, limit, node_count);

    model->has_one_topic = true;
    return (struct scene){ .model = model,
        .crowd_percent = 10,
        .crowd_units = limit / 200 + 1,
        .crowd_nodes = node_count,
        .units = 2 * limit,
        .begun_ms = model->now_ms };
}

static void run_senders(struct scene *scene, struct sender *senders, uint32_t count, uint32_t ms)
{
    for (; ms > 0; ms--, model_step(scene->model)) {
        others_step(scene);
        for (uint32_t i = 0; i < count; i++)
            sender_step(scene->model, &senders[i], 1 + i);
    }
}

static uint32_t large_units(struct model *model)
{
    return model->limit * draw(model, 105, 200) / 100;
}

Test(share_model, each_of_several_large_sends_is_told_a_time_of_its_own)
{
    for (uint64_t seed = 0; seed < seeds(60); seed++) {
        struct scene scene = scene_of_senders(seed, 1);
        struct model *model = scene.model;
        struct sender senders[SENDERS_MAX];
        uint32_t count = draw(model, 2, SENDERS_MAX), units = large_units(model);
        uint32_t spread_ms = draw(model, 0, 1) * 100, late_ms = draw(model, 0, 450);
        bool are_equal = draw(model, 0, 1), are_commands = draw(model, 0, 1);

        for (uint32_t i = 0; i < count; i++)
            senders[i] = (struct sender){ .units = are_equal ? units : large_units(model),
                .late_ms = late_ms,
                .is_command = are_commands,
                .at_ms = model->now_ms + 1000 + draw(model, 0, spread_ms) };
        run_senders(&scene, senders, count, 45000);
        for (uint32_t i = 0; i < count; i++)
            cr_expect(senders[i].refused_max == 1 && senders[i].seen.admitted_count >= 2,
                "seed %lu, sender %u of %u: refused %u times for one message, %u admitted", seed, i,
                count, senders[i].refused_max, senders[i].seen.admitted_count);
        finish_scene(&scene, seed);
    }
}

/* A node knows only the sum of the other nodes' promises, so two may promise the same time. */
Test(share_model, large_sends_of_different_sizes_at_several_nodes_take_turns)
{
    for (uint64_t seed = 0; seed < seeds(30); seed++) {
        struct scene scene = scene_of_senders(seed, 3);
        struct model *model = scene.model;
        struct sender senders[4];
        uint32_t units = large_units(model);

        for (uint32_t i = 0; i < ARRAY_COUNT(senders); i++)
            senders[i] = (struct sender){ .units = units - i,
                .node = draw(model, 0, 2),
                .late_ms = 100,
                .at_ms = model->now_ms + 1000 + i * 350 };
        run_senders(&scene, senders, ARRAY_COUNT(senders), 45000);
        for (uint32_t i = 0; i < ARRAY_COUNT(senders); i++)
            cr_expect(senders[i].refused_max <= 2 && senders[i].seen.admitted_count >= 3,
                "seed %lu, sender %u: refused %u times for one message, %u admitted", seed, i,
                senders[i].refused_max, senders[i].seen.admitted_count);
        finish_scene(&scene, seed);
    }
}

Test(share_model, large_sends_that_retry_at_any_node_get_through)
{
    for (uint64_t seed = 0; seed < seeds(16); seed++) {
        struct scene scene = scene_of_senders(seed, 3);
        struct sender senders[2] = { { .units = large_units(scene.model),
            .late_ms = 100,
            .pause_ms = seed / 2 % 2 ? 1100 : 0,
            .is_command = seed / 4 % 2,
            .roams = true } };

        senders[1] = senders[0];
        run_senders(&scene, senders, ARRAY_COUNT(senders), 60000);
        for (uint32_t i = 0; i < ARRAY_COUNT(senders); i++)
            cr_expect_geq(senders[i].seen.admitted_count, 3, "seed %lu, sender %u", seed, i);
        finish_scene(&scene, seed);
    }
}

Test(share_model, a_client_that_ignores_the_time_neither_starves_nor_starves_others)
{
    static const uint32_t pauses_ms[] = { 5, 100, 400, 1100 };

    for (uint64_t seed = 0; seed < seeds(48); seed++) {
        struct scene scene = scene_of_senders(seed, 1);
        struct model *model = scene.model;
        uint32_t units = large_units(model), at_ms = model->now_ms + 1000;
        struct sender senders[] = {
            { .units = units - 1,
                .pause_ms = pauses_ms[seed / 2 % 4],
                .is_command = seed / 8 % 2,
                .at_ms = at_ms },
            { .units = units, .late_ms = 100, .is_command = true, .at_ms = at_ms },
            { .units = units, .late_ms = 100, .is_command = true, .at_ms = at_ms },
        };

        run_senders(&scene, senders, ARRAY_COUNT(senders), 60000);
        for (uint32_t i = 0; i < ARRAY_COUNT(senders); i++)
            cr_expect_geq(senders[i].seen.admitted_count, 2, "seed %lu, sender %u", seed, i);
        /* A command that pauses for longer than a loan is kept may look like a late client. */
        if (!senders[0].is_command || senders[0].pause_ms < 500)
            cr_expect_eq(
                u32_max(senders[1].refused_max, senders[2].refused_max), 1, "seed %lu", seed);
        finish_scene(&scene, seed);
    }
}
