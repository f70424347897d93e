/* Receipt handles: self-contained, signed (HMAC-SHA256 cut to 16 bytes, key of the instance, two
 * generations, key id inside), base64url text of under 200 bytes. Valid on every node and across an
 * owner change; nobody can forge one, and one of another instance is refused. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"
#include "net/hmac.h"
#include "net/proto/meta_rpc.h"

#define RECEIPT_TEXT_BYTES 200
#define RECEIPT_MANY_MAX   HMAC_MANY_MAX

struct receipt {
    struct instance_id instance;
    struct group_id group;
    struct topic_id topic;
    struct shard_id shard;
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
    uint64_t epoch;              /* information only */
    uint64_t invisible_until_ms; /* information only: the owner decides */
    uint64_t given;              /* as in struct shard_op */
};

/* The key that was used last, prepared: that is two fifths of a MAC's work. */
struct receipt_signer {
    struct mem *mem; /* in; the rest is zero at first */

    /* private */
    struct hmac_key *prepared;
    struct meta_receipt_key key;
};
void receipt_signer_deinit(struct receipt_signer *signer);

/* `out` has RECEIPT_TEXT_BYTES; NUL-terminated. `signer` may be NULL, here and below. */
void receipt_encode(struct receipt_signer *signer, const struct receipt *receipt,
    const struct meta_receipt_key keys[2], char *out);
/* INVALID: not one of ours; DENIED: a wrong MAC or another instance's. */
MUST_USE enum status receipt_decode(struct receipt_signer *signer, struct bytes text,
    struct instance_id instance, const struct meta_receipt_key keys[2], struct receipt *out);

/* These two handle up to RECEIPT_MANY_MAX receipts, whose MACs are faster to compute together. */
void receipt_encode_many(struct receipt_signer *signer, const struct receipt *receipts,
    size_t count, const struct meta_receipt_key keys[2], char *const *out);

struct receipt_check {
    struct bytes text;       /* in */
    struct receipt *receipt; /* in: it is written only if the status is OK */
    enum status status;      /* out: as of receipt_decode() */
};
void receipt_decode_many(struct receipt_signer *signer, struct receipt_check *checks, size_t count,
    struct instance_id instance, const struct meta_receipt_key keys[2]);
