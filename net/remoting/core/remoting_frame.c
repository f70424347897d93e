/* Decodes frames (remoting_frame.h). Every send has a header, so this file parses JSON headers in
 * place, without a JSON library and without allocations. The decoders of JSON and binary headers
 * are both in this file, so that the compiler can inline them. */
#include "net/remoting/core/remoting_frame.h"

#include "base/reader.h"
#include "base/text.h"
#include "net/remoting/core/remoting_frame_private.h"

#define HEADER_BYTES_MIN 2u
#define LANGUAGE_OTHER   7u
#define JSON_DEPTH_MAX   16u

static const char *const languages[] = { "JAVA", "CPP", "DOTNET", "PYTHON", "DELPHI", "ERLANG",
    "RUBY", "OTHER", "HTTP", "GO", "PHP", "OMS", "RUST", "NODE_JS" };

struct field_list {
    uint32_t count;
    struct remoting_field at[REMOTING_FIELDS_MAX];
};

/* ---- fields ---------------------------------------------------------------------------------- */

static bool key_is_after(struct bytes a, struct bytes b)
{
    size_t common_bytes = (size_t)u64_min(a.size_bytes, b.size_bytes);

    for (size_t i = 0; i < common_bytes; i++) {
        if (a.base[i] != b.base[i])
            return a.base[i] > b.base[i];
    }
    return a.size_bytes > b.size_bytes;
}

/* A Java client that signs a binary header writes most fields twice. A key with two different
 * values is invalid: the signature would not say which value counts. */
static MUST_USE enum status field_insert(
    struct field_list *list, struct bytes key, struct bytes value)
{
    uint32_t at = list->count;

    while (at > 0 && key_is_after(list->at[at - 1].key, key))
        at--;
    if (at > 0 && !key_is_after(key, list->at[at - 1].key))
        return bytes_equal(list->at[at - 1].value, value) ? STATUS_OK : STATUS_INVALID;
    if (list->count == REMOTING_FIELDS_MAX)
        return STATUS_INVALID;
    for (uint32_t i = list->count; i > at; i--)
        list->at[i] = list->at[i - 1];
    list->at[at] = (struct remoting_field){ key, value };
    list->count++;
    return STATUS_OK;
}

/* Most keys of a send are single letters, and come in order. */
static inline MUST_USE enum status field_add(
    struct field_list *list, struct bytes key, struct bytes value)
{
    uint32_t count = list->count;

    if (count == 0 || count == REMOTING_FIELDS_MAX || key.size_bytes == 0 ||
        list->at[count - 1].key.size_bytes == 0 || list->at[count - 1].key.base[0] >= key.base[0])
        return field_insert(list, key, value);
    list->at[list->count++] = (struct remoting_field){ key, value };
    return STATUS_OK;
}

const char *remoting_language_name(uint8_t language)
{
    return languages[language < ARRAY_COUNT(languages) ? language : LANGUAGE_OTHER];
}

/* ---- the JSON header ------------------------------------------------------------------------- */

struct json_cursor {
    uint8_t *at, *end;
};

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

/* Returns the next character that is not white space, or 0 at the end. */
static inline uint8_t json_peek(struct json_cursor *in)
{
    if (in->at < in->end && *in->at > ' ')
        return *in->at;
    while (in->at < in->end && is_space(*in->at))
        in->at++;
    return in->at < in->end ? *in->at : 0;
}

static inline bool json_take(struct json_cursor *in, uint8_t expected)
{
    if (json_peek(in) != expected)
        return false;
    in->at++;
    return true;
}

static MUST_USE enum status json_hex(struct json_cursor *in, uint32_t *out)
{
    uint8_t unit[2];

    if (in->end - in->at < 4)
        return STATUS_INVALID;
    TRY(text_parse_hex(bytes_make(in->at, 4), unit, sizeof(unit)));
    in->at += 4;
    *out = (uint32_t)unit[0] << 8 | unit[1];
    return STATUS_OK;
}

/* Reads what follows "\u". Half a surrogate pair becomes '?', as Java encodes and signs it. */
static MUST_USE enum status json_code_point(struct json_cursor *in, uint32_t *out)
{
    uint32_t high, low;

    TRY(json_hex(in, &high));
    *out = high >= 0xD800 && high < 0xE000 ? '?' : high;
    if (high < 0xD800 || high >= 0xDC00 || in->end - in->at < 2 || in->at[0] != '\\' ||
        in->at[1] != 'u')
        return STATUS_OK;
    struct json_cursor next = { in->at + 2, in->end };
    TRY(json_hex(&next, &low));
    if (low >= 0xDC00 && low < 0xE000) {
        *out = 0x10000 + ((high - 0xD800) << 10) + (low - 0xDC00);
        *in = next;
    }
    return STATUS_OK;
}

