/* What owners may ask of a storage node, in any order: appends of whole blocks with fields drawn
 * from the input, fences, seals, and the journal's progress between them. Whatever they say, the
 * table stays true to its invariants, a fence never goes back, and what is durable stays what it
 * was. */
#include "base/assert.h"
#include "base/checksum.h"
#include "storage/core/segment_rules.h"

#define OPS_MAX     64
#define BLOCKS_MAX  4
#define BLOCK_BYTES (BLOCK_HEADER_BYTES + 4)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

struct input {
    struct bytes rest;
};

static uint8_t draw(struct input *in)
{
    if (in->rest.size_bytes == 0)
        return 0;
    uint8_t value = in->rest.base[0];

    in->rest = bytes_make(in->rest.base + 1, in->rest.size_bytes - 1);
    return value;
}

/* Small numbers mostly, so that they meet; the largest ones now and then. */
static uint64_t number(struct input *in)
{
    uint8_t value = draw(in);

    return value >= 250 ? UINT64_MAX - (255u - value) : value % 8;
}

static struct segment_id draw_segment(struct input *in)
{
    uint8_t value = draw(in);

    return (struct segment_id){ { 1 + value % 2u }, 1 + value / 2 % 3u, 1 + value / 8 % 2u };
}

static struct owner_id draw_owner(struct input *in)
{
    uint8_t value = draw(in);
    struct owner_id owner = { .incarnation = value / 4 % 2u };

    owner.node.bytes[0] = value % 3; /* zero: nobody */
    return owner;
}

static void make_blocks(struct input *in, struct storage_append_part *part, uint8_t *space)
{
    uint32_t chain = part->chain_prev;
    uint8_t bend = draw(in);

    for (uint32_t i = 0; i < part->count && i < BLOCKS_MAX; i++) {
        uint8_t *frame = space + (size_t)i * BLOCK_BYTES;
        struct block_header header = { .segment = part->segment,
            .index = part->first + i + (bend == 1),
            .base = part->base + (bend == 2),
            .raw_bytes = 4,
            .payload_bytes = 4 };

        if (header.index == UINT64_MAX || header.base > UINT64_MAX - header.index)
            header.index = header.base = 0;
        memset(frame + BLOCK_HEADER_BYTES, (int)(draw(in) % 2), 4);
        header.payload_crc = crc32c(0, frame + BLOCK_HEADER_BYTES, 4);
        header.chain = chain = block_chain(chain, &header) ^ (bend == 3);
        block_header_encode(&header, frame);
    }
    part->blocks = bytes_make(space, u64_min(part->count, BLOCKS_MAX) * BLOCK_BYTES);
}

static void append(
    struct input *in, struct segment_table *table, const struct segment_limits *limits)
{
    uint8_t space[BLOCKS_MAX * BLOCK_BYTES];
    struct segment_accepted accepted;
    struct storage_append_part part = { .segment = draw_segment(in),
        .owner = draw_owner(in),
        .first = number(in),
        .count = draw(in) % (BLOCKS_MAX + 2u),
        .lac = number(in),
        .base = number(in) % 3,
        .replica_count = draw(in) % 4u };
    struct segment *segment = segment_table_find(table, part.segment);

    part.epoch = draw(in) % 8u == 0 ? number(in) : part.segment.epoch;
    if (segment != NULL && draw(in) % 8u != 0) { /* one that fits, mostly */
        part.base = segment->base;
        if (draw(in) % 4u != 0 || part.first > segment->stored || part.first < segment->first)
            part.first = segment->stored;
        part.chain_prev = segment_chain(segment, part.first);
    }
    make_blocks(in, &part, space);
    uint64_t stored = segment == NULL ? 0 : segment->stored;
    enum status status = segment_rules_append(table, &part, limits, &accepted);
    if (status != STATUS_OK) {
        ASSERT(segment == NULL || segment->stored >= segment->durable);
        return;
    }
    ASSERT(accepted.fence != NULL);
    ASSERT(accepted.segment != NULL);
    ASSERT(accepted.fence->epoch == part.epoch);
    ASSERT(accepted.segment->stored >= stored);
    if (draw(in) % 2u == 0)
        accepted.segment->durable = accepted.segment->stored;
    else if (draw(in) % 4u == 0)
        segment_unqueue(accepted.segment); /* not written after all */
}

static void fence(
    struct input *in, struct segment_table *table, const struct segment_limits *limits)
{
    struct segment_accepted accepted;
    struct storage_fence_part part = { .epoch = number(in),
        .owner = draw_owner(in),
        .has_segment = draw(in) % 2u == 0,
        .segment = draw_segment(in),
        .base = number(in) % 3,
        .replica_count = draw(in) % 4u };

    part.shard = part.segment.shard;
    const struct fence *before = segment_table_fence(table, part.shard);
    uint64_t epoch = before == NULL ? 0 : before->epoch;
    enum status status = segment_rules_fence(table, &part, limits, &accepted);
    const struct fence *after = segment_table_fence(table, part.shard);
    ASSERT(after == NULL || after->epoch >= epoch);
    ASSERT(status != STATUS_OK || (after != NULL && after->epoch == part.epoch));
}

static void check(const struct segment_table *table)
{
    for (struct segment *segment = table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next)
        segment_invariants(segment);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct input in = { bytes_make(data, size_bytes) };
    struct segment_table table;
    struct mem mem;

    mem_init(&mem, 0);
    table = (struct segment_table){ .mem = &mem };
    for (unsigned i = 0; i < OPS_MAX && in.rest.size_bytes > 0; i++) {
        uint8_t op = draw(&in);
        struct segment_limits limits = { .is_failed = op % 32 == 31,
            .is_full = op / 32 == 1,
            .has_copy_space = op / 32 != 1,
            .has_queue_space = op / 32 != 2,
            .has_segment_space = op / 32 != 3,
            .has_table_space = op / 32 != 4,
            .block_bytes_max = 4096 };
        struct segment *segment = segment_table_find(&table, draw_segment(&in));
        bool is_short;

        if (op % 4 < 2)
            append(&in, &table, &limits);
        else if (op % 4 == 2)
            fence(&in, &table, &limits);
        else if (segment != NULL)
            (void)segment_rules_seal(segment, number(&in), number(&in), &is_short);
        table.is_unverified = op / 32 == 4;
        check(&table);
    }
    segment_table_deinit(&table);
    mem_deinit(&mem);
    return 0;
}
