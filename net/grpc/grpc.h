/* What a gRPC call carries, without a session: messages in a byte stream, gzip, protobuf,
 * grpc-timeout, grpc-message. A message is {flag: 1 = compressed, length: u32 big endian, bytes}.
 * The `*.pb-c.h` of net/pb are generated into the build tree; only compute/gateway/grpc/, tools
 * and tests include them. */
#pragma once

#include "base/arena.h"
#include "base/status.h"

#define GRPC_PREFIX_BYTES    5
#define GRPC_TEXT_BYTES_MAX  1024 /* of grpc-message before its encoding; what is longer is cut */
#define GRPC_TIMEOUT_BYTES   16
#define GRPC_GZIP_RATIO_MAX  100
#define GRPC_GZIP_BYTES_FREE (64 * 1024) /* below it the ratio does not matter */
#define GRPC_DEPTH_MAX       32

struct ProtobufCMessageDescriptor;
struct ProtobufCMessage;

/* Cuts a stream into messages. A message that lies whole in one piece of input is not copied. */
struct grpc_reader {
    size_t declared_bytes; /* out: of the message being read; 0 while its prefix is not whole */

    /* private */
    struct mem *mem; /* borrowed */
    size_t limit_bytes;
    uint8_t *buffer;
    size_t capacity, used_bytes;
    uint8_t prefix[GRPC_PREFIX_BYTES];
    uint8_t prefix_used_bytes;
    bool is_taken; /* the message in `buffer` was given out */
};

void grpc_reader_init(struct grpc_reader *reader, struct mem *mem, size_t limit_bytes);
void grpc_reader_deinit(struct grpc_reader *reader);
/* OK with one message, borrowed until the next call: *input is what follows it. AGAIN: all of
 * *input is kept, more is needed. TOO_LARGE: above the limit, by its own word. INVALID: no such
 * flag. OVERLOAD: no memory. */
MUST_USE enum status grpc_reader_next(
    struct grpc_reader *reader, struct bytes *input, struct bytes *message, bool *is_compressed);
/* Whether the stream may end here. */
bool grpc_reader_is_between(const struct grpc_reader *reader);
/* The buffer that `message` lies in becomes the caller's; NULL if it lies in the input. */
MUST_USE uint8_t *grpc_reader_give(struct grpc_reader *reader, struct bytes message);
void grpc_prefix_write(uint8_t *out, size_t message_bytes);
/* Prefix and bytes; returns the size of both. */
size_t grpc_message_write(uint8_t *out, struct bytes message);

/* *out is from `mem`, the caller's. INVALID: not one whole gzip member. TOO_LARGE: above
 * `limit_bytes` or the ratio. OVERLOAD: no memory. */
MUST_USE enum status grpc_gunzip(
    struct mem *mem, struct bytes data, size_t limit_bytes, uint8_t **out, size_t *out_bytes);

/* Makes `data` a gzip member of at most *out_bytes, and sets that to its size. It compresses only
 * as much as that takes and copies the rest, so that some MiB take milliseconds. TOO_LARGE: it does
 * not fit. OVERLOAD: no memory. */
MUST_USE enum status grpc_gzip_to_fit(
    struct mem *mem, struct bytes data, uint8_t *out, size_t *out_bytes);

/* Unpacks into the arena: nothing to free. Depth, length of unknown fields (64 KiB), and UTF-8 of
 * strings are checked first. INVALID, OVERLOAD (arena full). */
MUST_USE enum status grpc_unpack(const struct ProtobufCMessageDescriptor *descriptor,
    struct arena *arena, struct bytes message, struct ProtobufCMessage **out);
size_t grpc_packed_bytes(const struct ProtobufCMessage *message);
/* `out` has grpc_packed_bytes(), which is also the result. */
size_t grpc_pack(const struct ProtobufCMessage *message, void *out);

/* "250m", "31535999M": 1 to 8 digits and one of H M S m u n. Far times saturate. */
MUST_USE enum status grpc_timeout_parse(struct bytes text, uint64_t *out_ns);
/* `out` has GRPC_TIMEOUT_BYTES. Rounds up. */
void grpc_timeout_format(uint64_t timeout_ns, char *out);

/* `out` has 3 * GRPC_TEXT_BYTES_MAX; returns what was used. */
size_t grpc_percent_encode(struct bytes text, char *out);
/* `out` has text.size_bytes. What is no escape stays as it is. */
size_t grpc_percent_decode(struct bytes text, char *out);
/* "application/grpc", perhaps with "+proto" or ";..." behind it. */
bool grpc_is_content_type(struct bytes text);
