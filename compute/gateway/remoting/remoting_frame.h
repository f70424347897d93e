/* Core: a frame of RocketMQ's classic protocol, remoting. Big endian.
 *
 *   frame          size u32 (of all that follows), form u8, header's size u24, header, body
 *   form 0, JSON   {"code":105,"opaque":1,"flag":0,"extFields":{"topic":"t"},...}
 *   form 1         code u16, language u8, version u16, opaque u32, flag u32, remark (size u32),
 *                  fields (size u32), each a key (size u16) and a value (size u32)
 *
 * An answer has the form and the `opaque` of its request. */
#pragma once

#include "base/arena.h"
#include "base/status.h"

#define REMOTING_PREFIX_BYTES    8u
#define REMOTING_FRAME_BYTES_MAX (64u << 10) /* of a longer one the header alone is read */
#define REMOTING_FIELDS_MAX      64u

enum remoting_code {
    REMOTING_SUCCESS = 0,
    REMOTING_SYSTEM_ERROR = 1,
    REMOTING_SYSTEM_BUSY = 2,
    REMOTING_NOT_SUPPORTED = 3,
    REMOTING_NO_PERMISSION = 16,
    REMOTING_TOPIC_NOT_EXIST = 17,
    REMOTING_INVALID_PARAMETER = 29,
};

struct remoting_field {
    struct bytes key, value;
};

/* Slices are in the arena. */
struct remoting_request {
    int32_t code, opaque;
    bool is_binary;
    bool wants_answer;                   /* it is neither one-way nor an answer itself */
    bool is_cut;                         /* too long: it has no body, and nothing can follow it */
    const struct remoting_field *fields; /* sorted by key; numbers and truth values as texts */
    uint32_t field_count;
    struct bytes body;
};

/* How many bytes remoting_frame_decode() takes of these. AGAIN: the prefix is not whole. */
MUST_USE enum status remoting_frame_size(struct bytes first, size_t *out_bytes);
/* INVALID; OVERLOAD: the arena is full. */
MUST_USE enum status remoting_frame_decode(
    struct bytes frame, struct arena *arena, struct remoting_request *out);
struct bytes remoting_frame_field(const struct remoting_request *request, const char *key);
/* What Apache's ACL hook signs: the values in the order of their keys, then the body. Its base is
 * NULL if the arena is full. */
struct bytes remoting_frame_signed(const struct remoting_request *request, struct arena *arena);
/* All of an answer that stands before its body. What is not printable ASCII in the remark becomes
 * '?'. Its base is NULL if the arena is full. */
struct bytes remoting_frame_head(const struct remoting_request *request, enum remoting_code code,
    const char *remark, size_t body_bytes, struct arena *arena);
