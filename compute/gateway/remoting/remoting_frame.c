/* See remoting_frame.h. */
#include "compute/gateway/remoting/remoting_frame.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "base/writer.h"
#include "net/json.h"

#define FORM_JSON        0u
#define FORM_BINARY      1u
#define FLAG_ANSWER      1u
#define FLAG_ONEWAY      2u
#define HEADER_BYTES_MIN 2u
#define VERSION          479 /* RocketMQ 5.3.3 */
#define ANSWER_BYTES     160 /* of a prefix and a header without its remark */

struct prefix {
    size_t frame_bytes, header_bytes;
    uint8_t form;
};

struct decoding {
    struct arena *arena;
    struct remoting_field *fields;
    uint32_t count;
    enum status status;
};

static MUST_USE enum status prefix_decode(struct reader *in, struct prefix *out)
{
    uint32_t rest_bytes, mark;

    if (reader_u32_be(in, &rest_bytes) != STATUS_OK || reader_u32_be(in, &mark) != STATUS_OK)
        return STATUS_AGAIN;
    uint32_t header_bytes = mark & 0xFFFFFF;
    if (mark >> 24 > FORM_BINARY || header_bytes < HEADER_BYTES_MIN ||
        header_bytes > REMOTING_FRAME_BYTES_MAX || rest_bytes < header_bytes + 4)
        return STATUS_INVALID;
    *out = (struct prefix){ (size_t)rest_bytes + 4, header_bytes, (uint8_t)(mark >> 24) };
    return STATUS_OK;
}

enum status remoting_frame_size(struct bytes first, size_t *out_bytes)
{
    struct reader in = { first };
    struct prefix prefix;

    TRY(prefix_decode(&in, &prefix));
    *out_bytes = prefix.frame_bytes <= REMOTING_FRAME_BYTES_MAX
                     ? prefix.frame_bytes
                     : REMOTING_PREFIX_BYTES + prefix.header_bytes;
    return STATUS_OK;
}

static int key_compare(struct bytes a, struct bytes b)
{
    int order = memcmp(a.base, b.base, (size_t)u64_min(a.size_bytes, b.size_bytes));

    return order != 0 ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}

static MUST_USE enum status field_add(struct decoding *to, struct bytes key, struct bytes value)
{
    const struct remoting_field field = { arena_copy(to->arena, key),
        arena_copy(to->arena, value) };
    uint32_t at = to->count;

    if (field.key.base == NULL || field.value.base == NULL)
        return STATUS_OVERLOAD;
    while (at > 0 && key_compare(to->fields[at - 1].key, field.key) > 0)
        at--;
    if (to->count == REMOTING_FIELDS_MAX || (at > 0 && bytes_equal(to->fields[at - 1].key, key)))
        return STATUS_INVALID;
    memmove(&to->fields[at + 1], &to->fields[at], (to->count - at) * sizeof(field));
    to->fields[at] = field;
    to->count++;
    return STATUS_OK;
}

static void field_visit(const char *key, const char *text, void *context)
{
    struct decoding *to = (struct decoding *)context;

    if (to->status == STATUS_OK)
        to->status = field_add(to, bytes_from_text(key), bytes_from_text(text));
}

static MUST_USE enum status json_decode(
    struct bytes header, struct decoding *to, struct remoting_request *out)
{
    char error[JSON_ERROR_BYTES];
    struct json_value *object;

    TRY(json_parse(header, &object, error));
    out->code = (int32_t)json_get_i64(object, "code", -1);
    out->opaque = (int32_t)json_get_i64(object, "opaque", 0);
    out->wants_answer = (json_get_u64(object, "flag", 0) & (FLAG_ANSWER | FLAG_ONEWAY)) == 0;
    json_each_scalar(json_get(object, "extFields"), field_visit, to);
    json_release(object);
    return to->status;
}

static MUST_USE enum status sized_decode(struct reader *in, struct bytes *out)
{
    uint32_t size_bytes;

    TRY(reader_u32_be(in, &size_bytes));
    return reader_bytes(in, size_bytes, out);
}

static MUST_USE enum status binary_decode(
    struct bytes header, struct decoding *to, struct remoting_request *out)
{
    struct reader in = { header }, fields;
    struct bytes skipped, key, value;
    uint32_t opaque, flag;
    uint16_t code, key_bytes;

    TRY(reader_u16_be(&in, &code));
    TRY(reader_bytes(&in, 3, &skipped)); /* language, version */
    TRY(reader_u32_be(&in, &opaque));
    TRY(reader_u32_be(&in, &flag));
    TRY(sized_decode(&in, &skipped)); /* remark */
    TRY(sized_decode(&in, &fields.rest));
    while (reader_left(&fields) > 0) {
        TRY(reader_u16_be(&fields, &key_bytes));
        TRY(reader_bytes(&fields, key_bytes, &key));
        TRY(sized_decode(&fields, &value));
        TRY(field_add(to, key, value));
    }
    out->code = code;
    out->opaque = (int32_t)opaque;
    out->wants_answer = (flag & (FLAG_ANSWER | FLAG_ONEWAY)) == 0;
    return STATUS_OK;
}

