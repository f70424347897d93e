/* Join tokens in the state. The leader judges a token before it proposes its use, so that a bad one
 * never reaches the log; the state machine judges it again by the same rule, and that counts. */
#pragma once

#include "meta/state/store/store.h"
#include "net/proto/enrol.h"

#define TOKEN_MEMBERS_MAX 4096u
#define TOKEN_KEPT_MS     3600000u /* an expired token is known so long, to say what is wrong */

/* May `asked` spend a use, at its enrolled_ms? OK with the ticket. DENIED with *why, a
 * static sentence. Anything else is a failure of the store. Who has spent a use of this token may
 * ask again: its answer may have been lost. */
MUST_USE enum status token_judge(struct store *store, struct arena *arena,
    const struct enrol_member *asked, struct enrol_ticket *out, const char **why);
/* NOT_FOUND. *out borrows from the arena. */
MUST_USE enum status token_member(
    struct store *store, struct arena *arena, struct uuid node, struct enrol_member *out);
MUST_USE enum status token_ticket(
    struct store *store, struct arena *arena, uint64_t id, struct enrol_ticket *out);
MUST_USE enum status token_authority(
    struct store *store, struct arena *arena, struct enrol_authority *out);
