/* The CRC-32 of zlib and Ethernet, which RocketMQ's classic protocol uses for a message's body.
 * TideMQ's own formats use CRC-32C (base/checksum.h). */
#pragma once

#include "base/bytes.h"

/* Precondition: `data` is shorter than 4 GiB. */
uint32_t crc32_ieee(struct bytes data);
