/* RFC 1321 on vectors, with a text in each lane. OpenSSL has no such function; it does the blocks
 * of the few texts that are longer than the others. */
#include "net/md5_many.h"

#include <string.h>

#include "base/reader.h"
#include "base/writer.h"
#include "net/hmac.h"
#include "net/lanes.h"

#define HALVES      2u /* MD5 is one chain of steps, so two vectors keep the processor busier */
#define LANES       (HALVES * LANES_COUNT)
#define LANES_MIN   4u /* fewer are faster one by one */
#define BLOCK_BYTES LANES_BLOCK_BYTES

struct states {
    lanes_word words[HALVES][4];
};

/* A text as MD5 reads it: its whole blocks, then the rest with padding and length. */
struct lane {
    const uint8_t *base;
    size_t whole_count, block_count;
    uint8_t tail[2 * BLOCK_BYTES];
};

static const uint32_t first_state[4] = { 0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476 };
static const uint8_t rotations[4][4] = { { 7, 12, 17, 22 }, { 5, 9, 14, 20 }, { 4, 11, 16, 23 },
    { 6, 10, 15, 21 } };
static const uint32_t sines[64] = {
    /* clang-format off */
    0xD76AA478, 0xE8C7B756, 0x242070DB, 0xC1BDCEEE, 0xF57C0FAF, 0x4787C62A, 0xA8304613, 0xFD469501,
    0x698098D8, 0x8B44F7AF, 0xFFFF5BB1, 0x895CD7BE, 0x6B901122, 0xFD987193, 0xA679438E, 0x49B40821,
    0xF61E2562, 0xC040B340, 0x265E5A51, 0xE9B6C7AA, 0xD62F105D, 0x02441453, 0xD8A1E681, 0xE7D3FBC8,
    0x21E1CDE6, 0xC33707D6, 0xF4D50D87, 0x455A14ED, 0xA9E3E905, 0xFCEFA3F8, 0x676F02D9, 0x8D2A4C8A,
    0xFFFA3942, 0x8771F681, 0x6D9D6122, 0xFDE5380C, 0xA4BEEA44, 0x4BDECFA9, 0xF6BB4B60, 0xBEBFBC70,
    0x289B7EC6, 0xEAA127FA, 0xD4EF3085, 0x04881D05, 0xD9D4D039, 0xE6DB99E5, 0x1FA27CF8, 0xC4AC5665,
    0xF4292244, 0x432AFF97, 0xAB9423A7, 0xFC93A039, 0x655B59C3, 0x8F0CCC92, 0xFFEFF47D, 0x85845DD1,
    0x6FA87E4F, 0xFE2CE6E0, 0xA3014314, 0x4E0811A1, 0xF7537E82, 0xBD3AF235, 0x2AD7D2BB, 0xEB86D391,
    /* clang-format on */
};

static void lane_init(struct lane *lane, struct bytes text)
{
    size_t rest_bytes = text.size_bytes % BLOCK_BYTES;
    size_t tail_count = rest_bytes + 1 + sizeof(uint64_t) > BLOCK_BYTES ? 2 : 1;

    lane->base = text.base;
    lane->whole_count = text.size_bytes / BLOCK_BYTES;
    lane->block_count = lane->whole_count + tail_count;
    memset(lane->tail, 0, sizeof(lane->tail));
    if (rest_bytes > 0)
        memcpy(lane->tail, text.base + text.size_bytes - rest_bytes, rest_bytes);
    lane->tail[rest_bytes] = 0x80;
    struct writer length =
        writer_make(lane->tail + tail_count * BLOCK_BYTES - sizeof(uint64_t), sizeof(uint64_t));
    writer_u64_le(&length, (uint64_t)text.size_bytes * 8);
}

static const uint8_t *lane_block(const struct lane *lane, size_t index)
{
    return index < lane->whole_count ? lane->base + index * BLOCK_BYTES
                                     : lane->tail + (index - lane->whole_count) * BLOCK_BYTES;
}

