/* The numbers of HTTP/2's frames (RFC 9113, sections 4, 6 and 7), and the head of one. */
#pragma once

#include "base/base.h"

#define H2_PREFACE          "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
#define H2_PREFACE_BYTES    24
#define H2_FRAME_HEAD_BYTES 9
#define H2_FRAME_BYTES      16384u /* of a payload, until SETTINGS say more; ours never do */
#define H2_FRAME_BYTES_MAX  16777215u
#define H2_WINDOW_BYTES     65535u      /* until SETTINGS or WINDOW_UPDATE say more */
#define H2_NUMBER_MAX       0x7fffffffu /* of a window, and of a stream's id */

#define H2_FLAG_END_STREAM  0x01
#define H2_FLAG_ACK         0x01
#define H2_FLAG_END_HEADERS 0x04
#define H2_FLAG_PADDED      0x08
#define H2_FLAG_PRIORITY    0x20

enum h2_frame_type {
    H2_DATA = 0,
    H2_HEADERS = 1,
    H2_PRIORITY = 2,
    H2_RST_STREAM = 3,
    H2_SETTINGS = 4,
    H2_PUSH_PROMISE = 5,
    H2_PING = 6,
    H2_GOAWAY = 7,
    H2_WINDOW_UPDATE = 8,
    H2_CONTINUATION = 9,
};

enum h2_setting {
    H2_HEADER_TABLE_SIZE = 1,
    H2_ENABLE_PUSH = 2,
    H2_MAX_CONCURRENT_STREAMS = 3,
    H2_INITIAL_WINDOW_SIZE = 4,
    H2_MAX_FRAME_SIZE = 5,
    H2_MAX_HEADER_LIST_SIZE = 6,
};

enum h2_error {
    H2_NO_ERROR = 0,
    H2_PROTOCOL_ERROR = 1,
    H2_FLOW_CONTROL_ERROR = 3,
    H2_STREAM_CLOSED = 5,
    H2_FRAME_SIZE_ERROR = 6,
    H2_REFUSED_STREAM = 7,
    H2_CANCEL = 8,
    H2_COMPRESSION_ERROR = 9,
    H2_ENHANCE_YOUR_CALM = 11,
};

struct h2_frame {
    uint32_t size_bytes; /* of its payload */
    uint32_t id;
    uint8_t type;
    uint8_t flags;
};

static inline uint32_t h2_get_u32(const uint8_t *at)
{
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

static inline void h2_put_u32(uint8_t *at, uint32_t value)
{
    at[0] = (uint8_t)(value >> 24);
    at[1] = (uint8_t)(value >> 16);
    at[2] = (uint8_t)(value >> 8);
    at[3] = (uint8_t)value;
}

static inline struct h2_frame h2_frame_read(const uint8_t *head)
{
    return (struct h2_frame){ .size_bytes = h2_get_u32(head) >> 8,
        .id = h2_get_u32(head + 5) & H2_NUMBER_MAX,
        .type = head[3],
        .flags = head[4] };
}

static inline void h2_frame_write(uint8_t *head, struct h2_frame frame)
{
    h2_put_u32(head, frame.size_bytes << 8 | frame.type);
    head[4] = frame.flags;
    h2_put_u32(head + 5, frame.id);
}
