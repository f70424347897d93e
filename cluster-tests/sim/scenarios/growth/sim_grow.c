/* See sim_grow.h. */
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"

#include "base/text.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"
#include "meta/node/metadata_node_private.h"
#include "net/proto/growth.h"

#define MS          UINT64_C(1000000)
#define STEPS_MAX   24u
#define ROUNDS_MAX  3u
#define CALL_MS     4000u
#define LOOK_MS     20u
#define WAIT_MS_MIN 500u
#define WAIT_MS_MAX 3000u
#define LAG_MS_MAX  6000u /* long enough for a growth to open without the lagging node */
#define DOWN_MS_MAX 1500u
#define END_MS_MAX  20000u
#define USE_MS      2000u
#define OTHER       "other"

enum action {
    FINALIZE,
    CREATE_OTHER,
    GROW_OTHER,
    DELETE_OTHER,
    ADD_SHARDS,
    ADD_QUEUES,
    ADD_TOPIC,
    DOUBLE_TOPIC,
    CONSENT_FOR_TOPIC,
    CONSENT_FOR_ALL,
};

static const char *const action_names[] = { "finalize", "create the other instance",
    "grow the other instance", "delete the other instance", "add shards", "add queues",
    "add a topic", "double a topic", "consent for a topic", "consent for all topics" };

struct step {
    enum action action;
    uint32_t topic, added_count;
    uint64_t at_us;
    struct sim_op *kill; /* borrowed: the fault that hits the leader afterwards, or NULL */
    bool is_begun, is_calling;
    char name[16];
    struct meta_client_call call;
};

struct sim_grow {
    struct sim_operator *op;     /* borrowed */
    struct sim_nemesis *nemesis; /* borrowed */
    struct prng prng;
    struct step steps[STEPS_MAX];
    uint32_t step_count, other_shard_count;
    struct instance_id other;
    struct sim_grow_model model;
    char why[300];
};

/* ---- the set-up ------------------------------------------------------------------------------ */

void sim_grow_draw(struct sim_options *options)
{
    options->topics = u64_max(options->topics, 2);
    options->producers = u64_max(options->producers, options->topics);
    /* Clocks must stay within a second during the outage of sim_classic_late.h. */
    options->drift_ppm = u64_min(options->drift_ppm, 50);
}

void sim_grow_configure(const struct sim_options *options, struct meta_config *config)
{
    struct prng prng;

    if (options->grow == 0)
        return;
    prng_init(&prng, options->seed ^ 0x3a17u);
    config->max_shards = SIM_GROW_SHARDS_MAX;
    /* A filter is live for a minute after a poll, so only the default wait keeps C3 for all. */
    if (options->filters != SIM_FILTERS_ROLLOUT)
        config->growth_wait_ms = prng_between(&prng, WAIT_MS_MIN, WAIT_MS_MAX);
    if (options->classic != 0) /* Such a run checks no bill, and lasts for hours. */
        config->bill_speed = 1;
}

void sim_grow_fill(const struct sim_options *options, uint32_t topic, struct meta_topic *row)
{
    if (options->grow == 0)
        return;
    /* Unlike a FIFO topic, a mixed one can be doubled while it has message groups. */
    if (row->type == META_TOPIC_FIFO && (options->seed + topic) % 2 == 0)
        row->type = META_TOPIC_MIXED;
    if (growth_type_can_grow(row->type) && options->grow != SIM_GROW_UPGRADED)
        row->growth = META_GROWTH_DEFAULT;
}

bool sim_grow_is_late(const struct sim_options *options, uint32_t topic)
{
    bool needs_all = options->filters == SIM_FILTERS_ROLLOUT || options->offsets != 0;

    return options->grow != 0 && !needs_all && topic > 0 && topic + 1 == options->topics;
}

/* ---- the plan -------------------------------------------------------------------------------- */

