/* A classic frame, big endian:
 *   0 length u32 (of all that follows)   4 mark u32: high byte header's form (0 JSON, 1 binary),
 * low three its length   8 header   then the body The answer is a JSON header, which every client
 * reads, with the request's `opaque`, flag 1, code 3 (request not supported) and a remark. */
#include "compute/gateway/port_refuse.h"

#include <stdio.h>

#include "base/reader.h"

#define REMOTING_FLAG_ONEWAY      2u
#define REMOTING_HEADER_BYTES_MIN 2

static const char refuse_http[] =
    "HTTP/1.1 400 Bad Request\r\n"
    "Content-Type: text/plain; charset=utf-8\r\n"
    "Connection: close\r\n"
    "\r\n"
    "This port speaks gRPC (HTTP/2) to RocketMQ clients, not HTTP/1.1.\n"
    "Metrics and health are on the node's own HTTP port (--http).\n";

struct bytes port_refuse_http(void)
{
    return bytes_make(refuse_http, sizeof(refuse_http) - 1);
}

/* The number behind "key" in a JSON object; the fallback if there is none. */
static int64_t json_number(struct bytes text, const char *key, int64_t fallback)
{
    size_t key_bytes = strlen(key);

    for (size_t i = 0; i + key_bytes < text.size_bytes; i++) {
        if (memcmp(text.base + i, key, key_bytes) != 0)
            continue;
        size_t at = i + key_bytes;
        while (at < text.size_bytes && (text.base[at] == ' ' || text.base[at] == ':'))
            at++;
        bool is_negative = at < text.size_bytes && text.base[at] == '-';
        at += is_negative;
        int64_t number = 0;
        size_t digits = 0;
        for (; at < text.size_bytes && text.base[at] >= '0' && text.base[at] <= '9' && digits < 10;
             at++, digits++)
            number = number * 10 + (text.base[at] - '0');
        if (digits > 0)
            return is_negative ? -number : number;
    }
    return fallback;
}

static enum status read_binary(struct bytes header, int64_t *opaque, int64_t *flag)
{
    struct reader in = { header };
    struct bytes skipped;
    uint32_t number;

    TRY(reader_bytes(&in, 5, &skipped)); /* code, language, version */
    TRY(reader_u32_be(&in, &number));
    *opaque = (int32_t)number;
    TRY(reader_u32_be(&in, &number));
    *flag = (int32_t)number;
    return STATUS_OK;
}

static void write_u32(char *out, size_t value)
{
    for (unsigned i = 0; i < 4; i++)
        out[i] = (char)(uint8_t)(value >> (24 - 8 * i));
}

enum status port_refuse_remoting(struct bytes first, char *out, size_t *out_bytes)
{
    struct reader in = { first };
    uint32_t frame_bytes, mark;
    struct bytes header;
    int64_t opaque = 0, flag = 0;

    if (reader_u32_be(&in, &frame_bytes) != STATUS_OK || reader_u32_be(&in, &mark) != STATUS_OK)
        return STATUS_AGAIN;
    uint32_t header_bytes = mark & 0xFFFFFF;
    if (header_bytes < REMOTING_HEADER_BYTES_MIN || header_bytes > PORT_REFUSE_FRAME_BYTES_MAX ||
        frame_bytes < 4 || header_bytes > frame_bytes - 4)
        return STATUS_INVALID;
    if (reader_bytes(&in, header_bytes, &header) != STATUS_OK)
        return STATUS_AGAIN;
    if (mark >> 24 == 0) {
        opaque = json_number(header, "\"opaque\"", 0);
        flag = json_number(header, "\"flag\"", 0);
    } else if (mark >> 24 != 1 || read_binary(header, &opaque, &flag) != STATUS_OK) {
        return STATUS_INVALID;
    }
    if ((flag & REMOTING_FLAG_ONEWAY) != 0)
        return STATUS_INVALID;
    int used = snprintf(out + 8, PORT_REFUSE_BYTES_MAX - 8,
        "{\"code\":3,\"language\":\"JAVA\",\"version\":0,\"opaque\":%lld,\"flag\":1,\"remark\":"
        "\"this "
        "server speaks the gRPC protocol of RocketMQ 5 clients only: use rocketmq-client-java or "
        "another gRPC client\",\"extFields\":{}}",
        (long long)opaque);
    write_u32(out, (size_t)used + 4);
    write_u32(out + 4, (size_t)used);
    *out_bytes = (size_t)used + 8;
    return STATUS_OK;
}
