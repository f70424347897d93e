/* See sim_neighbour.h. */
#include "cluster-tests/sim/sim_neighbour.h"

#include "base/text.h"
#include "compute/ownership.h"

#define NAME        "neighbour"
#define MS          1000000ull
#define CALL_MS     2000u
#define AGAIN_MS    200u
#define GONE_MS_MAX 20000u
#define REFUSED_MS  2000u

static void delete_begin(struct env_timer *timer);

static void delete_on_done(struct stub_meta_call *call)
{
    struct sim_neighbour *neighbour = (struct sim_neighbour *)call->context;
    struct sim_world *world = neighbour->op->world;

    neighbour->is_calling = false;
    /* Not found: a try before this one was in doubt. */
    neighbour->is_deleted = call->status == STATUS_OK || call->status == STATUS_NOT_FOUND;
    sim_world_say(world, "the neighbour is deleted: %s", status_name(call->status));
    if (!neighbour->is_deleted)
        env_timer_after_ms(world->operator_env, &neighbour->timer, AGAIN_MS, delete_begin);
}

static void delete_begin(struct env_timer *timer)
{
    struct sim_neighbour *neighbour = CONTAINER_OF(timer, struct sim_neighbour, timer);

    neighbour->is_calling = true;
    neighbour->call = (struct stub_meta_call){ .method = META_COMMAND,
        .command = { .type = META_INSTANCE_DELETE,
            .row = { .table = META_TABLE_INSTANCE,
                .instance = { .id = neighbour->instance, .name = BYTES_LITERAL(NAME) } } },
        .deadline_ns = env_now_ns(neighbour->op->world->operator_env) + CALL_MS * MS,
        .done = delete_on_done,
        .context = neighbour };
    stub_meta_call(neighbour->op->meta, &neighbour->call);
}

const char *sim_neighbour_start(struct sim_neighbour *neighbour, struct sim_operator *op)
{
    struct sim_world *world = op->world;
    struct instance_id judged = op->instance;

    memset(neighbour, 0, sizeof(*neighbour));
    neighbour->op = op;
    if (world->options.neighbour == 0)
        return NULL;
    bool is_made = sim_operator_make(op, NAME, NAME);
    neighbour->instance = op->instance;
    op->instance = judged;
    if (!is_made)
        return "the neighbour could not be made";
    neighbour->clients = sim_client_create(world, NAME);
    neighbour->clients->next_value = SIM_VALUES_MAX / 2;
    sim_client_start(neighbour->clients);
    env_timer_after_ms(
        world->operator_env, &neighbour->timer, world->options.seconds * 1000 / 2, delete_begin);
    return NULL;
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
    for (const struct segment *segment = depot_table(storage_node_depot(node->storage))->segments;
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
    const char *wrong = !is_gone(neighbour) ? neighbour->why
                        : clients->sends_ok + clients->got > served
                            ? "clients of the deleted neighbour are served"
                            : NULL;
    sim_world_say(world, "the neighbour sent %llu and got %llu",
        (unsigned long long)clients->sends_ok, (unsigned long long)clients->got);
    while (neighbour->is_calling)
        wait_ms(world, 10);
    env_timer_stop(world->operator_env, &neighbour->timer);
    sim_client_stop(clients);
    sim_client_destroy(clients);
    neighbour->clients = NULL;
    return wrong;
}
