/* Goal: one session as a pure machine, its bytes moved by hand: any cut, ALPN that does not fit,
 * bytes behind a close, an idle session that holds nothing; certificates load or say why not.
 * Method: two sessions in one fixture; the handshake is altered on its way. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "net/tests/net_fixture.h"
#include "net/tls.h"
#include "net/tls_private.h"

struct duo {
    struct fixture fixture;
    struct net_pki pki;
    struct tls_context *server_context, *client_context;
    struct tls *server, *client;
    bool server_done, client_done;
};

static void duo_open(
    struct duo *duo, const struct net_identity *server, const struct net_identity *client)
{
    net_fixture_open_sim(&duo->fixture, 1);
    net_pki_open(&duo->pki, duo->fixture.env);
    duo->server_context = net_context(&duo->pki, duo->fixture.env, server);
    duo->client_context = net_context(&duo->pki, duo->fixture.env, client);
    duo->server = tls_create(duo->fixture.env->mem, duo->server_context, false, NULL);
    duo->client = tls_create(duo->fixture.env->mem, duo->client_context, true, "localhost");
}

static void duo_close(struct duo *duo)
{
    tls_destroy(duo->server);
    tls_destroy(duo->client);
    tls_context_destroy(duo->server_context);
    tls_context_destroy(duo->client_context);
    net_pki_close(&duo->pki);
    fixture_close_sim(&duo->fixture);
}

/* Moves what `from` wants to send, in pieces of `cut` bytes. */
static enum status duo_move(
    struct tls *from, struct tls *to, bool *to_done, size_t cut, size_t *moved)
{
    uint8_t piece[4096];
    size_t size;

    while ((size = tls_take_cipher(from, piece, cut)) > 0) {
        *moved += size;
        tls_feed_cipher(to, bytes_make(piece, size));
        enum status status = *to_done ? STATUS_OK : tls_handshake(to, to_done);
        if (status != STATUS_OK)
            return status;
    }
    return STATUS_OK;
}

static void duo_shake(struct duo *duo, size_t cut)
{
    size_t moved = 1;

    cr_assert_eq(tls_handshake(duo->client, &duo->client_done), STATUS_OK);
    while (moved > 0) {
        moved = 0;
        cr_assert_eq(duo_move(duo->client, duo->server, &duo->server_done, cut, &moved), STATUS_OK);
        cr_assert_eq(duo_move(duo->server, duo->client, &duo->client_done, cut, &moved), STATUS_OK);
    }
    cr_assert(duo->client_done);
    cr_assert(duo->server_done);
}

Test(tls, any_cut_and_idle_memory)
{
    static const size_t cuts[] = { 1, 5, 700, 4096 };
    struct net_identity node = { .role = TLS_ROLE_META };

    for (unsigned i = 0; i < ARRAY_COUNT(cuts); i++) {
        struct duo duo = { .server_done = false };
        uint8_t data[40000], back[40000];
        size_t got = 0, total = 0, moved = 0;

        duo_open(&duo, &node, &node);
        uint64_t fresh_bytes = duo.fixture.env->mem->used_bytes;
        duo_shake(&duo, cuts[i]);
        net_fill(data, sizeof(data), i);
        cr_assert_eq(tls_write_plain(duo.client, bytes_make(data, sizeof(data))), STATUS_OK);
        cr_assert_gt(tls_cipher_pending(duo.client), sizeof(data));
        cr_assert_eq(
            duo_move(duo.client, duo.server, &duo.server_done, cuts[i], &moved), STATUS_OK);
        do {
            cr_assert_eq(
                tls_read_plain(duo.server, back + total, sizeof(back) - total, &got), STATUS_OK);
            total += got;
        } while (got > 0 && total < sizeof(back));
        cr_assert_eq(total, sizeof(data));
        cr_assert_arr_eq(back, data, sizeof(data));
        cr_assert_eq(
            duo.fixture.env->mem->used_bytes, fresh_bytes, "an idle session holds buffers");
        cr_assert_eq(tls_peer(duo.server)->role, TLS_ROLE_META);

        tls_close_notify(duo.client);
        cr_assert_eq(
            duo_move(duo.client, duo.server, &duo.server_done, cuts[i], &moved), STATUS_OK);
        cr_assert_eq(tls_read_plain(duo.server, back, 1, &got), STATUS_END);
        duo_close(&duo);
    }
}

