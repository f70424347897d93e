/* Sends and pulls of the classic protocol, with the JSON headers and signatures of Apache's Java
 * client. The endpoint is the broker, so no route is asked for.
 *
 * Sends use the topic's queues in turn. Each concurrent pull reads one queue, and each set of
 * `queues` pulls is a group of its own. At the end of its queue a pull starts again at the
 * beginning, unless it waits there as a push consumer does. */
#include <stdlib.h>

#include "base/reader.h"
#include "base/writer.h"
#include "net/conn.h"
#include "net/hmac.h"
#include "tools/tidebench/bench_load.h"

#define HEADER_BYTES   2048
#define FIELDS_MAX     12
#define NUMBER_BYTES   24
#define CLOSE_MS       200
#define CODE_SEND      310
#define CODE_PULL      11
#define CODE_NOT_FOUND 19
#define CODE_MOVED     21

struct classic_link {
    struct bench_connection *connection;
    struct env_req connect;
    struct env_stream *stream;
    struct conn *conn;
    uint8_t *input;
    size_t input_bytes, input_capacity;
    uint64_t offsets[]; /* of each call's next pull */
};

/* The keys are in the order in which they are signed. */
struct classic_fields {
    const char *keys[FIELDS_MAX], *values[FIELDS_MAX];
    char numbers[FIELDS_MAX][NUMBER_BYTES];
    unsigned count;
};

/* ---- requests -------------------------------------------------------------------------------- */

static void put_text(struct classic_fields *fields, const char *key, const char *value)
{
    fields->keys[fields->count] = key;
    fields->values[fields->count++] = value;
}

static void put_number(struct classic_fields *fields, const char *key, uint64_t value)
{
    char *at = fields->numbers[fields->count] + NUMBER_BYTES - 1;

    *at = 0;
    do
        *--at = (char)('0' + value % 10);
    while ((value /= 10) != 0);
    put_text(fields, key, at);
}

static void write_signature(struct writer *out, const struct bench_load *load,
    const struct classic_fields *fields, struct bytes body)
{
    uint8_t values[HEADER_BYTES], digest[HMAC_SHA1];
    struct writer all = writer_make(values, sizeof(values));
    char text[32] = "";

    for (unsigned i = 0; i < fields->count; i++)
        writer_bytes(&all, bytes_from_text(fields->values[i]));
    hmac_sign_pair(load->key, writer_slice(&all), body, digest);
    out->failed |=
        text_base64_url(bytes_make(digest, sizeof(digest)), text, sizeof(text)) != STATUS_OK;
    writer_bytes(out, BYTES_LITERAL("\"Signature\":\""));
    for (const char *at = text; *at != 0; at++)
        writer_u8(out, (uint8_t)(*at == '-' ? '+' : *at == '_' ? '/' : *at));
    writer_bytes(out, BYTES_LITERAL("=\""));
}

static void write_request(
    struct bench_call *call, int code, const struct classic_fields *fields, struct bytes body)
{
    struct classic_link *link = (struct classic_link *)call->connection->link;
    uint8_t head[HEADER_BYTES];
    struct writer out = writer_make(head, sizeof(head)), prefix = writer_make(head, 8);
    char text[160];

    (void)text_format(text, sizeof(text),
        "{\"code\":%d,\"flag\":0,\"language\":\"JAVA\",\"opaque\":%u,"
        "\"serializeTypeCurrentRPC\":\"JSON\",\"version\":479,\"extFields\":{",
        code, call->index);
    writer_u64_be(&out, 0);
    writer_bytes(&out, bytes_from_text(text));
    for (unsigned i = 0; i < fields->count; i++) {
        writer_u8(&out, '"');
        writer_bytes(&out, bytes_from_text(fields->keys[i]));
        writer_bytes(&out, BYTES_LITERAL("\":\""));
        for (const char *at = fields->values[i]; *at != 0; at++) {
            if (*at == 1 || *at == 2)
                writer_bytes(&out, *at == 1 ? BYTES_LITERAL("\\u0001") : BYTES_LITERAL("\\u0002"));
            else
                writer_u8(&out, (uint8_t)*at);
        }
        writer_bytes(&out, BYTES_LITERAL("\","));
    }
    write_signature(&out, call->connection->load, fields, body);
    writer_bytes(&out, BYTES_LITERAL("}}"));
    writer_u32_be(&prefix, (uint32_t)(out.used_bytes - 4 + body.size_bytes));
    writer_u32_be(&prefix, (uint32_t)(out.used_bytes - 8));
    conn_write(link->conn, writer_slice(&out));
    if (body.size_bytes > 0)
        conn_write(link->conn, body);
}