static uint8_t *utf8_put(uint8_t *to, uint32_t code_point)
{
    static const uint8_t leads[] = { 0x00, 0xC0, 0xE0, 0xF0 };
    unsigned more = code_point < 0x80 ? 0 : code_point < 0x800 ? 1 : code_point < 0x10000 ? 2 : 3;

    *to++ = (uint8_t)(leads[more] | code_point >> 6 * more);
    while (more-- > 0)
        *to++ = (uint8_t)(0x80 | (code_point >> 6 * more & 0x3F));
    return to;
}

/* Reads what follows a backslash. */
static MUST_USE enum status json_escape(struct json_cursor *in, uint32_t *out)
{
    static const char escaped[] = "\"\\/bfnrt", meant[] = "\"\\/\b\f\n\r\t";

    if (in->at == in->end)
        return STATUS_INVALID;
    uint8_t kind = *in->at++;
    if (kind == 'u')
        return json_code_point(in, out);
    const char *found = (const char *)memchr(escaped, kind, sizeof(escaped) - 1);
    if (found == NULL)
        return STATUS_INVALID;
    *out = (uint8_t)meant[found - escaped];
    return STATUS_OK;
}

/* Returns the first quote or backslash, or `end`. It tests eight bytes at once, because a loop over
 * single bytes mispredicts the end of nearly every text. */
static inline uint8_t *json_plain_end(uint8_t *at, const uint8_t *end)
{
    uint64_t word;

    for (; end - at >= (ptrdiff_t)sizeof(word); at += sizeof(word)) {
        memcpy(&word, at, sizeof(word));
        uint64_t found = json_special_bits(word);
        if (found != 0)
            return at + __builtin_ctzll(found) / 8;
    }
    while (at < end && *at != '"' && *at != '\\')
        at++;
    return at;
}

/* Moves the bytes before the next quote or backslash down to *to, and returns where they ended. */
static inline uint8_t *json_move_plain(uint8_t *at, const uint8_t *end, uint8_t **to)
{
    uint64_t word;

    /* At this distance, a whole word can be written without overwriting an unread byte. */
    while (at - *to >= (ptrdiff_t)sizeof(word) && end - at >= (ptrdiff_t)sizeof(word)) {
        memcpy(&word, at, sizeof(word));
        memcpy(*to, &word, sizeof(word));
        uint64_t found = json_special_bits(word);
        if (found != 0) {
            *to += __builtin_ctzll(found) / 8;
            return at + __builtin_ctzll(found) / 8;
        }
        *to += sizeof(word);
        at += sizeof(word);
    }
    size_t plain_bytes = (size_t)(json_plain_end(at, end) - at);
    memmove(*to, at, plain_bytes);
    *to += plain_bytes;
    return at + plain_bytes;
}

/* Goes on with a text at its first backslash. An escape is never shorter than its character, so the
 * text fits where it stands. */
static MUST_USE enum status json_unescape(struct json_cursor *in, uint8_t **last)
{
    uint8_t *at = in->at, *end = in->end, *to = *last;

    while (at < end && *at == '\\') {
        /* Each property of a message has two of these. */
        if (end - at >= ESCAPE_BYTES && memcmp(at + 1, "u000", 4) == 0 &&
            (at[5] == '1' || at[5] == '2')) {
            *to++ = (uint8_t)(at[5] - '0');
            at += ESCAPE_BYTES;
        } else {
            uint32_t code_point;

            in->at = at + 1;
            TRY(json_escape(in, &code_point));
            to = utf8_put(to, code_point);
            at = in->at;
        }
        at = json_move_plain(at, end, &to);
    }
    in->at = at;
    *last = to;
    return STATUS_OK;
}

static inline MUST_USE enum status json_text(struct json_cursor *in, struct bytes *out)
{
    if (!json_take(in, '"'))
        return STATUS_INVALID;
    uint8_t *first = in->at, *last = json_plain_end(first, in->end);
    in->at = last;
    if (last < in->end && *last == '\\')
        TRY(json_unescape(in, &last));
    if (in->at == in->end)
        return STATUS_INVALID;
    in->at++;
    *out = bytes_make(first, (size_t)(last - first));
    return STATUS_OK;
}

static MUST_USE enum status json_skip_nested(struct json_cursor *in)
{
    uint32_t depth = 0;
    struct bytes text;

    do {
        uint8_t next = json_peek(in);

        if (next == 0 || depth > JSON_DEPTH_MAX)
            return STATUS_INVALID;
        if (next == '"') {
            TRY(json_text(in, &text));
            continue;
        }
        depth += next == '{' || next == '[';
        depth -= next == '}' || next == ']';
        in->at++;
    } while (depth > 0);
    return STATUS_OK;
}

