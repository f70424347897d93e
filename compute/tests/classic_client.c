/* See classic_client.h. */
#include "compute/tests/classic_client.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "base/writer.h"
#include "net/hmac.h"
#include "net/json.h"

static struct bytes body_of(const struct classic_request *request)
{
    return request->body_bytes > 0 ? bytes_make(request->body, request->body_bytes)
                                   : bytes_from_text(request->body);
}

static void sign(struct mem *mem, const struct classic_request *request, char out[32])
{
    uint8_t content[CLASSIC_REQUEST_BYTES], digest[HMAC_SHA1];
    struct writer all = writer_make(content, sizeof(content));
    struct hmac_key *key = hmac_key_create(mem, HMAC_SHA1, bytes_from_text(request->secret_key));

    writer_bytes(&all, bytes_from_text(request->access_key));
    for (unsigned i = 0; request->fields[i] != NULL; i += 2)
        writer_bytes(&all, bytes_from_text(request->fields[i + 1]));
    if (request->body != NULL)
        writer_bytes(&all, body_of(request));
    hmac_sign(key, writer_slice(&all), digest);
    hmac_key_destroy(key);
    enum status status = text_base64_url(bytes_make(digest, sizeof(digest)), out, 32);
    ASSERT(status == STATUS_OK);
    for (char *at = out; *at != 0; at++)
        *at = (char)(*at == '-' ? '+' : *at == '_' ? '/' : *at);
    memcpy(out + 27, "=", 2);
}

static void field_put(struct writer *out, bool is_binary, const char *key, const char *value)
{
    char text[512];

    if (is_binary) {
        writer_u16_be(out, (uint16_t)strlen(key));
        writer_bytes(out, bytes_from_text(key));
        writer_u32_be(out, (uint32_t)strlen(value));
        writer_bytes(out, bytes_from_text(value));
        return;
    }
    (void)text_format(text, sizeof(text), "%s\"%s\":\"", out->used_bytes > 0 ? "," : "", key);
    writer_bytes(out, bytes_from_text(text));
    for (; *value != 0; value++) {
        bool is_plain = (uint8_t)*value >= ' ' && *value != '"' && *value != '\\';

        (void)text_format(text, sizeof(text), is_plain ? "%c" : "\\u%04x", *value);
        writer_bytes(out, bytes_from_text(text));
    }
    writer_u8(out, '"');
}

struct bytes classic_encode(struct mem *mem, const struct classic_request *request, uint8_t *out)
{
    uint8_t bytes[CLASSIC_REQUEST_BYTES];
    struct writer fields = writer_make(bytes, sizeof(bytes));
    struct writer frame = writer_make(out, CLASSIC_REQUEST_BYTES), prefix = writer_make(out, 8);
    char text[128];

    for (unsigned i = 0; request->fields[i] != NULL; i += 2)
        field_put(&fields, request->is_binary, request->fields[i], request->fields[i + 1]);
    if (request->access_key != NULL) {
        sign(mem, request, text);
        field_put(&fields, request->is_binary, "Signature", text);
        field_put(&fields, request->is_binary, "AccessKey", request->access_key);
    }
    writer_u64_be(&frame, 0);
    if (request->is_binary) {
        writer_u16_be(&frame, (uint16_t)request->code);
        writer_u8(&frame, request->language);
        writer_u16_be(&frame, request->version != 0 ? request->version : 479);
        writer_u32_be(&frame, (uint32_t)request->opaque);
        writer_u32_be(&frame, (uint32_t)request->flag);
        writer_u32_be(&frame, 0);
        writer_u32_be(&frame, (uint32_t)fields.used_bytes);
    } else if (request->version != 0) {
        static const char *const languages[] = { [0] = "JAVA", [1] = "CPP", [9] = "GO" };

        (void)text_format(text, sizeof(text),
            "{\"code\":%d,\"opaque\":%d,\"flag\":%d,\"language\":\"%s\",\"version\":%u,"
            "\"extFields\":{",
            request->code, request->opaque, request->flag, languages[request->language],
            request->version);
        writer_bytes(&frame, bytes_from_text(text));
    } else {
        (void)text_format(text, sizeof(text),
            "{\"code\":%d,\"opaque\":%d,\"flag\":%d,%s\"extFields\":{", request->code,
            request->opaque, request->flag, request->is_go ? "\"language\":\"GO\"," : "");
        writer_bytes(&frame, bytes_from_text(text));
    }
    writer_bytes(&frame, writer_slice(&fields));
    writer_bytes(&frame, bytes_from_text(request->is_binary ? "" : "}}"));
    uint32_t mark = (uint32_t)request->is_binary << 24 | (uint32_t)(frame.used_bytes - 8);
    if (request->body != NULL)
        writer_bytes(&frame, body_of(request));
    ASSERT(!frame.failed);
    writer_u32_be(&prefix, (uint32_t)frame.used_bytes - 4);
    writer_u32_be(&prefix, mark);
    return writer_slice(&frame);
}

