/* See sim_ceiling.h. A timer applies the limit again and again, because nodes restart. */
#include "cluster-tests/sim/scenarios/tenants/sim_ceiling.h"

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_caller.h"
#include "cluster-tests/sim/scenarios/tenants/sim_suffering.h"
#include "compute/ownership.h"
#include "compute/shard/shard_private.h"

#define QUIET      "quiet"
#define MS         UINT64_C(1000000)
#define TICK_MS    200u
#define SETTLE_MS  20000u /* after the heal, until the quiet instance is judged */
#define LASTING_MS (SIM_SUFFERING_MS + 5000u)
#define QUIET_MS   300u
#define WAITED_NS  UINT64_C(1500000000)

/* The values of the option, from 2 on. */
enum kind { CONNECTIONS = 2, CLIENTS, REQUESTS, OUTPUT, OVERLOAD, MEMORY, UNACKED, CAP };

struct sim_ceiling {
    struct sim_operator *op;
    struct sim_clients *clients;
    struct instance_id quiet_instance;
    enum kind kind;
    bool is_made, is_lifted, is_judging;
    struct env_timer timer;
    struct prng prng;
    /* Only the brokers get these, because a node could not raise the limits of its port again. */
    struct compute_config lowered[SIM_COMPUTES_MAX];
    struct sim_program quiet;
    uint64_t quiet_count, quiet_failed_count; /* of its sends while it is judged */
};

void sim_ceiling_draw(struct sim_options *options)
{
    if (options->ceiling == 1)
        options->ceiling = CONNECTIONS + options->seed % (CAP - CONNECTIONS + 1);
    options->topics = options->groups = options->batch = 1;
    options->consumers = 3;
    options->producers = 4;
    options->think_ms = 800;
    options->attempts = 16;
    options->body_bytes = u64_min(options->body_bytes, 2000);
    options->retention_s = options->secrets = options->stays_full = options->sleep_ms = 0;
}

/* ---- the limit ------------------------------------------------------------------------------- */

/* With a limit of 0, a queue behaves as if the group held all that it may. */
static void limit_shard(struct shard *shard, void *context)
{
    const struct sim_ceiling *ceiling = (const struct sim_ceiling *)context;

    shard->core.limits.unacked_max = ceiling->is_lifted ? SHARD_UNACKED_DEFAULT : 0;
}

static void limit_node(struct sim_ceiling *ceiling, struct sim_node *node)
{
    struct compute_config *config = &node->compute_config;
    struct compute_config *lowered = &ceiling->lowered[node->number - 1];
    enum kind kind = ceiling->kind;
    bool is_on = !ceiling->is_lifted;

    config->node_state_bytes = is_on && kind == MEMORY ? 1 : MIB(4096);
    if (node->env == NULL || node->has_stopped)
        return;
    *lowered = *config;
    if (kind == CONNECTIONS || kind == CLIENTS)
        *(kind == CLIENTS ? &lowered->client_limit : &lowered->connection_limit) = 2;
    node->compute->broker.config = is_on ? lowered : config;
    node->compute->broker.request_limit = is_on && kind == REQUESTS ? 3 : BROKER_REQUESTS_MAX;
    node->compute->output.limit_bytes = is_on && kind == OUTPUT ? 4096 : config->request_bytes;
    node->env->read_delay = is_on && kind == OVERLOAD && prng_chance(&ceiling->prng, 700)
                                ? (struct env_read_delay){ WAITED_NS, WAITED_NS }
                                : (struct env_read_delay){ 0, 0 };
    if (kind == UNACKED)
        ownership_each_serving(node->compute->ownership, limit_shard, ceiling);
}

static void on_tick(struct env_timer *timer)
{
    struct sim_ceiling *ceiling = CONTAINER_OF(timer, struct sim_ceiling, timer);
    struct sim_world *world = ceiling->op->world;

    for (uint32_t i = 0; i < world->count; i++) {
        if (world->nodes[i].role == SIM_COMPUTE)
            limit_node(ceiling, &world->nodes[i]);
    }
    /* Connections that are open stay at a lower limit, so clients have to connect again. */
    for (uint32_t i = 0; ceiling->kind == CONNECTIONS && i < SIM_MACHINES * SIM_COMPUTES_MAX; i++) {
        struct sim_link *link =
            &ceiling->clients->machines[i % SIM_MACHINES].links[i / SIM_MACHINES];

        if (link->is_open && !ceiling->is_lifted && prng_chance(&ceiling->prng, 20))
            grpc_client_close(link->grpc);
    }
    env_timer_after_ms(world->operator_env, timer, TICK_MS, on_tick);
}

static bool set_cap(struct sim_ceiling *ceiling, uint32_t cap)
{
    char name[16];
    struct meta_row row = sim_operator_topic_row(ceiling->op, 0, name);

    row.topic.max_send_tps = cap;
    return ceiling->kind != CAP ||
           sim_operator_command(ceiling->op, &row, META_TOPIC_UPDATE) == STATUS_OK;
}

/* ---- the quiet instance ---------------------------------------------------------------------- */

