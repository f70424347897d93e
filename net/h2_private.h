/* What the files of the HTTP/2 session share: h2.c (the interface), h2_callbacks.c (what the
 * library calls), h2_stream.c (streams, and events between the two).
 *
 * nghttp2's callbacks only record: streams are marked, events kept in order in one array, header
 * bytes in one buffer. h2_feed() and h2_take() deliver them after the library's call returned, so a
 * handler may do anything but destroy the session. Body bytes point into the bytes being fed.
 *
 * Invariants: a stream is `introduced` once on_headers (or h2_request) gave it away, and exactly
 * then on_stream_end follows, as the last event of it. A stream that the library has closed takes
 * no more bytes; what the handler still does with it is ignored. */
#pragma once

#include "net/h2.h"
#include "net/h2_guard.h"
#include "net/h2_queue.h"

#define H2_HEADERS_SUBMIT_MAX 64
#define H2_FEW_TRAILERS       2
#define H2_FEW_TEXT_BYTES     64
#define H2_TAKE_BYTES         (64 * 1024) /* at a time: one write carries many frames */

struct nghttp2_session;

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

struct h2_header_place { /* in h2->header_bytes: value behind name */
    uint32_t position;
    uint32_t name_bytes;
    uint32_t value_bytes;
};

struct h2_stream {
    struct h2 *h2; /* borrowed */
    struct h2_stream *prev, *next;
    void *context; /* borrowed */
    int32_t id;
    bool is_introduced;
    bool is_answered;  /* headers of ours are on their way */
    bool is_headed;    /* client: the response's first headers came */
    bool is_too_large; /* header list */
    bool is_remote_ended;
    bool is_local_ended; /* nothing more will be queued */
    bool is_end_sent;
    bool is_deferred;      /* the library waits for h2_send() */
    bool is_reset;         /* by us */
    bool is_closed;        /* in the library */
    bool is_above;         /* H2_STREAM_QUEUE_BYTES */
    uint32_t peer_error;   /* of its RST_STREAM, plus one */
    uint32_t header_index; /* of the block being received */
    uint32_t header_list_bytes;
    struct h2_queue queue;
    struct h2_header *trailers; /* owned, with its texts, one block; or the few below */
    unsigned trailer_count;
    struct h2_header few_trailers[H2_FEW_TRAILERS];
    uint8_t few_texts[H2_FEW_TEXT_BYTES];
};

struct h2 {
    struct h2_options options;
    struct mem *mem; /* borrowed */
    struct nghttp2_session *session;
    struct h2_guard guard;
    struct h2_shelf shelf;
    struct h2_stream *streams, *spare;
    struct h2_stream *open; /* whose header block is being received, or NULL */
    uint32_t stream_count, spare_count;
    size_t backlog_bytes;
    uint64_t now_ns;       /* of the call that is running */
    uint64_t goaway_at_ns; /* the second one; 0: none is due */
    size_t consumed_bytes; /* of the connection's window, not yet said */
    uint64_t sent_ping, answered_ping;
    const char *reason;
    bool is_dead;    /* takes nothing more; what is queued may still go out */
    bool is_drained; /* the last h2_take() had nothing */
    bool is_broken;  /* the library failed: nothing goes out either */
    bool is_going;   /* h2_goaway() */
    bool is_delivering;

    struct h2_event *events;
    uint32_t event_count, event_capacity;
    struct h2_header_place *headers;
    uint32_t header_count, header_capacity;
    uint8_t *header_bytes;
    uint32_t header_used_bytes, header_space_bytes;
    struct h2_header *scratch;
    uint32_t scratch_capacity;
    uint8_t *out;
    size_t out_used_bytes, out_space_bytes;
};

/* Doubles an array until `count` fit. */
static inline void *h2_grown(
    struct mem *mem, void *base, uint32_t *capacity, size_t count, size_t item_bytes)
{
    uint32_t wanted = *capacity == 0 ? 16 : *capacity;

    if (count <= *capacity)
        return base;
    while (wanted < count)
        wanted *= 2;
    *capacity = wanted;
    return mem_realloc(mem, base, wanted * item_bytes);
}

struct h2_stream *h2_stream_new(struct h2 *h2, int32_t id);
void h2_stream_free(struct h2 *h2, struct h2_stream *stream);
void h2_stream_forget_output(struct h2 *h2, struct h2_stream *stream);
/* Records an event, to be delivered when the library's call is over. */
struct h2_event *h2_stream_report(struct h2 *h2, enum h2_event_kind kind, struct h2_stream *stream);
void h2_stream_report_body(struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end);
void h2_stream_deliver(struct h2 *h2);
/* 0, or a code of the library. */
MUST_USE int h2_callbacks_session_new(struct h2 *h2);
/* GOAWAY with the reason as its text; the session takes nothing more. */
void h2_callbacks_die(struct h2 *h2, const char *reason);
/* To h2->out; a NULL `base` leaves the bytes to be filled. */
void h2_callbacks_append(struct h2 *h2, const void *base, size_t size_bytes);
/* `out` is an array of H2_HEADERS_SUBMIT_MAX nghttp2_nv (a type without a name that could stand
 * here). The texts stay borrowed. */
void h2_callbacks_headers(const struct h2_header *headers, unsigned count, void *out);
/* Where a stream's body comes from: a nghttp2_data_provider. */
void h2_callbacks_provider(struct h2_stream *stream, void *out);
