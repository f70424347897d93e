/* What a storage node gives to a reader of the log. The first byte says as what the rest is read:
 * blocks as they come over the wire, blocks whose checksums are made right (so that zstd and the
 * records behind it are reached), or raw records for the fold. Whatever comes is refused or leaves
 * a state that its own hash and checkpoint can walk. */
#include "base/assert.h"
#include "base/checksum.h"
#include "compute/shard/core/raw_block.h"
#include "compute/shard/core/state/checkpoint.h"
#include "compute/shard/core/state/shard_state.h"
#include "compute/shard/core/state/tests/state_hash.h"
#include "compute/shard/log/block_pack.h"

#define INPUT_BYTES_MAX 65536
#define RAW_BYTES_MAX   (1u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static const struct segment_id segment = { { 1 }, 2, 3 };

/* One block of what is there; sizes from its first bytes. */
static struct bytes make_block(struct mem *mem, struct bytes in)
{
    if (in.size_bytes < 8)
        return BYTES_NONE;
    struct block_header header = { .codec = (uint8_t)(in.base[0] & 1),
        .segment = segment,
        .record_count = in.base[1],
        .raw_bytes = (uint32_t)in.base[2] | (uint32_t)in.base[3] << 8 | (uint32_t)in.base[4] << 16,
        .payload_bytes = (uint32_t)in.size_bytes - 5 };
    uint8_t *frame = (uint8_t *)mem_alloc(mem, BLOCK_HEADER_BYTES + header.payload_bytes);

    if (header.codec == BLOCK_CODEC_NONE)
        header.raw_bytes = header.payload_bytes;
    memcpy(frame + BLOCK_HEADER_BYTES, in.base + 5, header.payload_bytes);
    header.payload_crc = crc32c(0, in.base + 5, header.payload_bytes);
    header.raw_crc = header.codec == BLOCK_CODEC_NONE ? header.payload_crc : 0;
    header.chain = block_chain(0, &header);
    block_header_encode(&header, frame);
    return bytes_make(frame, BLOCK_HEADER_BYTES + (size_t)header.payload_bytes);
}

static void fold(struct mem *mem, struct bytes raw, uint32_t record_count, bool from_checkpoint)
{
    struct shard_state state;

    shard_state_init(&state, mem, from_checkpoint);
    enum status status = shard_state_fold(&state, raw, record_count, 7);
    ASSERT(status == STATUS_OK || status == STATUS_CORRUPT || status == STATUS_VERSION ||
           status == STATUS_INVALID || status == STATUS_TOO_LARGE);
    (void)shard_state_hash(&state);
    if (status == STATUS_OK && !from_checkpoint) {
        struct checkpoint_writer writer = { .is_open = false };
        struct record_checkpoint record;
        uint8_t *buffer = NULL;
        size_t buffer_bytes = 0;

        checkpoint_begin(&writer, &state, 1, 4096, &buffer, &buffer_bytes, &record);
        while (writer.is_open)
            checkpoint_next(&writer, &state, &buffer, &buffer_bytes, &record);
        mem_free(mem, buffer);
    }
    shard_state_deinit(&state);
}

static void unpack(struct mem *mem, struct bytes blocks)
{
    static struct block_unpacked out[BLOCK_UNPACK_MAX];
    struct block_unpack op = { .compress = compress_create(mem),
        .mem = mem,
        .blocks = blocks,
        .count_max = BLOCK_UNPACK_MAX,
        .raw_bytes_max = RAW_BYTES_MAX,
        .segment = segment,
        .out = out };

    block_pack_unpack_run(&op);
    compress_destroy(op.compress);
    for (uint32_t i = 0; i < op.count; i++) {
        struct raw_block *block;
        uint32_t raw_bytes = out[i].header.raw_bytes;

        fold(mem, bytes_make(out[i].raw, raw_bytes), out[i].header.record_count, false);
        if (raw_block_load(mem, i, out[i].raw, raw_bytes, out[i].header.record_count, &block) !=
            STATUS_OK)
            continue;
        for (uint32_t k = 0; k < block->message_count; k++)
            ASSERT(raw_block_body(block, k).size_bytes <= raw_bytes);
        raw_block_unref(block);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct mem mem;

    if (size_bytes < 2 || size_bytes > INPUT_BYTES_MAX)
        return 0;
    mem_init(&mem, 0);
    struct bytes rest = bytes_make(data + 2, size_bytes - 2);
    if (data[0] % 4 == 0) {
        unpack(&mem, rest);
    } else if (data[0] % 4 == 1) {
        struct bytes block = make_block(&mem, rest);
        unpack(&mem, block);
        mem_free(&mem, (void *)(uintptr_t)block.base);
    } else {
        fold(&mem, rest, data[1], data[0] % 4 == 3);
    }
    mem_deinit(&mem);
    return 0;
}
