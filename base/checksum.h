/* Checksums: CRC-32C for what is stored and sent, XXH3 for hashing. */
#pragma once

#include "base/bytes.h"

uint32_t checksum_crc32c(uint32_t crc, const void *base, size_t size_bytes);
uint32_t checksum_crc32c_portable(uint32_t crc, const void *base, size_t size_bytes); /* by table */
uint64_t checksum_xxh3(struct bytes bytes);
uint64_t checksum_xxh3_seeded(struct bytes bytes, uint64_t seed);

/* `crc` is the running value: 0 to begin, the last result to go on. */
static inline uint32_t crc32c(uint32_t crc, const void *base, size_t size_bytes)
{
    return checksum_crc32c(crc, base, size_bytes);
}