static void send_quietly(struct sim_program *program)
{
    struct sim_ceiling *ceiling = CONTAINER_OF(program, struct sim_ceiling, quiet);
    struct sim_caller *caller = sim_caller_create(program, program->world, &ceiling->prng);
    char topic[16], id[40];

    caller->access_key = QUIET;
    (void)sim_operator_topic(0, topic);
    for (uint64_t number = 0;; number++) {
        V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
        bool is_judged = ceiling->is_judging;

        (void)text_format(id, sizeof(id), SIM_ID_FORMAT, 0xffffu, (unsigned long long)number);
        system.message_id = id;
        system.message_type = V2_ENUM(MESSAGE_TYPE__NORMAL);
        bool is_sent = sim_caller_send(caller, topic, &system);
        ceiling->quiet_count += is_judged;
        ceiling->quiet_failed_count += is_judged && !is_sent;
        sim_program_sleep(program, QUIET_MS);
    }
}

struct sim_ceiling *sim_ceiling_start(struct sim_operator *op, struct sim_clients *clients)
{
    struct sim_world *world = op->world;
    const struct instance_id first = op->instance;

    if (world->options.ceiling == 0)
        return NULL;
    struct sim_ceiling *ceiling =
        (struct sim_ceiling *)mem_alloc(world->operator_env->mem, sizeof(*ceiling));
    *ceiling = (struct sim_ceiling){
        .op = op, .clients = clients, .kind = (enum kind)world->options.ceiling
    };
    ASSERT(ceiling->kind >= CONNECTIONS);
    ASSERT(ceiling->kind <= CAP);
    prng_init(&ceiling->prng, world->options.seed ^ 0xce111u);
    ceiling->is_made = sim_operator_make(op, QUIET, QUIET);
    ceiling->quiet_instance = op->instance;
    op->instance = first;
    ceiling->is_made = ceiling->is_made && set_cap(ceiling, 1);
    sim_program_init(&ceiling->quiet, world, QUIET);
    /* The simulation cannot lower these two for one instance alone. */
    if (ceiling->kind != OVERLOAD && ceiling->kind != MEMORY)
        sim_program_start(&ceiling->quiet, send_quietly);
    /* A node keeps the clients that it knows, so that limit has to come first. */
    env_timer_after_ms(world->operator_env, &ceiling->timer,
        ceiling->kind == CLIENTS ? 0 : world->options.seconds * 500, on_tick);
    return ceiling;
}

/* ---- judging --------------------------------------------------------------------------------- */

static void wait_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

/* Returns true if a message was confirmed over a minute ago, and the group has got neither that
 * message nor any other new one since. */
static bool is_starved(const struct sim_clients *clients)
{
    uint64_t waiting_us = 0;

    for (size_t i = 0; i < clients->history.count; i++) {
        const struct history_event *event = &clients->history.events[i];

        if (event->kind == HISTORY_GOT && event->attempt == 1)
            waiting_us = 0;
        else if (event->kind == HISTORY_SEND && event->outcome == HISTORY_OK && waiting_us == 0)
            waiting_us = event->completed_us;
    }
    return waiting_us != 0 && sim_client_now_us(clients) > waiting_us + SIM_SUFFERING_MS * 1000u;
}

static bool has_ceiling(const struct health_report *report, const char *instance)
{
    return sim_suffering_names(report, HEALTH_REFUSED, instance) ||
           sim_suffering_names(report, HEALTH_STARVED, instance);
}

static const char *judge(struct sim_ceiling *ceiling)
{
    const struct health_report *report = sim_suffering_look(ceiling->clients->suffering);

    if (!ceiling->is_made)
        return "the quiet instance or the cap could not be made";
    if (ceiling->kind == UNACKED && is_starved(ceiling->clients) &&
        !sim_suffering_names(report, HEALTH_STARVED, "default"))
        return "health hides a ceiling: a live group got no new message for a minute";
    if (ceiling->kind == CAP && has_ceiling(report, "default"))
        return "health warns of a cap";
    if (ceiling->quiet_failed_count > 0)
        return "a call of the quiet instance has failed beside a greedy one";
    if (sim_program_runs(&ceiling->quiet) && has_ceiling(report, QUIET))
        return "a finding names the quiet instance";
    return NULL;
}

const char *sim_ceiling_end(struct sim_ceiling *ceiling)
{
    if (ceiling == NULL)
        return NULL;
    struct sim_world *world = ceiling->op->world;
    const struct instance_id first = ceiling->op->instance;

    wait_ms(world, SETTLE_MS);
    ceiling->is_judging = true;
    wait_ms(world, LASTING_MS - SETTLE_MS);
    const char *wrong = judge(ceiling);
    sim_world_say(world, "ceiling %d: health was checked %u times, and the group %s",
        (int)ceiling->kind, sim_suffering_check_count(ceiling->clients->suffering),
        is_starved(ceiling->clients) ? "starves" : "is served");
    sim_program_deinit(&ceiling->quiet);
    ceiling->is_lifted = true;
    const struct meta_row quiet = { .table = META_TABLE_INSTANCE,
        .instance = { .id = ceiling->quiet_instance, .name = BYTES_LITERAL(QUIET) } };
    /* The usual checks know only one instance. */
    if (!set_cap(ceiling, CAPACITY_TPS_NONE) ||
        sim_operator_command(ceiling->op, &quiet, META_INSTANCE_DELETE) != STATUS_OK)
        wrong = "the cap or the quiet instance stays";
    ceiling->op->instance = first;
    wait_ms(world, CEILINGS_GAP_MS + 10000u);
    if (wrong == NULL && has_ceiling(sim_suffering_look(ceiling->clients->suffering), "default"))
        wrong = "a finding outlasts its limit";
    env_timer_stop(world->operator_env, &ceiling->timer);
    mem_free(world->operator_env->mem, ceiling);
    return wrong;
}