/* Reads any value. A number or a boolean is returned as it is written, because C++ clients do not
 * quote them. For null, an object or an array, the result's base is NULL. */
static MUST_USE enum status json_value(struct json_cursor *in, struct bytes *out)
{
    uint8_t next = json_peek(in);
    const uint8_t *first = in->at;

    *out = BYTES_NONE;
    if (next == '"')
        return json_text(in, out);
    if (next == '{' || next == '[')
        return json_skip_nested(in);
    while (in->at < in->end && *in->at != ',' && *in->at != '}' && !is_space(*in->at))
        in->at++;
    struct bytes word = bytes_make(first, (size_t)(in->at - first));
    if (!bytes_equal(word, BYTES_LITERAL("null")))
        *out = word;
    return word.size_bytes > 0 ? STATUS_OK : STATUS_INVALID;
}

/* Reads the key of an object's next member, and its colon. Returns END behind the object. */
static MUST_USE enum status json_member(struct json_cursor *in, bool is_first, struct bytes *key)
{
    if (is_first && !json_take(in, '{'))
        return STATUS_INVALID;
    if (json_take(in, '}'))
        return STATUS_END;
    if (!is_first && !json_take(in, ','))
        return STATUS_INVALID;
    TRY(json_text(in, key));
    return json_take(in, ':') ? STATUS_OK : STATUS_INVALID;
}

/* Reads a further member that has the usual form ,"key":"value" without white space or escapes.
 * Returns false, and reads nothing, for any other form. */
static inline bool json_plain_member(struct json_cursor *in, struct bytes *key, struct bytes *value)
{
    uint8_t *at = in->at, *end = in->end;

    if (end - at < 2 || memcmp(at, ",\"", 2) != 0)
        return false;
    uint8_t *key_end = json_plain_end(at + 2, end);
    if (end - key_end < 3 || memcmp(key_end, "\":\"", 3) != 0)
        return false;
    uint8_t *value_end = json_plain_end(key_end + 3, end);
    if (value_end == end || *value_end != '"')
        return false;
    *key = bytes_make(at + 2, (size_t)(key_end - at - 2));
    *value = bytes_make(key_end + 3, (size_t)(value_end - key_end - 3));
    in->at = value_end + 1;
    return true;
}

static MUST_USE enum status json_fields(struct json_cursor *in, struct field_list *fields)
{
    struct bytes key, value;
    enum status status;

    for (bool is_first = true; (status = json_member(in, is_first, &key)) == STATUS_OK;
        is_first = false) {
        TRY(json_value(in, &value));
        if (value.base != NULL)
            TRY(field_add(fields, key, value));
        while (json_plain_member(in, &key, &value))
            TRY(field_add(fields, key, value));
    }
    return status == STATUS_END ? STATUS_OK : status;
}

static int32_t int_of(struct bytes text, int32_t fallback)
{
    int64_t number;

    return remoting_parse_i64(text, &number) ? (int32_t)number : fallback;
}

/* A language is a name, or its number. */
static uint8_t language_of(struct bytes text)
{
    for (size_t i = 0; i < ARRAY_COUNT(languages); i++) {
        if (bytes_equal_text(text, languages[i]))
            return (uint8_t)i;
    }
    for (size_t i = 0; i < ARRAY_COUNT(languages); i++) {
        if (remoting_name_matches(text, languages[i]))
            return (uint8_t)i;
    }
    return (uint8_t)int_of(text, LANGUAGE_OTHER);
}

enum header_member {
    HEADER_CODE,
    HEADER_OPAQUE,
    HEADER_FLAG,
    HEADER_VERSION,
    HEADER_LANGUAGE,
    HEADER_FIELDS,
    HEADER_FORM, /* Java sends it with every request, and it has no effect */
    HEADER_REMARK,
    HEADER_OTHER,
};

/* The first loop is unrolled, so that the usual spelling costs only comparisons with constants. */
static inline enum header_member header_member_of(struct bytes key)
{
    static const char *const names[HEADER_OTHER] = { "code", "opaque", "flag", "version",
        "language", "extFields", "serializeTypeCurrentRPC", "remark" };

#pragma GCC unroll 8
    for (int i = 0; i < HEADER_OTHER; i++) {
        if (bytes_equal(key, bytes_make(names[i], strlen(names[i]))))
            return (enum header_member)i;
    }
    for (int i = 0; i < HEADER_OTHER; i++) {
        if (remoting_name_matches(key, names[i]))
            return (enum header_member)i;
    }
    return HEADER_OTHER;
}

