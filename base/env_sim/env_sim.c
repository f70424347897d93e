/* The world of the simulated backend: nodes, one virtual clock, the queue of events, crash and
 * kill. Events are ordered by (time, order of submission): equal seeds give equal runs. */
#include "base/env_sim/env_sim_private.h"

#include <stdio.h>
#include <sys/mman.h>

#include "base/assert.h"

#define MILLION        1000000
#define WORK_US_MIN    5
#define WORK_US_MAX    200
#define PAUSE_LOOK_NS  20000000u /* so often is looked whether a paused node goes on */

static_assert(sizeof(struct sim_req) <= ENV_REQ_IMPL_BYTES, "a request holds its event");
static_assert(sizeof(struct sim_event) <= ENV_TIMER_IMPL_BYTES, "a timer holds its event");

/* ---- draws, trace --------------------------------------------------------------------------- */

uint64_t env_sim_seed(uint64_t seed, const char *concern, uint64_t index)
{
    return checksum_xxh3_seeded(bytes_from_text(concern), seed ^ (index * 0x9E3779B97F4A7C15u));
}

uint64_t env_sim_draw_ns(struct prng *prng, uint32_t us_min, uint32_t us_max)
{
    return prng_between(prng, (uint64_t)us_min * 1000u, (uint64_t)us_max * 1000u);
}

void env_sim_trace(
    struct env_sim_node *node, enum sim_kind kind, uint64_t size_bytes, struct bytes content)
{
    struct env_sim_world *world = node->world;
    uint64_t fields[5] = { world->now_ns, (uint64_t)kind, node->index, size_bytes,
        content.size_bytes == 0 ? 0 : checksum_xxh3(content) };

    world->trace = checksum_xxh3_seeded(bytes_make(fields, sizeof(fields)), world->trace);
}

/* ---- events --------------------------------------------------------------------------------- */

void env_sim_event_start(
    struct env_sim_node *node, struct sim_event *event, enum sim_kind kind, uint64_t at_ns)
{
    if (!node->is_up)
        return;
    ASSERT(!heap_contains(&event->heap));
    event->kind = (uint32_t)kind;
    event->node_index = node->index;
    event->heap.key = u64_max(at_ns, node->world->now_ns);
    heap_insert(&node->world->events, &event->heap);
    DL_APPEND(node->events, event);
}

void env_sim_event_stop(struct env_sim_node *node, struct sim_event *event)
{
    if (!heap_contains(&event->heap))
        return;
    ASSERT(event->node_index == node->index);
    heap_remove(&node->world->events, &event->heap);
    DL_DELETE(node->events, event);
}

bool env_sim_submit(
    struct env_sim_node *node, struct env_req *req, enum sim_kind kind, uint64_t delay_ns)
{
    if (!node->is_up)
        return false;
    ASSERT(!req->inflight);
    req->inflight = true;
    memset(req->impl, 0, sizeof(struct sim_req));
    env_sim_event_start(node, &sim_req(req)->event, kind, node->world->now_ns + delay_ns);
    return true;
}

void env_sim_fire(struct env_sim_node *node, struct env_req *req, enum status status)
{
    if (!node->is_up)
        return;
    req->inflight = false;
    req->status = status;
    req->cb(req);
}

/* ---- the env ------------------------------------------------------------------------------- */

static uint64_t node_now_ns(const struct env_sim_node *node)
{
    uint64_t passed_ns = node->world->now_ns - node->clock_world_ns;

    return node->clock_node_ns + passed_ns / MILLION * (uint64_t)(MILLION + node->drift_ppm) +
           passed_ns % MILLION * (uint64_t)(MILLION + node->drift_ppm) / MILLION;
}

/* The moment of the world at which the node's clock shows `at_ns`, or a little later. */
static uint64_t node_world_ns(const struct env_sim_node *node, uint64_t at_ns)
{
    uint64_t rate = (uint64_t)(MILLION + node->drift_ppm);

    if (at_ns <= node->clock_node_ns || node->drift_ppm == 0)
        return at_ns - node->clock_node_ns + node->clock_world_ns;
    uint64_t ahead_ns = at_ns - node->clock_node_ns;
    if (ahead_ns > UINT64_MAX / 2) /* never */
        return at_ns;
    return node->clock_world_ns + ahead_ns / rate * MILLION +
           (ahead_ns % rate * MILLION + rate - 1) / rate;
}

