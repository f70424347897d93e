/* A server's session behind its guard, fed with anything: raw bytes after a preface, or frames with
 * right heads and drawn bodies. The handler answers, echoes, holds, resets. What is checked: no
 * crash, no leak, one end per stream, and memory that stays within what one connection may hold. */
#include <stdlib.h>

#include "base/assert.h"
#include "net/tests/h2_fixture.h"

#define MEMORY_BYTES_MAX (96 * 1024 * 1024)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

struct fuzz {
    unsigned begun, ended;
};

static const struct h2_header ok_headers[] = {
    { { (const uint8_t *)":status", 7 }, { (const uint8_t *)"200", 3 } },
};
static const struct h2_header ok_trailers[] = {
    { { (const uint8_t *)"grpc-status", 11 }, { (const uint8_t *)"0", 1 } },
};

static void on_headers(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned count, bool is_end, void *context)
{
    struct fuzz *fuzz = (struct fuzz *)context;

    fuzz->begun++;
    for (unsigned i = 0; i < count; i++)
        ASSERT(headers[i].name.size_bytes > 0);
    h2_stream_set_context(stream, fuzz);
    if (fuzz->begun % 5 == 0) {
        h2_reset(h2, stream);
        return;
    }
    h2_respond(h2, stream, ok_headers, 1, fuzz->begun % 7 == 0);
    if (is_end)
        h2_end(h2, stream, ok_trailers, 1);
}

static void on_body(
    struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end, void *context)
{
    ASSERT(h2_stream_context(stream) == context);
    if (data.size_bytes % 3 != 0)
        h2_consume(h2, stream, data.size_bytes);
    if (data.size_bytes > 0 && data.base[0] >= 0xF0)
        h2_narrow(h2, data.base[0] % 2 == 0);
    h2_fixture_send(h2, stream, data);
    if (is_end || data.size_bytes % 11 == 1)
        h2_end(h2, stream, ok_trailers, 1);
}

static void on_stream_end(
    UNUSED struct h2 *h2, struct h2_stream *stream, UNUSED enum status reason, void *context)
{
    struct fuzz *fuzz = (struct fuzz *)context;

    ASSERT(h2_stream_context(stream) == context);
    ASSERT(fuzz->ended < fuzz->begun);
    fuzz->ended++;
}

static void on_stream_drain(struct h2 *h2, struct h2_stream *stream, UNUSED void *context)
{
    h2_fixture_send(h2, stream, BYTES_LITERAL("more"));
}

static const struct h2_handlers handlers = { on_headers, on_body, NULL, on_stream_end,
    on_stream_drain, NULL };

/* {type, flags, stream, size} and so many bytes: a frame with a head that fits. */
static void frames_make(struct h2_script *script, struct bytes data)
{
    while (data.size_bytes >= 4 && script->used_bytes < sizeof(script->bytes) / 2) {
        size_t size = data.base[3];
        if (size > data.size_bytes - 4)
            size = data.size_bytes - 4;
        h2_script_frame(
            script, data.base[0] % 12, data.base[1], data.base[2] % 32, data.base + 4, size);
        if (data.base[0] >= 128) /* a request that is right, in between */
            h2_script_request(script, 2u * data.base[2] + 1, (data.base[1] & 1) != 0);
        data = bytes_make(data.base + 4 + size, data.size_bytes - 4 - size);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static struct h2_script script;
    struct h2_fixture fixture;
    struct fuzz fuzz = { 0, 0 };
    struct h2_options options = { .env = &fixture.env, .handlers = &handlers, .context = &fuzz };

    if (size_bytes < 2 || size_bytes > sizeof(script.bytes) / 4)
        return 0;
    h2_fixture_open(&fixture);
    fixture.mem.limit_bytes = MEMORY_BYTES_MAX;
    struct h2 *h2 = h2_create(&options);
    h2_script_begin(&script);
    if (data[0] % 2 == 0) {
        memcpy(script.bytes + script.used_bytes, data + 2, size_bytes - 2);
        script.used_bytes += size_bytes - 2;
    } else {
        frames_make(&script, bytes_make(data + 2, size_bytes - 2));
    }
    size_t piece = (size_t)data[1] * 8 + 1;
    for (size_t at = 0; at < script.used_bytes; at += piece) {
        size_t left = script.used_bytes - at;
        enum status status =
            h2_feed(h2, bytes_make(script.bytes + at, left < piece ? left : piece));
        MAYBE(status == STATUS_OK);
        while (h2_take(h2).size_bytes > 0)
            continue;
        fixture.now_ns += 1000000;
        if (h2_wake_at_ns(h2) <= fixture.now_ns)
            h2_tick(h2);
        if (h2_is_done(h2))
            break;
    }
    ASSERT(fixture.mem.peak_bytes < MEMORY_BYTES_MAX);
    h2_destroy(h2);
    ASSERT(fuzz.begun == fuzz.ended);
    h2_fixture_close(&fixture);
    return 0;
}