enum status remoting_frame_decode(
    struct bytes frame, struct arena *arena, struct remoting_request *out)
{
    struct reader in = { frame };
    struct remoting_request request = { 0 };
    struct decoding to = { .arena = arena };
    struct prefix prefix;
    struct bytes header;

    if (prefix_decode(&in, &prefix) != STATUS_OK)
        return STATUS_INVALID;
    TRY(reader_bytes(&in, prefix.header_bytes, &header));
    to.fields =
        (struct remoting_field *)arena_space(arena, REMOTING_FIELDS_MAX * sizeof(*to.fields));
    request.body = arena_copy(arena, in.rest);
    if (to.fields == NULL || request.body.base == NULL)
        return STATUS_OVERLOAD;
    request.is_binary = prefix.form == FORM_BINARY;
    request.is_cut = frame.size_bytes < prefix.frame_bytes;
    TRY(request.is_binary ? binary_decode(header, &to, &request)
                          : json_decode(header, &to, &request));
    request.fields = to.fields;
    request.field_count = to.count;
    *out = request;
    return STATUS_OK;
}

struct bytes remoting_frame_field(const struct remoting_request *request, const char *key)
{
    for (uint32_t i = 0; i < request->field_count; i++) {
        if (bytes_equal_text(request->fields[i].key, key))
            return request->fields[i].value;
    }
    return BYTES_LITERAL("");
}

/* Java adds the zone's fields when it has signed. */
static bool is_signed(struct bytes key)
{
    return !bytes_equal_text(key, "Signature") && !bytes_equal_text(key, "__ZONE_NAME") &&
           !bytes_equal_text(key, "__ZONE_MODE");
}

struct bytes remoting_frame_signed(const struct remoting_request *request, struct arena *arena)
{
    size_t size_bytes = request->body.size_bytes + 1;

    for (uint32_t i = 0; i < request->field_count; i++)
        size_bytes += request->fields[i].value.size_bytes;
    void *base = arena_space(arena, size_bytes);
    if (base == NULL)
        return BYTES_NONE;
    struct writer out = writer_make(base, size_bytes);
    for (uint32_t i = 0; i < request->field_count; i++) {
        if (is_signed(request->fields[i].key))
            writer_bytes(&out, request->fields[i].value);
    }
    writer_bytes(&out, request->body);
    return writer_slice(&out);
}

static void remark_encode(struct writer *out, const char *remark, bool is_json)
{
    for (const char *at = remark; *at != 0; at++) {
        if (is_json && (*at == '"' || *at == '\\'))
            writer_u8(out, '\\');
        writer_u8(out, *at >= ' ' && *at <= '~' ? (uint8_t)*at : '?');
    }
}

/* Clients of C++ and Go want every member, and of its type. */
static void json_encode(
    struct writer *out, int32_t opaque, enum remoting_code code, const char *remark)
{
    char text[ANSWER_BYTES];

    (void)text_format(text, sizeof(text),
        "{\"code\":%d,\"language\":\"JAVA\",\"version\":%d,\"opaque\":%d,\"flag\":%u,\"remark\":\"",
        (int)code, VERSION, (int)opaque, FLAG_ANSWER);
    writer_bytes(out, bytes_from_text(text));
    remark_encode(out, remark, true);
    writer_bytes(out, BYTES_LITERAL("\",\"extFields\":{}}"));
}

static void binary_encode(
    struct writer *out, int32_t opaque, enum remoting_code code, const char *remark)
{
    writer_u16_be(out, (uint16_t)code);
    writer_u8(out, 0); /* JAVA */
    writer_u16_be(out, VERSION);
    writer_u32_be(out, (uint32_t)opaque);
    writer_u32_be(out, FLAG_ANSWER);
    writer_u32_be(out, (uint32_t)strlen(remark));
    remark_encode(out, remark, false);
    writer_u32_be(out, 0);
}

struct bytes remoting_frame_head(const struct remoting_request *request, enum remoting_code code,
    const char *remark, size_t body_bytes, struct arena *arena)
{
    size_t size_bytes = ANSWER_BYTES + 2 * strlen(remark);
    void *base = arena_space(arena, size_bytes);

    if (base == NULL)
        return BYTES_NONE;
    struct writer out = writer_make(base, size_bytes);
    struct writer prefix = writer_make(base, REMOTING_PREFIX_BYTES);
    writer_u64_be(&out, 0);
    if (request->is_binary)
        binary_encode(&out, request->opaque, code, remark);
    else
        json_encode(&out, request->opaque, code, remark);
    ASSERT(!out.failed);
    writer_u32_be(&prefix, (uint32_t)(out.used_bytes - 4 + body_bytes));
    writer_u32_be(&prefix, (request->is_binary ? FORM_BINARY : FORM_JSON) << 24 |
                               (uint32_t)(out.used_bytes - REMOTING_PREFIX_BYTES));
    return writer_slice(&out);
}