/* Returns NULL if the run does not have this kind of fault, or by chance. */
static struct sim_op *add_fault(
    struct sim_grow *grow, enum sim_fault fault, uint64_t at_us, uint64_t ms_max)
{
    struct sim_nemesis *nemesis = grow->nemesis;

    if ((nemesis->world->options.faults >> fault & 1) == 0 || nemesis->count == SIM_OPS_MAX ||
        !prng_chance(&grow->prng, 250))
        return NULL;
    nemesis->ops[nemesis->count] = (struct sim_op){ .fault = fault,
        .at_us = at_us,
        .until_us = at_us + prng_between(&grow->prng, 1, ms_max * 1000) };
    return &nemesis->ops[nemesis->count++];
}

static void add_faults(struct sim_grow *grow, struct step *step)
{
    struct sim_world *world = grow->op->world;
    uint32_t number = (uint32_t)prng_between(&grow->prng, 1, world->options.compute);
    uint64_t kill_us = step->at_us + prng_below(&grow->prng, grow->model.wait_ms * 1000);
    struct sim_op *lag = add_fault(grow, SIM_FAULT_ONE_WAY, step->at_us, LAG_MS_MAX);

    if (lag == NULL)
        lag = add_fault(grow, SIM_FAULT_CUT, step->at_us, LAG_MS_MAX);
    for (uint32_t i = 0; lag != NULL && i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];

        lag->nodes |= (uint32_t)(node->role == SIM_META) << i;
        lag->others |= (uint32_t)(node->role == SIM_COMPUTE && node->number == number) << i;
    }
    if (step->action == ADD_SHARDS)
        return;
    step->kill = add_fault(grow, SIM_FAULT_KILL, kill_us, DOWN_MS_MAX);
    if (step->kill == NULL)
        step->kill = add_fault(grow, SIM_FAULT_POWER, kill_us, DOWN_MS_MAX);
}

/* Most steps are for the first topic, which has the run's special type and its classic clients. */
static void add_step(struct sim_grow *grow, enum action action, uint64_t at_us)
{
    struct prng *prng = &grow->prng;

    ASSERT(grow->step_count < STEPS_MAX);
    struct step *step = &grow->steps[grow->step_count++];
    step->action = action;
    step->at_us = at_us;
    step->added_count = (uint32_t)prng_between(prng, 1, action == ADD_QUEUES ? 4 : 2);
    if (prng_chance(prng, 400))
        step->topic = (uint32_t)prng_below(prng, grow->op->world->options.topics);
    if (action == ADD_SHARDS || action == ADD_QUEUES || action == DOUBLE_TOPIC)
        add_faults(grow, step);
}

static void draw_steps(struct sim_grow *grow)
{
    const struct sim_options *options = &grow->op->world->options;
    struct prng *prng = &grow->prng;
    uint64_t end_us = options->seconds * 800000 + 100; /* the rest is for the last opening */
    uint64_t round_count = prng_between(prng, 1, ROUNDS_MAX), round_us = end_us / round_count;

    add_step(grow, CREATE_OTHER, 0);
    if (prng_chance(prng, 250)) /* This races with the first report of the topic's use. */
        add_step(grow, DOUBLE_TOPIC, 0);
    if (options->grow == SIM_GROW_UPGRADED)
        add_step(grow, FINALIZE, prng_below(prng, end_us / 3));
    if (prng_chance(prng, 500))
        add_step(grow, CONSENT_FOR_TOPIC, prng_below(prng, end_us / 2));
    if (prng_chance(prng, 300))
        add_step(grow, CONSENT_FOR_ALL, prng_below(prng, end_us));
    add_step(grow, ADD_TOPIC, prng_below(prng, end_us));
    for (uint64_t i = 0; i < round_count; i++) {
        uint64_t at_us = i * round_us + prng_below(prng, round_us / 2);

        add_step(grow, ADD_SHARDS, at_us);
        add_step(grow, DOUBLE_TOPIC, i * round_us + prng_below(prng, round_us));
        add_step(grow, GROW_OTHER, at_us + prng_below(prng, round_us / 2));
        if (prng_chance(prng, 700))
            add_step(grow, ADD_QUEUES, at_us + prng_below(prng, round_us / 2));
    }
}

