/* See sim_neighbour.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_neighbour.h"

#include "base/text.h"
#include "cluster-tests/sim/scenarios/tenants/sim_isolation.h"
#include "cluster-tests/sim/scenarios/tenants/sim_bill.h"
#include "compute/ownership.h"

#define NAME           "neighbour"
#define MS             1000000ull
#define CALL_MS        2000u
#define AGAIN_MS       200u
#define GONE_MS_MAX    20000u
#define REFUSED_MS     2000u
#define STORM          2u  /* the option's value */
#define STORM_TPS      40u /* half of it for sends */
#define STORM_THINK_MS 2u
#define COUNTED_MS     3000u /* a deletion that took longer may have given up on a shard */

static void delete_begin(struct env_timer *timer);

static void delete_on_done(struct meta_client_call *call)
{
    struct sim_neighbour *neighbour = (struct sim_neighbour *)call->context;
    struct sim_world *world = neighbour->op->world;

    neighbour->is_calling = false;
    /* Not found: a try before this one was uncertain. */
    neighbour->is_deleted = call->status == STATUS_OK || call->status == STATUS_NOT_FOUND;
    neighbour->deleted_us = sim_client_now_us(neighbour->clients);
    sim_world_say(world, "the neighbour is deleted: %s", status_name(call->status));
    if (!neighbour->is_deleted)
        env_timer_after_ms(world->operator_env, &neighbour->timer, AGAIN_MS, delete_begin);
}

static void delete_begin(struct env_timer *timer)
{
    struct sim_neighbour *neighbour = CONTAINER_OF(timer, struct sim_neighbour, timer);

    if (neighbour->asked_us == 0)
        neighbour->asked_us = sim_client_now_us(neighbour->clients);
    neighbour->is_calling = true;
    neighbour->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_INSTANCE_DELETE,
            .row = { .table = META_TABLE_INSTANCE,
                .instance = { .id = neighbour->instance, .name = BYTES_LITERAL(NAME) } } },
        .deadline_ns = env_now_ns(neighbour->op->world->operator_env) + CALL_MS * MS,
        .done = delete_on_done,
        .context = neighbour };
    meta_client_call(neighbour->op->meta, &neighbour->call);
}

static void send_begin(struct env_timer *timer)
{
    struct sim_neighbour *neighbour = CONTAINER_OF(timer, struct sim_neighbour, timer);
    struct sim_world *world = neighbour->op->world;
    uint64_t quarter_ms = world->options.seconds * 1000 / 4;

    sim_client_send_again(neighbour->clients);
    env_timer_after_ms(world->operator_env, &neighbour->timer,
        world->options.neighbour == STORM ? 3 * quarter_ms + AGAIN_MS : quarter_ms, delete_begin);
}

static bool make_topic(struct sim_operator *op, struct instance_id instance, const char *name)
{
    const struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .instance = instance, .name = bytes_from_text(name), .queue_count = 1 } };

    return sim_operator_command(op, &row, META_TOPIC_CREATE) == STATUS_OK;
}

static bool limit(struct sim_operator *op, const char *name, uint32_t max_tps)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = bytes_from_text(name),
            .capacity = { .mode = CAPACITY_CUMULATIVE, .max_tps = max_tps } } };

    return sim_operator_command(op, &row, META_INSTANCE_UPDATE) == STATUS_OK;
}

/* Nothing but the storm could give the first instance an error. */
static bool is_storm_alone(const struct sim_options *options)
{
    return options->neighbour == STORM && options->faults == 0 && options->drains == 0 &&
           options->quota == 0;
}

/* Half of it is for sends: twice the load of the producers, all with the largest bodies, and a
 * batch of each. */
static uint32_t calm_tps(const struct sim_options *options)
{
    uint64_t batch_tenths = 9 + options->batch, units = options->body_bytes / 4096 + 1;

    return (uint32_t)(2 * options->producers * units *
                      (2 * 100 * batch_tenths / options->think_ms + options->batch));
}

const char *sim_neighbour_start(
    struct sim_neighbour *neighbour, struct sim_operator *op, struct sim_clients *judged)
{
    struct sim_world *world = op->world;
    const struct sim_options *options = &world->options;
    struct instance_id first = op->instance;

    memset(neighbour, 0, sizeof(*neighbour));
    neighbour->op = op;
    neighbour->judged = judged;
    if (options->neighbour == 0)
        return NULL;
    bool is_made = sim_operator_make(op, NAME, NAME);
    neighbour->instance = op->instance;
    is_made = is_made && make_topic(op, first, "only-a") &&
              make_topic(op, neighbour->instance, "only-b") &&
              (options->neighbour != STORM || limit(op, NAME, STORM_TPS)) &&
              (!is_storm_alone(options) || limit(op, "default", calm_tps(options)));
    op->instance = first;
    if (!is_made)
        return "the neighbour could not be made";
    neighbour->clients = sim_client_create(world, NAME);
    neighbour->clients->next_value = SIM_VALUES_MAX / 2;
    neighbour->clients->only_drain = true;
    if (options->neighbour == STORM)
        neighbour->clients->think_ms = STORM_THINK_MS;
    sim_isolation_watch(judged, "default", NAME, "only-b");
    sim_isolation_watch(neighbour->clients, NAME, "default", "only-a");
    sim_client_start(neighbour->clients);
    env_timer_after_ms(
        world->operator_env, &neighbour->timer, options->seconds * 1000 / 4, send_begin);
    return NULL;
}

