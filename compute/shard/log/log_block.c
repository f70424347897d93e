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

static void free_if_over(struct log_block *block, struct mem *mem)
{
    if (!block->is_dropped || block->lent_count > 0)
        return;
    compress_dictionary_unref(block->pack.dictionary); /* if it was never packed */
    mem_free(mem, block->pack.frame);
    mem_free(mem, block);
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

struct log_part *log_part_create(struct mem *mem, const struct meta_segment *segment,
    uint8_t replica, struct owner_id owner, bool is_first)
{
    struct log_part *part = (struct log_part *)mem_alloc(mem, sizeof(*part));
    struct storage_append_part *append = &part->part.append;

    part->mem = mem;
    part->replica = replica;
    part->part.node = segment->replicas[replica];
    append->segment = segment->id;
    append->owner = owner;
    append->epoch = segment->id.epoch;
    append->base = segment->base;
    if (is_first) {
        append->replica_count = segment->replica_count;
        memcpy(append->replicas, segment->replicas, sizeof(append->replicas));
    }
    return part;
}

void log_part_fill(struct log_part *part, struct log_block *first, size_t bytes_max)
{
    struct storage_append_part *append = &part->part.append;
    size_t size_bytes = 0;

    for (const struct log_block *block = first; block != NULL && block->frame.size_bytes > 0;
         block = block->next) {
        if (append->count > 0 && size_bytes + block->frame.size_bytes > bytes_max)
            break;
        size_bytes += block->frame.size_bytes;
        append->count++;
    }
    append->chain_prev = first->chain_before;
    if (append->count == 1) {
        ASSERT(!first->is_dropped);
        first->lent_count++;
        part->lent = first;
        append->blocks = first->frame;
        return;
    }
    part->joined = (uint8_t *)mem_realloc(part->mem, NULL, size_bytes);
    struct writer out = writer_make(part->joined, size_bytes);
    for (uint32_t i = 0; i < append->count; i++, first = first->next)
        writer_bytes(&out, first->frame);
    ASSERT(!out.failed);
    append->blocks = writer_slice(&out);
}

void log_part_destroy(struct log_part *part)
{
    if (part->lent != NULL) {
        ASSERT(part->lent->lent_count > 0);
        part->lent->lent_count--;
        free_if_over(part->lent, part->mem);
    }
    mem_free(part->mem, part->joined);
    mem_free(part->mem, part);
}