static uint64_t op_now_ns(struct env *env)
{
    return node_now_ns(sim_node(env));
}

static uint64_t op_wall_ms(struct env *env)
{
    return env_sim_wall_ms(sim_node(env));
}

static uint64_t op_random(struct env *env)
{
    return prng_next(&sim_node(env)->random);
}

static void op_secret(struct env *env, void *out, size_t size_bytes)
{
    prng_fill(&sim_node(env)->secret, out, size_bytes);
}

static struct sim_event *timer_event(struct env_timer *timer)
{
    return (struct sim_event *)(void *)timer->impl;
}

static void op_timer_start(struct env *env, struct env_timer *timer, uint64_t at_ns)
{
    struct env_sim_node *node = sim_node(env);

    env_sim_event_stop(node, timer_event(timer));
    env_sim_event_start(node, timer_event(timer), SIM_TIMER,
        at_ns <= node_now_ns(node) ? 0 : node_world_ns(node, at_ns));
}

static void op_timer_stop(struct env *env, struct env_timer *timer)
{
    env_sim_event_stop(sim_node(env), timer_event(timer));
}

static void op_defer(struct env *env, struct env_req *req)
{
    (void)env_sim_submit(sim_node(env), req, SIM_DEFER, 0);
}

static void op_work(struct env *env, struct env_req *req, env_work_fn run, void *argument)
{
    struct env_sim_node *node = sim_node(env);

    if (!env_sim_submit(
            node, req, SIM_WORK, env_sim_draw_ns(&node->world->clock, WORK_US_MIN, WORK_US_MAX)))
        return;
    sim_req(req)->work.run = run;
    sim_req(req)->work.argument = argument;
}

static void *op_poll_start(UNUSED struct env *env, UNUSED int descriptor,
    UNUSED void (*on_ready)(void *context), UNUSED void *context)
{
    ASSERT(false && "no foreign descriptors in simulation");
    return NULL;
}

static void op_poll_stop(UNUSED struct env *env, UNUSED void *poll)
{
    ASSERT(false && "no foreign descriptors in simulation");
}

static const struct env_ops world_ops = {
    .now_ns = op_now_ns,
    .wall_ms = op_wall_ms,
    .random = op_random,
    .secret = op_secret,
    .timer_start = op_timer_start,
    .timer_stop = op_timer_stop,
    .defer = op_defer,
    .work = op_work,
    .poll_start = op_poll_start,
    .poll_stop = op_poll_stop,
};

/* ---- nodes ---------------------------------------------------------------------------------- */

uint64_t env_sim_wall_ms(const struct env_sim_node *node)
{
    const struct env_sim_world *world = node->world;
    uint64_t passed_ms = (node_now_ns(node) - SIM_START_NS) / 1000000u;

    return (uint64_t)((int64_t)(world->options.wall_start_ms + passed_ms) + node->wall_offset_ms);
}

struct env_sim_node *env_sim_node_add(struct env_sim_world *world, const char *name)
{
    struct env_sim_node *node = (struct env_sim_node *)mem_alloc(&world->mem, sizeof(*node));
    uint64_t seed = world->options.seed;

    ASSERT(world->node_count < SIM_NODES_MAX);
    ASSERT(strlen(name) < sizeof(node->name));
    for (uint32_t i = 0; i < world->node_count; i++)
        ASSERT(strcmp(world->nodes[i]->name, name) != 0);
    node->world = world;
    node->index = world->node_count;
    (void)snprintf(node->name, sizeof(node->name), "%s", name);
    node->port_next = 49152;
    node->clock_world_ns = node->clock_node_ns = SIM_START_NS;
    prng_init(&node->random, env_sim_seed(seed, "random", node->index));
    prng_init(&node->secret, env_sim_seed(seed, "secret", node->index));
    env_sim_disk_init(&node->disk, &world->mem, env_sim_seed(seed, "disk", node->index));
    env_sim_sql_init(node);
    world->nodes[world->node_count++] = node;
    return node;
}