/* A flipped bit in a record is noticed, and the sentence is kept. */
Test(tls, altered_record)
{
    struct net_identity node = { .role = TLS_ROLE_META };
    struct duo duo = { .server_done = false };
    uint8_t record[512];
    size_t got;

    duo_open(&duo, &node, &node);
    duo_shake(&duo, 4096);
    cr_assert_eq(tls_write_plain(duo.client, BYTES_LITERAL("transfer 100")), STATUS_OK);
    size_t size = tls_take_cipher(duo.client, record, sizeof(record));
    record[size - 3] ^= 4;
    tls_feed_cipher(duo.server, bytes_make(record, size));
    cr_assert_eq(tls_read_plain(duo.server, record, sizeof(record), &got), STATUS_INVALID);
    cr_assert_str_neq(tls_error(duo.server), "");
    cr_assert_gt(tls_cipher_pending(duo.server), 0, "no alert");
    duo_close(&duo);
}

static size_t find(const uint8_t *base, size_t size_bytes, struct bytes needle)
{
    for (size_t at = 0; at + needle.size_bytes <= size_bytes; at++) {
        if (memcmp(base + at, needle.base, needle.size_bytes) == 0)
            return at;
    }
    cr_assert_fail("the hello has no such bytes");
    return 0;
}

/* The client's offer is changed to a protocol that we do not speak: no_application_protocol (120).
 */
Test(tls, alpn_without_h2)
{
    struct net_identity port = { .is_public_port = true, .wants_h2 = true };
    struct net_identity client = { .is_public_client = true, .wants_h2 = true };
    struct duo duo = { .server_done = false };
    uint8_t bytes[4096];

    duo_open(&duo, &port, &client);
    cr_assert_eq(tls_handshake(duo.client, &duo.client_done), STATUS_OK);
    size_t size = tls_take_cipher(duo.client, bytes, sizeof(bytes));
    bytes[find(bytes, size, BYTES_LITERAL("\x00\x03\x02h2")) + 4] = '9';
    tls_feed_cipher(duo.server, bytes_make(bytes, size));
    cr_assert_eq(tls_handshake(duo.server, &duo.server_done), STATUS_INVALID);
    size = tls_take_cipher(duo.server, bytes, sizeof(bytes));
    cr_assert_eq(size, 7);
    cr_assert_arr_eq(bytes, "\x15\x03\x03\x00\x02\x02\x78", 7);
    duo_close(&duo);
}

/* What a server first says to a client that offers TLS 1.2 and no more. */
static size_t answer_to_1_2(const struct net_identity *server, uint8_t *bytes, size_t bytes_max)
{
    struct net_identity client = { .is_public_client = true };
    struct duo duo = { .server_done = false };

    duo_open(&duo, server, &client);
    cr_assert_eq(tls_handshake(duo.client, &duo.client_done), STATUS_OK);
    size_t size = tls_take_cipher(duo.client, bytes, bytes_max);
    /* The extension supported_versions: 1.3 and 1.2 become 1.2 twice. */
    bytes[find(bytes, size, BYTES_LITERAL("\x00\x2b\x00\x05\x04\x03\x04\x03\x03")) + 6] = 3;
    tls_feed_cipher(duo.server, bytes_make(bytes, size));
    enum status status = tls_handshake(duo.server, &duo.server_done);
    size = tls_take_cipher(duo.server, bytes, bytes_max);
    cr_assert_eq(status == STATUS_OK, bytes[0] == 0x16, "an error, or the handshake goes on");
    duo_close(&duo);
    return size;
}

/* The public port goes on with the handshake; a node says protocol_version (70). */
Test(tls, version_1_2_is_for_the_public_port_alone)
{
    struct net_identity port = { .is_public_port = true }, node = { .role = TLS_ROLE_META };
    uint8_t bytes[4096];

    cr_assert_gt(answer_to_1_2(&port, bytes, sizeof(bytes)), 7);
    cr_assert_arr_eq(bytes, "\x16\x03\x03", 3);
    cr_assert_eq(answer_to_1_2(&node, bytes, sizeof(bytes)), 7);
    cr_assert_arr_eq(bytes, "\x15\x03\x03\x00\x02\x02\x46", 7);
}

/* ---- time ------------------------------------------------------------------------------------ */