/* Its blocks from `index` on, after what `state` has at its place. */
static void lane_finish(const struct lane *lane, size_t index, const struct states *states,
    size_t place, struct md5_many_digest *out)
{
    const lanes_word *state = states->words[place / LANES_COUNT];
    size_t at = place % LANES_COUNT;
    uint32_t alone[4] = { state[0][at], state[1][at], state[2][at], state[3][at] };
    struct writer digest = writer_make(out->bytes, sizeof(out->bytes));

    for (; index < lane->block_count; index++)
        hmac_md5_block(alone, lane_block(lane, index));
    for (size_t i = 0; i < 4; i++)
        writer_u32_le(&digest, alone[i]);
}

/* The variables a to d stay in their places in `v`, and their names move by one each step. */
LANES_INLINE void step(lanes_word v[4], const lanes_word *words, unsigned i)
{
    lanes_word a = v[(64 - i) % 4], b = v[(65 - i) % 4], c = v[(66 - i) % 4], d = v[(67 - i) % 4];
    unsigned bits = rotations[i / 16][i % 4];

    if (i < 16)
        a += words[i] + sines[i] + (d ^ (b & (c ^ d)));
    else if (i < 32)
        a += words[(5 * i + 1) % 16] + sines[i] + (c ^ (d & (b ^ c)));
    else if (i < 48)
        a += words[(3 * i + 5) % 16] + sines[i] + (b ^ c ^ d);
    else
        a += words[7 * i % 16] + sines[i] + (c ^ (b | ~d));
    v[(64 - i) % 4] = b + (a << bits | a >> (32 - bits));
}

LANES_INLINE void steps(struct states *states, const uint8_t *const blocks[LANES])
{
    lanes_word words[HALVES][LANES_BLOCK_WORDS];
    struct states next = *states;

    lanes_load(blocks, words[0]);
    lanes_load(blocks + LANES_COUNT, words[1]);
#pragma GCC unroll 64
    for (unsigned i = 0; i < 64; i++) {
        step(next.words[0], words[0], i);
        step(next.words[1], words[1], i);
    }
#pragma GCC unroll 8
    for (unsigned i = 0; i < HALVES * 4; i++)
        states->words[i / 4][i % 4] += next.words[i / 4][i % 4];
}

#if defined(__x86_64__)
__attribute__((target("avx512vl"))) static void steps_avx512(
    struct states *states, const uint8_t *const blocks[LANES])
{
    steps(states, blocks);
}

__attribute__((target("avx2"))) static void steps_avx2(
    struct states *states, const uint8_t *const blocks[LANES])
{
    steps(states, blocks);
}
#endif

static void transform(struct states *states, const uint8_t *const blocks[LANES])
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx512vl")) {
        steps_avx512(states, blocks);
        return;
    }
    if (__builtin_cpu_supports("avx2")) {
        steps_avx2(states, blocks);
        return;
    }
#endif
    steps(states, blocks);
}

/* A lane without a text, or behind its text, hashes a stale block. Its result is never read. */
static void digest_together(const struct lane *lanes, size_t count, struct md5_many_digest *out)
{
    const uint8_t *blocks[LANES];
    struct states states;
    size_t left_count = count;

    for (size_t i = 0; i < HALVES * 4; i++)
        states.words[i / 4][i % 4] = (lanes_word){ 0 } + first_state[i % 4];
    for (size_t i = 0; i < LANES; i++)
        blocks[i] = lanes[0].tail;
    for (size_t index = 0;; index++) {
        for (size_t i = 0; i < count; i++)
            left_count -= lanes[i].block_count == index;
        for (size_t i = 0; i < count; i++) {
            if (index < lanes[i].block_count && left_count >= LANES_MIN)
                blocks[i] = lane_block(&lanes[i], index);
            else if (index <= lanes[i].block_count)
                lane_finish(&lanes[i], index, &states, i, &out[i]);
        }
        if (left_count < LANES_MIN)
            return;
        transform(&states, blocks);
    }
}

void md5_many(const struct bytes *texts, size_t count, struct md5_many_digest *out)
{
    struct lane lanes[LANES];

    for (size_t first = 0; first < count; first += LANES) {
        size_t lane_count = u64_min(count - first, LANES);

        for (size_t i = 0; i < lane_count; i++)
            lane_init(&lanes[i], texts[first + i]);
        digest_together(lanes, lane_count, out + first);
    }
}
