/* Core. How many bytes this node holds of each segment, for the bill and for storage limits. */
#pragma once

#include "net/proto/bill.h"
#include "storage/core/segment_table.h"

/* Of its durable blocks that are not trimmed, with their headers. Where a trim or a seal falls into
 * the blocks of a full volume, they are taken to be of one size. */
uint64_t stored_bytes(const struct segment *segment);
/* A SEGMENT group for each that has some. */
void stored_put_all(const struct segment_table *table, struct bill_buffer *out);