static MUST_USE enum status header_decode(struct bytes header, struct classic_answer *out)
{
    struct reader in = { header };
    struct bytes skipped, remark;
    struct json_value *object;
    char error[JSON_ERROR_BYTES];
    uint32_t opaque, flag, remark_bytes;
    uint16_t code;

    if (!out->is_binary) {
        TRY(json_parse(header, &object, error));
        out->code = (int)json_get_i64(object, "code", -1);
        out->opaque = (int)json_get_i64(object, "opaque", -1);
        out->flag = (int)json_get_i64(object, "flag", -1);
        (void)text_copy(
            out->remark, sizeof(out->remark), bytes_from_text(json_get_text(object, "remark", "")));
        json_release(object);
        return STATUS_OK;
    }
    TRY(reader_u16_be(&in, &code));
    TRY(reader_bytes(&in, 3, &skipped));
    TRY(reader_u32_be(&in, &opaque));
    TRY(reader_u32_be(&in, &flag));
    TRY(reader_u32_be(&in, &remark_bytes));
    TRY(reader_bytes(&in, remark_bytes, &remark));
    out->code = code;
    out->opaque = (int)opaque;
    (void)text_copy(out->remark, sizeof(out->remark), remark);
    out->flag = (int)flag;
    return flag <= 2 ? STATUS_OK : STATUS_INVALID;
}

bool classic_decode(struct bytes in, struct classic_answer *out)
{
    struct reader all = { in }, frame;
    struct bytes header;
    uint32_t rest_bytes, mark;

    if (reader_u32_be(&all, &rest_bytes) != STATUS_OK ||
        reader_bytes(&all, rest_bytes, &frame.rest) != STATUS_OK)
        return false;
    bool is_good = reader_u32_be(&frame, &mark) == STATUS_OK &&
                   reader_bytes(&frame, mark & 0xFFFFFF, &header) == STATUS_OK;
    ASSERT(is_good);
    *out = (struct classic_answer){
        .is_binary = mark >> 24 == 1, .body = frame.rest, .frame_bytes = (size_t)rest_bytes + 4
    };
    out->header = header;
    enum status status = header_decode(header, out);
    ASSERT(status == STATUS_OK);
    return true;
}

bool classic_has(const struct classic_answer *answer, const char *text)
{
    return strstr(answer->remark, text) != NULL ||
           memmem(answer->body.base, answer->body.size_bytes, text, strlen(text)) != NULL;
}

const char *classic_field(const struct classic_answer *answer, const char *key, char out[256])
{
    struct json_value *object;
    char error[JSON_ERROR_BYTES];
    enum status status = json_parse(answer->header, &object, error);

    ASSERT(status == STATUS_OK);
    (void)text_copy(
        out, 256, bytes_from_text(json_get_text(json_get(object, "extFields"), key, "")));
    json_release(object);
    return out;
}