static bool start_send(struct bench_call *call, uint32_t body)
{
    struct bench_load *load = call->connection->load;
    const uint64_t id[] = { load->corpus.run, load->sequence };
    char properties[] = "UNIQ_KEY\001................................\002WAIT\001true\002";
    struct classic_fields fields = { .count = 0 };
    char hex[2 * sizeof(id) + 1];

    text_hex(id, sizeof(id), true, hex);
    memcpy(strchr(properties, '.'), hex, sizeof(hex) - 1);
    put_text(&fields, "AccessKey", load->config->access_key);
    put_text(&fields, "a", "bench");
    put_text(&fields, "b", load->config->topic);
    put_text(&fields, "c", "TBW102");
    put_text(&fields, "d", "4");
    put_number(&fields, "e", load->sequence % load->config->queues);
    put_text(&fields, "f", "0");
    put_number(&fields, "g", env_wall_ms(load->options.env));
    put_text(&fields, "h", "0");
    put_text(&fields, "i", properties);
    put_text(&fields, "j", "0");
    put_text(&fields, "m", "false");
    call->message_count = 1;
    write_request(
        call, CODE_SEND, &fields, bytes_make(load->corpus.bodies[body], load->corpus.body_bytes));
    return true;
}

static bool start_pull(struct bench_call *call, UNUSED uint32_t body)
{
    const struct bench_config *config = call->connection->load->config;
    uint64_t offset = ((struct classic_link *)call->connection->link)->offsets[call->index];
    uint64_t number = call->connection->number * config->inflight + call->index;
    struct classic_fields fields = { .count = 0 };
    char group[sizeof(config->group) + NUMBER_BYTES];

    (void)text_format(
        group, sizeof(group), BENCH_NUMBERED, config->group, (unsigned)(number / config->queues));
    put_text(&fields, "AccessKey", config->access_key);
    put_number(&fields, "commitOffset", offset);
    put_text(&fields, "consumerGroup", group);
    put_text(&fields, "expressionType", "TAG");
    put_number(&fields, "maxMsgNums", config->batch);
    put_number(&fields, "queueId", number % config->queues);
    put_number(&fields, "queueOffset", offset);
    put_text(&fields, "subVersion", "0");
    put_text(&fields, "subscription", "*");
    put_text(&fields, "suspendTimeoutMillis", "15000");
    put_text(&fields, "sysFlag", config->push ? "7" : "5"); /* commit, [wait,] own filter */
    put_text(&fields, "topic", config->topic);
    write_request(call, CODE_PULL, &fields, BYTES_NONE);
    return true;
}

/* ---- answers --------------------------------------------------------------------------------- */

/* Returns the number behind `key`, which ends with its colon or its opening quote, or -1. */
static int64_t number_behind(struct bytes header, const char *key)
{
    const char *found = (const char *)memmem(header.base, header.size_bytes, key, strlen(key));
    char text[NUMBER_BYTES];

    if (found == NULL)
        return -1;
    size_t skipped_bytes = (size_t)((const uint8_t *)found - header.base) + strlen(key);
    (void)text_copy(text, sizeof(text), bytes_after(header, skipped_bytes));
    return strtoll(text, NULL, 10);
}

static uint32_t count_messages(struct reader in)
{
    struct bytes message;
    uint32_t size_bytes, count = 0;

    while (reader_u32_be(&in, &size_bytes) == STATUS_OK && size_bytes > sizeof(size_bytes) &&
           reader_bytes(&in, size_bytes - sizeof(size_bytes), &message) == STATUS_OK)
        count++;
    return count;
}

