/* Core. A set of a queue's offsets, as a sparse bitmap: the words that have a bit, in order. Bit n
 * of word w stands for offset 64 * w + n.
 *
 * In a checkpoint: count (step bits:u64)..., where a step is the distance to the word before. */
#pragma once

#include "base/mem.h"
#include "base/reader.h"
#include "base/writer.h"

#define OFFSET_SET_WORD_BITS  64u
#define OFFSET_SET_WORDS_MAX  131072u
#define OFFSET_SET_WORD_BYTES 18u /* encoded, at most */
#define OFFSET_SET_NONE       UINT64_MAX

struct offset_word {
    uint64_t number, bits;
};

/* Zeroed: empty. */
struct offset_set {
    uint64_t count; /* of offsets */
    uint32_t word_count;

    /* private */
    uint32_t first, capacity;
    struct offset_word *words;
};

static inline uint64_t offset_set_word(uint64_t offset)
{
    return offset / OFFSET_SET_WORD_BITS;
}

static inline uint64_t offset_set_bit(uint64_t offset)
{
    return UINT64_C(1) << (offset % OFFSET_SET_WORD_BITS);
}

/* The lowest offset that `bits`, which is not 0, stands for. */
static inline uint64_t offset_set_lowest(uint64_t word, uint64_t bits)
{
    return word * OFFSET_SET_WORD_BITS + (uint64_t)__builtin_ctzll(bits);
}

void offset_set_clear(struct offset_set *set, struct mem *mem);
/* Precondition: `index` is below word_count. */
struct offset_word offset_set_at(const struct offset_set *set, uint32_t index);
uint64_t offset_set_bits(const struct offset_set *set, uint64_t word);
/* The lowest offset from `offset` on, or OFFSET_SET_NONE. */
uint64_t offset_set_next(const struct offset_set *set, uint64_t offset);
/* False: the set has OFFSET_SET_WORDS_MAX other words. */
bool offset_set_add(struct offset_set *set, struct mem *mem, uint64_t word, uint64_t bits);
void offset_set_remove(struct offset_set *set, struct mem *mem, uint64_t word, uint64_t bits);
/* Removes all offsets below `offset`. */
void offset_set_trim(struct offset_set *set, struct mem *mem, uint64_t offset);

void offset_set_encode(struct writer *out, const struct offset_set *set);
/* `set` is empty. INVALID also if an offset is not below `end`. */
MUST_USE enum status offset_set_decode(
    struct reader *in, struct mem *mem, uint64_t end, struct offset_set *set);

/* The compiler's builtin would call a library, which a core must not. */
static inline uint32_t offset_set_bit_count(uint64_t bits)
{
    uint32_t count = 0;

    for (; bits != 0; bits &= bits - 1)
        count++;
    return count;
}
