/* The layouts of the call with which compute nodes reach each other's classic clients. It exists
 * from format 14 on. Little endian.
 *
 *   request   kind u8, instance u64, name blob, and for CALL a frame
 *   frame     code u32, remark blob, field count u8, (key blob, value blob)..., body
 *   producer  client id blob, group blob, address blob, language u8, version u32, idle_ms u64
 *
 *   kind       name            answer
 *   FIND       a client id     one byte, an enum remoting_presence
 *   CALL       a client id     the client's response, as a frame without fields
 *   PRODUCERS  a group or ""   producers */
#pragma once

#include "base/reader.h"
#include "net/remoting/core/remoting_frame.h"
#include "net/proto/ids.h"

#define REMOTING_FORWARD            0x0350
#define REMOTING_FORWARD_NAME_BYTES 1024u

enum remoting_forward_kind {
    REMOTING_FORWARD_FIND = 1,
    REMOTING_FORWARD_CALL,
    REMOTING_FORWARD_PRODUCERS
};

/* How a node knows a client. A higher number is better evidence. */
enum remoting_presence { REMOTING_ABSENT, REMOTING_BY_REQUEST, REMOTING_BY_HEARTBEAT };

struct remoting_forward_head {
    enum remoting_forward_kind kind;
    struct instance_id instance;
    struct bytes name;
};

/* One client in one producer group. */
struct remoting_producer {
    struct bytes client_id, group;
    struct bytes address; /* "host:port" */
    uint8_t language;     /* see remoting_language_name() */
    int32_t version;
    uint64_t idle_ms; /* since its last request */
};

/* The functions named _bytes return upper bounds. Decoded slices point into the input. */
size_t remoting_forward_head_bytes(const struct remoting_forward_head *head);
void remoting_forward_head_encode(struct writer *out, const struct remoting_forward_head *head);
MUST_USE enum status remoting_forward_head_decode(
    struct reader *in, struct remoting_forward_head *out);

size_t remoting_forward_frame_bytes(const struct remoting_out *frame);
void remoting_forward_frame_encode(struct writer *out, const struct remoting_out *frame);
MUST_USE enum status remoting_forward_frame_decode(struct bytes bytes, struct remoting_out *out);

size_t remoting_forward_producer_bytes(const struct remoting_producer *producer);
void remoting_forward_producer_encode(struct writer *out, const struct remoting_producer *producer);
MUST_USE enum status remoting_forward_producer_decode(
    struct reader *in, struct remoting_producer *out);

/* Finds the table of offsets in a consumer's response to call 221. Its keys are objects, so no
 * JSON parser reads it. Returns false if there is no such table, or if its braces do not match. */
MUST_USE bool remoting_forward_offset_table(struct bytes body, struct bytes *out);
