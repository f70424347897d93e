/* What can still be read of damaged bytes. Entries are seeded with the life of the volume and prove
 * themselves wherever they stand. A block's checksum is no secret, and what a client sends may look
 * like a block: one behind damage counts only with those that follow, up to the entry's end. */
#pragma once

#include "storage/core/journal_format.h"

/* The next entry; false: there is none, and `in` is as it was. *has_gap: something else than
 * padding was passed over. */
bool journal_find_entry(struct reader *in, uint32_t seed, struct journal_entry *out, bool *has_gap);

struct journal_blocks {
    const struct journal_entry *entry; /* APPEND, borrowed */
    bool is_trusted;                   /* a checksum over all of it was right */
    struct bytes rest;
    uint64_t next; /* the lowest index that may come */
};

struct journal_blocks journal_find_blocks(const struct journal_entry *entry, bool is_trusted);
/* The next whole block; false: no further one. Indexes that are left out are lost. */
bool journal_find_block(
    struct journal_blocks *blocks, struct block_header *header, struct bytes *block);
