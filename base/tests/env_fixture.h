/* Backends for tests that run behind either backend: a server's env and a client's (one and the
 * same in the production backend, two nodes in the simulated one), a folder, and requests that
 * watch the rules every space keeps: no callback inside submit, and exactly one. */
#pragma once

#include "base/env.h"

#define FIXTURE_OPS_MAX  512
#define FIXTURE_WAIT_MS  60000u /* a hang is a failure, not a figure */
#define FIXTURE_PAUSE_MS 20u    /* long enough for what must not happen to happen */

struct fixture;

struct op {
    struct env_req req;
    struct fixture *fixture;
    unsigned calls;
    unsigned order; /* 1 for the first that completed */
    bool is_done;
    void (*then)(struct op *op);
    void *context;
};

struct fixture {
    struct env *env;
    struct env *client;
    char folder[256];
    char host[64];
    bool has_pids;
    struct op ops[FIXTURE_OPS_MAX];
    unsigned op_count;
    unsigned pending_count;
    unsigned order;
    bool is_idle;
    bool is_submitting;
    void *world; /* the simulator's */
};

void fixture_open_uv(struct fixture *fixture);
void fixture_close_uv(struct fixture *fixture);
void fixture_leave_folder(struct fixture *fixture); /* before a mistake that ends the process */
void fixture_open_sim(struct fixture *fixture, uint64_t seed);
void fixture_close_sim(struct fixture *fixture);

/* Runs until *flag; fails the test if that does not come. */
void fixture_run(struct fixture *fixture, const bool *flag);
void fixture_wake(struct fixture *fixture); /* some flag was set */
/* Runs for FIXTURE_PAUSE_MS of the fixture's time. */
void fixture_pause(struct fixture *fixture);
/* Until every submitted op is done; then that each had one callback. */
void fixture_settle(struct fixture *fixture);

struct op *fixture_op(struct fixture *fixture);
void fixture_on_op(struct env_req *req);
enum status fixture_wait(struct op *op);

/* Submits and watches that the callback does not come inside. */
#define SUBMIT(op, call)                                                                           \
    do {                                                                                           \
        bool was_ = (op)->fixture->is_submitting;                                                  \
        (op)->fixture->is_submitting = true;                                                       \
        call;                                                                                      \
        (op)->fixture->is_submitting = was_;                                                       \
    } while (0)

/* ---- whole requests, waited for -------------------------------------------------------------- */

const char *fixture_path(struct fixture *fixture, const char *name); /* good for a few calls */
enum status fixture_open_file(
    struct fixture *fixture, const char *name, unsigned flags, struct env_file **out);
void fixture_close_file(struct fixture *fixture, struct env_file *file);
enum status fixture_write(struct fixture *fixture, struct env_file *file, const void *buffer,
    size_t size_bytes, uint64_t position);
enum status fixture_read(struct fixture *fixture, struct env_file *file, void *buffer,
    size_t size_bytes, uint64_t position, uint64_t *got_bytes);
