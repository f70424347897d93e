/* Goal: a stream's bytes leave in the order in which they came, whatever the sizes, and memory is
 * given back. Method: drawn reserves, commits and reads of a client's request against a plain
 * counter of bytes; the server's small window makes the queue wait, and leave in drawn parts. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "net/tests/h2_fixture.h"

struct pair {
    struct h2_fixture fixture;
    struct h2 *client, *server;
    struct h2_stream *request, *served;
    uint64_t taken_bytes, consumed_bytes;
};

static void on_headers(UNUSED struct h2 *h2, struct h2_stream *stream,
    UNUSED const struct h2_header *headers, UNUSED unsigned count, UNUSED bool is_end,
    void *context)
{
    ((struct pair *)context)->served = stream;
}

static void on_body(UNUSED struct h2 *h2, UNUSED struct h2_stream *stream, struct bytes data,
    UNUSED bool is_end, void *context)
{
    struct pair *pair = (struct pair *)context;

    for (size_t i = 0; i < data.size_bytes; i++, pair->taken_bytes++) {
        if (data.base[i] != (uint8_t)(pair->taken_bytes * 7))
            cr_assert_fail("byte %llu", (unsigned long long)pair->taken_bytes);
    }
}

static void on_end(UNUSED struct h2 *h2, UNUSED struct h2_stream *stream, UNUSED enum status reason,
    UNUSED void *context)
{
}

static void pair_open(struct pair *pair)
{
    static const struct h2_handlers handlers = {
        .on_headers = on_headers, .on_body = on_body, .on_stream_end = on_end
    };
    const struct h2_header headers[] = { { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") },
        { BYTES_LITERAL(":scheme"), BYTES_LITERAL("http") },
        { BYTES_LITERAL(":path"), BYTES_LITERAL("/x") },
        { BYTES_LITERAL(":authority"), BYTES_LITERAL("a") } };
    struct h2_options options = {
        .env = &pair->fixture.env, .handlers = &handlers, .context = pair, .window_bytes = 20000
    };

    h2_fixture_open(&pair->fixture);
    pair->server = h2_create(&options);
    options.is_client = true;
    pair->client = h2_create(&options);
    pair->request = h2_request(pair->client, headers, ARRAY_COUNT(headers), false);
    h2_fixture_exchange(pair->client, pair->server, 0);
    cr_assert_not_null(pair->served);
}

static void pair_close(struct pair *pair)
{
    h2_destroy(pair->client);
    h2_destroy(pair->server);
    h2_fixture_close(&pair->fixture);
}

Test(h2_queue, drawn_sizes)
{
    struct pair pair = { 0 };
    struct prng prng;
    uint64_t written = 0;

    pair_open(&pair);
    prng_init(&prng, 7);
    for (unsigned round = 0; round < 20000; round++) {
        if (prng_below(&prng, 2) == 0) {
            size_t reserved = (size_t)prng_below(&prng, prng_below(&prng, 10) == 0 ? 20000 : 600);
            size_t used = (size_t)prng_below(&prng, reserved + 1);
            uint8_t *base = (uint8_t *)h2_reserve(pair.client, pair.request, reserved);

            for (size_t i = 0; i < used; i++)
                base[i] = (uint8_t)((written + i) * 7);
            h2_commit(pair.client, pair.request, used);
            written += used;
        } else {
            size_t read =
                (size_t)u64_min(prng_below(&prng, 2000), pair.taken_bytes - pair.consumed_bytes);

            h2_consume(pair.server, pair.served, read);
            pair.consumed_bytes += read;
            h2_fixture_exchange(pair.client, pair.server, 0);
        }
        cr_assert_eq(h2_queued_bytes(pair.request), written - pair.taken_bytes);
    }
    cr_assert_gt(pair.taken_bytes, written / 10 * 9);
    cr_assert_not_null(h2_reserve(pair.client, pair.request, 100000)); /* given up in the middle */
    pair_close(&pair);
}

Test(h2_queue, memory_has_an_end)
{
    struct pair pair = { 0 };

    pair_open(&pair);
    pair.fixture.mem.limit_bytes = pair.fixture.mem.used_bytes + 100000;
    cr_assert_null(h2_reserve(pair.client, pair.request, 200000));
    cr_assert_null(h2_reserve(pair.client, pair.request, SIZE_MAX - 10));
    cr_assert_not_null(h2_reserve(pair.client, pair.request, 1000));
    h2_commit(pair.client, pair.request, 1000);
    cr_assert_eq(h2_queued_bytes(pair.request), 1000);
    pair_close(&pair);
}
