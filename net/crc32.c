/* See crc32.h. Every message that a classic consumer gets has this checksum, and zlib computes it
 * with tables, at about a byte per cycle. So on x86-64 a long input is first reduced to 16 bytes
 * with the same checksum, by carry-less multiplication. The method is that of Intel's paper "Fast
 * CRC Computation for Generic Polynomials Using PCLMULQDQ Instruction". */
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
    /* The start value is in `sum` already, and zlib inverts the one that it is given. */
    uLong checksum = crc32(UINT32_MAX, (const uint8_t *)&sum, LANE_BYTES);
    return (uint32_t)crc32(checksum, at, (uInt)(end - at));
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
