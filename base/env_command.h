/* Runs another program for its output, under the rules of base/env.h. No shell is involved. The
 * program has no input, and its errors are discarded. */
#pragma once

#include "base/env.h"

/* All inputs are borrowed until the callback. */
struct env_command_request {
    /* out: OK, with the size of the output as its result. NOT_FOUND: the program cannot be started.
     * IO: it has failed. TOO_LARGE: so has its output. CANCELLED. */
    struct env_req req;
    char *const *words; /* in: the program and its arguments, and then NULL */
    uint8_t *output;    /* in */
    size_t output_bytes;
};

struct env_command {
    void (*submit)(struct env_command *command, struct env_command_request *request);
    void (*cancel)(struct env_command *command, struct env_command_request *request);
    bool (*may_name)(struct env_command *command, struct env_file *file, const char *path);
};

static inline void env_command_submit(
    struct env *env, struct env_command_request *request, env_cb cb)
{
    env_req_begin_(&request->req, cb);
    env->command->submit(env->command, request);
}

/* Kills the program and its children. Precondition: the callback has not run yet. */
static inline void env_command_cancel(struct env *env, struct env_command_request *request)
{
    env->command->cancel(env->command, request);
}

/* Returns true if this open file may name programs and files to use. The file must be outside the
 * data directory. Its owner must be root or this process's user, and other users must not have
 * write permission. */
static inline bool env_command_may_name(struct env *env, struct env_file *file, const char *path)
{
    return env->command != NULL && env->command->may_name(env->command, file, path);
}