#define HOUR_MS 3600000

/* Until one end refuses and the other has read why. False: they came to an agreement. */
static bool duo_is_refused(struct duo *duo)
{
    enum status server = STATUS_OK, client = tls_handshake(duo->client, &duo->client_done);
    uint8_t plain[16];
    size_t moved = 1, got;

    while (moved > 0) {
        moved = 0;
        enum status status = duo_move(duo->client, duo->server, &duo->server_done, 4096, &moved);
        server = server != STATUS_OK ? server : status;
        status = duo_move(duo->server, duo->client, &duo->client_done, 4096, &moved);
        client = client != STATUS_OK ? client : status;
    }
    /* TLS 1.3: the client is done before the server has looked at its certificate. */
    if (server != STATUS_OK && client == STATUS_OK)
        client = tls_read_plain(duo->client, plain, sizeof(plain), &got);
    cr_assert_eq(server == STATUS_OK, client == STATUS_OK);
    return server != STATUS_OK;
}

/* Each end says that it is a date, whose and which. */
Test(tls, expired_is_said_on_both_sides)
{
    struct net_identity lasting = { .cluster = 1 }, brief = { .cluster = 1, .days = 1 };

    for (unsigned i = 0; i < 2; i++) {
        struct duo duo = { .server_done = false };

        duo_open(&duo, i == 0 ? &brief : &lasting, i == 0 ? &lasting : &brief);
        env_sim_clock_skew(net_fixture_node(0), 25 * HOUR_MS);
        tls_destroy(duo.client); /* these began before it */
        tls_destroy(duo.server);
        duo.server = tls_create(duo.fixture.env->mem, duo.server_context, false, NULL);
        duo.client = tls_create(duo.fixture.env->mem, duo.client_context, true, NULL);
        cr_assert(duo_is_refused(&duo));
        const char *refuser = tls_error(i == 0 ? duo.client : duo.server);
        const char *refused = tls_error(i == 0 ? duo.server : duo.client);
        cr_assert_not_null(strstr(refuser, "the peer's certificate expired on 20"), "%s", refuser);
        cr_assert_not_null(
            strstr(refused, "refuses our certificate: it expired on 20"), "%s", refused);
        cr_assert_str_eq(
            tls_context_refusal(i == 0 ? duo.server_context : duo.client_context), refused);
        duo_close(&duo);
    }
}

/* Cluster time helps a clock that is behind, and a leap of it harms nobody. */
Test(tls, cluster_time_is_believed_for_48_hours)
{
    static const struct {
        int64_t own_hours, cluster_hours; /* from the moment when the certificates were made */
        bool is_refused;
    } cases[] = { { 0, 23, false }, { 0, 25, true }, { 0, 48, true }, { 0, 49, false },
        { 0, 400 * 24, false }, { 25, 0, true }, { -47, 0, false }, { -49, 0, true },
        { -49, -2, false }, { -49, -50, true }, { -47, -400 * 24, false } };
    struct net_identity brief = { .cluster = 1, .days = 1 };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct duo duo = { .server_done = false };

        duo_open(&duo, &brief, &brief);
        uint64_t made_ms = env_wall_ms(duo.fixture.env);
        env_sim_clock_skew(net_fixture_node(0), cases[i].own_hours * HOUR_MS);
        tls_context_set_time(duo.client_context, made_ms + 500ull * 24 * HOUR_MS); /* it was */
        tls_context_set_time(
            duo.client_context, (uint64_t)((int64_t)made_ms + cases[i].cluster_hours * HOUR_MS));
        tls_destroy(duo.client);
        duo.client = tls_create(duo.fixture.env->mem, duo.client_context, true, NULL);
        cr_assert_eq(duo_is_refused(&duo), cases[i].is_refused, "case %u", i);
        duo_close(&duo);
    }
}

