/* One shard on the simulated backend with peers in memory, for the tests of its machinery: each
 * includes it once. */
#pragma once

#include <criterion/criterion.h>

#include "compute/shard/shard_pace.h"
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/fake_peers.h"
#include "compute/shard/tests/sim_clients.h"

#define SECOND_NS 1000000000ull

struct scene {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct fake *fake;
    struct clients *clients;
    struct prng prng;
    struct shard *shard;
    struct standby *standby; /* for the next shard */
    struct storage_link *link;
    struct shard_pace pace;
    struct shard_limits limits;
    uint64_t incarnation;
    uint8_t ack_quorum;
    uint64_t retention_ms, lite_ttl_ms;
    uint64_t topic_retention_ms;   /* of topic 7 */
    uint64_t drift_ms, lost_count; /* see shard_options */
    uint32_t format;               /* the cluster's; 0: the first */
    uint64_t lives;                /* of the storage nodes, together; 0: nobody knows */
    bool has_spare;
    uint32_t left;      /* bits of those that a spare came for, the first time */
    uint32_t misplaced; /* bits of those that a further zone has a spare for */
    uint32_t alike_count;
    bool is_serving, is_over, is_closed;
    enum status reason;
    uint64_t serving_ns_max;
    uint64_t started_ns;
};

static inline uint64_t wall(void *context)
{
    return env_wall_ms(((struct scene *)context)->env);
}

static inline void on_serving(struct shard *shard, void *context)
{
    struct scene *scene = (struct scene *)context;

    cr_assert_eq(shard, scene->shard);
    scene->is_serving = true;
    scene->serving_ns_max =
        u64_max(scene->serving_ns_max, env_sim_now_ns(scene->world) - scene->started_ns);
    if (scene->clients != NULL)
        clients_start(scene->clients, scene->env, shard);
}

static inline void on_deposed(struct shard *shard, enum status reason, void *context)
{
    struct scene *scene = (struct scene *)context;

    (void)shard;
    scene->is_over = true;
    scene->reason = reason;
}

/* The spare is named like the one that it replaces. */
static inline bool replace(
    const struct meta_segment *segment, uint32_t leave, struct uuid *out, void *context)
{
    struct scene *scene = (struct scene *)context;

    cr_assert_eq(segment->replica_count, scene->fake->replica_count);
    cr_assert_neq(leave, 0);
    memcpy(out, segment->replicas, sizeof(segment->replicas));
    if (scene->has_spare && scene->left == 0)
        scene->left = leave;
    return scene->has_spare;
}

static inline uint32_t misplaced(const struct meta_segment *segment, void *context)
{
    (void)segment;
    return ((struct scene *)context)->misplaced;
}

static inline uint64_t lives(const struct meta_segment *segment, void *context)
{
    cr_assert_eq(segment->replica_count, 3);
    return ((struct scene *)context)->lives;
}

static inline uint64_t lite_ttl_ms(UNUSED struct topic_id topic, void *context)
{
    return ((struct scene *)context)->lite_ttl_ms;
}

static inline uint64_t topic_retention_ms(struct topic_id topic, void *context)
{
    return topic.value == 7 ? ((struct scene *)context)->topic_retention_ms : 0;
}

static inline void on_closed(void *context)
{
    struct scene *scene = (struct scene *)context;

    scene->is_closed = true;
    scene->shard = NULL;
}

static inline void start_shard(struct scene *scene)
{
    struct shard_options options = { .env = scene->env,
        .id = { 1 },
        .owner = { { { 1, 2, 3 } }, scene->incarnation },
        .replica_count = scene->fake->replica_count,
        .ack_quorum = scene->ack_quorum,
        .retention_ms = scene->retention_ms,
        .meta = fake_meta(scene->fake, scene->env),
        .link = scene->link,
        .pace = &scene->pace,
        .time = wall,
        .time_context = scene,
        .drift_ms = &scene->drift_ms,
        .lost_count = &scene->lost_count,
        .format = scene->format == 0 ? NULL : &scene->format,
        .limits = scene->limits,
        .on_serving = on_serving,
        .on_deposed = on_deposed,
        .replace = replace,
        .misplaced = misplaced,
        .lives = scene->lives == 0 ? NULL : lives,
        .lite_ttl_ms = lite_ttl_ms,
        .topic_retention_ms = topic_retention_ms,
        .context = scene,
        .standby = scene->standby,
        .alike_count = scene->alike_count };

    scene->is_serving = false;
    scene->is_over = false;
    scene->is_closed = false;
    scene->started_ns = env_sim_now_ns(scene->world);
    scene->link->format = options.format;
    scene->shard = shard_create(&options);
}

