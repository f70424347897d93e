/* Core. A restore makes a segment of each run of blocks, and a run can begin behind a trim or a
 * gap. Its first blocks may then name carriers (net/proto/block_payload.h) that are not in the new
 * segment. Those blocks are compressed again, without the dictionary. */
#pragma once

#include "net/proto/block_payload.h"

struct recode {
    /* in; it has the dictionary of the last carrier before the run, if there is one */
    struct block_payload_decoder decoder;
    uint64_t count;       /* of the run's blocks so far; 0 at first */
    uint64_t carrier_end; /* 1 + the number of its first carrier; 0: none has come */
};

/* Gives the decoder the dictionary of a verified carrier. */
enum status recode_prime(
    struct recode *recode, const struct block_header *header, struct bytes block);
/* Writes the payload of the run's next block behind the header's space in `out`, and updates
 * `header` to match. `out` has BLOCK_BYTES_MAX. */
MUST_USE enum status recode_next(
    struct recode *recode, struct block_header *header, struct bytes block, uint8_t *out);
