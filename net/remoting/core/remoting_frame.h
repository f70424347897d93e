/* The frames of RocketMQ's classic protocol, remoting. All numbers are big endian.
 *
 *   frame          size u32 (of all that follows), form u8, header size u24, header, body
 *   form 0, JSON   {"code":105,"opaque":1,"flag":0,"extFields":{"topic":"t"},...}
 *   form 1         code u16, language u8, version u16, opaque u32, flag u32, remark (size u32),
 *                  fields (size u32), each a key (size u16) and a value (size u32)
 *
 * Both sides send requests. A response has the form and the `opaque` of its request. */
#pragma once

#include "base/arena.h"
#include "base/status.h"
#include "base/writer.h"

#define REMOTING_PREFIX_BYTES     8u
#define REMOTING_HEADER_BYTES_MAX (256u << 10) /* JSON can escape one byte of a property as six */
#define REMOTING_FRAME_BYTES_MAX  (16u << 20)  /* clients refuse a longer frame too */
#define REMOTING_FIELDS_MAX       64u
#define REMOTING_OUT_FIELDS_MAX   16u
#define REMOTING_NUMBER_BYTES     20u /* a 64-bit number with its sign */
#define REMOTING_VERSION          479 /* the number of RocketMQ 5.3.3 */

#define REMOTING_FLAG_RESPONSE 1u
#define REMOTING_FLAG_ONEWAY   2u

/* The codes of responses. */
enum remoting_code {
    REMOTING_SUCCESS = 0,
    REMOTING_SYSTEM_ERROR = 1,
    REMOTING_SYSTEM_BUSY = 2,
    REMOTING_NOT_SUPPORTED = 3,
    REMOTING_MESSAGE_ILLEGAL = 13,
    REMOTING_SERVICE_NOT_AVAILABLE = 14,
    REMOTING_NO_PERMISSION = 16,
    REMOTING_TOPIC_NOT_EXIST = 17,
    REMOTING_PULL_NOT_FOUND = 19,
    REMOTING_PULL_RETRY_IMMEDIATELY = 20,
    REMOTING_PULL_OFFSET_MOVED = 21,
    REMOTING_QUERY_NOT_FOUND = 22,
    REMOTING_SUBSCRIPTION_PARSE_FAILED = 23,
    REMOTING_SUBSCRIPTION_NOT_EXIST = 24,
    REMOTING_SUBSCRIPTION_NOT_LATEST = 25,
    REMOTING_GROUP_NOT_EXIST = 26,
    REMOTING_INVALID_PARAMETER = 29,
    REMOTING_CONSUMER_NOT_ONLINE = 206,
    REMOTING_CONSUME_TIMEOUT = 207,
    REMOTING_NO_MESSAGE = 208,
    REMOTING_POLLING_FULL = 209,
    REMOTING_POLLING_TIMEOUT = 210,
    REMOTING_FLOW_CONTROL = 215,
    REMOTING_ILLEGAL_OPERATION = 604,
};

struct remoting_field {
    struct bytes key, value;
};

struct remoting_prefix {
    size_t frame_bytes; /* with the prefix */
    size_t header_bytes;
    bool is_binary;
};

/* A decoded frame. Its slices point into the frame's bytes. */
struct remoting_frame {
    int32_t code, opaque, version;
    uint32_t flags;
    uint8_t language; /* see remoting_language_name() */
    bool is_binary;
    uint32_t field_count;
    const struct remoting_field *fields; /* sorted by key; numbers and booleans are texts */
    struct bytes remark;
    struct bytes body;
};

/* A frame to be sent. Set it up with remoting_out_init(). It borrows its slices, and must not be
 * copied. */
struct remoting_out {
    int32_t code;
    uint32_t field_count;
    struct bytes remark;
    struct bytes body;
    struct remoting_field fields[REMOTING_OUT_FIELDS_MAX];
    char numbers[REMOTING_OUT_FIELDS_MAX][REMOTING_NUMBER_BYTES];
};

/* ---- decoding -------------------------------------------------------------------------------- */

