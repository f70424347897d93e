/* Core. Reads dead letters and their resent copies for a verb of core_ask.h. Each record names the
 * one that it was made from, so they form a chain back to the original message:
 *
 *   original <-- MOVE (a dead letter) <-- RESEND (a copy) <-- MOVE <-- RESEND ...
 *
 * All functions return AGAIN when they need a block or another turn, and go on where they stopped.
 * NOT_FOUND: a record of the chain is gone. CORRUPT, UNAVAILABLE: its block cannot be read. */
#pragma once

#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/loads/core_find.h"

struct resent_trace {
    struct search_place at; /* in: where to begin; out: the record that it has come to */
    bool is_letter;         /* in and out: that record is a dead letter */
    uint64_t lane;          /* out: the order_key() of the message */

    /* private */
    uint64_t position; /* how far the walk to `at` has come */
    uint32_t hop_count;
};

/* Reads the record at trace->at, without its keys and properties. */
MUST_USE enum status resent_trace_read(struct shard_core *core, struct ask_work *work,
    struct resent_trace *trace, struct message_cursor *cursor, struct record *out);
/* Follows the chain until trace->at is the place of the original. */
MUST_USE enum status resent_trace_origin(
    struct shard_core *core, struct ask_work *work, struct resent_trace *trace);
/* OK: the original at trace->at is still stored and has not expired. */
MUST_USE enum status resent_trace_check(
    struct shard_core *core, struct ask_work *work, struct resent_trace *trace);

/* Appends the dead letter or copy under the cursor to the resent queue `number`, as a new copy.
 * FULL, OVERLOAD: nothing was written. */
MUST_USE enum status resent_trace_copy(struct shard_core *core, struct ask_work *work,
    const struct message_cursor *cursor, uint32_t number);
