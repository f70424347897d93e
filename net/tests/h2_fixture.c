/* A clock by hand, two sessions joined, frames by hand: see h2_fixture.h. */
#include "net/tests/h2_fixture.h"

#include "base/assert.h"

static uint64_t fixture_now_ns(struct env *env)
{
    return CONTAINER_OF(env, struct h2_fixture, env)->now_ns;
}

static const struct env_ops fixture_ops = { .now_ns = fixture_now_ns };

void h2_fixture_open(struct h2_fixture *fixture)
{
    *fixture = (struct h2_fixture){ .now_ns = 1000000000 };
    mem_init(&fixture->mem, 0);
    fixture->env.ops = &fixture_ops;
    fixture->env.mem = &fixture->mem;
}

void h2_fixture_close(struct h2_fixture *fixture)
{
    mem_deinit(&fixture->mem);
}

static bool fixture_move(struct h2 *from, struct h2 *to, size_t piece_bytes)
{
    struct bytes data = h2_take(from);
    bool is_some = data.size_bytes > 0;

    while (data.size_bytes > 0) {
        size_t size = data.size_bytes;
        if (piece_bytes > 0 && size > piece_bytes)
            size = piece_bytes;
        enum status status = h2_feed(to, bytes_make(data.base, size));
        MAYBE(status != STATUS_OK);
        data = bytes_make(data.base + size, data.size_bytes - size);
    }
    return is_some;
}

void h2_fixture_exchange(struct h2 *client, struct h2 *server, size_t piece_bytes)
{
    bool is_some = true;

    while (is_some) {
        is_some = fixture_move(client, server, piece_bytes);
        is_some = fixture_move(server, client, piece_bytes) || is_some;
    }
}

void h2_fixture_send(struct h2 *h2, struct h2_stream *stream, struct bytes data)
{
    void *buffer = h2_reserve(h2, stream, data.size_bytes);

    if (buffer == NULL)
        return;
    if (data.size_bytes > 0)
        memcpy(buffer, data.base, data.size_bytes);
    h2_commit(h2, stream, data.size_bytes);
}

void h2_script_frame(struct h2_script *script, uint8_t type, uint8_t flags, uint32_t stream,
    const void *payload, size_t size_bytes)
{
    const uint8_t head[9] = { (uint8_t)(size_bytes >> 16), (uint8_t)(size_bytes >> 8),
        (uint8_t)size_bytes, type, flags, (uint8_t)(stream >> 24), (uint8_t)(stream >> 16),
        (uint8_t)(stream >> 8), (uint8_t)stream };

    ASSERT(script->used_bytes + 9 + size_bytes <= sizeof(script->bytes));
    memcpy(script->bytes + script->used_bytes, head, 9);
    if (size_bytes > 0)
        memcpy(script->bytes + script->used_bytes + 9, payload, size_bytes);
    script->used_bytes += 9 + size_bytes;
}

void h2_script_begin(struct h2_script *script)
{
    memcpy(script->bytes, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24);
    script->used_bytes = 24;
    h2_script_frame(script, 4, 0, 0, NULL, 0);
}

void h2_script_request(struct h2_script *script, uint32_t stream, bool is_end)
{
    /* :method POST, :scheme http, :path "/x", :authority "a", content-type, te */
    static const char block[] = "\x83\x86\x04\x02/x\x01\x01"
                                "a"
                                "\x0f\x10\x10"
                                "application/grpc"
                                "\x00\x02te\x08trailers";

    h2_script_frame(script, 1, is_end ? 5 : 4, stream, block, sizeof(block) - 1);
}
