/* Reads the stored states of mirrors (net/proto/mirror_state.h), and decides which are *active*.
 * Only an active state raises findings and alerts.
 *
 * A state is active while one of its topics still follows the source, and no newer state lists that
 * topic. So it ends when its last topic is switched or deleted, or when mirrors with other
 * selections have taken its topics over. The state of a mirror that could copy no topic at all is
 * active until a newer mirror copies all topics of that source, or an operator removes it. */
#pragma once

#include "meta/state/store/store.h"
#include "net/proto/mirror_state.h"

#define MIRRORS_ARENA_BYTES (32u << 20) /* is enough for one call of mirrors_read() */

/* Reads the states of the first instance from `first` on that has any. *out lives in the arena. A
 * state that cannot be decoded is left out, and its mirror replaces it. */
MUST_USE enum status mirrors_read(struct store *store, struct arena *arena,
    struct instance_id first, uint64_t now_ms, struct mirror_states *out);
