/* Goal: the three pages answer as a scraper and a supervisor expect, anything else gets a refusal
 * that says what there is, garbage breaks nothing. Method: raw requests over the production
 * backend.  */
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"
#include "base/text.h"
#include "net/body_codec.h"
#include "net/program/http_admin.h"
#include "net/program/http_gzip.h"
#include "net/tests/net_fixture.h"

struct admin_fixture {
    struct fixture fixture;
    struct http_admin *admin;
    struct env_address address;
    const char *reason;
    unsigned scrapes;
    uint64_t gauge;
    void (*on_request)(struct http_admin_request *request, void *context);
};

static const char *admin_not_ready(void *context)
{
    return ((struct admin_fixture *)context)->reason;
}

static void admin_on_scrape(void *context)
{
    struct admin_fixture *admin = (struct admin_fixture *)context;

    admin->gauge = 40 + ++admin->scrapes;
}

/* Port 0 means off here, so ports are tried. */
static void admin_open(struct admin_fixture *admin)
{
    struct http_admin_options options = { .env = admin->fixture.env,
        .not_ready = admin_not_ready,
        .on_scrape = admin_on_scrape,
        .on_request = admin->on_request,
        .context = admin,
        .takes_changes = admin->on_request != NULL };
    struct metric metric = { .name = "tidemq_test_gauge",
        .help = "A gauge.",
        .kind = METRIC_GAUGE,
        .value = &admin->gauge };
    enum status status = STATUS_IN_USE;
    uint32_t holder_pid;

    memcpy(options.address.host, "127.0.0.1", 10);
    for (unsigned i = 0; i < 200 && status == STATUS_IN_USE; i++) {
        options.address.port = (uint16_t)(20000 + ((unsigned)getpid() * 7 + i * 13) % 10000);
        status = http_admin_open(&options, &admin->admin, &holder_pid);
    }
    cr_assert_eq(status, STATUS_OK);
    admin->address = options.address;
    metrics_register(admin->fixture.env->metrics, &metric);

    struct http_admin *second = NULL;
    cr_assert_eq(http_admin_open(&options, &second, &holder_pid), STATUS_IN_USE);
    cr_assert_eq(holder_pid, (uint32_t)getpid());
    memcpy(options.address.host, "nowhere", 8);
    cr_assert_eq(http_admin_open(&options, &second, &holder_pid), STATUS_INVALID);
    options.address.port = 0;
    cr_assert_eq(http_admin_open(&options, &second, &holder_pid), STATUS_OK);
    http_admin_close(second);
}

struct exchange {
    const char *request;
    const char *answers[3]; /* what the answer must hold */
    const char *forbidden;
};

static void exchange_run(struct admin_fixture *admin, const struct exchange *exchange)
{
    struct conn_options options = { .env = admin->fixture.env, .handlers = &net_end_handlers };
    struct net_end end;

    net_end_init(&end, &admin->fixture, admin->fixture.env);
    options.stream = net_connect(&admin->fixture, &admin->address);
    options.context = &end;
    end.conn = conn_create(&options);
    net_end_write(&end, exchange->request, strlen(exchange->request));
    fixture_run(&admin->fixture, &end.is_closed);
    cr_assert_gt(end.capacity, end.got_bytes);
    end.got[end.got_bytes] = '\0';
    for (unsigned i = 0; i < 3 && exchange->answers[i] != NULL; i++)
        cr_assert_not_null(strstr((char *)end.got, exchange->answers[i]), "%s -> %s",
            exchange->request, (char *)end.got);
    if (exchange->forbidden != NULL)
        cr_assert_null(strstr((char *)end.got, exchange->forbidden));
    net_end_deinit(&end);
}

#define REQUEST(method, path) method " " path " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"

