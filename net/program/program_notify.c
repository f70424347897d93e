/* Tells a service manager how far the start is. See program.h. */
#include <stdlib.h>

#include "base/env_uv/env_uv_host.h"
#include "base/env_uv/env_uv_supervise.h"
#include "base/text.h"
#include "net/program/program.h"

#define LOOK_MS     20
#define LINES_BYTES 256

static void on_look(struct env_timer *timer)
{
    struct program *program = CONTAINER_OF(timer, struct program, notify_timer);
    const char *reason = program->waits_for(program);
    char lines[LINES_BYTES];

    if (reason == NULL) {
        if (program->is_supervised)
            env_uv_supervise_ready();
        env_uv_host_notify("READY=1\nSTATUS=started");
        return;
    }
    if (reason != program->notified) {
        (void)text_format(lines, sizeof(lines), "STATUS=%s", reason);
        env_uv_host_notify(lines);
    }
    program->notified = reason;
    env_timer_after_ms(program->env, timer, LOOK_MS, on_look);
}

void program_notify_start(struct program *program)
{
    if (program->waits_for != NULL && (program->is_supervised || getenv("NOTIFY_SOCKET") != NULL))
        env_timer_after_ms(program->env, &program->notify_timer, 0, on_look);
}

void program_notify_stop(struct program *program)
{
    if (program->waits_for == NULL)
        return;
    program->waits_for = NULL; /* once */
    env_timer_stop(program->env, &program->notify_timer);
    env_uv_host_notify("STOPPING=1\nSTATUS=stopping");
}
