/* See offset_set.h. Words mostly come at the end and leave at the front, so the array has free
 * space on both sides. */
#include "compute/shard/core/state/offset_set.h"

#include "base/array.h"

#define CAPACITY_FIRST 4u

static struct offset_word *word_at(const struct offset_set *set, uint32_t index)
{
    return &set->words[set->first + index];
}

/* The index of the first word whose number is not below `word`. */
static uint32_t word_index(const struct offset_set *set, uint64_t word)
{
    return BISECT(i, 0, set->word_count, word_at(set, i)->number < word);
}

static bool is_word(const struct offset_set *set, uint32_t index, uint64_t word)
{
    return index < set->word_count && word_at(set, index)->number == word;
}

void offset_set_clear(struct offset_set *set, struct mem *mem)
{
    mem_free(mem, set->words);
    *set = (struct offset_set){ 0 };
}

struct offset_word offset_set_at(const struct offset_set *set, uint32_t index)
{
    return *word_at(set, index);
}

uint64_t offset_set_bits(const struct offset_set *set, uint64_t word)
{
    uint32_t i = word_index(set, word);

    return is_word(set, i, word) ? word_at(set, i)->bits : 0;
}

uint64_t offset_set_next(const struct offset_set *set, uint64_t offset)
{
    for (uint32_t i = word_index(set, offset_set_word(offset)); i < set->word_count; i++) {
        struct offset_word found = *word_at(set, i);

        if (found.number == offset_set_word(offset))
            found.bits &= ~(offset_set_bit(offset) - 1);
        if (found.bits != 0)
            return offset_set_lowest(found.number, found.bits);
    }
    return OFFSET_SET_NONE;
}

static void reserve_one(struct offset_set *set, struct mem *mem)
{
    if (set->first + set->word_count < set->capacity)
        return;
    if (set->first > 0)
        memmove(set->words, word_at(set, 0), set->word_count * sizeof(*set->words));
    set->first = 0;
    set->capacity = u32_max(CAPACITY_FIRST, 2 * set->word_count);
    set->words =
        (struct offset_word *)mem_realloc(mem, set->words, set->capacity * sizeof(*set->words));
}

bool offset_set_add(struct offset_set *set, struct mem *mem, uint64_t word, uint64_t bits)
{
    uint32_t i = word_index(set, word);

    if (bits == 0)
        return true;
    if (!is_word(set, i, word)) {
        if (set->word_count == OFFSET_SET_WORDS_MAX)
            return false;
        reserve_one(set, mem);
        memmove(word_at(set, i + 1), word_at(set, i), (set->word_count - i) * sizeof(*set->words));
        set->word_count++;
        *word_at(set, i) = (struct offset_word){ word, 0 };
    }
    set->count += offset_set_bit_count(bits & ~word_at(set, i)->bits);
    word_at(set, i)->bits |= bits;
    return true;
}

void offset_set_remove(struct offset_set *set, struct mem *mem, uint64_t word, uint64_t bits)
{
    uint32_t i = word_index(set, word);

    if (!is_word(set, i, word))
        return;
    set->count -= offset_set_bit_count(bits & word_at(set, i)->bits);
    word_at(set, i)->bits &= ~bits;
    if (word_at(set, i)->bits != 0)
        return;
    set->word_count--;
    if (set->word_count == 0) {
        offset_set_clear(set, mem);
    } else if (i <= set->word_count / 2) {
        memmove(word_at(set, 1), word_at(set, 0), i * sizeof(*set->words));
        set->first++;
    } else {
        memmove(word_at(set, i), word_at(set, i + 1), (set->word_count - i) * sizeof(*set->words));
    }
}

void offset_set_trim(struct offset_set *set, struct mem *mem, uint64_t offset)
{
    while (set->word_count > 0 && word_at(set, 0)->number < offset_set_word(offset))
        offset_set_remove(set, mem, word_at(set, 0)->number, UINT64_MAX);
    offset_set_remove(set, mem, offset_set_word(offset), offset_set_bit(offset) - 1);
}

void offset_set_encode(struct writer *out, const struct offset_set *set)
{
    writer_varint(out, set->word_count);
    for (uint32_t i = 0; i < set->word_count; i++) {
        writer_varint(out, word_at(set, i)->number - (i == 0 ? 0 : word_at(set, i - 1)->number));
        writer_u64_le(out, word_at(set, i)->bits);
    }
}

enum status offset_set_decode(
    struct reader *in, struct mem *mem, uint64_t end, struct offset_set *set)
{
    uint64_t count, word = 0;

    TRY(reader_varint(in, &count));
    for (uint64_t i = 0; i < count; i++) {
        uint64_t step, bits;

        TRY(reader_varint(in, &step));
        TRY(reader_u64_le(in, &bits));
        if (bits == 0 || (step == 0 && i > 0) || step > offset_set_word(end) - word)
            return STATUS_INVALID;
        word += step;
        if ((word == offset_set_word(end) && bits >= offset_set_bit(end)) ||
            !offset_set_add(set, mem, word, bits))
            return STATUS_INVALID;
    }
    return STATUS_OK;
}
