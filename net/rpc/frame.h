/* Internal frames, both directions of one mTLS connection. Little endian.
 *
 *    0 magic          u32 "TMQF"
 *    4 version        u8 = 1
 *    5 kind           u8
 *    6 method         u16
 *    8 call_id        u64, 0 for one-way
 *   16 cluster_uuid   16 bytes
 *   32 deadline_ms    u32, left to the caller; 0: none
 *   36 status         u32, of answers
 *   40 payload_bytes  u32
 *   44 payload_crc    u32, CRC-32C
 *   48 reserved       u32 = 0
 *   52 header_crc     u32 over the 52 bytes before
 *   56 payload
 *
 * A wrong crc, magic, version, kind, reserved or length closes the connection; another cluster's
 * uuid is refused with a log line. Bytes of a peer: checked, never asserted. */
#pragma once

#include "net/conn.h"

#define FRAME_HEADER_BYTES      56
#define FRAME_PAYLOAD_BYTES_MAX (32u << 20)
#define FRAME_WRITE_LIMIT_BYTES (16u << 20) /* of a conn: x 4 holds a frame of the largest size */

enum frame_kind {
    FRAME_REQUEST = 1,
    FRAME_ANSWER = 2, /* last frame of a call */
    FRAME_ITEM = 3,   /* one item of a streamed answer */
    FRAME_ONE_WAY = 4,
    FRAME_CANCEL = 5, /* caller gave up on call_id */
};

struct frame_header {
    uint8_t kind;
    uint16_t method;
    uint64_t call_id;
    uint8_t cluster_uuid[16];
    uint32_t deadline_ms;
    uint32_t status;
    uint32_t payload_bytes;
    uint32_t payload_crc;
};

void frame_header_encode(const struct frame_header *header, uint8_t out[FRAME_HEADER_BYTES]);
/* One frame to the peer; the header's cluster, length and crc are filled in. */
void frame_write(struct conn *conn, const uint8_t cluster_uuid[16], struct frame_header header,
    struct bytes payload);
/* The same for a payload in two parts, which the caller then need not join. */
void frame_write_parts(struct conn *conn, const uint8_t cluster_uuid[16],
    struct frame_header header, struct bytes first, struct bytes second);
/* INVALID, VERSION, TOO_LARGE. `in` has FRAME_HEADER_BYTES. */
MUST_USE enum status frame_header_decode(struct bytes in, struct frame_header *out);

/* Frames out of a stream that comes in pieces of any size. Memory grows with the bytes that came,
 * never with the length that was announced. */
struct frame_reader {
    /* private */
    struct mem *mem; /* borrowed */
    uint8_t head[FRAME_HEADER_BYTES];
    uint32_t head_bytes;
    struct frame_header header;
    uint8_t *payload; /* NULL while nothing is kept */
    uint32_t payload_capacity;
    uint32_t payload_used;
    uint32_t crc;
};

struct frame {
    struct frame_header header;
    struct bytes payload;
    uint8_t *owned; /* holds the payload, the caller's to free; NULL: it lies in `in` */
};

void frame_reader_init(struct frame_reader *reader, struct mem *mem);
void frame_reader_deinit(struct frame_reader *reader);
/* Takes bytes from the front of *in, one frame at most. INVALID, VERSION, TOO_LARGE, NO_MEMORY: the
 * connection has to be closed. */
MUST_USE enum status frame_reader_next(
    struct frame_reader *reader, struct bytes *in, struct frame *out, bool *is_ready);