Test(net_uv, admin_pages)
{
    static struct admin_fixture admin;
    static const struct exchange ready[] = {
        { REQUEST("GET", "/healthz"), { "HTTP/1.1 200", "alive" }, NULL },
        { REQUEST("GET", "/readyz"), { "HTTP/1.1 200", "ready" }, NULL },
        { REQUEST("GET", "/metrics"),
            { "HTTP/1.1 200", "text/plain; version=0.0.4", "tidemq_test_gauge 41" }, NULL },
        { REQUEST("HEAD", "/metrics"), { "HTTP/1.1 200" }, "tidemq_test_gauge" },
        { REQUEST("GET", "/"), { "HTTP/1.1 404", "/healthz" }, NULL },
        { REQUEST("GET", "/metrics/../../etc/passwd"), { "HTTP/1.1 404" }, "root:" },
        { REQUEST("DELETE", "/metrics"), { "HTTP/1.1 405", "Allow: GET, HEAD" }, NULL },
        { "POST /readyz HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 5\r\n\r\nhello",
            { "HTTP/1.1 405" }, "ready\n" },
        { "\x16\x03\x01 what is this\r\n\r\n", { "HTTP/1." }, "200 OK" },
    };
    static const struct exchange not_ready = { REQUEST("GET", "/readyz"),
        { "HTTP/1.1 503", "no storage node" }, NULL };

    fixture_open_uv(&admin.fixture);
    admin_open(&admin);
    for (unsigned i = 0; i < ARRAY_COUNT(ready); i++)
        exchange_run(&admin, &ready[i]);
    cr_assert_eq(admin.scrapes, 2);
    admin.reason = "no storage node";
    exchange_run(&admin, &not_ready);
    http_admin_close(admin.admin);
    fixture_close_uv(&admin.fixture);
}

/* Goal: without descriptors for its first connection it waits for some, and does not keep the
 * process busy. Method: a client that connects while there are none; the loop's turns. */
Test(net_uv, admin_without_descriptors)
{
    static const struct exchange alive = { REQUEST("GET", "/healthz"), { "200", "alive" }, NULL };
    static struct admin_fixture admin;
    struct sockaddr_in address = { .sin_family = AF_INET };
    struct rlimit limit;

    fixture_open_uv(&admin.fixture);
    admin_open(&admin);
    fixture_pause(&admin.fixture);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(admin.address.port);
    int client = socket(AF_INET, SOCK_STREAM, 0);
    int lowest_free = dup(client);
    close(lowest_free);
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = (rlim_t)lowest_free;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    cr_assert_eq(connect(client, (struct sockaddr *)&address, sizeof(address)), 0);
    const struct env_uv *uv = CONTAINER_OF(admin.fixture.env, struct env_uv, env);
    uint64_t turn = uv->order.turn;
    for (unsigned i = 0; i < 10; i++)
        fixture_pause(&admin.fixture);
    cr_expect_lt(
        uv->order.turn - turn, 200, "%llu turns", (unsigned long long)(uv->order.turn - turn));
    limit.rlim_cur = before;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    exchange_run(&admin, &alive);
    close(client);
    http_admin_close(admin.admin);
    fixture_close_uv(&admin.fixture);
}

Test(net_uv, admin_for_both_families)
{
    static struct admin_fixture admin;
    struct http_admin_options options = { .address.host = "::" };
    enum status status = STATUS_IN_USE;
    uint32_t holder_pid;

    int probe = socket(AF_INET6, SOCK_STREAM, 0);
    if (probe < 0 && errno == EAFNOSUPPORT)
        cr_skip_test("this machine has no IPv6");
    cr_assert_geq(probe, 0);
    close(probe);
    fixture_open_uv(&admin.fixture);
    options.env = admin.fixture.env;
    for (unsigned i = 0; i < 200 && status == STATUS_IN_USE; i++) {
        options.address.port = (uint16_t)(20000 + ((unsigned)getpid() * 7 + i * 13) % 10000);
        status = http_admin_open(&options, &admin.admin, &holder_pid);
    }
    cr_assert_eq(status, STATUS_OK, "cannot listen on [::]: %s", status_text(status));
    admin.address = (struct env_address){ "127.0.0.1", options.address.port };
    exchange_run(&admin, &(struct exchange){ REQUEST("GET", "/healthz"), { "alive" }, NULL });
    http_admin_close(admin.admin);
    fixture_close_uv(&admin.fixture);
}

static void collect_slowly(const struct metrics_family *family, struct metrics_page *page)
{
    uint64_t *step = metrics_cursor(page);

    if (++*step == 20) {
        metrics_put(page, family, "a=\"b\"", 7);
        return;
    }
    *(bool *)family->context = true;
    metrics_spend(page, METRICS_STEP_WORK);
    cr_assert(metrics_must_pause(page));
}

/* Goal: scrapes that take many steps are answered one after the other, and the port may close
 * while one is under way. */
