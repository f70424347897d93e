/* Remembers when something happened to a classic client, in a table of fixed size. A new note may
 * replace an unrelated one, so a caller must be able to do without a note. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

#define REMOTING_NO_NOTE UINT64_MAX

/* Returns a key for `scope` and these fields of the request. The list ends with NULL. */
uint64_t remoting_notes_key(
    const struct remoting_op *op, uint64_t scope, const char *const fields[]);
void remoting_notes_put(struct remoting *remoting, uint64_t key);
void remoting_notes_drop(struct remoting *remoting, uint64_t key);
/* Returns REMOTING_NO_NOTE if there is no such note. */
uint64_t remoting_notes_age_ms(const struct remoting *remoting, uint64_t key);
