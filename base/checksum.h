/* Checksums by well-kept libraries; CRC32C by SSE4.2 with a table fallback (crc32c.c). */
#pragma once

#include "base/bytes.h"

/* CRC-32C (Castagnoli). `crc` is the running value: 0 to begin, the last result to go on. */
uint32_t crc32c(uint32_t crc, const void *base, size_t size_bytes);
uint32_t crc32c_portable(uint32_t crc, const void *base, size_t size_bytes); /* by table */
/* The CRC-32 of zlib, RocketMQ's body digest. */
uint32_t checksum_crc32(struct bytes bytes);
uint64_t checksum_xxh3(struct bytes bytes);
uint64_t checksum_xxh3_seeded(struct bytes bytes, uint64_t seed);
uint64_t checksum_xxh64(struct bytes bytes); /* dedupe key of a body */
