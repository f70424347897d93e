/* JetStream publishes to NATS, the peer: PUB with a reply subject per call, its answer is the
 * stream's acknowledgement. Each connection has an inbox prefix of its own. */
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "net/conn.h"
#include "tools/tidebench/bench_load.h"

#define LINE_BYTES_MAX 4096
#define CLOSE_MS       200

struct nats_link {
    struct bench_connection *connection;
    struct env_req connect;
    struct env_stream *stream;
    struct conn *conn;
    char line[LINE_BYTES_MAX]; /* of a line or payload that is not whole */
    size_t line_bytes;
    size_t
        payload_bytes; /* of the MSG whose payload is due, with its end of line; 0: a line is due */
    uint32_t call;     /* that it answers */
    bool is_open;
};

static void nats_write(struct nats_link *link, const char *text)
{
    conn_write(link->conn, bytes_from_text(text));
}

static void nats_failed(struct nats_link *link, struct bytes text)
{
    bench_load_fail(link->connection->load, text, 1);
    conn_close(link->conn, 0);
}

/* MSG <subject> <sid> <bytes>: the subject's last token is the call's number. */
static void nats_message_head(struct nats_link *link, const char *line)
{
    const char *subject = line + 4, *end = strchr(subject, ' '), *size = strrchr(line, ' ');
    const char *dot =
        end == NULL ? NULL : (const char *)memrchr(subject, '.', (size_t)(end - subject));

    link->call = dot == NULL ? UINT32_MAX : (uint32_t)strtoul(dot + 1, NULL, 10);
    link->payload_bytes = (size == NULL ? 0 : strtoul(size + 1, NULL, 10)) + 2;
}

static void nats_line(struct nats_link *link, char *line)
{
    struct bench_connection *connection = link->connection;
    char text[256];

    if (strncmp(line, "MSG ", 4) == 0) {
        nats_message_head(link, line);
    } else if (strncmp(line, "INFO ", 5) == 0 && !link->is_open) {
        (void)text_format(text, sizeof(text),
            "CONNECT {\"verbose\":false,\"pedantic\":false,\"name\":\"tidebench\",\"lang\":\"c\","
            "\"version\":\"1\",\"protocol\":1}\r\nSUB _INBOX.tb%u.* 1\r\nPING\r\n",
            connection->number);
        nats_write(link, text);
    } else if (strcmp(line, "PING") == 0) {
        nats_write(link, "PONG\r\n");
    } else if (strcmp(line, "PONG") == 0 && !link->is_open) {
        link->is_open = true;
        bench_load_on_open(connection);
    } else if (strncmp(line, "-ERR", 4) == 0) {
        nats_failed(link, bytes_from_text(line));
    }
}

static void nats_answer(struct nats_link *link, const char *payload)
{
    struct bench_connection *connection = link->connection;

    link->payload_bytes = 0;
    if (link->call >= connection->load->config->inflight)
        return;
    struct bench_call *call = &connection->calls[link->call];
    call->is_good = strstr(payload, "\"seq\":") != NULL && strstr(payload, "\"error\"") == NULL;
    if (!call->is_good)
        bench_load_fail(connection->load, bytes_from_text(payload), 1);
    bench_load_on_answer(call, true);
}

static void nats_on_data(struct conn *conn, struct bytes data, void *context)
{
    struct nats_link *link = (struct nats_link *)context;

    for (size_t i = 0; i < data.size_bytes && conn_is_open(conn); i++) {
        if (link->line_bytes == LINE_BYTES_MAX - 1) {
            nats_failed(link, BYTES_LITERAL("the server sent a line that is too long"));
            return;
        }
        link->line[link->line_bytes++] = (char)data.base[i];
        bool is_whole = link->payload_bytes > 0 ? link->line_bytes == link->payload_bytes
                                                : data.base[i] == '\n' && link->line_bytes >= 2;
        if (!is_whole)
            continue;
        link->line[link->line_bytes - 2] = 0;
        link->line_bytes = 0;
        if (link->payload_bytes > 0)
            nats_answer(link, link->line);
        else
            nats_line(link, link->line);
    }
}

static void nats_on_close(struct conn *conn, enum status reason, void *context)
{
    struct nats_link *link = (struct nats_link *)context;
    struct bench_connection *connection = link->connection;

    (void)conn;
    mem_free(connection->load->options.env->mem, link);
    bench_load_on_closed(connection, reason);
}

static const struct conn_handlers nats_handlers = { .on_data = nats_on_data,
    .on_close = nats_on_close };

static void nats_on_connected(struct env_req *req)
{
    struct nats_link *link = CONTAINER_OF(req, struct nats_link, connect);
    struct bench_connection *connection = link->connection;
    struct env *env = connection->load->options.env;

    if (req->status != STATUS_OK) {
        enum status status = req->status;

        mem_free(env->mem, link);
        bench_load_on_closed(connection, status);
        return;
    }
    const struct conn_options options = { .env = env,
        .stream = link->stream,
        .handlers = &nats_handlers,
        .context = link,
        .write_limit_bytes = 64u << 20 };
    link->conn = conn_create(&options);
}

static void *nats_open(struct bench_connection *connection)
{
    struct env *env = connection->load->options.env;
    struct nats_link *link = (struct nats_link *)mem_alloc(env->mem, sizeof(*link));

    link->connection = connection;
    env_connect(
        env, &link->connect, &connection->load->options.address, &link->stream, nats_on_connected);
    return link;
}

static bool nats_start(struct bench_call *call, uint32_t body)
{
    struct bench_load *load = call->connection->load;
    struct nats_link *link = (struct nats_link *)call->connection->link;
    char head[512];

    /* Without a message id nothing is compared with earlier messages: the cheaper way. */
    (void)text_format(head, sizeof(head), "PUB %s _INBOX.tb%u.%u %zu\r\n", load->config->topic,
        call->connection->number, call->index, load->corpus.body_bytes);
    call->message_count = 1;
    nats_write(link, head);
    conn_write(link->conn, bytes_make(load->corpus.bodies[body], load->corpus.body_bytes));
    nats_write(link, "\r\n");
    return true;
}

static void nats_close(struct bench_connection *connection)
{
    conn_close(((struct nats_link *)connection->link)->conn, CLOSE_MS);
}

const struct bench_protocol bench_nats = { nats_open, nats_start, nats_close };
