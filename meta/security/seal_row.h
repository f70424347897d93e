/* The secrets of a row, sealed and opened: a user's secret key, an instance's receipt keys. The
 * state and the log have them sealed. Compute nodes get them open, and so does who has asked for a
 * new secret. */
#pragma once

#include "meta/security/seal.h"
#include "net/proto/meta_rpc.h"

/* What a row borrows from afterwards. Wipe it when it has held an open secret. */
struct seal_row_scratch {
    uint8_t bytes[META_SEALED_BYTES_MAX];
};

/* Returns true if both secrets of the user fit into its sealed bytes. */
static inline bool seal_row_has_space(const struct meta_user *user)
{
    return user->secret_key.size_bytes + 1 + user->old_secret_key.size_bytes <= NAME_BYTES_MAX;
}

/* A row without open secrets stays as it is. */
void seal_row_wrap(struct env *env, const struct seal_key *key, struct meta_row *row,
    struct seal_row_scratch *scratch);
/* A row without sealed secrets stays as it is, and so does one that does not open. DENIED: the file
 * lacks its key. CORRUPT. */
MUST_USE enum status seal_row_unwrap(
    const struct seal_file *file, struct meta_row *row, struct seal_row_scratch *scratch);
