/* Goal: a storage node that deceives its owner is not believed: nothing acknowledged is lost, and
 * while it lies the shard serves from the others or says why it does not open. Method: three
 * replicas in memory of which one lies in one way, under load, across a crash of the owner; then it
 * is honest again, and everything that was acknowledged must come. And two owners that both believe
 * it: from the first answer of the later one on, the earlier answers nothing. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/tests/event_spy.h"
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/fake_peers.h"
#include "compute/shard/tests/sim_clients.h"

#define SECOND_NS 1000000000ull

struct liar_scene {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct fake *fake;
    struct clients *clients;
    struct shard *shard;
    uint64_t incarnation;
    uint8_t number; /* tells owners apart */
    bool is_serving, is_over;
    enum status reason;
    unsigned sent_count;
};

static uint64_t wall(void *context)
{
    return env_wall_ms(((struct liar_scene *)context)->env);
}

static void on_serving(struct shard *shard, void *context)
{
    struct liar_scene *scene = (struct liar_scene *)context;

    scene->is_serving = true;
    if (scene->clients != NULL)
        clients_start(scene->clients, scene->env, shard);
}

static void on_deposed(struct shard *shard, enum status reason, void *context)
{
    struct liar_scene *scene = (struct liar_scene *)context;

    (void)shard;
    scene->is_over = true;
    scene->reason = reason;
}

static void start(struct liar_scene *scene)
{
    scene->env = env_sim_node_start(scene->node);
    scene->is_serving = scene->is_over = false;
    struct shard_options options = { .env = scene->env,
        .id = { 1 },
        .owner = { { { 1, scene->number } }, ++scene->incarnation },
        .replica_count = 3,
        .ack_quorum = 2,
        .meta = fake_meta(scene->fake, scene->env),
        .link = storage_link_create(scene->env, fake_storage(scene->fake, scene->env)),
        .time = wall,
        .time_context = scene,
        .limits = { .segment_bytes_max = 400u << 10,
            .checkpoint_bytes = 100u << 10,
            .cache_bytes_max = 100u << 10 }, /* most receives read storage */
        .on_serving = on_serving,
        .on_deposed = on_deposed,
        .context = scene };

    scene->shard = shard_create(&options);
}

static void crash(struct liar_scene *scene)
{
    env_sim_node_crash(scene->node);
    clients_stop(scene->clients);
}

static void run_ms(struct liar_scene *scene, uint64_t ms)
{
    env_sim_run_until(scene->world, env_sim_now_ns(scene->world) + ms * 1000000u);
}

static void drain(struct liar_scene *scene)
{
    for (uint32_t i = 0; i < 200 && !clients_are_drained(scene->clients); i++) {
        if (scene->is_over) {
            crash(scene);
            start(scene);
        }
        run_ms(scene, 500);
    }
    clients_check_all_acked(scene->clients);
}

static const struct {
    enum fake_lie lie;
    const char *name;
    bool opens;   /* an owner serves although one replica tells this to its fence */
    bool is_loud; /* an event of level error says so */
} lies[] = {
    { FAKE_UNWRITTEN, "OK without having written", true, false },
    { FAKE_SHORT, "OK for a part", true, true },
    { FAKE_BEYOND, "more than was sent", true, true },
    { FAKE_OTHER, "another segment", true, true },
    { FAKE_EARLIER, "an earlier fence", true, false },
    { FAKE_WRONG_CHAIN, "wrong chain", false, true },
    { FAKE_LONGER, "wrong length", true, true },
    { FAKE_WRONG_BLOCKS, "wrong blocks", true, false },
};

static_assert(ARRAY_COUNT(lies) == FAKE_LIES - 1, "each lie is told");

