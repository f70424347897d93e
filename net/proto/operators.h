/* Operators as the cluster knows them: each identity that has logged in with a token, or has asked
 * the metadata leader something. One is an item of the state, and an entry of the answer to
 * META_OPERATORS:
 *
 *   uuid 16 bytes, first_ms u64, seen_ms u64, revoked_ms u64, name as a blob
 *
 * The payload of OPERATOR_SEEN is a uuid; that of OPERATOR_REVOKE a uuid and a byte, 1 if it may be
 * the last one. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define OPERATORS_FORMAT         9u
#define OPERATORS_MAX            1024u /* beyond it the one that was away longest is forgotten */
#define OPERATORS_NAME_BYTES_MAX 64u
#define OPERATORS_ENTRY_BYTES    (48 + OPERATORS_NAME_BYTES_MAX) /* at most */
#define OPERATORS_SEEN_MS        86400000ull              /* `seen_ms` is written once in so long */
#define OPERATORS_AWAY_MS        (30 * OPERATORS_SEEN_MS) /* its certificate may have ended */

struct operators_entry {
    struct uuid uuid; /* as its certificate says */
    uint64_t first_ms, seen_ms;
    uint64_t revoked_ms; /* 0: it is not */
    struct bytes name;   /* of its login; empty: its certificate was made in another way */
};

void operators_encode(struct writer *out, const struct operators_entry *entry);
MUST_USE enum status operators_decode(struct reader *in, struct operators_entry *out);
uint64_t operators_key(struct uuid uuid); /* of its item */
/* Can one count on it to act when the others are revoked? */
bool operators_is_present(const struct operators_entry *entry, uint64_t now_ms);
