/* Bodies of 4 MiB. Goal: no frame above 4 MiB goes to a client that cannot take it; such a message
 * comes gzip-encoded if that helps, and otherwise holds up no other. Method: over the wire. */
#include "compute/gateway/grpc/grpc_fit.h"

#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"

static struct compute_fixture r;
static struct asked asked;
static uint8_t body[BODY_BYTES_MAX];

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_format(FORMAT_TYPES);
}

static void close_fixture(void)
{
    compute_fixture_close(&r);
}

TestSuite(grpc_fit, .init = open_fixture, .fini = close_fixture);

static void send_large(size_t size_bytes, bool is_random)
{
    V2(Message) *message = make_message(&r, "one", "");
    struct prng prng;

    prng_init(&prng, 1);
    for (size_t i = 0; i < size_bytes; i++)
        body[i] = (uint8_t)(is_random ? prng_next(&prng) : i % 251);
    message->body = (ProtobufCBinaryData){ size_bytes, body };
    ask_start(&r, &asked, "SendMessage", &make_send(&r, message)->base, NULL, 30000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
}

/* The first message of the answer; NULL: it has none. */
static const V2(Message) *
    receive(const char *language, const char *version, const char *group, bool is_push)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", group, 16);

    request->auto_renew = is_push;
    ask_start(&r, &asked, "ReceiveMessage", &request->base,
        &(struct caller){ .language = language, .version = version }, 30000);
    ask_wait(&asked);
    compute_fixture_run_ms(&r, 100);
    if (asked_code(&asked, 0) == 40401)
        return NULL;
    cr_assert_eq(asked_code(&asked, 0), 20000);
    return ((const V2(ReceiveMessageResponse) *)asked_unpack(
                &asked, 1, &apache__rocketmq__v2__receive_message_response__descriptor))
        ->message;
}

Test(grpc_fit, a_body_is_compressed_only_for_a_client_that_needs_it)
{
    uint8_t *back;
    size_t back_bytes;

    send_large(BODY_BYTES_MAX, false);
    const V2(Message) *message = receive("GO", "5.1.4", "gfixed", false);
    cr_expect_eq(message->body.len, BODY_BYTES_MAX);
    message = receive("GO", "5.0.1", "g", false);
    cr_expect_leq(asked.frames[1].size_bytes, GRPC_FIT_FRAME_BYTES_MAX);
    cr_assert_eq(message->system_properties->body_encoding, V2_ENUM(ENCODING__GZIP));
    cr_assert_eq(grpc_gunzip(r.node->env->mem, bytes_make(message->body.data, message->body.len),
                     BODY_BYTES_MAX, &back, &back_bytes),
        STATUS_OK);
    cr_expect(bytes_equal(bytes_make(back, back_bytes), bytes_make(body, sizeof(body))));
    mem_free(r.node->env->mem, back);
}

Test(grpc_fit, a_body_that_just_fits_is_left_alone)
{
    send_large(BODY_BYTES_MAX - 1000, true);
    cr_expect_eq(receive("RUST", NULL, "g", false)->body.len, BODY_BYTES_MAX - 1000);
}

Test(grpc_fit, rust_gets_no_gzip_since_it_would_not_decode_it)
{
    send_large(BODY_BYTES_MAX, false);
    cr_expect_null(receive("RUST", NULL, "g", false));
    cr_expect_eq(fake_reads.dead_count + fake_shard.change_count, 0, "it simply comes again");
}

Test(grpc_fit, a_withheld_message_is_not_renewed_and_the_others_come)
{
    send_large(BODY_BYTES_MAX, true);
    (void)send_one(&r, "one", "small");
    cr_expect_eq(receive("HTTP", NULL, "g", true)->body.len, 5);
    cr_expect_eq(asked.frame_count, 3, "status, message and time");
    cr_expect(fake_shard.change_count == 1 && fake_reads.dead_count == 0);
}

Test(grpc_fit, in_an_ordered_group_it_is_a_dead_letter_at_once)
{
    send_large(BODY_BYTES_MAX, true);
    cr_expect_null(receive("DOTNET", NULL, "gfifo", false));
    cr_expect(fake_reads.dead_count == 1 && fake_reads.last_dead.offset == 0);
    cr_expect_str_eq(fake_reads.last_origin, "one");
}
