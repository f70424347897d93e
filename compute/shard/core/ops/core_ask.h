/* Core. Questions and orders (net/proto/ask.h) at their shard. A new verb is a line in ask.def and
 * a function core_ask_<name>() in the folder of its feature. Only core_dispatch.c calls those.
 *
 * The function reads work->request, which comes from a peer, looks at the state, may write records,
 * and writes its answer. OK and the final statuses are told when a record behind all that it saw or
 * wrote is durable: an owner that was replaced answers nothing.
 *
 * AGAIN has it called again: in the next turn, or, after core_ask_load(), when that block is in
 * memory. Return it after SHARD_SCAN_MAX messages, or when core_ask_spend() says so. The answer so
 * far and core_ask_state() stay, but the shard's state changes in between: keep no pointer into it
 * or into a block. If the shard moves in between, the next owner begins anew. So an ORDER writes
 * its records in its last call, or sets work->has_written. */
#pragma once

#include "base/arena.h"
#include "compute/shard/core/ops/shard_core.h"
#include "net/proto/ask.h"

/* The work of one turn, in units of about a microsecond. It is small because the loop runs up to 16
 * turns of each shard before it serves its sockets again. */
#define CORE_ASK_TURN_COST 256u

struct ask_work {
    struct bytes request;  /* borrowed */
    uint32_t shard_number; /* in its instance */
    struct arena arena;    /* lives until the answer is told */
    uint64_t turn_cost;    /* spent in this call */
    bool has_written;      /* an ORDER has begun to write: a failure is told as uncertain */
    /* The answer OK is told at once, and no record proves it. So an owner that was replaced may
     * give it. This is for verbs that are repeated every second, and mostly change nothing. */
    bool needs_no_proof;
    bool is_no_use; /* the ask does not keep the shard from sleeping */

    /* private */
    struct shard_ask *op;
    struct mem *mem;
    struct writer answer;
    void *state;
};

#define ASK(number, NAME, name, manner)                                                            \
    MUST_USE enum status core_ask_##name(struct shard_core *core, struct ask_work *work);
#include "net/proto/ask.def"
#undef ASK

/* ---- for a verb's function ------------------------------------------------------------------- */

/* The answer, with space for `more_bytes` behind what it has. Beyond ASK_ANSWER_BYTES_MAX writing
 * fails, and the outcome is TOO_LARGE. What was written before may have moved. */
struct writer *core_ask_answer(struct ask_work *work, size_t more_bytes);
/* Zeroed at the first call, and the same memory at later ones. */
void *core_ask_state(struct ask_work *work, size_t size_bytes);
/* Counts work against this turn. False: the turn was used up before, so return AGAIN. */
static inline bool core_ask_spend(struct ask_work *work, uint64_t cost)
{
    bool has_time = work->turn_cost < CORE_ASK_TURN_COST;

    work->turn_cost += cost;
    return has_time;
}
/* The block at `position` is needed. Return what this returns: AGAIN, or why it cannot be read. */
MUST_USE enum status core_ask_load(
    struct shard_core *core, struct ask_work *work, uint64_t position);

/* ---- for the shard --------------------------------------------------------------------------- */

void core_ask_init(struct ask_work *work, struct shard_ask *op, struct mem *mem);
void core_ask_deinit(struct ask_work *work);
/* Does this outcome wait for op->head.wait.position? */
static inline bool core_ask_is_proven(const struct shard_ask *op, enum status status)
{
    /* A tail or a mirror asks again soon, so "nothing new" needs no write. */
    if (op->verb == ASK_TOPIC_NEWS || op->verb == ASK_MIRROR_READ)
        return status == STATUS_OK;
    return status == STATUS_OK ||
           (status_class(status) == STATUS_CLASS_FINAL && ask_manner(op->verb) != ASK_POLL);
}
