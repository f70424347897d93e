/* See crc32.h. Every message that a classic consumer gets has this checksum, and zlib computes it
 * with tables, at about a byte per cycle. So on x86-64 a long input uses carry-less multiplication.
 * The method is that of Intel's paper "Fast CRC Computation for Generic Polynomials Using PCLMULQDQ
 * Instruction". */
#include "net/crc32.h"

#include <zlib.h>

#ifdef __x86_64__
#include <immintrin.h>

#define LANE_BYTES 16u
#define LANES      4u

static __m128i lane_at(const uint8_t *at)
{
    return _mm_loadu_si128((const __m128i *)(const void *)at);
}

/* Moves `lane` forward by the distance that `powers` stands for, and adds it to `next`. */
__attribute__((target("pclmul"))) static __m128i fold(__m128i lane, __m128i powers, __m128i next)
{
    return _mm_xor_si128(_mm_xor_si128(_mm_clmulepi64_si128(lane, powers, 0x00), next),
        _mm_clmulepi64_si128(lane, powers, 0x11));
}

/* Folds 128 bits to 64, and divides them by the polynomial with Barrett's reduction. */
__attribute__((target("pclmul"))) static uint32_t remainder_of(__m128i sum, __m128i near)
{
    const __m128i low = _mm_set_epi64x(0, UINT32_MAX), power = _mm_set_epi64x(0, 0x163CD6124);
    const __m128i divisor = _mm_set_epi64x(0x1F7011641, 0x1DB710641); /* with its reciprocal */

    sum = _mm_xor_si128(_mm_srli_si128(sum, 8), _mm_clmulepi64_si128(sum, near, 0x10));
    sum = _mm_xor_si128(
        _mm_srli_si128(sum, 4), _mm_clmulepi64_si128(_mm_and_si128(sum, low), power, 0x00));
    __m128i quotient =
        _mm_and_si128(_mm_clmulepi64_si128(_mm_and_si128(sum, low), divisor, 0x10), low);
    sum = _mm_xor_si128(sum, _mm_clmulepi64_si128(quotient, divisor, 0x00));
    return (uint32_t)_mm_cvtsi128_si32(_mm_srli_si128(sum, 4));
}

/* Precondition: `data` fills all lanes at least once. */
__attribute__((target("pclmul"))) static uint32_t crc32_folded(struct bytes data)
{
    /* The powers of x, modulo the polynomial, for distances of four lanes and of one. */
    const __m128i far = _mm_set_epi64x(0x1C6E41596, 0x154442BD4);
    const __m128i near = _mm_set_epi64x(0x0CCAA009E, 0x1751997D0);
    const uint8_t *at = data.base, *end = data.base + data.size_bytes;
    __m128i lanes[LANES];

    for (unsigned i = 0; i < LANES; i++, at += LANE_BYTES)
        lanes[i] = lane_at(at);
    lanes[0] = _mm_xor_si128(lanes[0], _mm_cvtsi32_si128(-1));
    while (end - at >= LANES * LANE_BYTES) {
#pragma GCC unroll 4
        for (unsigned i = 0; i < LANES; i++, at += LANE_BYTES)
            lanes[i] = fold(lanes[i], far, lane_at(at));
    }
    __m128i sum = fold(fold(fold(lanes[0], near, lanes[1]), near, lanes[2]), near, lanes[3]);
    for (; end - at >= LANE_BYTES; at += LANE_BYTES)
        sum = fold(sum, near, lane_at(at));
    /* Zeros before the sum do not change it. They fill it and the last bytes up to two lanes. */
    uint8_t last[3 * LANE_BYTES] = { 0 };
    size_t left = (size_t)(end - at);
    memcpy(last + LANE_BYTES + left, end - LANE_BYTES, LANE_BYTES);
    memcpy(last + LANE_BYTES, &sum, LANE_BYTES);
    return ~remainder_of(fold(lane_at(last + left), near, lane_at(last + LANE_BYTES + left)), near);
}
#endif

uint32_t crc32_ieee(struct bytes data)
{
#ifdef __x86_64__
    if (data.size_bytes >= LANES * LANE_BYTES && __builtin_cpu_supports("pclmul"))
        return crc32_folded(data);
#endif
    return (uint32_t)crc32(0, data.base, (uInt)data.size_bytes);
}
