/* Readiness of foreign descriptors, and the process's signals. */
#include "base/env_uv/env_uv_private.h"

#include <signal.h>

struct env_uv_poll {
    uv_poll_t handle;
    struct env_uv *uv;
    void (*on_ready)(void *context);
    void *context;
    struct env_uv_poll *prev, *next;
};

static void poll_on_event(uv_poll_t *handle, int code, int events)
{
    struct env_uv_poll *poll = CONTAINER_OF(handle, struct env_uv_poll, handle);

    /* An error is for the descriptor's owner to find when it looks. */
    (void)code;
    (void)events;
    poll->on_ready(poll->context);
}

void *env_uv_poll_start(
    struct env *env, int descriptor, void (*on_ready)(void *context), void *context)
{
    struct env_uv *uv = env_uv_of(env);
    struct env_uv_poll *poll = (struct env_uv_poll *)mem_alloc(&uv->mem, sizeof(*poll));

    poll->uv = uv;
    poll->on_ready = on_ready;
    poll->context = context;
    int code = uv_poll_init(&uv->loop, &poll->handle, descriptor);
    ASSERT(code == 0); /* an open, pollable descriptor is the caller's duty */
    code = uv_poll_start(&poll->handle, UV_READABLE, poll_on_event);
    ASSERT(code == 0);
    DL_APPEND(uv->polls, poll);
    return poll;
}

static void poll_on_closed(uv_handle_t *handle)
{
    struct env_uv_poll *poll = CONTAINER_OF(handle, struct env_uv_poll, handle);

    mem_free(&poll->uv->mem, poll);
}

/* The descriptor may be closed by its owner right afterwards. */
void env_uv_poll_stop(struct env *env, void *argument)
{
    struct env_uv_poll *poll = (struct env_uv_poll *)argument;

    DL_DELETE(env_uv_of(env)->polls, poll);
    uv_close((uv_handle_t *)&poll->handle, poll_on_closed);
}

/* ---- signals --------------------------------------------------------------------------------- */

static void signal_on_event(uv_signal_t *handle, int number)
{
    struct env_uv *uv = (struct env_uv *)handle->data;

    uv->on_signal(uv->on_signal_context, number);
}

void env_uv_poll_signals_start(struct env_uv *uv)
{
    static const int numbers[ENV_UV_SIGNAL_COUNT] = { SIGTERM, SIGINT, SIGHUP };

    for (size_t i = 0; i < ENV_UV_SIGNAL_COUNT; i++) {
        int code = uv_signal_start(&uv->signals[i], signal_on_event, numbers[i]);
        ASSERT(code == 0);
    }
}

void env_uv_poll_init(struct env_uv *uv)
{
    for (size_t i = 0; i < ENV_UV_SIGNAL_COUNT; i++) {
        int code = uv_signal_init(&uv->loop, &uv->signals[i]);
        ASSERT(code == 0);
        uv->signals[i].data = uv;
    }
}

void env_uv_poll_close_left(struct env_uv *uv)
{
    while (uv->polls != NULL)
        env_uv_poll_stop(&uv->env, uv->polls);
    for (size_t i = 0; i < ENV_UV_SIGNAL_COUNT; i++)
        uv_close((uv_handle_t *)&uv->signals[i], NULL);
}
