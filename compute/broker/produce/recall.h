/* Recall handles: what the sender of a DELAY message gets to take it back. Signed as receipts are
 * (receipt.h), so a handle is valid on every node, and one of another instance is refused. A handle
 * outlives a restore that has its key (backup_recall_key()). */
#pragma once

#include "base/bytes.h"
#include "base/status.h"
#include "net/proto/limits.h"
#include "net/proto/meta_rpc.h"

#define RECALL_TEXT_BYTES 432

struct recall {
    struct instance_id instance;
    struct topic_id topic;
    uint32_t shard; /* its number in the instance */
    uint64_t timer; /* as the send was answered: shard_send.offsets */
    uint64_t due_ms;
    uint64_t key; /* sent_ids_key() of the message */
    char message_id[NAME_BYTES_MAX + 1];
};

/* `out` has RECALL_TEXT_BYTES; NUL-terminated. */
void recall_encode(const struct recall *recall, const struct meta_receipt_key keys[2], char *out);
/* INVALID: not one of ours; DENIED: a wrong MAC or another instance's. */
MUST_USE enum status recall_decode(struct bytes text, struct instance_id instance,
    const struct meta_receipt_key keys[2], struct recall *out);