Test(net_uv, admin_scrapes_in_steps)
{
    static struct admin_fixture admin;
    static struct net_end ends[3];
    static const char request[] = REQUEST("GET", "/metrics");
    bool has_begun = false;

    fixture_open_uv(&admin.fixture);
    admin_open(&admin);
    metrics_register_family(admin.fixture.env->metrics,
        &(struct metrics_family){ "slow", "Help.", METRIC_GAUGE, collect_slowly, &has_begun, 0 });
    for (unsigned i = 0; i < ARRAY_COUNT(ends); i++) {
        struct conn_options options = {
            .env = admin.fixture.env, .handlers = &net_end_handlers, .context = &ends[i]
        };

        net_end_init(&ends[i], &admin.fixture, admin.fixture.env);
        options.stream = net_connect(&admin.fixture, &admin.address);
        ends[i].conn = conn_create(&options);
    }
    for (unsigned i = 0; i < 2; i++)
        net_end_write(&ends[i], request, strlen(request));
    for (unsigned i = 0; i < 2; i++) {
        fixture_run(&admin.fixture, &ends[i].is_closed);
        cr_assert_gt(ends[i].capacity, ends[i].got_bytes);
        ends[i].got[ends[i].got_bytes] = '\0';
        cr_expect_not_null(strstr((char *)ends[i].got, "slow{a=\"b\"} 7\n"));
    }
    cr_expect_eq(admin.scrapes, 2);
    has_begun = false;
    net_end_write(&ends[2], request, strlen(request));
    fixture_run(&admin.fixture, &has_begun);
    http_admin_close(admin.admin);
    fixture_run(&admin.fixture, &ends[2].is_closed);
    for (unsigned i = 0; i < ARRAY_COUNT(ends); i++)
        net_end_deinit(&ends[i]);
    fixture_close_uv(&admin.fixture);
}

static void collect_many(const struct metrics_family *family, struct metrics_page *page)
{
    char labels[32];

    for (uint64_t *at = metrics_cursor(page); *at < 20000 && !metrics_must_pause(page); ++*at) {
        (void)text_format(labels, sizeof(labels), "topic=\"t%llu\"", (unsigned long long)*at);
        metrics_put(page, family, labels, *at * 7919);
    }
}

/* Sends a request whole, and returns the body of its answer, which lives in `end`. */
static struct bytes fetch(
    struct admin_fixture *admin, struct net_end *end, const char *head, struct bytes body)
{
    struct conn_options options = {
        .env = admin->fixture.env, .handlers = &net_end_handlers, .context = end
    };

    net_end_init(end, &admin->fixture, admin->fixture.env);
    options.stream = net_connect(&admin->fixture, &admin->address);
    end->conn = conn_create(&options);
    net_end_write(end, head, strlen(head));
    if (body.size_bytes > 0)
        net_end_write(end, body.base, body.size_bytes);
    fixture_run(&admin->fixture, &end->is_closed);
    uint8_t *gap = (uint8_t *)memmem(end->got, end->got_bytes, "\r\n\r\n", 4);
    cr_assert_not_null(gap);
    *gap = 0;
    return bytes_make(gap + 4, end->got_bytes - (size_t)(gap + 4 - end->got));
}

/* Goal: a page of many steps is the same with and without gzip. */
Test(net_uv, admin_compresses_on_request)
{
    static struct admin_fixture admin;
    struct net_end plain_end, packed_end;
    struct body_buffer unpacked;

    fixture_open_uv(&admin.fixture);
    admin_open(&admin);
    metrics_register_family(admin.fixture.env->metrics,
        &(struct metrics_family){ "many", "Help.", METRIC_GAUGE, collect_many, NULL, 0 });
    struct bytes plain = fetch(&admin, &plain_end, REQUEST("GET", "/metrics"), BYTES_NONE);
    struct bytes packed = fetch(&admin, &packed_end,
        "GET /metrics HTTP/1.1\r\nHost: x\r\nAccept-Encoding: gzip\r\n\r\n", BYTES_NONE);
    cr_expect_null(strstr((char *)plain_end.got, "Content-Encoding"));
    cr_expect_not_null(strstr((char *)packed_end.got, "Content-Encoding: gzip"));
    cr_expect_lt(packed.size_bytes, plain.size_bytes / 2);
    cr_assert_eq(body_codec_of(packed), BODY_CODEC_GZIP);
    cr_assert_eq(body_codec_unpack(admin.fixture.env->mem, packed, 8u << 20, &unpacked), STATUS_OK);
    const uint8_t *many = (const uint8_t *)memmem(plain.base, plain.size_bytes, "many{", 5);
    size_t many_bytes = plain.size_bytes - (size_t)(many - plain.base); /* the gauges differ */
    cr_assert(many_bytes > 4 * HTTP_GZIP_STEP_BYTES && unpacked.size_bytes > many_bytes);
    cr_expect_arr_eq(unpacked.base + unpacked.size_bytes - many_bytes, many, many_bytes);
    mem_free(admin.fixture.env->mem, unpacked.base);
    net_end_deinit(&plain_end);
    net_end_deinit(&packed_end);
    http_admin_close(admin.admin);
    fixture_close_uv(&admin.fixture);
}

