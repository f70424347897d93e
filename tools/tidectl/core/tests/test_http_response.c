/* Responses of HTTP/1.1, by a table of whole, chunked, malformed and truncated ones. */
#include <criterion/criterion.h>

#include "tools/tidectl/core/http_response.h"

#define CHUNKED "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"

static bool has_body(const char *response, size_t size_bytes, const char *expected)
{
    uint8_t copy[256];
    struct bytes body;

    memcpy(copy, response, size_bytes);
    if (http_response_body(copy, size_bytes, &body) != STATUS_OK)
        return expected == NULL;
    return expected != NULL && bytes_equal_text(body, expected);
}

Test(http_response, the_status)
{
    uint64_t status = 0;

    cr_assert_eq(http_response_status(BYTES_LITERAL("HTTP/1.1 429"), &status), STATUS_OK);
    cr_assert_eq(status, 429);
    cr_assert_neq(http_response_status(BYTES_LITERAL("HTTP/1.1 42"), &status), STATUS_OK);
    cr_assert_neq(http_response_status(BYTES_LITERAL("HTTP/1.1 2x0 OK"), &status), STATUS_OK);
    cr_assert_neq(http_response_status(BYTES_LITERAL("SSH-2.0-OpenSSH_9"), &status), STATUS_OK);
}

Test(http_response, the_body)
{
    static const char *const cases[][2] = {
        { "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", "{}" },
        { "HTTP/1.1 200 OK\r\n\r\n", "" },
        { "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n", NULL },
        { CHUNKED "2\r\nab\r\nA;x=y\r\n0123\r\n6789\r\n0\r\n\r\n", "ab0123\r\n6789" },
        { "HTTP/1.1 200 OK\r\ntransfer-encoding:Chunked\r\n\r\n1\r\na\r\n0\r\n\r\n", "a" },
        { CHUNKED "1\r\nab\r\n0\r\n\r\n", NULL },
        { CHUNKED "g\r\n", NULL },
        { CHUNKED "\r\n", NULL },
        { CHUNKED "ffffffff\r\nab\r\n", NULL },
        { CHUNKED "10000000000000001\r\na\r\n0\r\n\r\n", NULL },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_assert(has_body(cases[i][0], strlen(cases[i][0]), cases[i][1]), "case %zu", i);
}

Test(http_response, truncated_chunks_are_refused)
{
    static const char response[] = CHUNKED "2\r\nab\r\n3\r\ncde\r\n0\r\n";

    for (size_t size_bytes = 0; size_bytes < strlen(response); size_bytes++)
        cr_assert(has_body(response, size_bytes, NULL), "%zu bytes", size_bytes);
}
