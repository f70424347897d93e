/* The compressions that RocketMQ clients use for a message's body. These functions may run on any
 * thread. A result is allocated from `mem`, and the caller frees it. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

enum body_codec {
    BODY_CODEC_NONE,
    BODY_CODEC_ZLIB,
    BODY_CODEC_LZ4, /* its frame format */
    BODY_CODEC_ZSTD,
    BODY_CODEC_GZIP,
};

struct body_buffer {
    uint8_t *base;
    size_t size_bytes;
};

/* Recognises a compression by its first bytes. */
enum body_codec body_codec_of(struct bytes body);
const char *body_codec_name(enum body_codec codec);
/* Decompresses a body. Returns CORRUPT if it is not valid or not compressed, and TOO_LARGE if the
 * result has more than `max_bytes`. */
MUST_USE enum status body_codec_unpack(
    struct mem *mem, struct bytes body, size_t max_bytes, struct body_buffer *out);
/* Precondition: `codec` is ZLIB or GZIP. */
MUST_USE enum status body_codec_pack(
    struct mem *mem, enum body_codec codec, struct bytes body, struct body_buffer *out);
