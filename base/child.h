/* Runs another program to its end without blocking the loop. The program gets its input at once,
 * has an empty environment and inherits no descriptor. base/env_uv/env_uv_child.h is the production
 * runner; tests provide their own. */
#pragma once

#include "base/env.h"

#define CHILD_INPUT_PARTS 2

struct child {
    /* in, borrowed while start() runs. argv[0] is a program's name, which is looked for beside this
     * program and then on the PATH. */
    const char *const *argv;
    struct bytes input[CHILD_INPUT_PARTS]; /* its stdin, one part after the other */
    size_t output_bytes_max;               /* in */
    uint64_t timeout_ms;                   /* in */
    void (*done)(struct child *child);     /* in: called once, from the loop; it may free this */

    /* out. OK means that the program exited by itself. With TOO_LARGE, TIMEOUT or CANCELLED the
     * runner killed it for that reason. IO means that another signal ended it. */
    enum status status;
    int code;            /* out: its exit code, or the signal */
    struct bytes output; /* out: its stdout, valid until done returns */
    uint64_t cpu_ms;     /* out: rounded up */

    void *impl; /* private to the runner */
};

struct child_runner {
    /* Returns NOT_FOUND if the program is missing. After any failure, `done` is not called. */
    enum status (*start)(struct env *env, struct child *child);
    /* Ends a child that has been started. `done` is still called. */
    void (*kill)(struct child *child);
};