Test(http_gzip, only_who_names_gzip_gets_it)
{
    static const char *const yes[] = { "gzip", "br, GZIP", "gzip;q=0.001", "a;q=0 , gzip ; q=1" };
    static const char *const no[] = { "", ",;", "identity", "gzip;q=0", "gzip; q=0.0, br", "gzipx" };

    for (size_t i = 0; i < ARRAY_COUNT(yes); i++)
        cr_expect(http_gzip_is_accepted(bytes_from_text(yes[i])), "%s", yes[i]);
    for (size_t i = 0; i < ARRAY_COUNT(no); i++)
        cr_expect_not(http_gzip_is_accepted(bytes_from_text(no[i])), "%s", no[i]);
}

static void describe_argument(struct bytes name, struct bytes value, void *context)
{
    char *text = (char *)context;

    (void)text_format(text + strlen(text), 32, " %.*s:%zu", (int)name.size_bytes,
        (const char *)name.base, value.size_bytes);
}

static void describe(struct http_admin_request *request, UNUSED void *context)
{
    static const char *const no_headers[] = { NULL };
    struct bytes body = request->body;
    char text[256];

    (void)text_format(text, 128, "%s %s %s %zu %c", request->method, request->path,
        request->encoded_path, body.size_bytes,
        body.size_bytes > 0 ? body.base[body.size_bytes - 1] : '-');
    http_admin_arguments(request, describe_argument, text);
    http_admin_answer(request, 200, "text/plain", bytes_from_text(text), no_headers);
}

/* Goal: a role that asks for them gets changes with their bodies, up to the limit. */
Test(net_uv, admin_takes_bodies_for_a_role_that_asks)
{
    static struct admin_fixture admin = { .on_request = describe };
    static uint8_t large[HTTP_ADMIN_BODY_BYTES_MAX + 1];
    static const struct exchange exchanges[] = {
        { REQUEST("DELETE", "/a%2Fb?x=1%002&y"), { "DELETE /a/b /a%2Fb 0 - x:3 y:0" }, NULL },
        { "PATCH /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
          "2\r\nab\r\n1\r\nc\r\n0\r\n\r\n",
            { "PATCH /a /a 3 c" }, NULL },
        { REQUEST("OPTIONS", "/a"), { "HTTP/1.1 405" }, "Access-Control" },
        { REQUEST("POST", "/metrics"), { "HTTP/1.1 405" }, NULL },
        { REQUEST("PUT", "/healthz"), { "HTTP/1.1 405" }, NULL },
    };
    struct net_end end;
    char head[128];

    fixture_open_uv(&admin.fixture);
    admin_open(&admin);
    for (size_t i = 0; i < ARRAY_COUNT(exchanges); i++)
        exchange_run(&admin, &exchanges[i]);
    large[HTTP_ADMIN_BODY_BYTES_MAX - 1] = 'z';
    for (unsigned i = 0; i < 8; i++) { /* more than the port's budget, one after the other */
        size_t size_bytes = HTTP_ADMIN_BODY_BYTES_MAX + (i == 1);

        (void)text_format(head, sizeof(head),
            "POST /a HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n",
            size_bytes);
        struct bytes answer = fetch(&admin, &end, head, bytes_make(large, size_bytes));
        if (i == 1)
            cr_expect_not_null(strstr((char *)end.got, "HTTP/1.1 413"));
        else
            cr_expect(bytes_equal_text(answer, "POST /a /a 6291456 z"));
        net_end_deinit(&end);
    }
    http_admin_close(admin.admin);
    fixture_close_uv(&admin.fixture);
}