static inline void start_node(struct scene *scene)
{
    scene->env = env_sim_node_start(scene->node);
    scene->incarnation++;
    scene->pace = (struct shard_pace){ .rate = 16000 };
    scene->link = storage_link_create(scene->env, fake_storage(scene->fake, scene->env));
    start_shard(scene);
}

static inline void crash_node(struct scene *scene)
{
    env_sim_node_crash(scene->node);
    scene->shard = NULL;
    scene->env = NULL;
    if (scene->clients != NULL)
        clients_stop(scene->clients);
}

static inline void scene_open(struct scene *scene, uint64_t seed, uint8_t replica_count)
{
    struct env_sim_options options;

    *scene = (struct scene){ .ack_quorum = replica_count == 1 ? 1 : 2 };
    env_sim_options_default(&options, seed);
    options.log_level = LOG_ERROR;
    scene->world = env_sim_create(&options);
    scene->node = env_sim_node_add(scene->world, "compute-1");
    scene->fake = fake_create(seed, replica_count);
    prng_init(&scene->prng, seed ^ 0x5CE7E);
}

static inline void scene_close(struct scene *scene)
{
    if (scene->env != NULL)
        crash_node(scene);
    if (scene->clients != NULL)
        clients_destroy(scene->clients);
    fake_destroy(scene->fake);
    env_sim_destroy(scene->world);
}

static inline void run_ms(struct scene *scene, uint64_t ms)
{
    env_sim_run_until(scene->world, env_sim_now_ns(scene->world) + ms * 1000000u);
}

static inline void until_serving(struct scene *scene)
{
    cr_assert(env_sim_run_while_not(scene->world, &scene->is_serving, 30 * SECOND_NS));
}

struct one_send {
    struct shard_send op;
    struct record_message message;
    bool is_done;
};

static inline void on_one(struct shard_op *head)
{
    CONTAINER_OF(head, struct one_send, op.head)->is_done = true;
}

static inline void send_one(struct scene *scene, struct one_send *one)
{
    *one = (struct one_send){ .message = { .message_id = BYTES_LITERAL("1"),
                                  .body = BYTES_LITERAL("body") } };
    one->op = (struct shard_send){
        .topic = { 7 }, .messages = &one->message, .message_count = 1, .head.done = on_one
    };
    shard_send_submit(scene->shard, &one->op);
    cr_assert(!one->is_done, "never inside submit");
}

/* Receives one message and acknowledges it. */
static inline void send_ok(struct scene *scene)
{
    struct one_send one;

    send_one(scene, &one);
    cr_assert(env_sim_run_while_not(scene->world, &one.is_done, 5 * SECOND_NS));
    cr_assert_eq(one.op.head.status, STATUS_OK);
}

/* A message of its own: the same one again would keep its place. */
static inline void send_body(struct scene *scene, uint64_t topic, uint32_t queue, struct bytes body)
{
    uint64_t id = env_sim_now_ns(scene->world);
    struct one_send one = { .message = {
                                .message_id = bytes_make(&id, sizeof(id)), .body = body } };

    one.op = (struct shard_send){ .topic = { topic },
        .queue = queue,
        .messages = &one.message,
        .message_count = 1,
        .head.done = on_one };
    shard_send_submit(scene->shard, &one.op);
    cr_assert(env_sim_run_while_not(scene->world, &one.is_done, 5 * SECOND_NS));
    cr_assert_eq(one.op.head.status, STATUS_OK);
}

static inline void send_many(struct scene *scene, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        send_body(scene, 7, 0, BYTES_LITERAL("body"));
}

/* Of queue 0 of the scene's topic. */
static inline uint64_t messages_left(const struct scene *scene)
{
    const struct shard_queue *queue =
        shard_state_queue(&scene->shard->core.state, (struct topic_id){ 7 }, 0);

    return queue == NULL ? 0 : queue->next_offset - queue->min_offset;
}
