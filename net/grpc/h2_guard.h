/* Core: reads the frame headers of a peer's HTTP/2 bytes before h2_read.c sees them, and says
 * stop when the peer is a flood. It decodes nothing else: what is wrong in itself is the reader's
 * to find.
 *
 *  - A header block (HEADERS and its CONTINUATIONs) has at most 8 CONTINUATIONs and 16 KiB, and is
 *    complete within 5 s; so is the connection's first SETTINGS.
 *  - Resets, PING, SETTINGS, PRIORITY (and frames of unknown type), WINDOW_UPDATE and empty DATA
 *    have a bucket each. What we send earns the peer some of them back: clients probe the round
 *    trip and open windows in answer to our frames. The reader charges resets: it knows their
 *    streams. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define H2_GUARD_CONTINUATIONS_MAX 8
#define H2_GUARD_BLOCK_BYTES_MAX   16384
#define H2_GUARD_BLOCK_NS_MAX      5000000000u
#define H2_GUARD_RESETS_MAX        1024
#define H2_GUARD_YOUNG_NS          1000000000u /* to reset an older stream is free: a deadline */
#define H2_GUARD_NEVER             UINT64_MAX

enum h2_guard_kind {
    H2_GUARD_RESET,      /* of a young stream by the peer, and each that the peer made us send */
    H2_GUARD_LATE_RESET, /* of a stream that is not open */
    H2_GUARD_PING,
    H2_GUARD_SETTINGS,
    H2_GUARD_PRIORITY,
    H2_GUARD_WINDOW,
    H2_GUARD_EMPTY,
    H2_GUARD_REFUSED, /* requests that the server would not have: no credentials, wrong ones */
    H2_GUARD_KINDS,
};

struct h2_guard {
    const char *reason; /* out, static: why it said stop */

    /* private */
    bool is_client;
    bool is_settled;  /* the first SETTINGS is complete */
    bool is_in_block; /* a header block is open */
    bool is_block_last;
    uint8_t preface_left_bytes;
    uint8_t header_used_bytes;
    uint8_t continuation_count;
    uint8_t header[9];
    uint32_t payload_left_bytes;
    uint32_t block_bytes;
    uint64_t since_ns;   /* of the open block, or of the connection until it is settled */
    uint64_t sent_count; /* frames of ours */
    struct {
        uint64_t level_milli;
        uint64_t at_ns;
        uint64_t sent_count; /* the guard's, then */
    } buckets[H2_GUARD_KINDS];
};

/* `is_client`: we are the client, the bytes are a server's. */
void h2_guard_init(struct h2_guard *guard, bool is_client, uint64_t now_ns);
/* OVERLOAD with `reason`: the connection has to end. */
MUST_USE enum status h2_guard_step(struct h2_guard *guard, struct bytes data, uint64_t now_ns);
/* One more of `kind` that the bytes do not show: a reset that we send for an error of the peer. */
MUST_USE enum status h2_guard_charge(
    struct h2_guard *guard, enum h2_guard_kind kind, uint64_t now_ns);
/* We sent a HEADERS or DATA frame. */
static inline void h2_guard_earn(struct h2_guard *guard)
{
    guard->sent_count++;
}

/* We answered a request to its end: whoever does work may cancel much at once (calls in flight
 * share a deadline, a consumer leaves with its polls), up to H2_GUARD_RESETS_MAX. */
void h2_guard_earn_reset(struct h2_guard *guard);
/* When h2_guard_expire() is due, or NEVER. */
uint64_t h2_guard_wake_at_ns(const struct h2_guard *guard);
/* OVERLOAD: the open block, or the first SETTINGS, took too long. */
MUST_USE enum status h2_guard_expire(struct h2_guard *guard, uint64_t now_ns);