/* Renewed at two thirds, by its own dates; what was made while a clock was wrong at once. */
Test(tls, certificate_says_when_it_is_old)
{
    static struct fixture fixture;
    struct tls_issue issue = { .role = TLS_ROLE_META, .common_name = "m1", .days = 30 };
    struct tls_certificate certificate;
    struct tls_ca *ca;
    char *ca_pem, *new_ca_pem, *other_ca_pem, *pem, *key, *other_pem, *other_key;

    net_fixture_open_sim(&fixture, 1);
    uint64_t made_ms = env_wall_ms(fixture.env);
    cr_assert_eq(tls_ca_create(fixture.env, "CA", &ca), STATUS_OK);
    cr_assert_eq(tls_ca_issue(ca, &issue, &pem, &key), STATUS_OK);
    cr_assert_eq(tls_ca_issue(ca, &issue, &other_pem, &other_key), STATUS_OK);
    cr_assert_eq(tls_ca_export(ca, &ca_pem, NULL), STATUS_OK);
    cr_assert_eq(tls_certificate_read(bytes_from_text(pem), &certificate), STATUS_OK);
    cr_assert_eq(certificate.peer.role, TLS_ROLE_META);
    cr_assert_leq(made_ms - certificate.begins_ms - 48 * HOUR_MS, 1000);
    cr_assert_leq(made_ms + 30ull * 24 * HOUR_MS - certificate.ends_ms, 1000);
    static const struct {
        int64_t days;
        bool is_fresh;
    } cases[] = { { 0, true }, { 19, true }, { 20, false }, { 31, false }, { -1, true },
        { -3, false } };
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++)
        cr_assert_eq(tls_certificate_is_fresh(
                         &certificate, (uint64_t)((int64_t)made_ms + cases[i].days * 24 * HOUR_MS)),
            cases[i].is_fresh, "case %u", i);
    cr_assert_eq(tls_certificate_read(BYTES_NONE, &certificate), STATUS_INVALID);
    cr_assert_eq(tls_certificate_read(bytes_from_text(key), &certificate), STATUS_INVALID);

    /* A renewed CA has signed what the old one did. */
    cr_assert_eq(tls_ca_renew(ca), STATUS_OK);
    cr_assert_eq(tls_ca_export(ca, &new_ca_pem, NULL), STATUS_OK);
    cr_assert_str_neq(new_ca_pem, ca_pem);
    struct tls_ca *other;
    cr_assert_eq(tls_ca_create(fixture.env, "CA", &other), STATUS_OK);
    cr_assert_eq(tls_ca_export(other, &other_ca_pem, NULL), STATUS_OK);
    const struct {
        const char *pem, *key, *ca;
        bool fits;
    } pairs[] = { { pem, key, ca_pem, true }, { pem, key, new_ca_pem, true },
        { pem, other_key, ca_pem, false }, { pem, key, other_ca_pem, false },
        { "", key, ca_pem, false }, { pem, "", ca_pem, false }, { pem, key, "", false } };
    for (unsigned i = 0; i < ARRAY_COUNT(pairs); i++)
        cr_assert_eq(tls_certificate_fits(bytes_from_text(pairs[i].pem),
                         bytes_from_text(pairs[i].key), bytes_from_text(pairs[i].ca)),
            pairs[i].fits, "pair %u", i);
    tls_ca_destroy(other);
    tls_ca_destroy(ca);
    fixture_close_sim(&fixture);
}

/* ---- contexts -------------------------------------------------------------------------------- */

