/* What storage nodes tell the metadata leader of their space, and what an operator hears of it.
 * None of it is stored. Little endian; a reader leaves what it does not know at the end.
 *
 *   META_SPACE    node 16, free bytes u64, size u32, SEGMENT groups of that size (bill.h)
 *   META_STORED   instance u64; answer: stored bytes u64, limit u64 (0: none). AGAIN: the leader
 *                 has not heard the storage nodes yet */
#pragma once

#include "net/proto/bill.h"
#include "net/proto/ids.h"

#define SPACE_FORMAT          8u /* that brought all of it */
#define SPACE_LIMIT_BYTES_MIN MIB(1)
#define SPACE_LIMIT_DEFAULT   UINT64_MAX /* in an update, where 0 is "as it is" */
#define SPACE_REPORT_BYTES    28u        /* without its groups */

struct space_report {
    struct uuid node;
    uint64_t free_bytes;   /* that new blocks may take */
    struct bytes segments; /* borrowed */
};

/* Between two reports of so many segments, or two sums over them: the work a second is bounded. */
static inline uint64_t space_interval_ms(uint64_t segment_count)
{
    return 1000 + segment_count / 8;
}

void space_report_encode(struct writer *out, const struct space_report *report);
/* *segment_count: of groups, all of which are well formed. */
MUST_USE enum status space_report_decode(
    struct bytes in, struct space_report *out, uint32_t *segment_count);
