/* Writes and reads the frames of the classic protocol. */
#include "tools/tidebench/bench_remoting.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/writer.h"
#include "net/conn.h"
#include "net/hmac.h"

#define HEADER_BYTES 2048
#define CLOSE_MS     200
#define FLAG_ANSWER  1
#define FLAG_ONE_WAY 2

/* ---- requests -------------------------------------------------------------------------------- */

void bench_remoting_put_text(
    struct bench_remoting_request *request, const char *key, const char *value)
{
    request->keys[request->count] = key;
    request->values[request->count++] = value;
}

void bench_remoting_put_number(
    struct bench_remoting_request *request, const char *key, uint64_t value)
{
    char *at = request->numbers[request->count] + BENCH_REMOTING_NUMBER_BYTES - 1;

    *at = 0;
    do
        *--at = (char)('0' + value % 10);
    while ((value /= 10) != 0);
    bench_remoting_put_text(request, key, at);
}

static void write_signature(
    struct writer *out, struct hmac_key *key, const struct bench_remoting_request *request)
{
    uint8_t values[HEADER_BYTES], digest[HMAC_SHA1];
    struct writer all = writer_make(values, sizeof(values));
    char text[32] = "";

    for (unsigned i = 0; i < request->count; i++)
        writer_bytes(&all, bytes_from_text(request->values[i]));
    hmac_sign_pair(key, writer_slice(&all), request->body, digest);
    out->failed |=
        text_base64_url(bytes_make(digest, sizeof(digest)), text, sizeof(text)) != STATUS_OK;
    writer_bytes(out, BYTES_LITERAL("\"Signature\":\""));
    for (const char *at = text; *at != 0; at++)
        writer_u8(out, (uint8_t)(*at == '-' ? '+' : *at == '_' ? '/' : *at));
    writer_bytes(out, BYTES_LITERAL("=\""));
}

void bench_remoting_write(struct bench_remoting *link, const struct bench_remoting_request *request)
{
    struct bytes body = request->body;
    uint8_t head[HEADER_BYTES];
    struct writer out = writer_make(head, sizeof(head)), prefix = writer_make(head, 8);
    char text[160];

    /* The members have the order in which the Java client writes them. */
    (void)text_format(text, sizeof(text), "{\"code\":%d,\"extFields\":{", request->code);
    writer_u64_be(&out, 0);
    writer_bytes(&out, bytes_from_text(text));
    for (unsigned i = 0; i < request->count; i++) {
        writer_u8(&out, '"');
        writer_bytes(&out, bytes_from_text(request->keys[i]));
        writer_bytes(&out, BYTES_LITERAL("\":\""));
        for (const char *at = request->values[i]; *at != 0; at++) {
            if (*at == 1 || *at == 2)
                writer_bytes(&out, *at == 1 ? BYTES_LITERAL("\\u0001") : BYTES_LITERAL("\\u0002"));
            else
                writer_u8(&out, (uint8_t)*at);
        }
        writer_bytes(&out, BYTES_LITERAL("\","));
    }
    write_signature(&out, link->key, request);
    (void)text_format(text, sizeof(text),
        "},\"flag\":%d,\"language\":\"JAVA\",\"opaque\":%u,"
        "\"serializeTypeCurrentRPC\":\"JSON\",\"version\":479}",
        request->is_one_way ? FLAG_ONE_WAY : 0, request->opaque);
    writer_bytes(&out, bytes_from_text(text));
    writer_u32_be(&prefix, (uint32_t)(out.used_bytes - 4 + body.size_bytes));
    writer_u32_be(&prefix, (uint32_t)(out.used_bytes - 8));
    conn_write(link->conn, writer_slice(&out));
    if (body.size_bytes > 0)
        conn_write(link->conn, body);
}

/* ---- answers --------------------------------------------------------------------------------- */

int64_t bench_remoting_number(struct bytes header, const char *key)
{
    const char *found = (const char *)memmem(header.base, header.size_bytes, key, strlen(key));
    char text[BENCH_REMOTING_NUMBER_BYTES];

    if (found == NULL)
        return -1;
    size_t skipped_bytes = (size_t)((const uint8_t *)found - header.base) + strlen(key);
    (void)text_copy(text, sizeof(text), bytes_after(header, skipped_bytes));
    return strtoll(text, NULL, 10);
}

static void on_frame(struct bench_remoting *link, struct bytes header, struct bytes body)
{
    int64_t opaque = bench_remoting_number(header, "\"opaque\":");
    const struct bench_remoting_answer answer = { (int)bench_remoting_number(header, "\"code\":"),
        (uint32_t)opaque, header, body };

    if (bench_remoting_number(header, "\"flag\":") == FLAG_ANSWER && opaque >= 0)
        link->on_answer(link, &answer);
}

/* Returns the part of `data` that follows its whole frames. */
static struct bytes read_frames(struct bench_remoting *link, struct bytes data)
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
            link->is_malformed = true;
            conn_close(link->conn, 0);
            break;
        }
        on_frame(link, header, frame.rest);
        data = in.rest;
    }
    return BYTES_NONE;
}

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct bench_remoting *link = (struct bench_remoting *)context;
    size_t size_bytes = link->input_bytes + data.size_bytes;

    if (size_bytes > link->input_capacity) {
        link->input_capacity = 2 * size_bytes;
        link->input = (uint8_t *)mem_realloc(link->env->mem, link->input, link->input_capacity);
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

static void on_close(UNUSED struct conn *conn, enum status reason, void *context)
{
    struct bench_remoting *link = (struct bench_remoting *)context;

    mem_free(link->env->mem, link->input);
    link->on_close(link, link->is_malformed ? STATUS_INVALID : reason);
}

static const struct conn_handlers handlers = { .on_data = on_data, .on_close = on_close };

static void on_connected(struct env_req *req)
{
    struct bench_remoting *link = CONTAINER_OF(req, struct bench_remoting, connect);
    const struct conn_options options = { .env = link->env,
        .stream = link->stream,
        .handlers = &handlers,
        .context = link,
        .write_limit_bytes = 64u << 20 };

    if (req->status != STATUS_OK) {
        link->on_close(link, req->status);
        return;
    }
    link->conn = conn_create(&options);
    link->on_open(link);
}

void bench_remoting_open(struct bench_remoting *link, const struct env_address *address)
{
    env_connect(link->env, &link->connect, address, &link->stream, on_connected);
}

void bench_remoting_close(struct bench_remoting *link)
{
    conn_close(link->conn, CLOSE_MS);
}
