/* An env that has a clock by hand and memory, and nothing else: what a session without sockets
 * needs. Also two sessions joined back to back. For tests, benchmarks and fuzz targets of
 * net/grpc/h2.h.
 */
#pragma once

#include "net/grpc/h2.h"

struct h2_fixture {
    struct env env;
    struct mem mem;
    uint64_t now_ns;
};

void h2_fixture_open(struct h2_fixture *fixture);
void h2_fixture_close(struct h2_fixture *fixture); /* asserts that no memory is left */
/* Moves bytes both ways until neither has any; `piece_bytes` at a time (0: all). */
void h2_fixture_exchange(struct h2 *client, struct h2 *server, size_t piece_bytes);
/* Body bytes, copied and queued; dropped if the stream is over. */
void h2_fixture_send(struct h2 *h2, struct h2_stream *stream, struct bytes data);

/* Frames by hand. */
struct h2_script {
    uint8_t bytes[1024 * 1024];
    size_t used_bytes;
};

void h2_script_begin(struct h2_script *script); /* preface and empty SETTINGS */
void h2_script_frame(struct h2_script *script, uint8_t type, uint8_t flags, uint32_t stream,
    const void *payload, size_t size_bytes);
/* POST "/x" with content-type application/grpc and te: literals, no table. */
void h2_script_request(struct h2_script *script, uint32_t stream, bool is_end);
