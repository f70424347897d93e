/* Core. The content of a hint record: a checksum u32, and then the bytes that it covers.
 *
 * A wrong hint would hide messages, so a reader ignores a hint that fails its checksum. */
#pragma once

#include "net/proto/record.h"

#define HINT_HEAD_BYTES 4u

/* Returns a writer for up to `size_bytes` of content. The caller frees its `base`. */
struct writer hint_begin(struct mem *mem, size_t size_bytes);
/* Writes the checksum. Returns the writer, whose bytes are the content. */
struct writer hint_end(struct writer out);

/* Checks the checksum, and returns a reader of the bytes behind it. INVALID. */
MUST_USE enum status hint_open(struct bytes content, struct reader *out);
/* Returns the content of the first record of this type in a block's bytes. Returns no bytes if the
 * block has no such record. */
struct bytes hint_find(struct bytes raw, enum record_type type);