static void node_log(void *context, enum log_level level, const char *line, size_t size_bytes)
{
    struct env_sim_node *node = (struct env_sim_node *)context;

    if (!node->is_up) /* what a dying node says is heard by nobody */
        return;
    const struct env_sim_options *options = &node->world->options;
    if (level == LOG_ERROR &&
        (options->log_expects == NULL ||
            !options->log_expects(options->log_context, node, bytes_make(line, size_bytes))))
        node->world->log_errors++;
    else if (level == LOG_ERROR && options->log_level == LOG_ERROR)
        return;
    (void)fprintf(stderr, "%s %.*s", node->name, (int)size_bytes, line);
}

static uint64_t node_log_wall_ms(void *context)
{
    return env_sim_wall_ms((const struct env_sim_node *)context);
}

/* The second half of a crash: nothing of the node's code is on the stack any more. */
static void node_bury(struct env_sim_node *node)
{
    ASSERT(node->is_doomed);
    ASSERT(node->world->running != node);
    env_sim_sql_stop(node);
    log_destroy(node->backend->env.log);
    node->backend = NULL;
    node->is_doomed = false;
    node->world->doomed_count--;
    mem_release_all(&node->mem);
    mem_release_all(&node->backend_mem);
}

static void world_bury(struct env_sim_world *world)
{
    if (world->doomed_count == 0)
        return;
    for (uint32_t i = 0; i < world->node_count; i++) {
        if (world->nodes[i]->is_doomed)
            node_bury(world->nodes[i]);
    }
}

static void node_stop(struct env_sim_node *node, bool is_cut)
{
    ASSERT(node->is_up);
    env_sim_trace(node, is_cut ? SIM_CRASH : SIM_KILL, node->disk.op_count, BYTES_NONE);
    env_sim_file_stop(node, is_cut);
    env_sim_stream_stop(node);
    node->is_up = false;
    node->is_doomed = true;
    node->world->doomed_count++;
    while (node->events != NULL)
        env_sim_event_stop(node, node->events);
    if (is_cut) {
        node->disk.crash_at = 0;
        env_sim_disk_cut(&node->disk);
    }
}

struct env *env_sim_node_start(struct env_sim_node *node)
{
    ASSERT(!node->is_up);
    if (node->is_doomed)
        node_bury(node);
    mem_init(&node->mem, 0);
    mem_init(&node->backend_mem, 0);
    struct log_options options = { .level = node->world->options.log_level,
        .write = node_log,
        .wall_ms = node_log_wall_ms,
        .context = node };
    struct sim_env *backend = (struct sim_env *)mem_alloc(&node->mem, sizeof(*backend));
    backend->node = node;
    backend->env.ops = &node->world->ops;
    backend->env.mem = &node->mem;
    backend->env.log = log_create(&node->mem, &options);
    backend->env.metrics = metrics_create(&node->mem);
    backend->env.bug = node->world->options.bug;
    node->backend = backend;
    node->clock_node_ns = node_now_ns(node);
    node->clock_world_ns = node->world->now_ns;
    node->drift_ppm = node->drift_next_ppm;
    node->paused_until_ns = 0;
    node->generation++;
    node->is_up = true;
    return &backend->env;
}

void env_sim_doom(struct env_sim_node *node)
{
    node_stop(node, true);
}

void env_sim_node_crash(struct env_sim_node *node)
{
    node_stop(node, true);
    if (node->world->running != node)
        node_bury(node);
}

void env_sim_node_kill(struct env_sim_node *node)
{
    node_stop(node, false);
    if (node->world->running != node)
        node_bury(node);
}

bool env_sim_node_is_up(const struct env_sim_node *node)
{
    return node->is_up;
}

/* ---- the world ------------------------------------------------------------------------------ */

void env_sim_options_default(struct env_sim_options *options, uint64_t seed)
{
    *options = (struct env_sim_options){ .seed = seed,
        .wall_start_ms = 1790000000000u,
        .disk_delay_us_min = 20,
        .disk_delay_us_max = 200,
        .net_delay_us_min = 30,
        .net_delay_us_max = 400,
        .split_in_thousand = 200,
        .log_level = LOG_WARN };
}

