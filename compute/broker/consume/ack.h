/* Ends or changes deliveries by their receipt handles: acknowledge, change the invisible time, or
 * move to the dead letters. This node verifies each handle, and the shard's owner decides the rest.
 * All three operations are idempotent, so they are retried after a lost answer. */
#pragma once

#include "compute/broker/request.h"
#include "compute/router/router.h"

#define ACK_ENTRIES_MAX 256

struct ack_entry {
    struct bytes handle; /* input; valid as long as the request */
    enum status status;  /* output; see ANSWER_RECEIPT */

    /* private */
    struct ack_batch *batch; /* NULL: the handle was rejected at this node */
    struct receipt receipt;
    struct router_request route;
    bool is_uncertain; /* an attempt got no answer, so it may have taken effect */
    union {
        struct shard_op head;
        struct shard_ack ack;
        struct shard_invisible invisible;
        struct shard_dead dead;
    };
};

struct ack_batch {
    /* Inputs for SHARD_OP_INVISIBLE. */
    uint64_t invisible_ms;
    bool is_suspend; /* the next delivery does not count as an attempt; lite topics only */

    /* private */
    struct request *request;
    enum shard_op_kind kind;
    struct bytes group_name, topic_name;
    bool is_denied; /* the deliveries are given back to their group, whatever `kind` says */
    request_next done;
    uint32_t open_count; /* entries in flight; the request is held once for all of them */

    uint32_t entry_count;
    struct ack_entry entries[];
};

/* Creates a batch as the request's state. The names must stay valid as long as the request.
 * Precondition: `kind` is SHARD_OP_ACK, SHARD_OP_INVISIBLE or SHARD_OP_DEAD. */
MUST_USE struct ack_batch *ack_create(struct request *request, enum shard_op_kind kind,
    struct bytes group_name, struct bytes topic_name, size_t entry_count);
/* Calls `done` when every entry has its status, unless the request is refused or abandoned. */
void ack_submit(struct ack_batch *batch, request_next done);
/* Gives up the entries that wait for a shard. Precondition: the request is abandoned. */
void ack_cancel(struct request *request);
/* Writes the handle with the new invisible time. Returns the entry's status, or UNAVAILABLE if the
 * instance was deleted. Precondition: a batch of kind SHARD_OP_INVISIBLE is done. */
MUST_USE enum status ack_new_handle(
    struct ack_batch *batch, struct ack_entry *entry, char out[RECEIPT_TEXT_BYTES]);
