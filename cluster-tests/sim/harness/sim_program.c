/* See sim_program.h. */
#include "cluster-tests/sim/harness/sim_program.h"

#include <sys/mman.h>

#include "base/assert.h"
#include "base/list.h"
#include "cluster-tests/sim/harness/sim_tls.h"

#define STACK_BYTES (2u << 20)
#define GUARD_BYTES (64u << 10) /* a multiple of every page size */
#define ARENA_BYTES (64u << 20)
#define NS_PER_MS   UINT64_C(1000000)

#if defined(__has_feature)
#if __has_feature(address_sanitizer)
#define HAS_SANITIZER
#endif
#endif
#if defined(HAS_SANITIZER) || defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#define SWITCH_START(frames, stack, size)  __sanitizer_start_switch_fiber(frames, stack, size)
#define SWITCH_FINISH(frames, stack, size) __sanitizer_finish_switch_fiber(frames, stack, size)
#else
#define ASAN_UNPOISON_MEMORY_REGION(base, size) (void)(base)
#define SWITCH_START(frames, stack, size)       (void)(frames)
#define SWITCH_FINISH(frames, stack, size)      (void)(frames)
#endif

/* The functions of a struct admin_host get no context. */
static struct sim_program *all_programs, *current;

/* ---- switching stacks ------------------------------------------------------------------------ */

static void on_timer(struct env_timer *timer)
{
    struct sim_program *program = CONTAINER_OF(timer, struct sim_program, timer);
    void *frames = NULL;

    ASSERT(current == NULL);
    current = program;
    SWITCH_START(&frames, program->stack, STACK_BYTES);
    ASSERT(swapcontext(&program->outer, &program->own) == 0);
    SWITCH_FINISH(frames, NULL, NULL);
    current = NULL;
    if (program->is_over || (program->waits_left != 0 && --program->waits_left == 0))
        sim_program_kill(program);
}

static void leave(struct sim_program *program)
{
    void *frames = NULL;

    ASSERT(current == program);
    SWITCH_START(
        program->is_over ? NULL : &frames, program->outer_stack, program->outer_stack_bytes);
    ASSERT(swapcontext(&program->own, &program->outer) == 0);
    SWITCH_FINISH(frames, &program->outer_stack, &program->outer_stack_bytes);
}

static void enter(void)
{
    struct sim_program *program = current;

    SWITCH_FINISH(NULL, &program->outer_stack, &program->outer_stack_bytes);
    program->body(program);
    program->is_over = true;
    leave(program);
}

/* ---- the session's host ---------------------------------------------------------------------- */

/* Like libuv's loop, this returns at once if it was stopped before it ran. */
static void host_run(struct env *env)
{
    struct sim_program *program = current;

    ASSERT(program != NULL);
    ASSERT(program->admin->env == env);
    if (!program->is_woken)
        leave(program);
    program->is_woken = false;
}

static void host_stop(struct env *env)
{
    struct sim_program *program = all_programs;

    while (program->admin == NULL || program->admin->env != env)
        program = program->next;
    if (program != current && !program->is_woken)
        env_timer_after_ms(env, &program->timer, 0, on_timer);
    program->is_woken = true;
}

static void host_on_note(const char *text)
{
    sim_world_say(all_programs->world, "%s: %s", current != NULL ? current->name : "-", text);
}

static void host_on_warning(const struct admin_error *error)
{
    char line[ADMIN_LINE_BYTES];

    admin_error_format(error, line);
    host_on_note(line);
}

/* ---- lives ----------------------------------------------------------------------------------- */

void sim_program_init(struct sim_program *program, struct sim_world *world, const char *name)
{
    void *stack = mmap(
        NULL, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);

    ASSERT(stack != MAP_FAILED);
    ASSERT(mprotect(stack, GUARD_BYTES, PROT_NONE) == 0);
    *program = (struct sim_program){ .world = world,
        .name = name,
        .machine = env_sim_node_add(world->sim, name),
        .stack = (uint8_t *)stack };
    LL_PREPEND(all_programs, program);
}

void sim_program_deinit(struct sim_program *program)
{
    sim_program_kill(program);
    LL_DELETE(all_programs, program);
    ASAN_UNPOISON_MEMORY_REGION(program->stack, STACK_BYTES);
    ASSERT(munmap(program->stack, STACK_BYTES) == 0);
}

void sim_program_start(struct sim_program *program, void (*body)(struct sim_program *program))
{
    ASSERT(!sim_program_runs(program));
    struct env *env = env_sim_node_start(program->machine);

    env->bug = program->world->options.bug;
    program->admin = (struct admin *)mem_alloc(env->mem, sizeof(*program->admin));
    *program->admin = (struct admin){ .env = env,
        .mem = env->mem,
        .host = { .run = host_run,
            .stop = host_stop,
            .on_note = host_on_note,
            .on_warning = host_on_warning },
        .timeout_ms = ADMIN_TIMEOUT_MS };
    program->body = body;
    program->is_woken = program->is_over = false;
    program->waits_left = 0;
    ASAN_UNPOISON_MEMORY_REGION(program->stack, STACK_BYTES); /* of a life that was killed */
    ASSERT(getcontext(&program->own) == 0);
    program->own.uc_stack = (stack_t){ .ss_sp = program->stack, .ss_size = STACK_BYTES };
    program->own.uc_link = NULL;
    makecontext(&program->own, enter, 0);
    env_timer_after_ms(env, &program->timer, 0, on_timer);
}

void sim_program_kill(struct sim_program *program)
{
    ASSERT(current != program);
    if (!sim_program_runs(program))
        return;
    env_sim_node_kill(program->machine);
    program->admin = NULL;
}

struct admin_meta *sim_program_connect(struct sim_program *program, struct sim_world *world)
{
    struct admin *admin = program->admin;
    struct admin_meta *meta = (struct admin_meta *)mem_alloc(admin->mem, sizeof(*meta));
    struct meta_client_options options = { .env = admin->env, .cluster = world->cluster };

    meta->admin = admin;
    arena_init(&meta->arena, admin->mem, ARENA_BYTES);
    sim_world_meta_addresses(world, meta->context.meta, sizeof(meta->context.meta));
    ASSERT(meta_client_parse(meta->context.meta, &options) == STATUS_OK);
    options.tls = meta->tls = sim_tls_operator(world, admin->env);
    meta->client = meta_client_create(&options);
    return meta;
}

void sim_program_sleep(struct sim_program *program, uint64_t pause_ms)
{
    uint64_t until_ns = env_now_ns(program->admin->env) + pause_ms * NS_PER_MS;

    while (admin_wait(program->admin, until_ns))
        ;
}