struct env_sim_world *env_sim_create(const struct env_sim_options *options)
{
    ASSERT(options->disk_delay_us_min <= options->disk_delay_us_max);
    ASSERT(options->net_delay_us_min <= options->net_delay_us_max);
    ASSERT(options->split_in_thousand < 1000);
    /* Pages of its own: the owner of all its memory stands in it. Zeroed. */
    struct env_sim_world *world = (struct env_sim_world *)mmap(
        NULL, sizeof(*world), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ASSERT((void *)world != MAP_FAILED);
    mem_init(&world->mem, 0);
    world->options = *options;
    world->ops = world_ops;
    env_sim_file_ops(&world->ops);
    env_sim_stream_ops(&world->ops);
    env_sim_sql_ops(&world->ops);
    world->now_ns = SIM_START_NS;
    heap_init(&world->events, &world->mem);
    prng_init(&world->net, env_sim_seed(options->seed, "net", 0));
    prng_init(&world->clock, env_sim_seed(options->seed, "clock", 0));
    env_sim_sql_seed(env_sim_seed(options->seed, "sql", 0));
    return world;
}

void env_sim_destroy(struct env_sim_world *world)
{
    ASSERT(world->running == NULL);
    for (uint32_t i = 0; i < world->node_count; i++) {
        if (world->nodes[i]->is_up)
            node_stop(world->nodes[i], false);
    }
    world_bury(world);
    for (uint32_t i = 0; i < world->node_count; i++) {
        env_sim_sql_deinit(world->nodes[i]);
        env_sim_disk_deinit(&world->nodes[i]->disk);
        mem_free(&world->mem, world->nodes[i]);
    }
    env_sim_sql_seed(0);
    heap_deinit(&world->events);
    mem_deinit(&world->mem);
    (void)munmap(world, sizeof(*world));
}

uint64_t env_sim_now_ns(const struct env_sim_world *world)
{
    return world->now_ns;
}

static void execute(struct env_sim_node *node, struct sim_event *event)
{
    uint32_t kind = event->kind;

    if (kind == SIM_TIMER) {
        struct env_timer *timer =
            (struct env_timer *)(void *)((char *)event - offsetof(struct env_timer, impl));
        env_sim_trace(node, SIM_TIMER, 0, BYTES_NONE);
        timer->cb(timer);
    } else if (kind == SIM_DEFER) {
        env_sim_trace(node, SIM_DEFER, 0, BYTES_NONE);
        env_sim_fire(node, sim_req_of(event), STATUS_OK);
    } else if (kind == SIM_WORK) {
        struct env_req *req = sim_req_of(event);
        env_sim_trace(node, SIM_WORK, 0, BYTES_NONE);
        sim_req(req)->work.run(sim_req(req)->work.argument);
        env_sim_fire(node, req, STATUS_OK);
    } else if (kind <= SIM_PATH_SPACE) {
        env_sim_file_execute(node, sim_req_of(event), (enum sim_kind)kind);
    } else if (kind >= SIM_SQL_RUN) {
        env_sim_sql_execute(node, sim_req_of(event), (enum sim_kind)kind);
    } else {
        env_sim_stream_execute(node, event);
    }
}

/* Until when the event has to wait, for a pause or for a disk that hangs. */
static uint64_t held_until_ns(const struct env_sim_node *node, const struct sim_event *event)
{
    bool is_disk =
        (event->kind >= SIM_FILE_OPEN && event->kind <= SIM_DIR_SYNC) || event->kind == SIM_SQL_RUN;

    return node->is_disk_hung && is_disk ? UINT64_MAX : node->paused_until_ns;
}

bool env_sim_step(struct env_sim_world *world)
{
    ASSERT(world->running == NULL);
    world_bury(world);
    struct heap_node *first = heap_first(&world->events);
    if (first == NULL)
        return false;
    struct sim_event *event = CONTAINER_OF(first, struct sim_event, heap);
    struct env_sim_node *node = world->nodes[event->node_index];
    ASSERT(node->is_up);
    ASSERT(event->heap.key >= world->now_ns);
    world->now_ns = event->heap.key;
    uint64_t until_ns = held_until_ns(node, event);
    if (until_ns > world->now_ns) { /* later, behind those that waited before */
        heap_remove(&world->events, &event->heap);
        event->heap.key = u64_min(until_ns,
            /* it may end early; at a time when nothing else comes, or that would be before it */
            ((world->now_ns - 1) / PAUSE_LOOK_NS + 1) * PAUSE_LOOK_NS + 1);
        heap_insert(&world->events, &event->heap);
        return true;
    }
    env_sim_event_stop(node, event);
    world->running = node;
    if (world->observer.on_event != NULL)
        world->observer.on_event(world->observer.context, node->index, false);
    execute(node, event);
    if (world->observer.on_event != NULL)
        world->observer.on_event(world->observer.context, node->index, true);
    world->running = NULL;
    world_bury(world);
    return true;
}

static bool has_event_until(const struct env_sim_world *world, uint64_t until_ns)
{
    const struct heap_node *first = heap_first(&world->events);

    return first != NULL && first->key <= until_ns;
}

void env_sim_run_until(struct env_sim_world *world, uint64_t until_ns)
{
    while (has_event_until(world, until_ns))
        (void)env_sim_step(world);
    world->now_ns = u64_max(world->now_ns, until_ns);
}

bool env_sim_run_while_not(struct env_sim_world *world, const bool *flag, uint64_t limit_ns)
{
    uint64_t until_ns = world->now_ns + limit_ns;

    while (!*flag) {
        if (!has_event_until(world, until_ns)) {
            world->now_ns = until_ns;
            break;
        }
        (void)env_sim_step(world);
    }
    return *flag;
}

/* ---- faults between nodes ------------------------------------------------------------------- */

void env_sim_cut(struct env_sim_node *from, struct env_sim_node *to, bool is_cut)
{
    struct env_sim_world *world = from->world;

    ASSERT(to->world == world);
    ASSERT(from != to);
    bool is_healed = world->is_cut[from->index][to->index] && !is_cut;
    world->is_cut[from->index][to->index] = is_cut;
    if (is_healed)
        env_sim_stream_heal(from, to);
}

void env_sim_drop_large(struct env_sim_node *from, struct env_sim_node *to, bool drops)
{
    bool is_healed = from->world->drops_large[from->index][to->index] && !drops;

    from->world->drops_large[from->index][to->index] = drops;
    if (is_healed)
        env_sim_stream_heal(from, to);
}

void env_sim_jitter(struct env_sim_world *world, uint32_t delay_us_max)
{
    world->jitter_us = delay_us_max;
}

void env_sim_reset(struct env_sim_node *a, struct env_sim_node *b)
{
    ASSERT(a != b);
    env_sim_stream_break(a, b);
}

void env_sim_crash_at_disk_op(struct env_sim_node *node, uint64_t nth)
{
    node->disk.crash_at = nth == 0 ? 0 : node->disk.op_count + nth;
}

void env_sim_clock_skew(struct env_sim_node *node, int64_t wall_offset_ms)
{
    node->wall_offset_ms = wall_offset_ms;
}

void env_sim_clock_drift(struct env_sim_node *node, int32_t ppm)
{
    ASSERT(ppm > -MILLION / 2);
    ASSERT(ppm < MILLION / 2);
    node->drift_next_ppm = ppm;
}

void env_sim_node_pause(struct env_sim_node *node, uint64_t until_ns)
{
    node->paused_until_ns = until_ns;
}

void env_sim_disk_slow(struct env_sim_node *node, uint32_t factor)
{
    node->disk_factor = factor;
}

void env_sim_disk_hang(struct env_sim_node *node, bool hangs)
{
    node->is_disk_hung = hangs;
}

uint64_t env_sim_disk_draw_ns(struct env_sim_node *node)
{
    const struct env_sim_options *options = &node->world->options;

    return env_sim_draw_ns(
               &node->disk.prng, options->disk_delay_us_min, options->disk_delay_us_max) *
           (node->disk_factor == 0 ? 1 : node->disk_factor);
}

void env_sim_observe(struct env_sim_world *world, const struct env_sim_observer *observer)
{
    world->observer = *observer;
}

uint64_t env_sim_trace_hash(const struct env_sim_world *world)
{
    return world->trace;
}

uint64_t env_sim_log_errors(const struct env_sim_world *world)
{
    return world->log_errors;
}
