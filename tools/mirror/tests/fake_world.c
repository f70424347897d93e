/* The simulated time and the output of fake_world.h. */
#include "tools/mirror/tests/fake_world.h"

#include <criterion/criterion.h>

#include "base/text.h"

#define TICK_MS    100u
#define RUN_MS_MAX 3600000u

struct fake_world fake;

static struct env_timer tick_timer;
static uint64_t run_began_ms;
static bool is_woken;

static void loop_run(UNUSED struct env *env)
{
    is_woken = false;
    while (!is_woken)
        cr_assert(env_sim_step(fake.sim));
}

static void loop_stop(UNUSED struct env *env)
{
    is_woken = true;
}

static void on_note(const char *text)
{
    size_t used_bytes = strlen(fake.said);

    (void)text_format(fake.said + used_bytes, sizeof(fake.said) - used_bytes, "%s\n", text);
}

static void on_warning(const struct admin_error *error)
{
    char line[ADMIN_LINE_BYTES];

    admin_error_format(error, line);
    on_note(line);
}

unsigned fake_said_count(const char *text)
{
    unsigned count = 0;

    for (const char *at = strstr(fake.said, text); at != NULL; at = strstr(at + 1, text))
        count++;
    return count;
}

uint64_t fake_now_ms(void)
{
    return env_now_ns(fake.env) / 1000000u;
}

void fake_sleep(uint64_t pause_ms)
{
    uint64_t until_ns = env_now_ns(fake.env) + pause_ms * 1000000u;

    while (env_now_ns(fake.env) < until_ns)
        (void)admin_wait(&fake.admin, until_ns);
}

void fake_begin(void)
{
    struct env_sim_options options;

    env_sim_options_default(&options, 49);
    fake.sim = env_sim_create(&options);
    fake.env = env_sim_node_start(env_sim_node_add(fake.sim, "mirror"));
    fake.admin = (struct admin){ .env = fake.env,
        .mem = fake.env->mem,
        .host = { .run = loop_run,
            .stop = loop_stop,
            .on_note = on_note,
            .on_warning = on_warning },
        .timeout_ms = 10000 };
    fake_source_init();
    fake_target_init();
    fake_sleep(MIRROR_LEASE_MS); /* the times in the queues are 0 for "never" */
}

void fake_end(void)
{
    env_sim_destroy(fake.sim);
}

static void on_tick(struct env_timer *timer)
{
    uint64_t age_ms = (fake_now_ms() - run_began_ms + TICK_MS / 2) / TICK_MS * TICK_MS;

    cr_assert_lt(age_ms, RUN_MS_MAX, "the run does not end: %s", fake.said);
    env_timer_start(fake.env, timer, (run_began_ms + age_ms + TICK_MS) * 1000000u, on_tick);
    if (fake.on_tick != NULL)
        fake.on_tick(age_ms);
}

int fake_run(struct mirror_run options)
{
    struct mirror_problem problem;

    mem_settle(fake.env->mem);
    uint64_t block_count = fake.env->mem->block_count;

    fake.said[0] = 0;
    run_began_ms = fake_now_ms();
    cr_assert(mirror_target_open(&fake.target, &fake.meta, &problem));
    fake.run = options;
    fake.run.source = &fake.source;
    fake.run.target = &fake.target;
    mirror_run_init(&fake.run, "here, pid 1");
    env_timer_after_ms(fake.env, &tick_timer, 0, on_tick);
    int code = mirror_run_begin(&fake.run);
    if (code == ADMIN_DONE)
        code = mirror_run_follow(&fake.run);
    admin_warn(&fake.admin);
    env_timer_stop(fake.env, &tick_timer);
    mirror_run_deinit(&fake.run);
    fake.on_tick = NULL;
    mem_settle(fake.env->mem);
    cr_assert_eq(fake.env->mem->block_count, block_count, "the run has leaked memory");
    return code;
}
