/* See sim_hints.h. */
#include "cluster-tests/sim/harness/sim_hints.h"

#include "base/assert.h"
#include "base/prng.h"
#include "compute/shard/log/log_reader.h"

enum fate { INTACT, UNREADABLE, MISSING, GARBLED };

void sim_hints_unpack(void *argument) __asm__("__wrap_block_pack_unpack_run");
void real_unpack(void *argument) __asm__("__real_block_pack_unpack_run");

/* The wrapped function has no context, and a process has one run at a time. */
static struct {
    uint64_t seed, chance;
    uint64_t counts[SIM_HINTS_COUNT];
} hints;

void sim_hints_begin(const struct sim_options *options)
{
    memset(&hints, 0, sizeof(hints));
    hints.seed = options->seed;
    hints.chance = options->hints;
}

uint64_t sim_hints_count(enum sim_hints_count what)
{
    return hints.counts[what];
}

/* Returns SIM_HINTS_COUNT for a record that is no hint. */
static enum sim_hints_count kind_of(uint8_t type)
{
    switch (type) {
    case RECORD_PAGES:
        return SIM_HINTS_PAGES;
    case RECORD_TAGS:
        return SIM_HINTS_TAG_LISTS;
    case RECORD_SUMMARY:
        return SIM_HINTS_SUMMARIES;
    case RECORD_SUMMARY_PAGE:
        return SIM_HINTS_SUMMARY_PAGES;
    default:
        return SIM_HINTS_COUNT;
    }
}

/* Returns the number of the block's hints, and sets the kind of the last one. */
static uint32_t count_hints(const struct raw_block *block, enum sim_hints_count *kind)
{
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;
    uint32_t count = 0;

    while (record_next(&in, &frame) == STATUS_OK) {
        if (kind_of(frame.type) == SIM_HINTS_COUNT)
            continue;
        *kind = kind_of(frame.type);
        count++;
    }
    return count;
}

/* Replaces the block with a copy whose hints are missing or garbled. */
static void rewrite(struct mem *mem, struct raw_block **block, enum fate fate, struct prng *prng)
{
    struct raw_block *old = *block;
    struct reader in = { bytes_make(old->raw, old->raw_bytes) };
    struct writer out = writer_make(mem_alloc(mem, old->raw_bytes), old->raw_bytes);
    struct record_frame frame;
    struct record record;
    uint32_t count = 0;

    while (record_next(&in, &frame) == STATUS_OK) {
        bool is_hint = kind_of(frame.type) != SIM_HINTS_COUNT;

        if (is_hint && (fate != GARBLED || frame.type == RECORD_PAGES))
            continue;
        writer_copy(&out, frame.body.base - RECORD_HEADER_BYTES, frame.size_bytes);
        count++;
        if (is_hint && record_decode(&frame, &record) == STATUS_OK)
            out.base[out.used_bytes - 1 - prng_below(prng, record.pages.size_bytes)] ^= 0x10;
    }
    enum status status =
        raw_block_load(mem, old->position, out.base, (uint32_t)out.used_bytes, count, block);
    ASSERT(status == STATUS_OK);
    raw_block_unref(old);
}

/* Returns false if the block is unreadable. */
static bool visit(const struct log_reader *reader, struct block_unpacked *unpacked, bool is_asked)
{
    enum sim_hints_count kind = SIM_HINTS_COUNT;
    uint32_t count = unpacked->block == NULL ? 0 : count_hints(unpacked->block, &kind);
    struct prng prng;

    if (count == 0)
        return true;
    prng_init(&prng,
        hints.seed ^ unpacked->header.segment.shard.value << 48 ^ unpacked->block->position << 20);
    enum fate fate = prng_chance(&prng, (uint32_t)hints.chance)
                         ? (enum fate)prng_between(&prng, UNREADABLE, GARBLED)
                         : INTACT;
    if (is_asked)
        hints.counts[fate == INTACT ? kind : SIM_HINTS_HURT]++;
    if (fate == UNREADABLE && count == unpacked->block->record_count && reader->is_hint)
        return false;
    if (fate != INTACT)
        rewrite(reader->env->mem, &unpacked->block, fate, &prng);
    return true;
}

void sim_hints_unpack(void *argument)
{
    struct block_unpack *unpack = (struct block_unpack *)argument;

    real_unpack(argument);
    if (!unpack->is_indexed || unpack->count == 0) /* only the readers of a serving shard are */
        return;
    const struct log_reader *reader = CONTAINER_OF(unpack, struct log_reader, unpack);
    uint64_t span = unpack->out[unpack->count - 1].header.index - unpack->out[0].header.index;
    uint32_t count = 0;

    hints.counts[SIM_HINTS_LIST_READS] += span >= unpack->count;
    while (count < unpack->count &&
           visit(reader, &unpack->out[count], reader->is_hint || unpack->count == 1))
        count++;
    while (unpack->count > count) {
        struct raw_block *block = unpack->out[--unpack->count].block;

        if (block != NULL)
            raw_block_unref(block);
        unpack->status = STATUS_CORRUPT;
    }
}