Test(tls, contexts_say_why_not)
{
    static struct fixture fixture;
    struct tls_issue issue = { .role = TLS_ROLE_META, .common_name = "m1", .days = 30 };
    struct tls_issue unnamed = { .role = TLS_ROLE_META, .common_name = "", .days = 30 };
    static const char *const bad_ip[] = { "not an address" };
    struct tls_issue misplaced = { .role = TLS_ROLE_META,
        .common_name = "m1",
        .days = 30,
        .ip_addresses = bad_ip,
        .ip_address_count = 1 };
    struct tls_ca *ca, *loaded;
    char *ca_pem, *ca_key, *pem, *key, *other_pem, *other_key, *no_pem = NULL, *no_key = NULL;

    net_fixture_open_sim(&fixture, 1);
    cr_assert_eq(tls_ca_create(fixture.env, "CA", &ca), STATUS_OK);
    cr_assert_eq(tls_ca_export(ca, &ca_pem, &ca_key), STATUS_OK);
    cr_assert_eq(tls_ca_issue(ca, &issue, &pem, &key), STATUS_OK);
    cr_assert_eq(tls_ca_issue(ca, &unnamed, &no_pem, &no_key), STATUS_INVALID);
    cr_assert_eq(tls_ca_issue(ca, &misplaced, &no_pem, &no_key), STATUS_INVALID);
    cr_assert_null(no_pem);
    /* A CA from its own files signs as well; a node's certificate is none. */
    cr_assert_eq(tls_ca_load(fixture.env, bytes_from_text(pem), bytes_from_text(key), &loaded),
        STATUS_INVALID);
    cr_assert_eq(tls_ca_load(fixture.env, bytes_from_text(ca_pem), bytes_from_text(key), &loaded),
        STATUS_INVALID);
    cr_assert_eq(
        tls_ca_load(fixture.env, BYTES_LITERAL("x"), BYTES_LITERAL("y"), &loaded), STATUS_INVALID);
    cr_assert_eq(
        tls_ca_load(fixture.env, bytes_from_text(ca_pem), bytes_from_text(ca_key), &loaded),
        STATUS_OK);
    cr_assert_eq(tls_ca_issue(loaded, &issue, &other_pem, &other_key), STATUS_OK);

    struct {
        const char *pem, *key, *ca, *says;
        bool is_public_port;
    } cases[] = {
        { pem, key, ca_pem, NULL, false },
        { pem, key, "", NULL, true },
        { pem, key, "", "CA of the cluster", false },
        { "", key, ca_pem, "none was given", false },
        { pem, other_key, ca_pem, "does not belong", false },
        { pem, "", ca_pem, "no PEM private key", false },
        { key, key, ca_pem, "no PEM certificate", false },
        { pem, key, key, "CA file holds no PEM", false },
        { "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", key, ca_pem,
            "no PEM certificate", false },
    };
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct tls_context_options options = {
            .certificate_pem = bytes_from_text(cases[i].pem),
            .key_pem = bytes_from_text(cases[i].key),
            .ca_pem = bytes_from_text(cases[i].ca),
            .is_public_port = cases[i].is_public_port,
            .verify_internal = !cases[i].is_public_port,
        };
        struct tls_context *context = NULL;
        char error[256] = "";

        enum status status = tls_context_create(fixture.env, &options, &context, error);
        if (cases[i].says == NULL) {
            cr_assert_eq(status, STATUS_OK, "case %u: %s", i, error);
            tls_context_destroy(context);
            continue;
        }
        cr_assert_eq(status, STATUS_INVALID, "case %u", i);
        cr_assert_not_null(strstr(error, cases[i].says), "case %u: %s", i, error);
        cr_assert_eq(error[strlen(error) - 1], '.', "%s", error);
    }
    tls_ca_destroy(loaded);
    tls_ca_destroy(ca);
    fixture_close_sim(&fixture);
}

/* A new key shows as one more record on the wire, and the peer goes on reading. */
Test(tls, keys_change_before_they_wear_out)
{
    static struct duo duo;
    struct net_identity node = { .role = TLS_ROLE_META };
    size_t least = SIZE_MAX, sizes[20], got;
    unsigned update_count = 0;
    char plain[8];

    duo_open(&duo, &node, &node);
    duo_shake(&duo, 4096);
    duo.client_context->key_records_max = 4;
    for (unsigned i = 0; i < ARRAY_COUNT(sizes); i++) {
        sizes[i] = 0;
        cr_assert_eq(tls_write_plain(duo.client, BYTES_LITERAL("word")), STATUS_OK);
        cr_assert_eq(
            duo_move(duo.client, duo.server, &duo.server_done, 4096, &sizes[i]), STATUS_OK);
        cr_assert_eq(tls_read_plain(duo.server, plain, sizeof(plain), &got), STATUS_OK);
        cr_assert(bytes_equal_text(bytes_make(plain, got), "word"));
        least = u64_min(least, sizes[i]);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(sizes); i++)
        update_count += sizes[i] > least;
    cr_assert_eq(update_count, 4);
    duo_close(&duo);
}

Test(tls, refusals_are_said_less_and_less_for_a_minute)
{
    static struct duo duo;
    struct net_identity node = { .role = TLS_ROLE_META };
    unsigned said_count = 0;

    duo_open(&duo, &node, &node);
    for (unsigned i = 0; i < 1000; i++)
        said_count += tls_count_refusal(duo.server, 1000) > 0;
    cr_assert_eq(said_count, 8 + 6);
    cr_assert_eq(tls_count_refusal(duo.server, 61000000000u), 1);
    duo_close(&duo);
}
