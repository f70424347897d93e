/* zstd frames with reused contexts and bounded output. A frame carries its content size; decoding
 * refuses windowLog > 22 and a wrong or missing size. Contexts are not
 * shared between threads: a worker owns one, made and freed by it. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

struct compress;            /* one compression and one decompression context */
struct compress_dictionary; /* read-only and counted, so threads may share it */

struct compress *compress_create(struct mem *mem);
void compress_destroy(struct compress *compress);
/* Level 1. out_bytes: capacity in, used out. TOO_LARGE if it does not fit. */
MUST_USE enum status compress_encode(
    struct compress *compress, struct bytes raw, void *out, size_t *out_bytes);
/* `out` has exactly raw_bytes, which the frame must match. CORRUPT otherwise. */
MUST_USE enum status compress_decode(
    struct compress *compress, struct bytes frame, void *out, size_t raw_bytes);

/* The same with a dictionary, which may be NULL. The frame does not name it. */
MUST_USE enum status compress_encode_with(struct compress *compress,
    const struct compress_dictionary *dictionary, struct bytes raw, void *out, size_t *out_bytes);
MUST_USE enum status compress_decode_with(struct compress *compress,
    const struct compress_dictionary *dictionary, struct bytes frame, void *out, size_t raw_bytes);

/* Writes a dictionary for inputs like `samples`, which lie one behind the other. Returns its size,
 * or 0 if they are too few. It takes milliseconds. */
size_t compress_train(
    const void *samples, const size_t *sizes, uint32_t count, void *out, size_t out_bytes);
/* Each serves one direction, and copies `content`. NULL: the content is corrupt. */
struct compress_dictionary *compress_dictionary_for_encoding(struct mem *mem, struct bytes content);
struct compress_dictionary *compress_dictionary_for_decoding(struct mem *mem, struct bytes content);
/* Both accept NULL. */
struct compress_dictionary *compress_dictionary_ref(struct compress_dictionary *dictionary);
void compress_dictionary_unref(struct compress_dictionary *dictionary);
/* A checksum of its content, which is never 0; 0 for NULL. */
uint32_t compress_dictionary_id(const struct compress_dictionary *dictionary);