struct sim_grow *sim_grow_create(struct sim_operator *op, struct sim_nemesis *nemesis)
{
    struct sim_world *world = op->world;

    if (world->options.grow == 0)
        return NULL;
    struct sim_grow *grow = (struct sim_grow *)mem_alloc(world->operator_env->mem, sizeof(*grow));
    grow->op = op;
    grow->nemesis = nemesis;
    grow->other_shard_count = 1;
    prng_init(&grow->prng, world->options.seed ^ 0x960317u);
    sim_grow_model_init(&grow->model, op);
    op->growth = &grow->model;
    draw_steps(grow);
    return grow;
}

void sim_grow_destroy(struct sim_grow *grow)
{
    if (grow == NULL)
        return;
    grow->op->growth = NULL;
    grow->nemesis->grow = NULL;
    mem_free(grow->op->world->operator_env->mem, grow);
}

/* ---- the leader's command -------------------------------------------------------------------- */

/* It is in the leader's memory, and runs on the leader's loop, so it shares the leader's faults. */
struct doubling {
    struct env_timer timer;
    struct metadata_node *leader; /* borrowed */
    struct propose_command op;
};

static struct sim_node *find_leader(struct sim_world *world)
{
    struct sim_node *leader = NULL;
    uint64_t term = 0;

    for (struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_META || node->env == NULL || node->has_stopped ||
            !env_sim_node_is_up(node->machine) || node->voter->raft == NULL)
            continue;
        const struct raft_node_status status = raft_node_status(node->voter->raft);
        if (status.is_leader && status.term > term) {
            leader = node;
            term = status.term;
        }
    }
    return leader;
}

static void on_doubled(struct propose_command *op)
{
    struct sim_grow *grow = (struct sim_grow *)op->context;
    struct doubling *doubling = CONTAINER_OF(op, struct doubling, op);

    sim_world_say(grow->op->world, "grow: double a topic: %s", status_name(op->status));
    grow->model.figures.doubled_count += op->status == STATUS_OK;
    mem_free(doubling->leader->env->mem, doubling);
}

static void on_doubling_due(struct env_timer *timer)
{
    struct doubling *doubling = CONTAINER_OF(timer, struct doubling, timer);

    if (metadata_node_not_ready(doubling->leader) == NULL)
        propose_submit(&doubling->leader->propose, NULL, &doubling->op);
    else
        mem_free(doubling->leader->env->mem, doubling);
}

static void double_topic(struct sim_grow *grow, const struct step *step)
{
    struct sim_world *world = grow->op->world;
    const struct meta_topic *topic = &grow->model.topics[step->topic].row;
    struct sim_node *leader = find_leader(world);

    if (leader == NULL)
        return;
    struct doubling *doubling = (struct doubling *)mem_alloc(leader->env->mem, sizeof(*doubling));
    doubling->leader = leader->voter;
    doubling->op.done = on_doubled;
    doubling->op.context = grow;
    doubling->op.command = (struct meta_command){ .type = META_TOPIC_GROW,
        .position = topic->queue_count,
        .epoch = u64_min(world->options.shards + step->added_count, SIM_GROW_SHARDS_MAX),
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .id = topic->id,
                .queue_count = (uint32_t)u64_min(2 * topic->queue_count, SIM_GROW_QUEUES_MAX) } } };
    env_timer_after_ms(leader->env, &doubling->timer, 0, on_doubling_due);
}

/* ---- the operator's commands ----------------------------------------------------------------- */

static struct meta_command instance_command(
    enum meta_command_type type, const char *name, uint64_t shard_count)
{
    return (struct meta_command){ .type = type,
        .position = type == META_INSTANCE_UPDATE && shard_count != 0 ? META_SETS_SHARDS : 0,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = bytes_from_text(name),
                .shard_count = (uint32_t)u64_min(shard_count, SIM_GROW_SHARDS_MAX) } } };
}

