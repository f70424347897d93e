/* The state machine: applies one committed command to the store. Deterministic: it reads no clock,
 * no configuration and no generator; time, secrets and uuids come inside the command, ids are
 * counters.
 *
 * A command that was applied before (same request id, among the last 4,096) changes nothing and
 * gets its first answer. OK and FINAL outcomes are remembered; others may be asked again and may
 * differ.
 *
 * What a command does to the rows is part of the format, as its bytes are: one voter may apply an
 * entry that another applied before it was upgraded. So a handler that decides otherwise than an
 * earlier version did asks call->format first, and does as before below the format that changed it.
 */
#pragma once

#include "meta/state/store/store.h"

struct fsm;

struct fsm_answer {
    enum status status;
    struct bytes payload; /* a meta_answer; borrowed until the next apply */
};

struct fsm *fsm_create(struct mem *mem, struct store *store); /* store borrowed */
void fsm_destroy(struct fsm *fsm);
void fsm_plant(struct fsm *fsm, const char *bug); /* base/bug.h */
/* Inside a transaction of the store. Not OK: the store failed, or the entry is of a version that
 * this program does not know (VERSION) or damaged (CORRUPT): nothing more may be applied. */
MUST_USE enum status fsm_apply(
    struct fsm *fsm, uint64_t index, struct bytes entry, struct fsm_answer *out);
/* Outside a transaction. Gives the answer that the entry would get now, and changes nothing. */
MUST_USE enum status fsm_try(struct fsm *fsm, struct bytes entry, struct fsm_answer *out);
