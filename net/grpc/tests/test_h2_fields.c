/* Goal: fields that go round HPACK's coder mean what they would have meant. Method: blocks by hand
 * to a server; and blocks that are nearly alike from a client to a server. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/text.h"
#include "net/grpc/h2_private.h"
#include "net/tests/h2_fixture.h"

#define REQUEST     "\x83\x86\x04\x02/x" /* POST, http, "/x" */
#define BLOCK(text) (text), sizeof(text) - 1
#define WHOLE       (H2_FLAG_END_STREAM | H2_FLAG_END_HEADERS)

static struct h2_fixture fixture;
static struct h2_script script;
static struct h2 *server;
static char heard[4000];
static unsigned heard_count;

static void describe(const struct h2_header *headers, unsigned count, char *out)
{
    out[0] = 0;
    for (unsigned i = 3; i < count; i++)
        cr_assert(text_format(out + strlen(out), sizeof(heard) - strlen(out), "%.*s=%.*s;",
            (int)headers[i].name.size_bytes, (const char *)headers[i].name.base,
            (int)headers[i].value.size_bytes, (const char *)headers[i].value.base));
}

static void on_headers(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned count, UNUSED bool is_end, UNUSED void *context)
{
    const struct h2_header ok = { BYTES_LITERAL(":status"), BYTES_LITERAL("200") };

    if (h2 != server)
        return;
    describe(headers, count, heard);
    heard_count++;
    h2_respond(h2, stream, &ok, 1, true);
}

static void on_end(UNUSED struct h2 *h2, UNUSED struct h2_stream *stream, UNUSED enum status reason,
    UNUSED void *context)
{
}

static const struct h2_handlers handlers = { .on_headers = on_headers, .on_stream_end = on_end };

static void begin(void)
{
    h2_fixture_open(&fixture);
    server = h2_create(&(struct h2_options){ .env = &fixture.env, .handlers = &handlers });
}

static void end(void)
{
    h2_destroy(server);
    h2_fixture_close(&fixture);
}

/* What the handler heard: "-" if nothing, NULL if the connection is lost. */
static const char *ask(uint32_t id, const char *block, size_t size_bytes)
{
    script.used_bytes = 0;
    if (id == 1)
        h2_script_begin(&script);
    h2_script_frame(&script, H2_HEADERS, WHOLE, id, block, size_bytes);
    (void)text_format(heard, sizeof(heard), "-");
    return h2_feed(server, bytes_make(script.bytes, script.used_bytes)) == STATUS_OK ? heard : NULL;
}

Test(h2_fields, the_same_bytes_may_name_another_entry_of_the_table)
{
    begin();
    cr_assert_str_eq(ask(1, BLOCK(REQUEST "\x40\x01x\x01y\x0f\x2f\x01v")), "x=y;x=v;");
    cr_assert_str_eq(ask(3, BLOCK(REQUEST "\x40\x01z\x01y\x0f\x2f\x01v\xbf")), "z=y;z=v;x=y;");
    cr_assert_null(ask(5, BLOCK(REQUEST "\xc0")), "there is no third");
    end();
}

Test(h2_fields, a_bad_literal_is_bad_again)
{
    begin();
    cr_assert_str_eq(ask(1, BLOCK(REQUEST "\x00\x01x\x02y\n")), "-");
    cr_assert_str_eq(ask(3, BLOCK(REQUEST "\x00\x01x\x02y\n")), "-");
    cr_assert_str_eq(ask(5, BLOCK(REQUEST "\x00\x01x\x02yz")), "x=yz;");
    cr_assert_null(ask(7, BLOCK(REQUEST "\x00\x01x\x02y")), "its beginning is not it");
    end();
}

Test(h2_fields, a_size_update_comes_before_all_fields)
{
    begin();
    cr_assert_str_eq(ask(1, BLOCK("\x20" REQUEST)), "");
    cr_assert_null(ask(3, BLOCK("\x83\x20\x86\x04\x02/x")));
    end();
}

Test(h2_fields, blocks_that_are_nearly_alike_arrive_as_they_left)
{
    static const char *const names[] = { "authorization", "x-a", "x-b", "cookie", "etag", "x-c" };
    struct h2_header headers[15] = { { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") },
        { BYTES_LITERAL(":scheme"), BYTES_LITERAL("http") },
        { BYTES_LITERAL(":path"), BYTES_LITERAL("/x") } };
    char values[ARRAY_COUNT(headers)][300], said[sizeof(heard)];
    struct prng prng;

    begin();
    prng_init(&prng, 1);
    struct h2 *client = h2_create(
        &(struct h2_options){ .env = &fixture.env, .is_client = true, .handlers = &handlers });
    for (unsigned round = 0; round < 3000; round++) {
        unsigned count = ARRAY_COUNT(headers) - (unsigned)prng_below(&prng, 2);

        for (unsigned i = 3; i < ARRAY_COUNT(headers); i++) {
            if (round > 0 && prng_below(&prng, 8) != 0)
                continue;
            (void)text_format(values[i], sizeof(values[i]), "%0*u",
                prng_below(&prng, 4) == 0 ? 250 : 2, (unsigned)prng_below(&prng, 5));
            headers[i] = (struct h2_header){ bytes_from_text(names[prng_below(&prng, 6)]),
                bytes_from_text(values[i]) };
        }
        describe(headers, count, said);
        cr_assert_not_null(h2_request(client, headers, count, true));
        cr_assert_eq(h2_feed(server, h2_take(client)), STATUS_OK);
        cr_assert_eq(h2_feed(client, h2_take(server)), STATUS_OK);
        cr_assert_str_eq(heard, said, "round %u", round);
    }
    h2_destroy(client);
    end();
}

/* Else HPACK lets one short read make megabytes of them. */
Test(h2_fields, the_fields_of_a_read_do_not_all_wait_at_once)
{
    char first[1200] = REQUEST "\x40\x01x\x7f\xe9\x06"; /* x, with a value of 1,000 bytes */
    size_t head_bytes = strlen(first);

    begin();
    memset(first + head_bytes, 'v', 1000);
    cr_assert_eq(strlen(ask(1, first, head_bytes + 1000)), 1003);
    script.used_bytes = 0;
    for (uint32_t id = 3; id < 1003; id += 2)
        h2_script_frame(&script, H2_HEADERS, WHOLE, id, BLOCK(REQUEST "\xbe\xbe\xbe"));
    heard_count = 0;
    cr_assert_eq(h2_feed(server, bytes_make(script.bytes, script.used_bytes)), STATUS_OK);
    cr_assert_eq(heard_count, 500);
    cr_assert_eq(strlen(heard), 3 * 1003);
    cr_assert_lt(server->mem->peak_bytes, KIB(256));
    end();
}

/* One byte may stand for thousands, and no answer would slow their sender down. */
Test(h2_fields, a_block_for_a_stream_that_was_reset_is_not_copied)
{
    begin();
    cr_assert_str_eq(ask(1, BLOCK(REQUEST "\x40\x01X\x01y\x40\x01x\x01y")), "-");
    h2_buffer_free(server->mem, &server->header_bytes);
    script.used_bytes = 0;
    h2_script_frame(&script, H2_HEADERS, WHOLE, 1, BLOCK("\xbe\xbe\x40\x01z\x01y"));
    cr_assert_eq(h2_feed(server, bytes_make(script.bytes, script.used_bytes)), STATUS_OK);
    cr_assert_null(server->header_bytes.base);
    cr_assert_str_eq(ask(3, BLOCK(REQUEST "\xbe")), "z=y;", "the table has followed");
    end();
}
