/* See fake_standby.h. */
#include "compute/tests/fake_standby.h"

struct fake_standby_script fake_standby;

struct standby {
    struct standby_options options;
    struct env_timer timer;
    void (*closed)(void *context);
    void *context;
};

static void on_read(struct env_timer *timer)
{
    struct standby *standby = CONTAINER_OF(timer, struct standby, timer);

    standby->options.on_read(standby->options.context);
}

struct standby *standby_create(const struct standby_options *options)
{
    struct standby *standby = (struct standby *)mem_alloc(options->env->mem, sizeof(*standby));

    standby->options = *options;
    fake_standby.create_count++;
    fake_standby.cache_bytes = options->cache_bytes_max;
    env_timer_after_ms(options->env, &standby->timer, FAKE_STANDBY_MS, on_read);
    return standby;
}

static void on_closed(struct env_timer *timer)
{
    struct standby *standby = CONTAINER_OF(timer, struct standby, timer);

    standby->closed(standby->context);
    mem_free(standby->options.env->mem, standby);
}

void standby_close(struct standby *standby, void (*closed)(void *context), void *context)
{
    fake_standby.close_count++;
    standby->closed = closed;
    standby->context = context;
    env_timer_after_ms(standby->options.env, &standby->timer, 5, on_closed);
}