static void on_frame(struct classic_link *link, struct bytes header, struct reader body)
{
    struct bench_load *load = link->connection->load;
    int64_t opaque = number_behind(header, "\"opaque\":"),
            code = number_behind(header, "\"code\":");

    if (number_behind(header, "\"flag\":") != 1 || opaque < 0 ||
        (uint64_t)opaque >= load->config->inflight)
        return; /* a request of the server */
    struct bench_call *call = &link->connection->calls[opaque];
    call->is_good = code == 0;
    if (load->options.kind == BENCH_CLASSIC_PULL) {
        int64_t next = number_behind(header, "\"nextBeginOffset\":\"");

        call->is_good |= code >= CODE_NOT_FOUND && code <= CODE_MOVED;
        call->message_count = count_messages(body);
        if (next >= 0)
            link->offsets[opaque] =
                code == CODE_NOT_FOUND && !load->config->push ? 0 : (uint64_t)next;
    }
    if (!call->is_good)
        bench_load_fail(load, header, (int)code);
    bench_load_on_answer(call, true);
}

/* Returns what is left of `data` behind its whole frames. */
static struct bytes read_frames(struct classic_link *link, struct bytes data)
{
    while (conn_is_open(link->conn)) {
        struct reader in = { data }, frame;
        struct bytes header;
        uint32_t size_bytes, header_bytes;

        if (reader_u32_be(&in, &size_bytes) != STATUS_OK ||
            reader_bytes(&in, size_bytes, &frame.rest) != STATUS_OK)
            return data;
        if (reader_u32_be(&frame, &header_bytes) != STATUS_OK ||
            reader_bytes(&frame, header_bytes, &header) != STATUS_OK) {
            bench_load_fail(
                link->connection->load, BYTES_LITERAL("the server sent a malformed frame"), 1);
            conn_close(link->conn, 0);
            break;
        }
        on_frame(link, header, frame);
        data = in.rest;
    }
    return BYTES_NONE;
}

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct classic_link *link = (struct classic_link *)context;
    size_t size_bytes = link->input_bytes + data.size_bytes;

    if (size_bytes > link->input_capacity) {
        link->input_capacity = 2 * size_bytes;
        link->input = (uint8_t *)mem_realloc(
            link->connection->load->options.env->mem, link->input, link->input_capacity);
    }
    if (link->input_bytes > 0) {
        memcpy(link->input + link->input_bytes, data.base, data.size_bytes);
        data = bytes_make(link->input, size_bytes);
    }
    struct bytes rest = read_frames(link, data);
    if (rest.size_bytes > 0 && rest.base != link->input)
        memmove(link->input, rest.base, rest.size_bytes);
    link->input_bytes = rest.size_bytes;
}

/* ---- the connection -------------------------------------------------------------------------- */

static void link_end(struct classic_link *link, enum status reason)
{
    struct bench_connection *connection = link->connection;

    mem_free(connection->load->options.env->mem, link->input);
    mem_free(connection->load->options.env->mem, link);
    bench_load_on_closed(connection, reason);
}

static void on_close(UNUSED struct conn *conn, enum status reason, void *context)
{
    link_end((struct classic_link *)context, reason);
}

static const struct conn_handlers handlers = { .on_data = on_data, .on_close = on_close };

static void on_connected(struct env_req *req)
{
    struct classic_link *link = CONTAINER_OF(req, struct classic_link, connect);
    const struct conn_options options = { .env = link->connection->load->options.env,
        .stream = link->stream,
        .handlers = &handlers,
        .context = link,
        .write_limit_bytes = 64u << 20 };

    if (req->status != STATUS_OK) {
        link_end(link, req->status);
        return;
    }
    link->conn = conn_create(&options);
    bench_load_on_open(link->connection);
}

static void *link_open(struct bench_connection *connection)
{
    struct bench_load *load = connection->load;
    struct classic_link *link = (struct classic_link *)mem_alloc(
        load->options.env->mem, sizeof(*link) + load->config->inflight * sizeof(link->offsets[0]));

    link->connection = connection;
    env_connect(
        load->options.env, &link->connect, &load->options.address, &link->stream, on_connected);
    return link;
}

static void link_close(struct bench_connection *connection)
{
    conn_close(((struct classic_link *)connection->link)->conn, CLOSE_MS);
}

const struct bench_protocol bench_classic_send = { link_open, start_send, link_close };
const struct bench_protocol bench_classic_pull = { link_open, start_pull, link_close };
