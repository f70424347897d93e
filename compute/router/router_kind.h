/* What there is to know of each kind of operation on a shard: how it travels between compute nodes,
 * and how the shard takes it. One table serves the node that asks and the node that owns. */
#pragma once

#include "base/arena.h"
#include "base/writer.h"
#include "compute/shard/shard.h"

#define ROUTER_KIND_FAILURES_MAX 4

/* Here and below `bytes` is an upper bound; NULL: FORWARD_READ_BYTES are enough. */
struct router_codec {
    size_t (*bytes)(const struct shard_op *op);
    void (*encode)(struct writer *out, struct shard_id shard, const struct shard_op *op);
    enum status (*decode)(
        struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *op);
};

/* The payload that comes back with a status. */
struct router_answer {
    size_t (*bytes)(const struct shard_op *op);
    void (*encode)(struct writer *out, const struct shard_op *op);
    enum status (*decode)(struct bytes in, struct arena *arena, struct shard_op *op);
};

struct router_failure {
    enum status status;
    const struct router_answer *answer;
};

struct router_kind {
    uint16_t method; /* enum forward_method */
    struct router_codec request;
    const struct router_answer *answer;                       /* of OK; NULL: no payload */
    struct router_failure failures[ROUTER_KIND_FAILURES_MAX]; /* those that have a payload */
    bool pads_failures; /* all others carry `answer` on the wire, and nobody reads it */

    /* What a cancel ends it with while it is at another node. OK or NULL: it goes its way. */
    enum status (*cancel_status)(const struct shard_op *op);
};

/* Space for an operation of any kind. */
union router_any_op {
    struct shard_op head;
    struct shard_send send;
    struct shard_receive receive;
    struct shard_ack ack;
    struct shard_invisible invisible;
    struct shard_dead dead;
    struct shard_query query;
    struct shard_offset_set offset_set;
    struct shard_pull pull;
};

const struct router_kind *router_kind_of(const struct shard_op *op);
/* The payload that is read with this status; NULL: none. */
const struct router_answer *router_kind_answer(const struct shard_op *op, enum status status);
/* The rpc methods of all kinds in rising order, each once; 0: none comes after this one. */
uint16_t router_kind_next_method(uint16_t after);
/* Another node's request into `op`, which is zeroed. INVALID, OVERLOAD, UNSUPPORTED. */
MUST_USE enum status router_kind_decode(uint16_t method, struct bytes request, struct arena *arena,
    struct shard_id *shard, union router_any_op *op);