/* Returns the step's command, and tells the model what the operator has allowed by it. */
static struct meta_command prepare(struct sim_grow *grow, struct step *step)
{
    const struct sim_options *options = &grow->op->world->options;
    struct sim_grow_topic *topic = &grow->model.topics[step->topic];
    struct meta_command command = { .type = META_TOPIC_UPDATE,
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = { grow->op->judged },
                .name = bytes_from_text(sim_operator_topic(step->topic, step->name)) } } };

    switch (step->action) {
    case FINALIZE:
        grow->model.may_grow = true;
        return (
            struct meta_command){ .type = META_CLUSTER_FINALIZE, .row.table = META_TABLE_CLUSTER };
    case CREATE_OTHER:
        return instance_command(META_INSTANCE_CREATE, OTHER, 1);
    case GROW_OTHER:
        return instance_command(META_INSTANCE_UPDATE, OTHER, ++grow->other_shard_count);
    case DELETE_OTHER:
        command = instance_command(META_INSTANCE_DELETE, OTHER, 0);
        command.row.instance.id = grow->other;
        break;
    case ADD_SHARDS:
        return instance_command(
            META_INSTANCE_UPDATE, "default", options->shards + step->added_count);
    case ADD_QUEUES:
        command.row.topic.queue_count =
            (uint32_t)u64_min(topic->row.queue_count + step->added_count, SIM_GROW_QUEUES_MAX);
        topic->asked_count = u32_max(topic->asked_count, command.row.topic.queue_count);
        break;
    case ADD_TOPIC:
        command.type = META_TOPIC_CREATE;
        command.row = sim_operator_topic_row(grow->op, (uint32_t)options->topics - 1, step->name);
        break;
    case CONSENT_FOR_TOPIC:
        topic->has_consent = true;
        command.row.topic.growth = META_GROWTH_AUTO;
        break;
    case CONSENT_FOR_ALL:
        grow->model.has_consent = true;
        command = instance_command(META_INSTANCE_UPDATE, "default", 0);
        command.row.instance.auto_queues = META_SWITCH_ON;
        break;
    case DOUBLE_TOPIC:
        ASSERT(false);
    }
    return command;
}

static void on_answer(struct meta_client_call *call)
{
    struct sim_grow *grow = (struct sim_grow *)call->context;
    struct step *step = CONTAINER_OF(call, struct step, call);
    struct meta_row row;

    step->is_calling = false;
    if (step->action == CREATE_OTHER && call->status == STATUS_OK &&
        meta_row_decode(&call->answer.rows, &row) == STATUS_OK)
        grow->other = row.instance.id;
    (void)text_format(grow->why, sizeof(grow->why), "%s: %s %.*s", action_names[step->action],
        status_name(call->status), (int)call->answer.text.size_bytes,
        call->answer.text.size_bytes == 0 ? "" : (const char *)call->answer.text.base);
    sim_world_say(grow->op->world, "grow: %s", grow->why);
}

static void begin(struct sim_grow *grow, struct step *step)
{
    step->is_begun = true;
    if (step->action == DOUBLE_TOPIC) {
        double_topic(grow, step);
        return;
    }
    step->is_calling = true;
    step->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = prepare(grow, step),
        .deadline_ns = env_now_ns(grow->op->world->operator_env) + CALL_MS * MS,
        .done = on_answer,
        .context = grow };
    meta_client_call(grow->op->meta, &step->call);
}

/* In an instance that has never grown, added queues open at once. Their shards may not know all
 * filters of a group by then. */
static bool must_wait(const struct sim_grow *grow, const struct step *step)
{
    return step->action == ADD_QUEUES && grow->op->world->options.filters == SIM_FILTERS_ROLLOUT &&
           grow->model.figures.shard_count == 0;
}

