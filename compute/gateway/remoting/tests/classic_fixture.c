/* See classic_fixture.h. */
#include "compute/gateway/remoting/tests/classic_fixture.h"

struct classic_fixture classic;

void classic_connect(struct classic_link *link, uint16_t port, struct tls_context *tls)
{
    const struct env_address address = { .host = "n1", .port = port };

    net_end_init(&link->end, &classic.r.fixture, classic.r.fixture.client);
    link->read_bytes = 0;
    const struct conn_options options = { .env = classic.r.fixture.client,
        .stream = net_connect(&classic.r.fixture, &address),
        .tls = tls,
        .is_client = true,
        .server_name = tls == NULL ? NULL : "localhost",
        .handlers = &net_end_handlers,
        .context = &link->end };
    link->end.conn = conn_create(&options);
    if (tls != NULL)
        fixture_run(&classic.r.fixture, &link->end.is_secured);
}

void classic_disconnect(struct classic_link *link)
{
    if (link->end.conn != NULL)
        net_end_close(&link->end, 0);
    fixture_run(&classic.r.fixture, &link->end.is_closed);
    net_end_deinit(&link->end);
}

void classic_put_user(uint64_t id, const char *key, bool is_admin)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_USER,
        .user = { .id = { id },
            .instance = { 1 },
            .access_key = bytes_from_text(key),
            .secret_key = BYTES_LITERAL("SK"),
            .enabled = true,
            .is_admin = is_admin } });
}

void classic_open(void)
{
    compute_fixture_open(&classic.r, 1);
    compute_fixture_format(FORMAT_CLASSIC);
    classic_put_user(9, "BOSS", true);
    classic_connect(&classic.first, 9876, NULL);
}

void classic_begin(void)
{
    compute_fixture_config(&classic.r);
    classic_open();
}

void classic_end(void)
{
    classic_disconnect(&classic.first);
    compute_fixture_close(&classic.r);
}

void classic_write(struct classic_link *link, struct classic_request request)
{
    uint8_t bytes[CLASSIC_REQUEST_BYTES];

    cr_assert_not_null(link->end.conn, "it was closed");
    if (request.access_key != NULL && request.secret_key == NULL)
        request.secret_key = "SK";
    struct bytes frame = classic_encode(classic.r.fixture.client->mem, &request, bytes);
    net_end_write(&link->end, frame.base, frame.size_bytes);
}

int classic_hear(struct classic_link *link)
{
    for (unsigned ms = 0; ms < 40000; ms++) {
        struct bytes got = bytes_make(link->end.got, link->end.got_bytes);

        if (classic_decode(bytes_after(got, link->read_bytes), &classic.heard)) {
            link->read_bytes += classic.heard.frame_bytes;
            return classic.heard.code;
        }
        if (link->end.is_closed)
            return -1;
        compute_fixture_run_ms(&classic.r, 1);
    }
    cr_assert_fail("no answer");
    return -2;
}

int classic_call(struct classic_request request)
{
    classic_write(&classic.first, request);
    return classic_hear(&classic.first);
}

struct classic_request classic_about(int code, const char *key, const char *topic)
{
    return (
        struct classic_request){ .code = code, .access_key = key, .fields = { "topic", topic } };
}

bool classic_has_frame(const struct classic_link *link)
{
    struct bytes got = bytes_make(link->end.got, link->end.got_bytes);

    return classic_decode(bytes_after(got, link->read_bytes), &(struct classic_answer){ 0 });
}
