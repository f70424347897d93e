/* What the audit keeps of an operator's command. Names and the command's row without its secrets:
 * never a payload, an answer or a refusal's sentence, for nothing here knows what is in those. */
#pragma once

#include "meta/state/store/store.h"
#include "net/proto/events.h"

/* Before the command is applied: what it deletes has no name afterwards. The outcome is left to the
 * caller. *out borrows from the arena and the command. */
MUST_USE enum status audit_describe(struct store *store, struct arena *arena,
    const struct meta_command *command, struct events_record *out);
/* Subject and instance as a person calls them, by a row that may only have an id. What is not known
 * stays as it is. */
MUST_USE enum status audit_name(struct store *store, struct arena *arena,
    const struct meta_row *row, struct events_record *record);
/* The access key of the admin user for whom a compute node gives the command; empty: none. */
struct bytes audit_user(const struct meta_command *command);
/* The kind of the store's items that are a ring's records. */
uint64_t audit_ring_kind(enum events_ring ring);
