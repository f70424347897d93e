/* Runs several copies of this program as child processes, and stands for them towards a service
 * manager. The children run the supervisor's own binary, even after an upgrade has replaced it.
 *
 * The supervisor passes SIGTERM, SIGINT and SIGHUP on, and restarts a child that has ended. It ends
 * when no child is running. If it is killed, the kernel kills the children. */
#pragma once

#include "base/bytes.h"

#define ENV_UV_SUPERVISE_MAX 64u

struct env_uv_supervise_options {
    const char *name; /* of the program */
    char **argv;      /* of each child; NULL ends it */
    uint32_t count;
    uint32_t final_codes; /* a bit for each exit code after which a child stays down */
    /* Returns what child `index` gets from env_uv_supervise_attach(). */
    struct bytes (*brief)(void *context, uint32_t index);
    void *context;
};

/* Returns the supervisor's exit code. Precondition: the process has no event loop. */
int env_uv_supervise_run(const struct env_uv_supervise_options *options);
/* Returns true if this process is such a child, and then fills in its brief. */
bool env_uv_supervise_attach(const char *name, void *brief, size_t brief_bytes);
/* Tells the supervisor that this child serves. */
void env_uv_supervise_ready(void);
