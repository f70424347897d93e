/* Finds the entries and blocks that are still intact in damaged bytes of a volume.
 *
 * An entry's crc is seeded with the life of the volume: it proves itself wherever it stands. A
 * block's checksum is no secret, and what a client sends may look like a block: one behind damage
 * counts only with those that follow, up to the entry's end. */
#pragma once

#include "storage/journal/journal.h"

/* The blocks of an APPEND entry, one after the other. */
struct journal_blocks {
    const struct journal_entry *entry; /* borrowed */
    bool is_trusted;                   /* a checksum over all of it was right */
    struct bytes rest;
    uint64_t next; /* the lowest index that may come */
};

/* Finds the next intact entry. Returns false, and leaves `in` unchanged, if there is none. Sets
 * *has_gap if bytes other than padding were skipped. */
bool journal_salvage_entry(
    struct reader *in, uint32_t seed, struct journal_entry *out, bool *has_gap);
/* Finds the next intact block. Returns false if there is none. Skipped indexes are lost. */
bool journal_salvage_block(
    struct journal_blocks *blocks, struct block_header *header, struct bytes *block);
