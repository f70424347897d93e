/* One HTTP/2 session without sockets: bytes in, bytes out, and events to handlers. Server and
 * client side. Limits stand in front of it: header list 16 KiB, CONTINUATION flood, reset budget
 * (received and caused), queued control frames, PING and SETTINGS buckets. */
#pragma once

#include "base/env.h"

#define H2_NARROW_BYTES          4096u
#define H2_STREAM_QUEUE_BYTES    (1024 * 1024)
#define H2_HEADER_LIST_BYTES_MAX 16384
#define H2_NEVER                 UINT64_MAX

struct h2;
struct h2_stream; /* opaque; valid from on_headers/h2_request until on_stream_end returned */

struct h2_header {
    struct bytes name; /* lower case */
    struct bytes value;
};

struct h2_handlers {
    /* Request headers (server) or response headers (client), whole; their names and values stand
     * one behind the other. `is_end`: no body follows. */
    void (*on_headers)(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
        unsigned header_count, bool is_end, void *context);
    /* Body bytes; the stream's flow control credit is given back by h2_consume(), so a reader that
     * waits holds the peer back on this stream (and on no other). */
    void (*on_body)(
        struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end, void *context);
    /* Client: trailers. Server: request trailers are ignored (not called). */
    void (*on_trailers)(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
        unsigned header_count, void *context);
    /* The stream is over for any reason: OK (both sides ended), CANCELLED (peer reset),
     * DISCONNECTED (session closed), INVALID (protocol). Last touch of the stream. */
    void (*on_stream_end)(
        struct h2 *h2, struct h2_stream *stream, enum status reason, void *context);
    /* A stream's queued body fell below half of H2_STREAM_QUEUE_BYTES after being above it. */
    void (*on_stream_drain)(struct h2 *h2, struct h2_stream *stream, void *context);
    /* The peer gave up a stream that had ended with OK here: its answer crossed that word. It may
     * come for streams that ended long ago. Never calls h2. May be NULL. */
    void (*on_late_reset)(struct h2 *h2, int32_t id, void *context);
};

struct h2_options {
    struct env *env;
    bool is_client;
    const struct h2_handlers *handlers;
    void *context;
    uint32_t stream_limit; /* 0: 1,024 */
    uint32_t window_bytes; /* per stream; 0: 1 MiB (server), 4 MiB (client) */
    size_t context_bytes;  /* of a stream's context, which is prefetched before its body is read */
};

struct h2 *h2_create(const struct h2_options *options);
/* All streams end with DISCONNECTED, and no further one begins. Not from a handler. */
void h2_end_streams(struct h2 *h2);
void h2_destroy(struct h2 *h2); /* ends the streams first */
/* Feed plain bytes. INVALID: the session is dead; send what h2_take() has, then close. */
MUST_USE enum status h2_feed(struct h2 *h2, struct bytes data);
/* Bytes to send: a slice borrowed until the next call; empty when there is nothing now. */
struct bytes h2_take(struct h2 *h2);
/* Whether the session asks to be closed once flushed (after GOAWAY). */
bool h2_is_done(const struct h2 *h2);
/* Asks the peer to open no more streams; a little later (h2_tick) the last one that counts is
 * named. Streams that are open go on. */
void h2_goaway(struct h2 *h2);
/* The same, but streams that the peer opens within `notice_ns` are still accepted. */
void h2_goaway_within(struct h2 *h2, uint64_t notice_ns);
/* When h2_tick() is due, or H2_NEVER: the second GOAWAY, a header block without end. */
uint64_t h2_wake_at_ns(const struct h2 *h2);
void h2_tick(struct h2 *h2);
/* A PING behind what was taken so far; the number of the newest one that the peer answered. */
void h2_ping(struct h2 *h2, uint64_t number);
uint64_t h2_answered_ping(const struct h2 *h2);
/* What is open, and what waits to be sent, over all streams. */
uint32_t h2_stream_count(const struct h2 *h2);
size_t h2_backlog_bytes(const struct h2 *h2);
/* Why the session is dead (a flood), or NULL. Static text. */
const char *h2_reason(const struct h2 *h2);
/* Server: the peer is an HTTP/2 proxy, so the connection may carry many clients, and an answered
 * PING proves nothing about them. HAProxy and nginx are recognised by their SETTINGS. */
bool h2_peer_is_proxy(const struct h2 *h2);
void h2_note_proxy(struct h2 *h2); /* for other evidence */

/* Server: answer headers (":status" included). is_end: headers only. */
void h2_respond(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned header_count, bool is_end);
/* Body bytes are queued: a buffer to write in, then how much of it was used, in the same turn.
 * NULL: the stream is over, or no memory within the limit. */
MUST_USE void *h2_reserve(struct h2 *h2, struct h2_stream *stream, size_t size_bytes);
void h2_commit(struct h2 *h2, struct h2_stream *stream, size_t used_bytes);
/* Ends our side: with trailers (server), or without (NULL, 0: client half-close). */
void h2_end(struct h2 *h2, struct h2_stream *stream, const struct h2_header *trailers,
    unsigned trailer_count);
void h2_reset(struct h2 *h2, struct h2_stream *stream); /* RST_STREAM CANCEL */
/* The request is the peer's fault: who makes too many of them is sent away. */
void h2_blame(struct h2 *h2);
size_t h2_queued_bytes(const struct h2_stream *stream);
void h2_consume(struct h2 *h2, struct h2_stream *stream, size_t size_bytes);
/* While it is narrow, a stream whose bytes are not consumed may bring H2_NARROW_BYTES, as soon as
 * the peer knows. The others go on after a round trip. */
void h2_narrow(struct h2 *h2, bool is_narrow);
/* Client: opens a stream. NULL: limit reached or session dead. */
struct h2_stream *h2_request(
    struct h2 *h2, const struct h2_header *headers, unsigned header_count, bool is_end);
void h2_stream_set_context(struct h2_stream *stream, void *context);
void *h2_stream_context(const struct h2_stream *stream);
int32_t h2_stream_id(const struct h2_stream *stream);
void h2_stream_prefetch(const struct h2_stream *stream);
bool h2_stream_is_reset(const struct h2_stream *stream); /* by the peer */
