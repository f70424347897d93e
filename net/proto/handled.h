/* Which dead letters are *handled*: a user has marked them, or they were resent. The shard of a
 * queue of dead letters keeps their offsets as a sparse bitmap, which only the record HANDLED adds
 * to. An offset leaves the bitmap when its letter expires. All of this needs format 17.
 *
 * Numbers are little endian, and structs travel as they are in memory. *Words* are struct
 * handled_word with rising numbers.
 *
 *   ASK_HANDLED_LIST    a struct handled_question.
 *                       Answer: a struct handled_queue, then its words if they were wanted
 *   ASK_HANDLED_MARK    a group u64, then at most HANDLED_WORDS_MAX words. The shard ignores the
 *                       offsets at which it has no letter. TOO_LARGE: the bitmap is full
 *   ASK_MIRROR_HANDLED  a struct handled_copy, then at most HANDLED_WORDS_MAX words of offsets at
 *                       the source. The shard marks its copies of those letters.
 *                       Answer: a struct handled_copied */
#pragma once

#include "net/proto/mirror.h"

#define HANDLED_FORMAT    FORMAT_SETTINGS
#define HANDLED_WORDS_MAX 128u
#define HANDLED_WORD_BITS 64u

/* Bit n stands for the offset HANDLED_WORD_BITS * number + n. */
struct handled_word {
    uint64_t number, bits;
};

struct handled_question {
    struct group_id group;
    uint64_t with_words; /* 0 or 1 */
};

/* A group's dead letters in one shard. */
struct handled_queue {
    uint64_t min_offset, max_offset;
    uint64_t handled_count;
};

struct handled_copy {
    struct mirror_lane lane;
    struct group_id source_group;
    uint64_t is_question; /* 1: change nothing */
};

struct handled_copied {
    uint64_t next;  /* the lane's cursor, or 0. The offsets from here on were ignored */
    uint64_t count; /* of the copies that were not handled before */
};

static_assert(sizeof(struct handled_word) == 16, "a part of the format");
static_assert(sizeof(struct handled_question) == 16, "a part of the format");
static_assert(sizeof(struct handled_queue) == 24, "a part of the format");
static_assert(sizeof(struct handled_copy) == 40, "a part of the format");
static_assert(sizeof(struct handled_copied) == 16, "a part of the format");

static inline uint64_t handled_bits_below(uint64_t number, uint64_t end)
{
    if (number != end / HANDLED_WORD_BITS)
        return number < end / HANDLED_WORD_BITS ? UINT64_MAX : 0;
    return (UINT64_C(1) << end % HANDLED_WORD_BITS) - 1;
}

/* Returns the bits of the word `number` that stand for the offsets in [first, end). */
static inline uint64_t handled_bits_between(uint64_t number, uint64_t first, uint64_t end)
{
    return handled_bits_below(number, end) & ~handled_bits_below(number, first);
}

/* Returns INVALID unless the bytes are at most `count_max` words. */
static inline MUST_USE enum status handled_words_check(struct bytes words, size_t count_max)
{
    struct handled_word word;
    uint64_t lowest = 0;

    if (words.size_bytes / sizeof(word) > count_max)
        return STATUS_INVALID;
    for (struct reader in = { words }; reader_left(&in) > 0; lowest = word.number + 1) {
        TRY(reader_copy(&in, &word, sizeof(word)));
        if (word.number < lowest || word.number >= UINT64_MAX / HANDLED_WORD_BITS)
            return STATUS_INVALID;
    }
    return STATUS_OK;
}

/* Returns the bits that checked words have for that number, or 0. */
static inline uint64_t handled_words_find(struct bytes words, uint64_t number)
{
    struct handled_word word;

    for (size_t low = 0, high = words.size_bytes / sizeof(word); low < high;) {
        size_t middle = low + (high - low) / 2;

        memcpy(&word, words.base + middle * sizeof(word), sizeof(word));
        if (word.number == number)
            return word.bits;
        if (word.number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return 0;
}

/* Reads an answer to ASK_HANDLED_LIST. *out_words is borrowed from the answer. */
static inline MUST_USE enum status handled_answer_decode(
    struct bytes answer, struct handled_queue *out, struct bytes *out_words)
{
    struct reader in = { answer };
    struct handled_queue queue;

    TRY(reader_copy(&in, &queue, sizeof(queue)));
    TRY(handled_words_check(in.rest, SIZE_MAX));
    if (queue.min_offset > queue.max_offset ||
        queue.handled_count > queue.max_offset - queue.min_offset)
        return STATUS_INVALID;
    *out = queue;
    *out_words = in.rest;
    return STATUS_OK;
}
