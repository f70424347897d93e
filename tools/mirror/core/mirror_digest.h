/* The digest of a message. It is the same for a message at the source and for its copy, because it
 * leaves out what a copy changes: the place, the store time, and the ids of the source's rows.
 * Cursors store it, so its definition is a part of the format. */
#pragma once

#include "net/proto/record.h"

/* Never returns 0. Precondition: the message has its arrays of keys and properties. */
uint64_t mirror_digest(const struct record_message *message);
