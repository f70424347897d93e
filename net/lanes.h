/* Vectors for digests that work on several texts at once. Each text has one lane of a vector. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define LANES_COUNT       8u
#define LANES_BLOCK_BYTES 64u /* of MD5, SHA-1 and SHA-256 */
#define LANES_BLOCK_WORDS 16u

/* A caller compiles these functions for its own instruction set. */
#define LANES_INLINE static inline __attribute__((always_inline))

/* Picks elements of two vectors by their indexes. gcc has clang's builtin only from version 12. */
#if __has_builtin(__builtin_shufflevector)
#define LANES_SHUFFLE(a, b, ...) __builtin_shufflevector(a, b, __VA_ARGS__)
#else
#define LANES_SHUFFLE(a, b, ...) __builtin_shuffle(a, b, (typeof(a)){ __VA_ARGS__ })
#endif

typedef uint32_t lanes_word __attribute__((vector_size(LANES_COUNT * sizeof(uint32_t))));

/* Sets words[i] to the little-endian word i of each lane's block. That is a transposition of two
 * matrices of 8 by 8 words, in the three steps for which AVX2 has instructions. */
LANES_INLINE void lanes_load(
    const uint8_t *const blocks[LANES_COUNT], lanes_word words[LANES_BLOCK_WORDS])
{
    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "words are copied as they are");
    for (size_t half = 0; half < 2; half++, words += LANES_COUNT) {
        lanes_word rows[LANES_COUNT], pairs[LANES_COUNT];

#pragma GCC unroll 8
        for (size_t i = 0; i < LANES_COUNT; i++)
            memcpy(&rows[i], blocks[i] + half * sizeof(rows[i]), sizeof(rows[i]));
#pragma GCC unroll 4
        for (size_t i = 0; i < LANES_COUNT; i += 2) {
            pairs[i] = LANES_SHUFFLE(rows[i], rows[i + 1], 0, 8, 1, 9, 4, 12, 5, 13);
            pairs[i + 1] = LANES_SHUFFLE(rows[i], rows[i + 1], 2, 10, 3, 11, 6, 14, 7, 15);
        }
#pragma GCC unroll 4
        for (size_t i = 0; i < LANES_COUNT / 2; i++) {
            lanes_word a = pairs[i / 2 * 4 + i % 2], b = pairs[i / 2 * 4 + i % 2 + 2];

            rows[2 * i] = LANES_SHUFFLE(a, b, 0, 1, 8, 9, 4, 5, 12, 13);
            rows[2 * i + 1] = LANES_SHUFFLE(a, b, 2, 3, 10, 11, 6, 7, 14, 15);
        }
#pragma GCC unroll 4
        for (size_t i = 0; i < LANES_COUNT / 2; i++) {
            words[i] = LANES_SHUFFLE(rows[i], rows[i + 4], 0, 1, 2, 3, 8, 9, 10, 11);
            words[i + 4] = LANES_SHUFFLE(rows[i], rows[i + 4], 4, 5, 6, 7, 12, 13, 14, 15);
        }
    }
}
