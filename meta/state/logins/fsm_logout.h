/* The console's tokens that were ended by a logout. Each login has one item, in which tokens are
 * sorted by their expiry, latest first:
 *
 *   floor_ms u64, and for each token: expires_ms u64, mark u64
 *
 * A token that expires at `floor_ms` or earlier has ended too. So an item stays small: when it is
 * full, the login's oldest tokens end all together. The payload of LOGOUT is a struct logout. */
#pragma once

#include "meta/state/store/store.h"

#define FSM_LOGOUT_TOKENS_MAX 64u

struct logout {
    uint64_t login; /* of fsm_logout_login() */
    uint64_t expires_ms;
    uint64_t mark; /* the beginning of the token's MAC */
};

uint64_t fsm_logout_login(struct bytes name);
/* Returns UNAUTHENTICATED if the token has ended. Any other failure is one of the store. */
MUST_USE enum status fsm_logout_check(
    struct store *store, struct arena *arena, const struct logout *token);
