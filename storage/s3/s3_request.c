/* Writes query parameters and headers in sorted order, so that the request is signed as it is sent.
 * The body of a PUT is not hashed: the uploader reads it back, which proves more. */
#include "storage/s3/s3_request.h"

#include "base/assert.h"
#include "base/text.h"
#include "storage/s3/s3_sign.h"

#define ERROR_BYTES_MAX KIB(64) /* An error may quote the whole request, also in hex. */
#define PAGE_BYTES_MAX  (S3_PAGE_OBJECTS_MAX * KIB(4))

static void put(struct writer *out, const char *text)
{
    writer_bytes(out, bytes_from_text(text));
}

void s3_request_encode(struct writer *out, const char *text, bool is_path)
{
    for (; *text != 0; text++) {
        char c = *text, escape[4] = "%";

        if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
            strchr(is_path ? "-._~/" : "-._~", c) != NULL) {
            writer_u8(out, (uint8_t)c);
        } else {
            text_hex(text, 1, true, escape + 1);
            put(out, escape);
        }
    }
}

static void put_name(struct writer *out, struct bytes name)
{
    char text[BUCKET_TEXT_BYTES];

    (void)text_copy(text, sizeof(text), name);
    s3_request_encode(out, text, false);
}

/* Omits a header whose value is empty. */
static void put_header(struct writer *out, const char *name, const char *value)
{
    if (value[0] == 0)
        return;
    put(out, name);
    put(out, ":");
    put(out, value);
    put(out, "\n");
}

/* Asks for encoded keys, because XML cannot hold every character of another program's keys. */
static void put_query(
    struct writer *out, const struct s3_request *request, const struct s3_call *call)
{
    static_assert(S3_PAGE_OBJECTS_MAX == 1000, "max-keys is the size of a page");
    put(out, "?");
    if (request->cursor[0] != 0) {
        put(out, "continuation-token=");
        s3_request_encode(out, request->cursor, false);
        put(out, "&");
    }
    put(out, "encoding-type=url&list-type=2&max-keys=1000&prefix=");
    s3_request_encode(out, request->prefix, false);
    s3_request_encode(out, call->key, false);
    if (request->cursor[0] == 0 && call->after[0] != 0) {
        put(out, "&start-after=");
        s3_request_encode(out, request->prefix, false);
        s3_request_encode(out, call->after, false);
    }
}

/* Fills in the URL, the prefix and `host`. Returns the part of the URL after the host. */
static const char *url_build(struct s3_request *request, const struct s3_call *call,
    const struct bucket_settings *settings, char *host)
{
    struct writer out = writer_make(request->url, sizeof(request->url));
    bool is_path_style = settings->style == BUCKET_STYLE_PATH;
    struct bucket_url url;
    const char *problem = bucket_url_parse(settings->url, &url);

    ASSERT(problem == NULL);
    (void)text_format(request->prefix, sizeof(request->prefix), "%.*s%s",
        (int)url.prefix.size_bytes, (const char *)url.prefix.base,
        url.prefix.size_bytes > 0 ? "/" : "");
    put(&out, url.is_tls ? "https://" : "http://");
    size_t host_position = out.used_bytes;
    if (!is_path_style) {
        writer_bytes(&out, url.name);
        put(&out, ".");
    }
    writer_bytes(&out, url.authority);
    (void)text_copy(host, BUCKET_TEXT_BYTES, bytes_after(writer_slice(&out), host_position));
    const char *target = request->url + out.used_bytes;
    put(&out, "/");
    if (is_path_style)
        put_name(&out, url.name);
    if (call->method == S3_LIST) {
        put_query(&out, request, call);
    } else if (call->is_lifecycle) {
        put(&out, "?lifecycle=");
    } else {
        put(&out, is_path_style ? "/" : "");
        s3_request_encode(&out, request->prefix, true);
        s3_request_encode(&out, call->key, true);
    }
    writer_u8(&out, 0);
    ASSERT(!out.failed);
    return target;
}

void s3_request_build(struct s3_request *request, const struct s3_call *call,
    const struct bucket_settings *settings, const struct s3_credentials *credentials,
    uint64_t wall_ms)
{
    static const char *const methods[] = {
        [S3_GET] = "GET", [S3_PUT] = "PUT", [S3_DELETE] = "DELETE", [S3_LIST] = "GET"
    };
    struct writer out = writer_make(request->headers, sizeof(request->headers));
    char host[BUCKET_TEXT_BYTES], now[TEXT_TIME_BYTES], date[TEXT_TIME_BYTES], range[64] = "";
    bool is_put = call->method == S3_PUT;
    struct env_http_request *http = &request->http;

    *http = (struct env_http_request){ .method = methods[call->method],
        .url = request->url,
        .headers = request->headers,
        .ca_file = request->ca_file,
        .proxy = request->proxy,
        .body = is_put ? call->body : BYTES_NONE,
        .body_bytes_max =
            call->method == S3_LIST || call->is_lifecycle ? PAGE_BYTES_MAX : ERROR_BYTES_MAX };
    memcpy(request->ca_file, settings->ca_file, sizeof(request->ca_file));
    memcpy(request->proxy, settings->proxy, sizeof(request->proxy));
    if (call->method == S3_GET && !call->is_lifecycle) {
        http->skip_bytes = call->position;
        http->body_bytes_max = u64_max(call->size_bytes, ERROR_BYTES_MAX);
        (void)text_format(range, sizeof(range), "bytes=%llu-%llu",
            (unsigned long long)call->position,
            (unsigned long long)call->position + call->size_bytes - 1);
    }
    text_time(wall_ms, now); /* The signature needs this form without its separators. */
    (void)text_format(
        date, sizeof(date), "%.4s%.2s%.5s%.2s%.2sZ", now, now + 5, now + 8, now + 14, now + 17);
    struct s3_sign_input input = { .method = http->method,
        .target = url_build(request, call, settings, host),
        .payload = is_put ? "UNSIGNED-PAYLOAD" : S3_EMPTY_SHA256,
        .date = date,
        .region = settings->region };

    put_header(&out, "content-type", is_put ? "application/octet-stream" : "");
    put_header(&out, "host", host);
    put_header(&out, "range", range);
    put_header(&out, "x-amz-content-sha256", input.payload);
    put_header(&out, "x-amz-date", date);
    put_header(&out, "x-amz-security-token", credentials->token);
    if (is_put && settings->encryption != BUCKET_ENCRYPTION_DEFAULT) {
        put_header(&out, "x-amz-server-side-encryption",
            settings->encryption == BUCKET_ENCRYPTION_KMS ? "aws:kms" : "AES256");
        put_header(&out, "x-amz-server-side-encryption-aws-kms-key-id", settings->kms_key);
    }
    input.headers = writer_slice(&out);
    s3_sign(&input, credentials, &out);
    writer_u8(&out, 0);
    ASSERT(!out.failed);
}