static void json_set_member(
    struct remoting_frame *out, enum header_member member, struct bytes value)
{
    if (member == HEADER_CODE)
        out->code = int_of(value, -1);
    else if (member == HEADER_OPAQUE)
        out->opaque = int_of(value, 0);
    else if (member == HEADER_FLAG)
        out->flags = (uint32_t)int_of(value, 0);
    else if (member == HEADER_VERSION)
        out->version = int_of(value, 0);
    else if (member == HEADER_LANGUAGE)
        out->language = language_of(value);
    else if (member == HEADER_REMARK)
        out->remark = value;
}

static MUST_USE enum status json_decode(
    struct json_cursor in, struct field_list *fields, struct remoting_frame *out)
{
    struct bytes key, value;
    enum status status;

    for (bool is_first = true; (status = json_member(&in, is_first, &key)) == STATUS_OK;
        is_first = false) {
        enum header_member member = header_member_of(key);

        if (member == HEADER_FIELDS && json_peek(&in) == '{') {
            TRY(json_fields(&in, fields));
            continue;
        }
        TRY(json_value(&in, &value));
        json_set_member(out, member, value);
    }
    (void)json_peek(&in); /* C++ clients end their header with a line break */
    return status == STATUS_END && in.at == in.end ? STATUS_OK : STATUS_INVALID;
}

/* ---- the binary header ----------------------------------------------------------------------- */

static MUST_USE enum status sized_decode(struct reader *in, struct bytes *out)
{
    uint32_t size_bytes;

    TRY(reader_u32_be(in, &size_bytes));
    return reader_bytes(in, size_bytes, out);
}

static MUST_USE enum status binary_decode(
    struct reader in, struct field_list *fields, struct remoting_frame *out)
{
    struct reader entries;
    struct bytes key, value;
    uint32_t opaque;
    uint16_t code, version, key_bytes;

    TRY(reader_u16_be(&in, &code));
    TRY(reader_u8(&in, &out->language));
    TRY(reader_u16_be(&in, &version));
    TRY(reader_u32_be(&in, &opaque));
    TRY(reader_u32_be(&in, &out->flags));
    TRY(sized_decode(&in, &out->remark));
    TRY(sized_decode(&in, &entries.rest));
    while (reader_left(&entries) > 0) {
        TRY(reader_u16_be(&entries, &key_bytes));
        TRY(reader_bytes(&entries, key_bytes, &key));
        TRY(sized_decode(&entries, &value));
        TRY(field_add(fields, key, value));
    }
    out->code = code;
    out->version = version;
    out->opaque = (int32_t)opaque;
    return STATUS_OK;
}

/* ---- frames ---------------------------------------------------------------------------------- */

enum status remoting_frame_prefix(struct bytes first, struct remoting_prefix *out)
{
    struct reader in = { first };
    uint32_t rest_bytes, mark;

    if (reader_u32_be(&in, &rest_bytes) != STATUS_OK || reader_u32_be(&in, &mark) != STATUS_OK)
        return STATUS_AGAIN;
    uint32_t header_bytes = mark & 0xFFFFFF, form = mark >> 24;
    if (form > FORM_BINARY || header_bytes < HEADER_BYTES_MIN ||
        header_bytes > REMOTING_HEADER_BYTES_MAX || rest_bytes < header_bytes + 4 ||
        rest_bytes > REMOTING_FRAME_BYTES_MAX - 4)
        return STATUS_INVALID;
    *out = (struct remoting_prefix){ (size_t)rest_bytes + 4, header_bytes, form == FORM_BINARY };
    return STATUS_OK;
}

enum status remoting_frame_decode(
    uint8_t *bytes, size_t size_bytes, struct arena *arena, struct remoting_frame *out)
{
    struct remoting_frame frame = { .code = -1, .language = LANGUAGE_OTHER };
    struct remoting_prefix prefix;
    struct field_list fields;

    if (remoting_frame_prefix(bytes_make(bytes, size_bytes), &prefix) != STATUS_OK ||
        size_bytes < REMOTING_PREFIX_BYTES + prefix.header_bytes)
        return STATUS_INVALID;
    uint8_t *header = bytes + REMOTING_PREFIX_BYTES, *body = header + prefix.header_bytes;
    fields.count = 0;
    if (prefix.is_binary)
        TRY(binary_decode(
            (struct reader){ bytes_make(header, prefix.header_bytes) }, &fields, &frame));
    else
        TRY(json_decode((struct json_cursor){ header, body }, &fields, &frame));
    size_t fields_bytes = fields.count * sizeof(fields.at[0]);
    void *copy = arena_space(arena, fields_bytes + 1);
    if (copy == NULL)
        return STATUS_OVERLOAD;
    memcpy(copy, fields.at, fields_bytes);
    frame.fields = (const struct remoting_field *)copy;
    frame.field_count = fields.count;
    frame.is_binary = prefix.is_binary;
    frame.body = bytes_make(body, size_bytes - REMOTING_PREFIX_BYTES - prefix.header_bytes);
    *out = frame;
    return STATUS_OK;
}
