/* FIPS 180-4 on vectors. No branch and no address depends on the texts or on the state, so the time
 * tells nothing about a key. */
#include "net/sha_many.h"

#define ROTATE_LEFT(word, bits)  ((word) << (bits) | (word) >> (32 - (bits)))
#define ROTATE_RIGHT(word, bits) ROTATE_LEFT(word, 32 - (bits))
#define CHOOSE(x, y, z)          ((z) ^ ((x) & ((y) ^ (z))))
#define MAJORITY(x, y, z)        (((x) & (y)) | ((z) & ((x) | (y))))
#define SWAPPED(at)              (at) + 3, (at) + 2, (at) + 1, (at)

typedef uint8_t lanes_bytes __attribute__((vector_size(sizeof(lanes_word))));

static const uint32_t sha256_constants[64] = {
    /* clang-format off */
    0x428A2F98, 0x71374491, 0xB5C0FBCF, 0xE9B5DBA5, 0x3956C25B, 0x59F111F1, 0x923F82A4, 0xAB1C5ED5,
    0xD807AA98, 0x12835B01, 0x243185BE, 0x550C7DC3, 0x72BE5D74, 0x80DEB1FE, 0x9BDC06A7, 0xC19BF174,
    0xE49B69C1, 0xEFBE4786, 0x0FC19DC6, 0x240CA1CC, 0x2DE92C6F, 0x4A7484AA, 0x5CB0A9DC, 0x76F988DA,
    0x983E5152, 0xA831C66D, 0xB00327C8, 0xBF597FC7, 0xC6E00BF3, 0xD5A79147, 0x06CA6351, 0x14292967,
    0x27B70A85, 0x2E1B2138, 0x4D2C6DFC, 0x53380D13, 0x650A7354, 0x766A0ABB, 0x81C2C92E, 0x92722C85,
    0xA2BFE8A1, 0xA81A664B, 0xC24B8B70, 0xC76C51A3, 0xD192E819, 0xD6990624, 0xF40E3585, 0x106AA070,
    0x19A4C116, 0x1E376C08, 0x2748774C, 0x34B0BCB5, 0x391C0CB3, 0x4ED8AA4A, 0x5B9CCA4F, 0x682E6FF3,
    0x748F82EE, 0x78A5636F, 0x84C87814, 0x8CC70208, 0x90BEFFFA, 0xA4506CEB, 0xBEF9A3F7, 0xC67178F2,
    /* clang-format on */
};

/* `words` holds the last 16 words of the message schedule. */
LANES_INLINE void sha1_rounds(lanes_word *state, lanes_word *words)
{
    lanes_word a = state[0], b = state[1], c = state[2], d = state[3], e = state[4];

#pragma GCC unroll 80
    for (unsigned i = 0; i < 80; i++) {
        lanes_word word = words[i % 16];

        if (i >= 16) {
            word ^= words[(i - 3) % 16] ^ words[(i - 8) % 16] ^ words[(i - 14) % 16];
            word = words[i % 16] = ROTATE_LEFT(word, 1);
        }
        if (i < 20)
            word += 0x5A827999u + CHOOSE(b, c, d);
        else if (i < 40)
            word += 0x6ED9EBA1u + (b ^ c ^ d);
        else if (i < 60)
            word += 0x8F1BBCDCu + MAJORITY(b, c, d);
        else
            word += 0xCA62C1D6u + (b ^ c ^ d);
        word += e + ROTATE_LEFT(a, 5);
        e = d;
        d = c;
        c = ROTATE_LEFT(b, 30);
        b = a;
        a = word;
    }
    state[0] += a;
    state[1] += b;
    state[2] += c;
    state[3] += d;
    state[4] += e;
}

LANES_INLINE void sha256_rounds(lanes_word *state, lanes_word *words)
{
    lanes_word v[SHA_MANY_STATE_WORDS];

    memcpy(v, state, sizeof(v));
    for (unsigned first = 0; first < 64; first += 16) {
#pragma GCC unroll 16
        for (unsigned i = 0; i < 16; i++) {
            /* The variables a to h stay in their places, and their names move by one each round. */
            lanes_word a = v[(16 - i) % 8], b = v[(17 - i) % 8], c = v[(18 - i) % 8];
            lanes_word e = v[(20 - i) % 8], f = v[(21 - i) % 8], g = v[(22 - i) % 8];
            lanes_word *d = &v[(19 - i) % 8], *h = &v[(23 - i) % 8];

            if (first > 0) {
                lanes_word x = words[(i + 1) % 16], y = words[(i + 14) % 16];

                words[i] += words[(i + 9) % 16] +
                            (ROTATE_RIGHT(x, 7) ^ ROTATE_RIGHT(x, 18) ^ x >> 3) +
                            (ROTATE_RIGHT(y, 17) ^ ROTATE_RIGHT(y, 19) ^ y >> 10);
            }
            *h += words[i] + sha256_constants[first + i] + CHOOSE(e, f, g) +
                  (ROTATE_RIGHT(e, 6) ^ ROTATE_RIGHT(e, 11) ^ ROTATE_RIGHT(e, 25));
            *d += *h;
            *h += MAJORITY(a, b, c) +
                  (ROTATE_RIGHT(a, 2) ^ ROTATE_RIGHT(a, 13) ^ ROTATE_RIGHT(a, 22));
        }
    }
    for (unsigned i = 0; i < SHA_MANY_STATE_WORDS; i++)
        state[i] += v[i];
}

LANES_INLINE void add(struct sha_many *sha, enum hmac_digest digest, const uint8_t *const *blocks)
{
    lanes_word words[LANES_BLOCK_WORDS];

    lanes_load(blocks, words);
#pragma GCC unroll 16
    for (unsigned i = 0; i < LANES_BLOCK_WORDS; i++) {
        lanes_bytes little = (lanes_bytes)words[i];

        words[i] = (lanes_word)LANES_SHUFFLE(little, little, SWAPPED(0), SWAPPED(4), SWAPPED(8),
            SWAPPED(12), SWAPPED(16), SWAPPED(20), SWAPPED(24), SWAPPED(28));
    }
    if (digest == HMAC_SHA1)
        sha1_rounds(sha->state, words);
    else
        sha256_rounds(sha->state, words);
}

#ifdef __x86_64__
/* AVX-512 adds rotations and more registers. The vectors keep their 256 bits, because wider ones
 * slow down the clock of some processors. */
__attribute__((target("avx512vl"))) static void add_avx512(
    struct sha_many *sha, enum hmac_digest digest, const uint8_t *const *blocks)
{
    add(sha, digest, blocks);
}

__attribute__((target("avx2"))) static void add_avx2(
    struct sha_many *sha, enum hmac_digest digest, const uint8_t *const *blocks)
{
    add(sha, digest, blocks);
}
#endif

/* OpenSSL is as fast if the processor has instructions for SHA, as most ARM servers do. */
bool sha_many_is_faster(void)
{
#if defined(__x86_64__) && defined(__clang__) /* Older versions cannot ask for SHA. */
    return __builtin_cpu_supports("avx2");
#elif defined(__x86_64__)
    return __builtin_cpu_supports("avx2") && !__builtin_cpu_supports("sha");
#else
    return false;
#endif
}

void sha_many_add(
    struct sha_many *sha, enum hmac_digest digest, const uint8_t *const blocks[LANES_COUNT])
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx512vl")) {
        add_avx512(sha, digest, blocks);
        return;
    }
    if (__builtin_cpu_supports("avx2")) {
        add_avx2(sha, digest, blocks);
        return;
    }
#endif
    add(sha, digest, blocks);
}
