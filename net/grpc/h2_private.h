/* What the files of one HTTP/2 session share. h2.c: its streams and their events; h2_read.c: frames
 * that come; h2_write.c: frames that go; h2_fields.c: header blocks, by nghttp2's HPACK;
 * h2_window.c: what the peer may send. */
#pragma once

#include "net/grpc/h2.h"
#include "net/grpc/h2_frame.h"
#include "net/grpc/h2_guard.h"

#define H2_CONNECTION_WINDOWS 4 /* windows of a stream that the connection's holds */
#define H2_NO_LENGTH          UINT64_MAX

enum h2_event_kind { EVENT_HEADERS, EVENT_BODY, EVENT_TRAILERS, EVENT_END, EVENT_DRAIN };

struct h2_event {
    enum h2_event_kind kind;
    bool is_end;
    struct h2_stream *stream;
    struct bytes data;     /* BODY: in the bytes being fed */
    uint32_t header_index; /* HEADERS, TRAILERS: of h2->headers */
    uint32_t header_count;
    enum status reason; /* END */
};

/* A piece of a stream's output. */
struct h2_chunk {
    struct h2_chunk *next;
    size_t capacity;
    size_t used_bytes;
    size_t taken_bytes;
    uint8_t base[];
};

struct h2_stream {
    struct h2_stream *prev, *next; /* in h2->ready, while prev is not NULL */
    void *context;                 /* borrowed */
    uint32_t id;
    bool is_introduced;
    bool is_answered; /* headers of ours are on their way */
    bool is_headed;   /* the peer's first headers came */
    bool is_ignored;  /* its header list was too large: what else comes is dropped */
    bool is_remote_ended;
    bool is_local_ended;  /* nothing more will be queued */
    bool is_last_written; /* END_STREAM or RST_STREAM is in the output */
    bool is_end_sent;     /* END_STREAM was taken */
    bool is_reset;        /* by us */
    bool is_peer_reset;
    bool is_widened;         /* it got what a narrow window lacks */
    bool is_closed;          /* its END is recorded */
    bool is_above;           /* H2_STREAM_QUEUE_BYTES */
    uint32_t peer_error;     /* of its RST_STREAM */
    uint32_t received_bytes; /* that no WINDOW_UPDATE has given back */
    uint32_t consumed_bytes; /* of those */
    int64_t window_bytes;    /* that we may send; SETTINGS can make it negative */
    uint64_t opened_ns;
    uint64_t length_bytes;        /* of content-length that have not come, or H2_NO_LENGTH */
    struct h2_chunk *head, *tail; /* the body that is queued */
    struct h2_chunk *reserved;    /* between h2_reserve() and h2_commit() */
    size_t queued_bytes;
    struct h2_header *trailers; /* owned, with its texts, one block */
    unsigned trailer_count;
};

/* Ids only grow, so a sorted array is appended to, and no choice of ids makes a search slow. */
struct h2_slot {
    uint32_t id;
    struct h2_stream *stream;
};

struct h2_buffer {
    uint8_t *base;
    uint32_t used_bytes, capacity;
};

struct h2_reader {
    uint8_t preface_bytes; /* that have come */
    uint8_t head_bytes;    /* the same; all of them: `frame` is being read */
    uint8_t head[H2_FRAME_HEAD_BYTES];
    bool is_settled;      /* the peer's first SETTINGS came */
    bool is_acknowledged; /* it has ours */
    bool is_pad_due;      /* DATA: the next byte is the length of its padding */
    struct h2_frame frame;
    uint32_t left_bytes, pad_bytes; /* of DATA */
    uint32_t received_bytes;        /* that no WINDOW_UPDATE has given back to the connection */
    struct h2_buffer payload;       /* of any other frame, if it comes in pieces */
    struct h2_frame block_frame;    /* the HEADERS that wait for CONTINUATION; id 0: none */
    struct h2_buffer block;
};

struct h2 {
    struct h2_options options;
    struct mem *mem; /* borrowed */
    struct h2_fields *fields;
    struct h2_guard guard;
    struct h2_reader reader;
    struct h2_slot *slots; /* streams that are not closed; it points into `slot_memory` */
    struct h2_slot *slot_memory;
    uint32_t slot_count, slot_capacity;
    uint32_t body_index;     /* of the slot that had the last DATA; only a hint */
    struct h2_stream *ready; /* with something to write; those without body bytes first */
    uint32_t stream_count;
    uint32_t last_id;     /* the newest stream, whoever opened it */
    uint32_t accepted_id; /* the newest that a handler may have seen */
    uint32_t reset_id;    /* the newest that we reset: up to it, frames may be on their way */
    uint32_t peer_stream_limit, peer_window_bytes, peer_frame_bytes;
    uint32_t ack_count;   /* in the output */
    int64_t window_bytes; /* that we may send */
    size_t backlog_bytes;
    uint64_t goaway_at_ns; /* the second one; 0: none is due */
    uint64_t sent_ping, answered_ping;
    const char *reason;
    bool is_dead;    /* takes nothing more; what is queued may still go out */
    bool is_drained; /* the last h2_take() had nothing */
    bool is_broken;  /* nothing goes out either */
    bool is_going;   /* h2_goaway() */
    bool is_last;    /* a GOAWAY of the server allows no more streams */
    bool is_narrow;  /* h2_narrow() */
    bool is_delivering;
    bool is_proxy;          /* h2_peer_is_proxy() */
    uint32_t excused_count; /* charges above the limit of a proxy's connection */

