/* Goal: a walk takes the blocks of one history alone, and finds its way behind damage. Method: five
 * blocks, with each byte flipped in turn. */
#include "tools/backup/tests/backup_fixture.h"

static struct backup_fixture fixture;

/* The indexes that are taken, as bits. */
static unsigned walk_all(struct walk walk, size_t first)
{
    struct bytes in =
        bytes_after(bytes_make(fixture.blocks, fixture.piece.bytes), first * fixture.block_bytes);
    struct block_header header;
    unsigned taken = 0;
    size_t used_bytes;

    for (; in.size_bytes > 0; in = bytes_after(in, used_bytes)) {
        if (walk_step(&walk, in, &header, &used_bytes) == STATUS_OK)
            taken |= 1u << header.index;
        cr_assert_gt(used_bytes, 0);
    }
    return taken;
}

Test(walk, a_flipped_byte_costs_its_block_alone)
{
    backup_fixture_init(&fixture);
    const struct walk walk = { .segment = catalog_segment(&fixture.piece) };
    cr_expect_eq(walk_all(walk, 0), 0x1f);
    for (size_t i = 0; i < fixture.piece.bytes; i++) {
        fixture.blocks[i] ^= 1;
        cr_assert_eq(walk_all(walk, 0), 0x1fu & ~(1u << i / fixture.block_bytes), "%zu", i);
        fixture.blocks[i] ^= 1;
    }
}

Test(walk, another_segment_or_history_is_not_taken)
{
    backup_fixture_init(&fixture);
    struct walk walk = { .segment = catalog_segment(&fixture.piece), .next = 4, .chain = 1 };
    cr_expect_eq(walk_all(walk, 0), 0);
    walk = (struct walk){ .segment = walk.segment, .base = 1 };
    cr_expect_eq(walk_all(walk, 0), 0);
    walk = (struct walk){ .segment = { walk.segment.shard, 4, 2 } };
    cr_expect_eq(walk_all(walk, 0), 0);
}

Test(walk, rewritten_blocks_are_a_segment_from_index_0_at_the_same_positions)
{
    const struct walk begin = { .segment = { { 9 }, 1, 1 }, .base = 2 };
    struct walk to = begin;
    struct block_header header;

    backup_fixture_init(&fixture);
    for (size_t i = 2; i < FIXTURE_BLOCKS; i++) {
        uint8_t *block = fixture.blocks + i * fixture.block_bytes;

        cr_assert_eq(
            block_header_decode(bytes_make(block, fixture.block_bytes), &header), STATUS_OK);
        walk_rewrite(&to, header, block);
    }
    cr_expect_eq(walk_all(begin, 2), 0x7);
}
