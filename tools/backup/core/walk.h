/* Core. Through the blocks of one segment, as a file of a backup or a storage node's answer has
 * them: each is checked, and chained to the one before unless some are left out between. */
#pragma once

#include "net/proto/block.h"

struct walk {
    struct segment_id segment;
    uint64_t base;
    uint64_t next;       /* index behind the last block; at first 0 */
    uint32_t chain;      /* of that block */
    uint64_t checkpoint; /* that it names */
};

/* `in` is all that is left, or BLOCK_BYTES_MAX at least. OK: it begins with a later block of the
 * segment, of *used_bytes. CORRUPT: it does not, and none begins in the first *used_bytes (> 0).
 * VERSION. END: it is empty. The walk moves only with OK. */
MUST_USE enum status walk_step(
    struct walk *walk, struct bytes in, struct block_header *header, size_t *used_bytes);
/* Makes a block that was checked the next one of another segment; its position stays. */
void walk_rewrite(struct walk *to, struct block_header header, uint8_t *block);