    struct h2_event *events;
    uint32_t event_count, event_capacity;
    struct h2_header *headers; /* their texts stand in header_bytes, one behind the other */
    uint32_t header_count, header_capacity;
    struct h2_buffer header_bytes;
    struct h2_buffer out;
};

/* ---- h2.c ------------------------------------------------------------------------------------ */

/* Doubles an array until `count` fit. */
void *h2_grow(struct mem *mem, void *base, uint32_t *capacity, size_t count, size_t item_bytes);

/* `size_bytes` more at its end, to be filled. */
static inline uint8_t *h2_buffer_add(struct mem *mem, struct h2_buffer *buffer, size_t size_bytes)
{
    size_t at = buffer->used_bytes;

    if (at + size_bytes > buffer->capacity || buffer->base == NULL)
        buffer->base = (uint8_t *)h2_grow(
            mem, buffer->base, &buffer->capacity, u64_max(at + size_bytes, 512), 1);
    buffer->used_bytes = (uint32_t)(at + size_bytes);
    return buffer->base + at;
}

static inline void h2_buffer_free(struct mem *mem, struct h2_buffer *buffer)
{
    mem_free(mem, buffer->base);
    *buffer = (struct h2_buffer){ 0 };
}

struct h2_stream *h2_stream_open(struct h2 *h2, uint32_t id);
struct h2_stream *h2_stream_find(const struct h2 *h2, uint32_t id); /* NULL: idle or closed */
struct h2_stream *h2_stream_find_for_body(struct h2 *h2, uint32_t id);
/* Nothing more comes or goes on it; its END is recorded. `error`: of the RST_STREAM that did it. */
void h2_stream_close(struct h2 *h2, struct h2_stream *stream, uint32_t error);
/* To be delivered when the bytes that are being read or written are done. */
struct h2_event *h2_event_add(struct h2 *h2, enum h2_event_kind kind, struct h2_stream *stream);
/* A connection error: GOAWAY with `text`, and the session takes nothing more. */
void h2_fail(struct h2 *h2, enum h2_error error, const char *text);
/* One more of what the guard counts; the session may be dead afterwards. */
void h2_charge(struct h2 *h2, enum h2_guard_kind kind);

/* ---- h2_read.c ------------------------------------------------------------------------------- */

/* The result is what it has read: all, unless the session died or so many fields wait that they
 * should be delivered first. */
size_t h2_read(struct h2 *h2, struct bytes data);

/* ---- h2_write.c ------------------------------------------------------------------------------ */

/* A frame in the output; the result is its payload, to be filled. */
uint8_t *h2_write_frame(struct h2 *h2, struct h2_frame frame);
void h2_write_greeting(struct h2 *h2);
void h2_write_goaway(struct h2 *h2, uint32_t last_id, enum h2_error error, const char *text);
void h2_write_reset(struct h2 *h2, uint32_t id, enum h2_error error);
void h2_write_window(struct h2 *h2, uint32_t id, uint32_t size_bytes);
/* Whatever streams have queued and the windows allow, up to one h2_take()'s worth. */
void h2_write_streams(struct h2 *h2);
/* It has something to write, or its window has grown. */
void h2_stream_wake(struct h2 *h2, struct h2_stream *stream);
void h2_stream_forget_output(struct h2 *h2, struct h2_stream *stream);

/* ---- h2_fields.c ----------------------------------------------------------------------------- */

enum h2_block_kind { BLOCK_REQUEST, BLOCK_RESPONSE, BLOCK_TRAILERS, BLOCK_UNHEARD };

/* A header block that was read. Its fields are h2->headers from `index` on. */
struct h2_block {
    uint32_t index, position; /* in h2->header_bytes */
    bool is_malformed;
    bool is_too_large;
    bool is_interim;       /* a response with a status of 1xx */
    uint64_t length_bytes; /* content-length, or H2_NO_LENGTH */
};

struct h2_fields *h2_fields_create(struct mem *mem); /* NULL: no memory */
void h2_fields_destroy(struct h2_fields *fields);
/* False: it is no HPACK, and the connection's table is lost. */
MUST_USE bool h2_fields_read(
    struct h2 *h2, struct bytes data, enum h2_block_kind kind, struct h2_block *out);
/* Drops the fields of the block that was read last. */
void h2_fields_drop(struct h2 *h2, const struct h2_block *block);
/* Behind the output's end; the result is its size. Blocks must leave in the order of these calls.
 */
size_t h2_fields_write(struct h2 *h2, const struct h2_header *headers, unsigned count);
void h2_fields_limit(struct h2 *h2, uint32_t table_bytes); /* the peer's HEADER_TABLE_SIZE */
