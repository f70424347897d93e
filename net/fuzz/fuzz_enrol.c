/* What a stranger may send to a voter, a false voter to a newcomer, and a person as a token or an
 * address. The first byte says which. What is accepted encodes to something that is accepted. */
#include "base/assert.h"
#include "net/address.h"
#include "net/rpc/enrol_client.h"
#include "net/tls_certificate.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static uint8_t again[2 * ENROL_BYTES_MAX];

static void request(struct bytes in, struct writer *out)
{
    struct enrol_request read;
    struct tls_certificate certificate;

    if (enrol_request_decode(in, &read) != STATUS_OK)
        return;
    enrol_request_encode(out, &read);
    ASSERT(enrol_request_decode(writer_slice(out), &read) == STATUS_OK);
    (void)tls_key_verify(read.key, read.name, read.signature);
    (void)tls_certificate_covers(read.public_certificate, read.hosts);
    if (tls_certificate_read(read.certificate, &certificate) == STATUS_OK)
        ASSERT(tls_certificate_due_ms(&certificate) <= certificate.ends_ms);
}

static void answers(struct bytes in, struct writer *out)
{
    uint8_t pin[TLS_DIGEST_BYTES];
    struct enrol_greeting greeting;
    struct enrol_grant grant;

    if (enrol_greeting_decode(in, &greeting) == STATUS_OK)
        (void)!tls_certificate_digest(greeting.ca, pin);
    if (enrol_grant_decode(in, &grant) != STATUS_OK)
        return;
    enrol_grant_encode(out, &grant);
    ASSERT(enrol_grant_decode(writer_slice(out), &grant) == STATUS_OK);
    ASSERT(grant.voters.size_bytes == 0 ||
           memchr(grant.voters.base, '\n', grant.voters.size_bytes) == NULL);
    (void)enrol_grant_why_not(&grant, &(struct enrol_holding){ .ca = grant.ca }, 0);
}

static void items(struct bytes in, struct writer *out)
{
    struct enrol_authority authority;
    struct enrol_member member;
    struct enrol_ticket ticket;

    (void)!enrol_authority_decode(in, &authority);
    if (enrol_ticket_decode(&(struct reader){ in }, &ticket) == STATUS_OK)
        ASSERT(enrol_id(ticket.hash) < INT64_MAX);
    if (enrol_member_decode(in, &member) != STATUS_OK)
        return;
    enrol_member_encode(out, &member);
    ASSERT(out->used_bytes <= ENROL_MEMBER_BYTES_MAX);
}

static void words(struct bytes in)
{
    char text[ADDRESS_TEXT_BYTES];
    struct env_address list[4], same;
    struct enrol_token token;
    uint32_t count;

    static_assert(ENROL_TOKEN_TEXT_BYTES <= sizeof(text), "either fits");
    if (enrol_token_parse(in, &token) == STATUS_OK) {
        enrol_token_format(&token, text);
        ASSERT(memmem(in.base, in.size_bytes, text, strlen(text)) != NULL);
    }
    if (address_parse_list(in, 1, list, ARRAY_COUNT(list), &count) != STATUS_OK)
        return;
    address_format(&list[count - 1], text, sizeof(text));
    ASSERT(address_parse(bytes_from_text(text), 2, &same) == STATUS_OK);
    ASSERT(same.port == list[count - 1].port);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct writer out = writer_make(again, sizeof(again));

    if (size_bytes < 1 || size_bytes > sizeof(again))
        return 0;
    struct bytes in = bytes_make(data + 1, size_bytes - 1);
    if (data[0] % 4 == 0)
        request(in, &out);
    else if (data[0] % 4 == 1)
        answers(in, &out);
    else if (data[0] % 4 == 2)
        items(in, &out);
    else
        words(in);
    return 0;
}