static void story(size_t number, uint64_t seed)
{
    struct liar_scene scene = { .is_over = false };
    struct env_sim_options options;
    uint8_t liar = (uint8_t)(seed % 3);
    const char *name = lies[number].name;

    if (lies[number].lie == FAKE_WRONG_BLOCKS)
        liar = 0; /* who is asked first */
    env_sim_options_default(&options, seed);
    options.log_level = LOG_ERROR;
    scene.world = env_sim_create(&options);
    scene.node = env_sim_node_add(scene.world, "compute-1");
    scene.fake = fake_create(seed, 3);
    scene.clients = clients_create(scene.world, seed);
    start(&scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_serving, 30 * SECOND_NS));
    run_ms(&scene, 300);
    scene.fake->lies[liar] = lies[number].lie;
    run_ms(&scene, 900);
    for (uint32_t i = 0; i < 20 && scene.clients->acks_ok <= 20; i++)
        run_ms(&scene, 500); /* a seed whose clients mostly wait for messages */
    cr_expect(!scene.is_over, "%s: the others are a quorum", name);
    scene.clients->only_drain = true; /* what is sent reaches the honest ones: no copy is needed */
    run_ms(&scene, 1000);
    crash(&scene);
    start(&scene);
    run_ms(&scene, 1500);
    cr_expect_eq(scene.is_serving, lies[number].opens, "%s, seed %lu: %s", name, seed,
        status_name(scene.reason));
    cr_expect_gt(scene.fake->lie_count, 0, "%s", name);
    if (lies[number].is_loud)
        cr_expect_gt(env_sim_log_errors(scene.world), 0, "%s: nobody said so", name);
    else
        cr_expect_eq(env_sim_log_errors(scene.world), 0, "%s", name);
    scene.fake->lies[liar] = FAKE_HONEST;
    drain(&scene);
    cr_expect_gt(scene.clients->acks_ok, 20, "%s", name);
    crash(&scene);
    clients_destroy(scene.clients);
    fake_destroy(scene.fake);
    env_sim_destroy(scene.world);
}

Test(liars, are_not_believed, .timeout = 1000)
{
    for (size_t number = 0; number < ARRAY_COUNT(lies); number++) {
        for (uint64_t seed = 1; seed <= 2; seed++)
            story(number, 100 * number + seed);
    }
    EXPECT_EVENT("append_answer.invalid");
    EXPECT_EVENT("log_replica.lost");
    EXPECT_EVENT("log_fence.waits");
}

/* ---- two owners -------------------------------------------------------------------------- */

struct one_send {
    char id[32];
    struct shard_send op;
    struct record_message message;
    bool is_done;
};

static void on_sent(struct shard_op *head)
{
    CONTAINER_OF(head, struct one_send, op.head)->is_done = true;
}

/* A message of its own each time: the same one again would be answered from memory. */
static void send_begin(struct liar_scene *scene, struct one_send *one)
{
    *one = (struct one_send){ .message = { .body = BYTES_LITERAL("body") } };
    (void)snprintf(one->id, sizeof(one->id), "%u-%u", scene->number, ++scene->sent_count);
    one->message.message_id = bytes_from_text(one->id);
    one->op.topic.value = CLIENT_TOPIC;
    one->op.messages = &one->message;
    one->op.message_count = 1;
    one->op.head.done = on_sent;
    shard_send_submit(scene->shard, &one->op);
}

static enum status send_wait(struct liar_scene *scene, struct one_send *one)
{
    cr_assert(env_sim_run_while_not(scene->world, &one->is_done, 20 * SECOND_NS));
    return one->op.head.status;
}

Test(owners, two_that_believe_it_and_one_that_is)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct liar_scene first = { .number = 1 }, second = { .number = 2 };
        struct one_send sends[16];
        struct env_sim_options options;
        uint64_t ok_count = 0;

        env_sim_options_default(&options, seed);
        options.log_level = LOG_ERROR;
        first.world = second.world = env_sim_create(&options);
        first.node = env_sim_node_add(first.world, "compute-1");
        second.node = env_sim_node_add(first.world, "compute-2");
        first.fake = second.fake = fake_create(seed, 3);
        start(&first);
        cr_assert(env_sim_run_while_not(first.world, &first.is_serving, 30 * SECOND_NS));
        for (unsigned i = 0; i < 10; i++) {
            send_begin(&first, &sends[i]);
            cr_assert_eq(send_wait(&first, &sends[i]), STATUS_OK);
            ok_count++;
        }
        start(&second); /* nobody tells the first */
        cr_assert(env_sim_run_while_not(first.world, &second.is_serving, 30 * SECOND_NS));
        send_begin(&second, &sends[0]);
        cr_assert_eq(send_wait(&second, &sends[0]), STATUS_OK);
        ok_count++;
        for (unsigned i = 1; i < 9; i++)
            send_begin(&first, &sends[i]);
        for (unsigned i = 1; i < 9; i++)
            cr_expect_neq(send_wait(&first, &sends[i]), STATUS_OK, "seed %lu", seed);
        cr_expect(first.is_over);
        cr_expect_eq(first.reason, STATUS_DEPOSED, "%s", status_name(first.reason));
        send_begin(&second, &sends[0]);
        cr_expect_eq(send_wait(&second, &sends[0]), STATUS_OK, "it is not disturbed");
        cr_expect(!second.is_over);
        cr_expect_eq(second.shard->core.state.message_count, ok_count + 1, "each once");
        env_sim_node_crash(first.node);
        env_sim_node_crash(second.node);
        fake_destroy(first.fake);
        env_sim_destroy(first.world);
    }
    EXPECT_EVENT("shard.over");
}
