/* RFC 1321 on vectors, with a text in each lane. OpenSSL has no such function; it does the blocks
 * of the few texts that are longer than the others. */
#include "net/md5_many.h"

#include <string.h>

#include "base/reader.h"
#include "base/writer.h"
#include "net/hmac.h"

#define LANES       16u
#define LANES_MIN   4u /* fewer are faster one by one */
#define BLOCK_BYTES 64u
#define BLOCK_WORDS 16u

typedef uint32_t lanes_word __attribute__((vector_size(LANES * sizeof(uint32_t))));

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
static void lane_finish(const struct lane *lane, size_t index, const lanes_word state[4],
    size_t place, struct md5_many_digest *out)
{
    uint32_t alone[4] = { state[0][place], state[1][place], state[2][place], state[3][place] };
    struct writer digest = writer_make(out->bytes, sizeof(out->bytes));

    for (; index < lane->block_count; index++)
        hmac_md5_block(alone, lane_block(lane, index));
    for (size_t i = 0; i < 4; i++)
        writer_u32_le(&digest, alone[i]);
}

static inline __attribute__((always_inline)) void steps(
    lanes_word state[4], const lanes_word words[BLOCK_WORDS])
{
    lanes_word a = state[0], b = state[1], c = state[2], d = state[3];

#pragma GCC unroll 64
    for (unsigned i = 0; i < 64; i++) {
        unsigned bits = rotations[i / 16][i % 4];

        if (i < 16)
            a += words[i] + sines[i] + (d ^ (b & (c ^ d)));
        else if (i < 32)
            a += words[(5 * i + 1) % 16] + sines[i] + (c ^ (d & (b ^ c)));
        else if (i < 48)
            a += words[(3 * i + 5) % 16] + sines[i] + (b ^ c ^ d);
        else
            a += words[7 * i % 16] + sines[i] + (c ^ (b | ~d));
        lanes_word next = b + (a << bits | a >> (32 - bits));
        a = d;
        d = c;
        c = b;
        b = next;
    }
    state[0] += a;
    state[1] += b;
    state[2] += c;
    state[3] += d;
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static void steps_wide(
    lanes_word state[4], const lanes_word words[BLOCK_WORDS])
{
    steps(state, words);
}
#endif

static void transform(lanes_word state[4], const lanes_word words[BLOCK_WORDS])
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        steps_wide(state, words);
        return;
    }
#endif
    steps(state, words);
}

static void words_set(lanes_word words[BLOCK_WORDS], size_t lane, const uint8_t *block)
{
#pragma GCC unroll 16
    for (size_t i = 0; i < BLOCK_WORDS; i++, block += sizeof(uint32_t))
        words[i][lane] = (uint32_t)block[0] | (uint32_t)block[1] << 8 | (uint32_t)block[2] << 16 |
                         (uint32_t)block[3] << 24;
}

/* A lane whose text has ended goes on with stale words; nobody looks at it again. */
static void digest_together(const struct lane *lanes, size_t count, struct md5_many_digest *out)
{
    lanes_word state[4], words[BLOCK_WORDS] = { 0 };
    size_t left_count = count;

    for (size_t i = 0; i < 4; i++)
        state[i] = (lanes_word){ 0 } + first_state[i];
    for (size_t index = 0;; index++) {
        for (size_t i = 0; i < count; i++)
            left_count -= lanes[i].block_count == index;
        for (size_t i = 0; i < count; i++) {
            if (index < lanes[i].block_count && left_count >= LANES_MIN)
                words_set(words, i, lane_block(&lanes[i], index));
            else if (index <= lanes[i].block_count)
                lane_finish(&lanes[i], index, state, i, &out[i]);
        }
        if (left_count < LANES_MIN)
            return;
        transform(state, words);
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
