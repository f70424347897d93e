/* See journal_salvage.h. */
#include "storage/journal/journal_salvage.h"

bool journal_salvage_entry(
    struct reader *in, uint32_t seed, struct journal_entry *out, bool *has_gap)
{
    struct reader probe = *in;
    bool is_padding = true;

    while (reader_left(&probe) >= JOURNAL_ENTRY_HEADER_BYTES) {
        const uint8_t *base = probe.rest.base; /* type u16, zero u16 */
        bool can_be = base[0] >= JOURNAL_APPEND && base[0] <= JOURNAL_ENTRY_LAST && base[1] == 0 &&
                      base[2] == 0 && base[3] == 0;

        if (can_be && journal_format_entry_decode(&probe, seed, out) == STATUS_OK) {
            *has_gap |= base != in->rest.base;
            *in = probe;
            return true;
        }
        is_padding = is_padding && base[0] == 0;
        probe.rest = bytes_after(probe.rest, 1);
    }
    *has_gap |= !is_padding;
    return false;
}

static uint64_t end_of(const struct journal_blocks *blocks)
{
    return blocks->entry->first + blocks->entry->count;
}

/* A header of the entry's segment that can come now, and a payload within the entry. */
static bool take_header(
    const struct journal_blocks *blocks, struct bytes at, struct block_header *header)
{
    return block_header_decode(at, header) == STATUS_OK &&
           header->payload_bytes <= at.size_bytes - BLOCK_HEADER_BYTES &&
           segment_equal(header->segment, blocks->entry->segment) &&
           header->index >= blocks->next && header->index < end_of(blocks);
}

/* From here on one header follows the other, chained, to the last block and the entry's last byte.
 * The last one alone has nobody behind it who says so. */
static bool is_chained(const struct journal_blocks *blocks, struct bytes at)
{
    struct block_header header, next;

    if (!take_header(blocks, at, &header) || header.index + 1 == end_of(blocks))
        return false;
    while (header.index + 1 < end_of(blocks)) {
        at = bytes_after(at, BLOCK_HEADER_BYTES + (size_t)header.payload_bytes);
        if (!take_header(blocks, at, &next) || next.index != header.index + 1 ||
            next.chain != block_chain(header.chain, &next))
            return false;
        header = next;
    }
    return at.size_bytes == BLOCK_HEADER_BYTES + (size_t)header.payload_bytes;
}

/* The header that should stand here does not: the next one that proves itself. */
static bool search(struct journal_blocks *blocks)
{
    while (blocks->rest.size_bytes > BLOCK_HEADER_BYTES) {
        blocks->rest = bytes_after(blocks->rest, 1);
        if (blocks->rest.base[0] == 'T' && is_chained(blocks, blocks->rest))
            return true;
    }
    return false;
}

bool journal_salvage_block(
    struct journal_blocks *blocks, struct block_header *header, struct bytes *block)
{
    while (blocks->next < end_of(blocks)) {
        struct bytes at = blocks->rest;

        if (!take_header(blocks, at, header) || header->index != blocks->next) {
            if (blocks->is_trusted || !search(blocks) || !take_header(blocks, blocks->rest, header))
                return false;
            at = blocks->rest;
        }
        size_t size_bytes = BLOCK_HEADER_BYTES + (size_t)header->payload_bytes;
        *block = bytes_make(at.base, size_bytes);
        blocks->rest = bytes_after(at, size_bytes);
        blocks->next = header->index + 1;
        if (blocks->is_trusted || block_verify(*block, header, &size_bytes) == STATUS_OK)
            return true;
    }
    return false;
}
