/* See log_block.h. */
#include "compute/shard/log/log_block.h"

#include "base/assert.h"
#include "base/list.h"

uint32_t log_block_seal(struct log_block *block, struct block_header *header, uint32_t chain)
{
    header->codec = block->pack.codec;
    header->record_count = block->raw->record_count;
    header->first_time_ms = block->raw->first_time_ms;
    header->last_time_ms = block->raw->last_time_ms;
    header->raw_bytes = block->raw->raw_bytes;
    header->payload_bytes = block->pack.payload_bytes;
    header->payload_crc = block->pack.payload_crc;
    header->raw_crc = block->pack.raw_crc;
    header->chain = block_chain(chain, header);
    block->chain_before = chain;
    block_header_encode(header, block->pack.frame);
    block->frame =
        bytes_make(block->pack.frame, BLOCK_HEADER_BYTES + (size_t)header->payload_bytes);
    return header->chain;
}

uint32_t log_block_count(const struct log_block *first, size_t bytes_max, size_t *size_bytes)
{
    uint32_t count = 0;

    *size_bytes = 0;
    for (const struct log_block *block = first; block != NULL && block->frame.size_bytes > 0;
         block = block->next) {
        if (count > 0 && *size_bytes + block->frame.size_bytes > bytes_max)
            break;
        *size_bytes += block->frame.size_bytes;
        count++;
    }
    return count;
}

uint8_t *log_block_join(
    const struct log_block *first, uint32_t count, size_t size_bytes, struct mem *mem)
{
    uint8_t *bytes = (uint8_t *)mem_realloc(mem, NULL, size_bytes);
    struct writer out = writer_make(bytes, size_bytes);

    for (uint32_t i = 0; i < count; i++, first = first->next)
        writer_bytes(&out, first->frame);
    ASSERT(!out.failed);
    return bytes;
}

static void free_if_over(struct log_block *block, struct mem *mem)
{
    if (!block->is_dropped || block->lent_count > 0)
        return;
    mem_free(mem, block->pack.frame);
    mem_free(mem, block);
}

struct bytes log_block_lend(struct log_block *block)
{
    ASSERT(!block->is_dropped);
    block->lent_count++;
    return block->frame;
}

void log_block_return(struct log_block *block, struct mem *mem)
{
    ASSERT(block->lent_count > 0);
    block->lent_count--;
    free_if_over(block, mem);
}

struct log_block *log_block_take_durable(struct log_block **list, const struct log_block *end)
{
    struct log_block *durable = NULL;

    while (*list != end && (*list)->is_durable) {
        struct log_block *block = *list;

        DL_DELETE(*list, block);
        DL_APPEND(durable, block);
    }
    return durable;
}

/* `block` keeps its bytes only: parts on their way may borrow them. */
static struct log_block *renew_one(struct log_block *block, struct mem *mem)
{
    struct log_block *renewed = (struct log_block *)mem_alloc(mem, sizeof(*renewed));

    *renewed = (struct log_block){ .raw = block->raw,
        .pack = block->pack,
        .log = block->log,
        .is_packed = true,
        .ticket = block->ticket };
    renewed->pack.frame = (uint8_t *)mem_alloc(mem, block->frame.size_bytes);
    memcpy(renewed->pack.frame, block->frame.base, block->frame.size_bytes);
    block->raw = NULL;
    return renewed;
}

void log_block_renew(struct log_block **list, const struct log_block *end, struct mem *mem)
{
    for (struct log_block *block = *list; block != end; block = block->next) {
        struct log_block *renewed = renew_one(block, mem);

        DL_REPLACE_ELEM(*list, block, renewed);
        log_block_drop(block, mem);
        block = renewed;
    }
}

void log_block_drop(struct log_block *block, struct mem *mem)
{
    if (block->raw != NULL)
        raw_block_unref(block->raw);
    block->is_dropped = true;
    free_if_over(block, mem);
}
