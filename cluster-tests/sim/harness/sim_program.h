/* A program that waits as tidectl does (tools/admin/admin.h), on a simulated machine of its own.
 *
 * Its code runs on its own stack. admin_wait() switches back to the simulation, and admin_wake()
 * starts a timer of the machine that switches to the program again. So many programs can block at
 * once, only one piece of code runs at a time, and the seed decides the order. */
#pragma once

#include <ucontext.h>

#include "cluster-tests/sim/harness/sim_world.h"
#include "tools/admin/admin_meta.h"

struct sim_program {
    struct sim_world *world; /* borrowed */
    const char *name;        /* borrowed; also of its machine */
    struct env_sim_node *machine;
    struct admin *admin; /* in the memory of this life; NULL: the program does not run */
    uint32_t waits_left; /* if not 0, the program is killed when it has waited so often */

    /* private */
    void (*body)(struct sim_program *program);
    ucontext_t own, outer;
    uint8_t *stack;
    const void *outer_stack; /* these two are for AddressSanitizer */
    size_t outer_stack_bytes;
    struct env_timer timer;
    bool is_woken, is_over;
    struct sim_program *next;
};

void sim_program_init(struct sim_program *program, struct sim_world *world, const char *name);
void sim_program_deinit(struct sim_program *program);
/* The program exits when `body` returns. Precondition: it does not run. */
void sim_program_start(struct sim_program *program, void (*body)(struct sim_program *program));
/* Like kill -9: it sends nothing more, and its memory is freed. It need not be running. */
void sim_program_kill(struct sim_program *program);

static inline bool sim_program_runs(const struct sim_program *program)
{
    return program->admin != NULL;
}

/* Only the program itself calls these two. The first opens an operator's session with a cluster. */
struct admin_meta *sim_program_connect(struct sim_program *program, struct sim_world *world);
void sim_program_sleep(struct sim_program *program, uint64_t pause_ms);
