/* Goal: packed and unpacked bytes are equal, incompressible ones do not grow, and what was bent on
 * the way, or is another segment's, is refused. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/log/block_pack.h"

static struct mem mem;
static struct block_pack_pool pool;
static uint32_t chain; /* of the block that was made last */

static void setup(void)
{
    mem_init(&mem, 0);
    pool = (struct block_pack_pool){ .mem = &mem };
    chain = 0;
}

static void teardown(void)
{
    block_pack_pool_deinit(&pool);
    mem_deinit(&mem);
}

static uint8_t *raw_make(size_t size_bytes, bool is_random)
{
    uint8_t *raw = (uint8_t *)mem_alloc(&mem, size_bytes);
    struct prng prng;

    prng_init(&prng, size_bytes);
    if (is_random)
        prng_fill(&prng, raw, size_bytes);
    return raw;
}

/* One whole block at `index`; *out_bytes of it. */
static uint8_t *block_make(struct bytes raw, uint64_t index, size_t *out_bytes)
{
    struct block_pack pack = { .compress = block_pack_take(&pool), .mem = &mem, .raw = raw };

    block_pack_run(&pack);
    block_pack_return(&pool, pack.compress);
    cr_assert_leq(pack.payload_bytes, raw.size_bytes);
    struct block_header header = { .codec = pack.codec,
        .segment = { { 1 }, 2, 3 },
        .record_count = 1,
        .index = index,
        .base = 100,
        .raw_bytes = (uint32_t)raw.size_bytes,
        .payload_bytes = pack.payload_bytes,
        .payload_crc = pack.payload_crc,
        .raw_crc = pack.raw_crc };
    header.chain = chain = block_chain(chain, &header);
    block_header_encode(&header, pack.frame);
    *out_bytes = BLOCK_HEADER_BYTES + pack.payload_bytes;
    return pack.frame;
}

static enum status unpack(
    struct bytes blocks, uint32_t count, uint64_t index, uint8_t **raw, uint32_t *out_count)
{
    static struct block_unpacked out[BLOCK_UNPACK_MAX];
    struct block_unpack op = { .compress = block_pack_take(&pool),
        .mem = &mem,
        .blocks = blocks,
        .count_max = count,
        .raw_bytes_max = 100000,
        .segment = { { 1 }, 2, 3 },
        .index = index,
        .base = 100,
        .out = out };

    block_pack_unpack_run(&op);
    block_pack_return(&pool, op.compress);
    for (uint32_t i = 1; i < op.count; i++)
        mem_free(&mem, out[i].raw);
    *raw = op.count > 0 ? out[0].raw : NULL;
    *out_count = op.count;
    return op.status;
}

Test(block_pack, round_trips, .init = setup, .fini = teardown)
{
    static const struct {
        size_t size_bytes;
        bool is_random;
    } cases[] = { { 1, true }, { 127, false }, { 128, false }, { 5000, true }, { 5000, false },
        { BLOCK_RAW_BYTES_MAX, true }, { BLOCK_RAW_BYTES_MAX, false } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint8_t *raw = raw_make(cases[i].size_bytes, cases[i].is_random), *again;
        struct bytes slice = bytes_make(raw, cases[i].size_bytes);
        size_t size_bytes;
        uint32_t count;
        uint8_t *block = block_make(slice, 7, &size_bytes);

        cr_assert_eq(unpack(bytes_make(block, size_bytes), 1, 7, &again, &count), STATUS_OK);
        cr_assert_eq(count, 1);
        cr_expect(bytes_equal(slice, bytes_make(again, cases[i].size_bytes)), "case %zu", i);
        mem_free(&mem, again);
        mem_free(&mem, block);
        mem_free(&mem, raw);
    }
}

Test(block_pack, bent_cut_or_foreign_is_refused, .init = setup, .fini = teardown)
{
    uint8_t *raw = raw_make(3000, false), *again;
    size_t size_bytes;
    uint32_t count;
    uint8_t *block = block_make(bytes_make(raw, 3000), 7, &size_bytes);

    for (size_t i = 0; i < size_bytes; i++) {
        block[i] ^= 1;
        cr_assert_neq(
            unpack(bytes_make(block, size_bytes), 1, 7, &again, &count), STATUS_OK, "byte %zu", i);
        cr_assert_eq(count, 0);
        block[i] ^= 1;
    }
    for (size_t cut = 0; cut < size_bytes; cut++)
        cr_assert_neq(unpack(bytes_make(block, cut), 1, 7, &again, &count), STATUS_OK);
    cr_expect_eq(unpack(bytes_make(block, size_bytes), 1, 8, &again, &count), STATUS_CORRUPT);
    mem_free(&mem, block);
    mem_free(&mem, raw);
}

/* Each block names the one before it: good bytes of another history are found by that. */
Test(block_pack, what_does_not_hang_together_is_refused, .init = setup, .fini = teardown)
{
    for (uint32_t broken = 0; broken < 4; broken++) { /* 3: none */
        uint8_t *raw = raw_make(200, true), *again, *blocks = NULL;
        size_t used = 0;
        uint32_t count;

        chain = 0;
        for (uint32_t i = 0; i < 3; i++) {
            size_t size_bytes;

            chain ^= i == broken;
            uint8_t *block = block_make(bytes_make(raw, 200), i, &size_bytes);
            blocks = (uint8_t *)mem_realloc(&mem, blocks, used + size_bytes);
            memcpy(blocks + used, block, size_bytes);
            used += size_bytes;
            mem_free(&mem, block);
        }
        enum status status = unpack(bytes_make(blocks, used), 3, 0, &again, &count);
        cr_expect_eq(count, broken, "what is before it is good");
        cr_expect_eq(status, broken == 3 ? STATUS_OK : STATUS_CORRUPT);
        mem_free(&mem, again);
        mem_free(&mem, blocks);
        mem_free(&mem, raw);
    }
}

Test(block_pack, raw_bytes_are_bounded, .init = setup, .fini = teardown)
{
    uint8_t *raw = raw_make(60000, false), *again, *blocks = NULL;
    size_t used = 0;
    uint32_t count;

    for (uint64_t i = 0; i < 10; i++) {
        size_t size_bytes;
        uint8_t *block = block_make(bytes_make(raw, 60000), i, &size_bytes);

        blocks = (uint8_t *)mem_realloc(&mem, blocks, used + size_bytes);
        memcpy(blocks + used, block, size_bytes);
        used += size_bytes;
        mem_free(&mem, block);
    }
    cr_assert_eq(unpack(bytes_make(blocks, used), 10, 0, &again, &count), STATUS_OK);
    cr_expect_eq(count, 2, "until 100,000 are passed: %u", count);
    mem_free(&mem, again);
    mem_free(&mem, blocks);
    mem_free(&mem, raw);
}
