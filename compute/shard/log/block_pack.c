/* zstd and checksums around one block; see block_pack.h. */
#include "compute/shard/log/block_pack.h"

#include "base/assert.h"
#include "base/checksum.h"

#define COMPRESS_BYTES_MIN 512 /* below it zstd's tables cost microseconds, for a few bytes */
#define GROWTH_BYTES 256 /* by which zstd can enlarge a small block */

void block_pack_pool_deinit(struct block_pack_pool *pool)
{
    while (pool->count > 0)
        compress_destroy(pool->free[--pool->count]);
}

struct compress *block_pack_take(struct block_pack_pool *pool)
{
    return pool->count > 0 ? pool->free[--pool->count] : compress_create(pool->mem);
}

void block_pack_return(struct block_pack_pool *pool, struct compress *compress)
{
    if (pool->count < ARRAY_COUNT(pool->free))
        pool->free[pool->count++] = compress;
    else
        compress_destroy(compress);
}

static void pack_one(struct block_pack *pack, struct compress *compress)
{
    size_t head_bytes = pack->carried.size_bytes;
    /* Longer than raw is no gain, but a carrier has no other form. */
    size_t capacity_bytes = head_bytes + pack->raw.size_bytes + (head_bytes > 0 ? GROWTH_BYTES : 0);
    size_t used_bytes = capacity_bytes - head_bytes;
    enum status status = STATUS_TOO_LARGE;

    ASSERT(pack->raw.size_bytes > 0);
    ASSERT(pack->raw.size_bytes <= BLOCK_RAW_BYTES_MAX);
    pack->frame = (uint8_t *)mem_realloc(pack->mem, NULL, BLOCK_HEADER_BYTES + capacity_bytes);
    uint8_t *payload = pack->frame + BLOCK_HEADER_BYTES;
    if (pack->raw.size_bytes >= COMPRESS_BYTES_MIN || pack->dictionary != NULL)
        status = compress_encode_with(
            compress, pack->dictionary, pack->raw, payload + head_bytes, &used_bytes);
    if (head_bytes > 0) {
        ASSERT(status == STATUS_OK);
        pack->codec = BLOCK_CODEC_CARRIER;
        memcpy(payload, pack->carried.base, head_bytes);
        used_bytes += head_bytes;
    } else if (status == STATUS_OK && used_bytes < pack->raw.size_bytes) {
        pack->codec = pack->dictionary != NULL ? BLOCK_CODEC_DICTIONARY : BLOCK_CODEC_ZSTD;
    } else {
        pack->codec = BLOCK_CODEC_NONE;
        used_bytes = pack->raw.size_bytes;
        memcpy(payload, pack->raw.base, used_bytes);
    }
    if (used_bytes < capacity_bytes / 4 * 3)
        pack->frame =
            (uint8_t *)mem_realloc(pack->mem, pack->frame, BLOCK_HEADER_BYTES + used_bytes);
    pack->payload_bytes = (uint32_t)used_bytes;
    pack->payload_crc = crc32c(0, pack->frame + BLOCK_HEADER_BYTES, used_bytes);
    pack->raw_crc = crc32c(0, pack->raw.base, pack->raw.size_bytes);
}

void block_pack_run(void *argument)
{
    struct block_pack *first = (struct block_pack *)argument;

    for (struct block_pack *pack = first; pack != NULL; pack = pack->next)
        pack_one(pack, first->compress);
}

/* Whether it hangs on the block before it, as far as that is known. */
static bool is_chained(const struct block_unpack *unpack, const struct block_header *header)
{
    if (unpack->count > 0 && unpack->out[unpack->count - 1].header.index + 1 == header->index)
        return header->chain == block_chain(unpack->out[unpack->count - 1].header.chain, header);
    return header->index > 0 || header->chain == block_chain(0, header);
}

static bool needs_carrier(const struct block_unpack *unpack, const struct block_header *header)
{
    return header->codec == BLOCK_CODEC_DICTIONARY && header->index >= unpack->lost_first &&
           header->index - header->older_carrier < unpack->lost_end &&
           header->base + header->index - header->newer_carrier + 1 != unpack->checked_end;
}

static enum status unpack_one(struct block_unpack *unpack, struct bytes *rest)
{
    struct block_unpacked *out = &unpack->out[unpack->count];
    struct block_header header;
    size_t block_bytes;
    uint64_t index = unpack->positions == NULL ? unpack->index + unpack->count
                                               : unpack->positions[unpack->count] - unpack->base;

    TRY(block_verify(*rest, &header, &block_bytes));
    if (!segment_equal(header.segment, unpack->segment) || header.base != unpack->base ||
        header.index != index || !is_chained(unpack, &header))
        return STATUS_CORRUPT;
    if (needs_carrier(unpack, &header))
        return STATUS_NOT_FOUND;
    struct raw_block *block = unpack->is_indexed
                                  ? raw_block_prepare(unpack->mem, header.base + header.index,
                                        header.raw_bytes, header.record_count)
                                  : NULL;
    uint8_t *raw = block != NULL
                       ? NULL
                       : (uint8_t *)mem_realloc(unpack->mem, NULL, u64_max(header.raw_bytes, 1));
    struct block_payload_decoder decoder = { unpack->mem, unpack->compress, unpack->dictionary };
    enum status status =
        block_payload_decode(&decoder, &header, *rest, block != NULL ? block->raw : raw);

    unpack->dictionary = decoder.dictionary;
    if (block != NULL && (status != STATUS_OK || raw_block_index(block) != STATUS_OK)) {
        raw_block_unref(block);
        block = NULL;
    }
    if (status != STATUS_OK) {
        mem_free(unpack->mem, raw);
        return status;
    }
    *out = (struct block_unpacked){ header, raw, block };
    *rest = bytes_after(*rest, block_bytes);
    return STATUS_OK;
}

void block_pack_unpack_run(void *argument)
{
    struct block_unpack *unpack = (struct block_unpack *)argument;
    struct bytes rest = unpack->blocks;
    uint64_t raw_bytes = 0;

    unpack->count = 0;
    unpack->status = STATUS_OK;
    while (unpack->count < unpack->count_max && unpack->count < BLOCK_UNPACK_MAX &&
           raw_bytes <= unpack->raw_bytes_max) {
        unpack->status = unpack_one(unpack, &rest);
        if (unpack->status != STATUS_OK)
            return;
        raw_bytes += unpack->out[unpack->count].header.raw_bytes;
        unpack->count++;
    }
}
