/* zstd frames with reused contexts and bounded output. A frame carries its content size; decoding
 * refuses windowLog > 22 and a wrong or missing size. Contexts are not
 * shared between threads: a worker owns one, made and freed by it. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

struct compress; /* one compression and one decompression context */

struct compress *compress_create(struct mem *mem);
void compress_destroy(struct compress *compress);
/* Level 1. out_bytes: capacity in, used out. TOO_LARGE if it does not fit. */
MUST_USE enum status compress_encode(
    struct compress *compress, struct bytes raw, void *out, size_t *out_bytes);
/* `out` has exactly raw_bytes, which the frame must match. CORRUPT otherwise. */
MUST_USE enum status compress_decode(
    struct compress *compress, struct bytes frame, void *out, size_t raw_bytes);
