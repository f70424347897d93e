/* Goal: a request keeps its limits and goes only where it was sent. Method: a thread serves one
 * connection on loopback with fixed bytes, and keeps it open until the client closes it. */
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/text.h"
#include "base/writer.h"
#include "tools/admin/admin_http.h"

#define TIMEOUT_MS 60000u

struct exchange {
    const char *response;
    int listener;
    char url[64], received[1024], body[16], error[ADMIN_HTTP_ERROR_BYTES];
    struct writer out;
    uint64_t http_status;
    bool hangs_up; /* the server ends the connection after its response */
};

static void *serve(void *context)
{
    struct exchange *exchange = (struct exchange *)context;
    int peer = accept(exchange->listener, NULL, NULL);
    size_t used = 0;
    ssize_t got;

    while (
        (got = read(peer, exchange->received + used, sizeof(exchange->received) - 1 - used)) > 0) {
        if (used == 0)
            (void)send(peer, exchange->response, strlen(exchange->response), MSG_NOSIGNAL);
        if (exchange->hangs_up)
            (void)shutdown(peer, SHUT_WR);
        used += (size_t)got;
    }
    if (peer >= 0)
        (void)close(peer);
    return NULL;
}

static bool on_body(struct bytes part, void *context)
{
    struct writer *out = (struct writer *)context;

    writer_copy(out, part.base, part.size_bytes);
    return !out->failed;
}

static void listen_on_loopback(struct exchange *exchange, const char *scheme)
{
    struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
    socklen_t address_bytes = sizeof(address);

    exchange->listener = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(bind(exchange->listener, (struct sockaddr *)&address, address_bytes), 0);
    cr_assert_eq(listen(exchange->listener, 1), 0);
    cr_assert_eq(getsockname(exchange->listener, (struct sockaddr *)&address, &address_bytes), 0);
    cr_assert(text_format(exchange->url, sizeof(exchange->url), "%s://127.0.0.1:%u/page", scheme,
        ntohs(address.sin_port)));
}

static enum status call(
    struct exchange *exchange, const char *scheme, struct admin_http_request request)
{
    pthread_t server;

    listen_on_loopback(exchange, scheme);
    exchange->out = writer_make((uint8_t *)exchange->body, sizeof(exchange->body) - 1);
    request.url = exchange->url;
    request.context = &exchange->out;
    cr_assert_eq(pthread_create(&server, NULL, serve, exchange), 0);
    enum status status = admin_http_call(&request, &exchange->http_status, exchange->error);
    (void)shutdown(exchange->listener, SHUT_RDWR); /* ends accept() if no client came */
    cr_assert_eq(pthread_join(server, NULL), 0);
    (void)close(exchange->listener);
    return status;
}

static const struct admin_http_request get = {
    .method = "GET", .timeout_ms = TIMEOUT_MS, .on_body = on_body
};

Test(admin_http, responses)
{
    static const struct {
        const char *response;
        enum status status;
        uint64_t http_status;
        const char *body;
    } rows[] = {
        { "HTTP/1.1 503 No\r\nContent-Length: 4\r\n\r\nbusy", STATUS_OK, 503, "busy" },
        { "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n",
            STATUS_OK, 200, "ab" },
        { "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 None\r\n\r\n", STATUS_OK, 204, "" },
        { "HTTP/1.1 302 Found\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n", STATUS_OK, 302,
            "" },
        { "HTTP/1.1 200 OK\r\nContent-Length: 16\r\n\r\n0123456789abcdef", STATUS_TOO_LARGE, 0,
            "" },
        { "SSH-2.0-OpenSSH_9\r\n\r\n", STATUS_UNAVAILABLE, 0, "" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        struct exchange exchange = { .response = rows[i].response };

        cr_expect_eq(call(&exchange, "http", get), rows[i].status, "%zu: %s", i, exchange.error);
        cr_expect_eq(exchange.http_status, rows[i].http_status, "%zu", i);
        cr_expect_str_eq(exchange.body, rows[i].body, "%zu", i);
        cr_expect_null(strstr(exchange.received, "/other"), "a redirect was followed");
    }
}

Test(admin_http, sends_token_and_body_and_need_not_wait_for_a_body)
{
    struct exchange exchange = { .response = "HTTP/1.1 200 OK\r\n\r\n" };
    const struct admin_http_request patch = { .method = "PATCH",
        .bearer_token = "secret",
        .content_type = "application/json",
        .body = "{}",
        .timeout_ms = TIMEOUT_MS };

    cr_assert_eq(call(&exchange, "http", patch), STATUS_OK, "%s", exchange.error);
    cr_expect_not_null(strstr(exchange.received, "PATCH /page HTTP/1.1\r\n"));
    cr_expect_not_null(strstr(exchange.received, "Authorization: Bearer secret\r\n"));
    cr_expect_not_null(strstr(exchange.received, "Content-Type: application/json\r\n"));
    cr_expect_not_null(strstr(exchange.received, "\r\n\r\n{}"));
}

Test(admin_http, times_out_in_the_body)
{
    struct exchange exchange = { .response = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf" };
    struct admin_http_request request = get;

    request.timeout_ms = 100;
    cr_expect_eq(call(&exchange, "http", request), STATUS_UNAVAILABLE);
}

Test(admin_http, a_truncated_body_is_a_failure)
{
    struct exchange exchange = { .response = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf",
        .hangs_up = true };

    cr_expect_eq(call(&exchange, "http", get), STATUS_UNAVAILABLE);
    cr_expect_eq(exchange.http_status, 0);
}

Test(admin_http, limits_headers)
{
    /* Many short lines reach a newer libcurl's limit first. Long ones reach ours. */
    static const size_t lengths[] = { 6, 200 };
    static char response[KIB(80)];

    for (size_t i = 0; i < ARRAY_COUNT(lengths); i++) {
        struct exchange exchange = { .response = response };
        size_t length = lengths[i];

        cr_assert(text_format(response, sizeof(response), "HTTP/1.1 200 OK\r\n"));
        for (size_t at = strlen(response); at + length < sizeof(response); at += length)
            cr_assert(text_format(response + at, length + 1, "a: %0*d\r\n", (int)length - 5, 0));
        cr_expect_eq(call(&exchange, "http", get), STATUS_TOO_LARGE, "%s", exchange.error);
    }
}

Test(admin_http, ignores_proxies)
{
    struct exchange proxy = { 0 }, exchange = { .response = "HTTP/1.1 204 None\r\n\r\n" };

    listen_on_loopback(&proxy, "http"); /* it never responds */
    cr_assert_eq(setenv("http_proxy", proxy.url, 1) | setenv("ALL_PROXY", proxy.url, 1), 0);
    cr_assert_eq(unsetenv("no_proxy") | unsetenv("NO_PROXY"), 0);
    cr_expect_eq(call(&exchange, "http", get), STATUS_OK, "%s", exchange.error);
    cr_expect_not_null(strstr(exchange.received, "GET /page "));
    (void)close(proxy.listener);
}

Test(admin_http, refuses_other_protocols)
{
    static const char *const schemes[] = { "gopher", "https" /* without a CA */ };

    for (size_t i = 0; i < ARRAY_COUNT(schemes); i++) {
        struct exchange exchange = { .response = "HTTP/1.1 204 None\r\n\r\n" };

        cr_expect_eq(call(&exchange, schemes[i], get), STATUS_UNAVAILABLE);
        cr_expect_str_empty(exchange.received);
    }
}