/* Returns AGAIN if `first` is shorter than a prefix, and INVALID if no frame begins like this. */
MUST_USE enum status remoting_frame_prefix(struct bytes first, struct remoting_prefix *out);
/* Decodes a frame, whose body may be cut off. The escapes of JSON are resolved in place, so the
 * header's bytes change. Returns INVALID, or OVERLOAD if the arena is full. */
MUST_USE enum status remoting_frame_decode(
    uint8_t *bytes, size_t size_bytes, struct arena *arena, struct remoting_frame *out);

/* The fields of a send that are needed to refuse it. */
struct remoting_skim {
    int32_t opaque;
    uint64_t born_ms; /* 0: not known */
};

/* Returns true if the header is that of a Java producer's send which expects an answer, and whose
 * topic does not begin with %. It only searches, so it is several times as fast as decoding. Any
 * header that it does not recognize has to be decoded. */
bool remoting_skim_send(struct bytes header, struct remoting_skim *out);

/* Returns true if a client's JSON name stands for `name`, which consists of letters. As in
 * fastjson, the letter case, underscores and hyphens do not count. */
bool remoting_name_matches(struct bytes key, const char *name);
/* Returns an empty slice if the field is missing. Its key must match exactly. */
struct bytes remoting_frame_field(const struct remoting_frame *frame, const char *key);
/* Returns false if the text is not a decimal number of 64 bits. */
MUST_USE bool remoting_parse_i64(struct bytes text, int64_t *out);
/* Accepts "true" in any case, and the "1" that old C++ clients send. */
bool remoting_parse_bool(struct bytes text);
/* Returns `fallback` if the field is missing or is not a number. */
int64_t remoting_frame_number(
    const struct remoting_frame *frame, const char *key, int64_t fallback);

static inline bool remoting_frame_bool(const struct remoting_frame *frame, const char *key)
{
    return remoting_parse_bool(remoting_frame_field(frame, key));
}

#define REMOTING_LANGUAGE_JAVA 0u
#define REMOTING_LANGUAGE_CPP  1u
#define REMOTING_LANGUAGE_GO   9u

/* Returns the protocol's name, such as "JAVA". */
const char *remoting_language_name(uint8_t language);

/* Clients sign the values of their fields, in the order of the keys, and then the body. Some of
 * them differ in a detail. */
enum remoting_signing {
    REMOTING_SIGNS_ALL,
    REMOTING_SIGNS_WITHOUT_QUERY_KIND, /* Java up to 4.9.3 leaves out _UNIQUE_KEY_QUERY */
    REMOTING_SIGNS_WITHOUT_TOKEN,      /* Go leaves out SecurityToken */
    REMOTING_SIGNS_MARKED_TOPIC,       /* ONS puts a byte 0x01 before the topic of a route query */
    REMOTING_SIGNING_COUNT,
};

/* Sets `out` to the signed values. Returns NOT_FOUND if that way of signing does not apply to this
 * frame, and OVERLOAD if the arena is full. */
MUST_USE enum status remoting_frame_signed(const struct remoting_frame *frame,
    enum remoting_signing signing, struct arena *arena, struct bytes *out);

/* ---- encoding -------------------------------------------------------------------------------- */

static inline void remoting_out_init(struct remoting_out *out, int32_t code)
{
    out->code = code;
    out->field_count = 0;
    out->remark = out->body = BYTES_NONE;
}

/* Precondition of both: `key` needs no escape, and the frame has space for one more field. */
void remoting_out_put(struct remoting_out *out, const char *key, struct bytes value);
void remoting_out_put_number(struct remoting_out *out, const char *key, int64_t value);

/* Returns an upper bound for remoting_frame_encode_head(). */
size_t remoting_frame_head_bytes(const struct remoting_out *frame);
/* Writes all that stands before the body. In JSON, bytes that are not UTF-8 become '?'. */
void remoting_frame_encode_head(struct writer *out, const struct remoting_out *frame,
    int32_t opaque, uint32_t flags, bool is_binary);
