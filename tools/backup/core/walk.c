/* See walk.h. */
#include "tools/backup/core/walk.h"

#include "base/assert.h"

#define MAGIC_FIRST 'T' /* of a block */

static bool follows(const struct walk *walk, const struct block_header *header)
{
    if (!segment_equal(header->segment, walk->segment) || header->base != walk->base ||
        header->index < walk->next || header->index == UINT64_MAX)
        return false;
    return header->index > walk->next || header->chain == block_chain(walk->chain, header);
}

enum status walk_step(
    struct walk *walk, struct bytes in, struct block_header *header, size_t *used_bytes)
{
    if (in.size_bytes == 0)
        return STATUS_END;
    enum status status = block_verify(in, header, used_bytes);
    if (status == STATUS_OK && follows(walk, header)) {
        walk->next = header->index + 1;
        walk->chain = header->chain;
        walk->checkpoint = header->checkpoint;
        return STATUS_OK;
    }
    if (block_header_decode(in, header) == STATUS_OK) {
        /* Not into its payload: a message's body may look like a block. */
        *used_bytes = u64_min(in.size_bytes, BLOCK_HEADER_BYTES + (size_t)header->payload_bytes);
        return STATUS_CORRUPT;
    }
    for (*used_bytes = 1; *used_bytes < in.size_bytes && in.base[*used_bytes] != MAGIC_FIRST;)
        ++*used_bytes;
    return status == STATUS_VERSION ? status : STATUS_CORRUPT;
}

void walk_rewrite(struct walk *to, struct block_header header, uint8_t *block)
{
    ASSERT(header.base + header.index == to->base + to->next);
    header.segment = to->segment;
    header.base = to->base;
    header.index = to->next++;
    header.lac = header.index;
    header.chain = to->chain = block_chain(to->chain, &header);
    block_header_encode(&header, block);
}
