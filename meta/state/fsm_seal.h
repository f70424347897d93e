/* What the state knows of the key that seals its secrets: the fingerprint, never the key.
 *
 *   NONE -> ANNOUNCED -> IN_FORCE -> COMPLETE
 *           ANNOUNCED again, from any of them: when no voter that answers has the key
 *
 * The item, and the payload of META_SEAL_STEP: phase u8, fingerprint u64, and in the command the
 * fingerprint that the leader has seen, u64. The payload of META_SEAL_ROWS, one behind the other:
 * table u8, id u64, the sealed bytes as a blob. */
#pragma once

#include "meta/state/store/store.h"

#define FSM_SEAL_FORMAT 9u

enum fsm_seal_phase {
    FSM_SEAL_NONE,
    FSM_SEAL_ANNOUNCED, /* voters fetch it; nothing is sealed under it */
    FSM_SEAL_IN_FORCE,  /* a majority has it on disk; older secrets are being sealed */
    FSM_SEAL_COMPLETE,  /* no row and no remembered answer has a secret that it does not seal */
};

struct fsm_seal {
    uint8_t phase; /* enum fsm_seal_phase */
    uint64_t fingerprint;
};

MUST_USE enum status fsm_seal_read(struct store *store, struct arena *arena, struct fsm_seal *out);
/* Has this user or instance a secret that is not sealed under that key? */
bool fsm_seal_is_due(const struct meta_row *row, uint64_t fingerprint);
