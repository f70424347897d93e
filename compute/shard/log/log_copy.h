/* Operation: the tail of an open segment stands on too few nodes (R6 of recovery): reads what is
 * missing from the longest replica and appends it, byte for byte, to clean ones that are shorter,
 * under the epoch that fenced all of them. They keep a block only behind the one it is chained to,
 * and refuse once a later epoch fenced them: a copy that is overtaken does nothing. */
#pragma once

#include "base/env.h"
#include "compute/shard/log/core/log_recover.h"
#include "compute/shard/log/storage_link.h"

struct log_copy;
typedef void (*log_copy_cb)(struct log_copy *op);

struct log_copy {
    struct env *env;             /* in: borrowed */
    struct storage_link *link;   /* in: borrowed */
    struct owner_id owner;       /* in */
    uint64_t epoch;              /* in */
    struct meta_segment segment; /* in: the open one */
    uint64_t length;             /* in: the longest reply's */
    struct log_recover *recover; /* in, borrowed: the replies; out: what was copied is in them */
    log_copy_cb done;            /* in: never inside submit */
    /* out: OK, FENCED, COLLISION; else `failed` is the replica that has to be asked again */
    enum status status;
    uint8_t failed;
    uint64_t copied_bytes; /* out */

    /* private */
    uint8_t source, target; /* replicas */
    bool is_inflight, is_done;
    uint64_t at; /* next index for the target */
    uint32_t chain, sent_count, sent_chain;
    struct rpc_call call;
    uint8_t request[64];
};

/* *there is a target: a clean reply that is shorter than `length`; and a source, one that is not.
 */
void log_copy_submit(struct log_copy *op);
/* No done comes; nothing is in flight afterwards. */
void log_copy_cancel(struct log_copy *op);