/* The operator's own watch may lag behind the nodes that serve the clients. */
static void follow_nodes(struct sim_grow *grow)
{
    struct sim_world *world = grow->op->world;

    for (struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_COMPUTE || node->env == NULL || !env_sim_node_is_up(node->machine))
            continue;
        const struct view_instance *instance =
            cluster_view_instance(node->compute->view, (struct instance_id){ grow->op->judged });
        if (instance != NULL)
            world->options.shards = u64_max(world->options.shards, instance->shard_count);
    }
}

static void aim_at_leader(struct sim_grow *grow, const struct step *step)
{
    struct sim_world *world = grow->op->world;
    const struct sim_node *leader = find_leader(world);

    if (leader == NULL)
        return;
    step->kill->nodes = 1u << (leader - world->nodes);
    grow->model.figures.killed_count += grow->model.topics[step->topic].row.open_queue_count != 0;
}

uint64_t sim_grow_step(struct sim_grow *grow, uint64_t now_us)
{
    if (grow == NULL)
        return UINT64_MAX;
    follow_nodes(grow);
    for (struct step *step = grow->steps; step < grow->steps + grow->step_count; step++) {
        const struct sim_op *kill = step->kill;

        if (!step->is_begun && step->at_us <= now_us && !must_wait(grow, step))
            begin(grow, step);
        if (kill != NULL && !kill->is_omitted && !kill->is_begun && kill->at_us <= now_us)
            aim_at_leader(grow, step);
    }
    return now_us + LOOK_MS * UINT64_C(1000);
}

/* ---- after the heal -------------------------------------------------------------------------- */

static void wait_ms(struct sim_grow *grow, uint64_t ms)
{
    struct sim_world *world = grow->op->world;

    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
    sim_operator_replace(grow->op);
    follow_nodes(grow);
}

/* Repeats a command until it succeeds. Returns false if it does not. */
static bool insist(struct sim_grow *grow, enum action action)
{
    struct sim_world *world = grow->op->world;
    struct step step = { .action = action, .added_count = 2 };

    for (uint64_t end_ms = sim_world_now_ms(world) + END_MS_MAX;
        sim_world_now_ms(world) < end_ms;) {
        begin(grow, &step);
        while (step.is_calling)
            wait_ms(grow, 10 * LOOK_MS);
        if (step.call.status == STATUS_OK || step.call.status == STATUS_EXISTS ||
            (action == DELETE_OTHER && step.call.status == STATUS_NOT_FOUND) ||
            (action == ADD_TOPIC && step.call.status == STATUS_CONFLICT)) /* it has grown */
            return true;
    }
    return false;
}

const char *sim_grow_end(struct sim_grow *grow)
{
    if (grow == NULL)
        return NULL;
    const struct sim_options *options = &grow->op->world->options;
    const struct sim_grow_model *model = &grow->model;

    for (uint32_t i = 0; i < grow->step_count; i++) {
        while (grow->steps[i].is_calling)
            wait_ms(grow, LOOK_MS);
    }
    if ((options->grow == SIM_GROW_UPGRADED && !insist(grow, FINALIZE)) ||
        (model->figures.shard_count == 0 && !insist(grow, ADD_SHARDS)) ||
        (model->topics[0].row.queue_count == options->queues && !insist(grow, ADD_QUEUES)) ||
        (grow->other.value == 0 && !insist(grow, CREATE_OTHER)) || !insist(grow, ADD_TOPIC) ||
        !insist(grow, DELETE_OTHER))
        return grow->why;
    for (uint64_t ms = 0, open_ms = 0; open_ms < USE_MS; ms += LOOK_MS) {
        open_ms = sim_grow_model_is_open(model) ? open_ms + LOOK_MS : 0;
        if (open_ms == 0 && ms > model->wait_ms + END_MS_MAX)
            return "added queues stay closed after the heal";
        wait_ms(grow, LOOK_MS);
    }
    return NULL;
}
