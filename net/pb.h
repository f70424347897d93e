/* protobuf-c with a request's arena. `*.pb-c.h` of net/pb/apache (package apache.rocketmq.v2) is
 * generated into the build tree; only compute/gateway/grpc_*.c, tools and tests include it. */
#pragma once

#include "base/arena.h"
#include "base/status.h"

#define PB_DEPTH_MAX 32

struct ProtobufCMessageDescriptor;
struct ProtobufCMessage;

/* Unpacks into the arena: nothing to free. Depth, length of unknown fields (64 KiB), and UTF-8 of
 * strings are checked first. INVALID, OVERLOAD (arena full). */
MUST_USE enum status pb_unpack(const struct ProtobufCMessageDescriptor *descriptor,
    struct arena *arena, struct bytes message, struct ProtobufCMessage **out);
size_t pb_packed_bytes(const struct ProtobufCMessage *message);
/* `out` has pb_packed_bytes(), which is also the result. */
size_t pb_pack(const struct ProtobufCMessage *message, void *out);