static const char *leak_of(struct sim_neighbour *neighbour)
{
    const struct sim_watched *first = &neighbour->judged->watched;
    const char *leak = first->leak[0] != 0 ? first->leak : neighbour->clients->watched.leak;

    (void)text_format(neighbour->why, sizeof(neighbour->why), "%s", leak);
    return leak[0] != 0 ? neighbour->why : NULL;
}

const char *sim_neighbour_judge(struct sim_neighbour *neighbour)
{
    const struct sim_clients *storm = neighbour->clients, *judged = neighbour->judged;

    if (storm == NULL)
        return NULL;
    if (leak_of(neighbour) != NULL)
        return neighbour->why;
    if (!is_storm_alone(&neighbour->op->world->options))
        return NULL;
    if (judged->calls_failed > 0) {
        (void)text_format(neighbour->why, sizeof(neighbour->why),
            "C18: %llu errors below the quota beside a storm: %.120s",
            (unsigned long long)judged->calls_failed, judged->refusal);
        return neighbour->why;
    }
    if (storm->calls_failed < storm->sends_ok || strstr(storm->refusal, "42900 throttled") == NULL)
        return "the neighbour's storm was none";
    return limit(neighbour->op, "default", CAPACITY_TPS_NONE) ? NULL : "the quota stays";
}

/* Its shards were made after those of the first instance. */
static const char *left_at(struct sim_neighbour *neighbour, struct sim_node *node)
{
    uint64_t count = node->world->options.shards;

    if (node->env == NULL || node->has_stopped || node->role == SIM_META)
        return NULL;
    if (node->role == SIM_COMPUTE) {
        struct shard_report report;

        for (uint64_t id = count + 1; id <= 2 * count; id++) {
            if (ownership_report(node->compute->ownership, (struct shard_id){ id }, &report))
                return "a shard";
        }
        if (session_count_of(node->compute->sessions, neighbour->instance) > 0)
            return "a client";
        return cluster_view_instance(node->compute->view, neighbour->instance) != NULL ? "the row"
                                                                                       : NULL;
    }
    if (storage_node_not_ready(node->storage) != NULL)
        return NULL;
    for (const struct segment *segment = storage_node_store(node->storage)->table.segments;
         segment != NULL; segment = (const struct segment *)segment->hh.next) {
        if (segment->id.shard.value > count)
            return "a segment";
    }
    return NULL;
}

static bool is_gone(struct sim_neighbour *neighbour)
{
    struct sim_world *world = neighbour->op->world;

    (void)text_format(neighbour->why, sizeof(neighbour->why), "the neighbour is not deleted");
    if (!neighbour->is_deleted)
        return false;
    for (uint32_t i = 0; i < world->count; i++) {
        const char *left = left_at(neighbour, &world->nodes[i]);

        if (left == NULL)
            continue;
        (void)text_format(neighbour->why, sizeof(neighbour->why),
            "%s still has %s of the deleted neighbour", world->nodes[i].name, left);
        return false;
    }
    return true;
}

static void wait_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

static const char *misbilled(struct sim_neighbour *neighbour)
{
    struct sim_bill *bill = sim_bill_create(neighbour->op);
    bool is_counted = neighbour->deleted_us - neighbour->asked_us < COUNTED_MS * 1000;
    const char *wrong = sim_bill_deleted(bill, neighbour->instance, &neighbour->clients->history,
        is_counted ? neighbour->asked_us : 0, neighbour->deleted_us);

    sim_world_say(
        neighbour->op->world, "its last hour %s", is_counted ? "is judged" : "may be short");
    if (wrong != NULL)
        (void)text_copy(neighbour->why, sizeof(neighbour->why), bytes_from_text(wrong));
    sim_bill_destroy(bill);
    return wrong == NULL ? NULL : neighbour->why;
}

const char *sim_neighbour_end(struct sim_neighbour *neighbour)
{
    struct sim_world *world = neighbour->op->world;
    struct sim_clients *clients = neighbour->clients;

    if (clients == NULL)
        return NULL;
    for (uint64_t ms = 0; ms < GONE_MS_MAX && !is_gone(neighbour); ms += 100)
        wait_ms(world, 100);
    wait_ms(world, REFUSED_MS); /* for answers that were on their way */
    uint64_t served = clients->sends_ok + clients->got;
    wait_ms(world, REFUSED_MS);
    const char *wrong = leak_of(neighbour) != NULL || !is_gone(neighbour) ? neighbour->why
                        : clients->sends_ok + clients->got > served
                            ? "clients of the deleted neighbour are served"
                            : NULL;
    sim_world_say(world, "the neighbour sent %llu and got %llu",
        (unsigned long long)clients->sends_ok, (unsigned long long)clients->got);
    while (neighbour->is_calling)
        wait_ms(world, 10);
    env_timer_stop(world->operator_env, &neighbour->timer);
    sim_client_stop(clients);
    if (wrong == NULL)
        wrong = misbilled(neighbour);
    sim_client_destroy(clients);
    neighbour->clients = NULL;
    return wrong;
}
