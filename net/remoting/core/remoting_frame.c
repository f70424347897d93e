/* See remoting_frame.h. A JSON header is on the path of every send, and is flat. So this file reads
 * it in place, without a JSON library and without allocations. */
#include "net/remoting/core/remoting_frame.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"

#define FORM_JSON        0u
#define FORM_BINARY      1u
#define HEADER_BYTES_MIN 2u
#define HEAD_BYTES       192u /* of a prefix and a header, without its remark and fields */
#define ESCAPE_BYTES     6u   /* \u0001 */
#define LANGUAGE_OTHER   7u
#define JSON_DEPTH_MAX   16u
#define QUOTED(text)     #text
#define TEXT_OF(macro)   QUOTED(macro)
#define EACH_BYTE(value) (UINT64_C(0x0101010101010101) * (value))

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

struct bytes remoting_frame_field(const struct remoting_frame *frame, const char *key)
{
    struct bytes wanted = bytes_from_text(key);

    for (uint32_t i = 0; i < frame->field_count; i++) {
        struct bytes found = frame->fields[i].key;

        if (found.size_bytes == wanted.size_bytes && found.size_bytes > 0 &&
            found.base[0] == wanted.base[0] && bytes_equal(found, wanted))
            return frame->fields[i].value;
    }
    return BYTES_LITERAL("");
}

bool remoting_parse_i64(struct bytes text, int64_t *out)
{
    bool is_negative = text.size_bytes > 0 && text.base[0] == '-';
    bool has_sign = is_negative || (text.size_bytes > 0 && text.base[0] == '+');
    uint64_t magnitude;

    if (text_parse_u64(bytes_after(text, has_sign), &magnitude) != STATUS_OK ||
        magnitude > (uint64_t)INT64_MAX + is_negative)
        return false;
    *out = (int64_t)(is_negative ? 0 - magnitude : magnitude);
    return true;
}

bool remoting_parse_bool(struct bytes text)
{
    static const char expected[] = "true";

    if (text.size_bytes != sizeof(expected) - 1)
        return text.size_bytes == 1 && text.base[0] == '1';
    for (size_t i = 0; i < text.size_bytes; i++) {
        if ((text.base[i] | 0x20) != expected[i])
            return false;
    }
    return true;
}

int64_t remoting_frame_number(const struct remoting_frame *frame, const char *key, int64_t fallback)
{
    int64_t number;

    return remoting_parse_i64(remoting_frame_field(frame, key), &number) ? number : fallback;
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

/* Returns a word in which the lowest set bit is in the first quote or backslash of `word`, or 0. */
static inline uint64_t json_special_bits(uint64_t word)
{
    _Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first byte is the lowest");
    uint64_t quotes = word ^ EACH_BYTE('"'), slashes = word ^ EACH_BYTE('\\');

    return ((quotes - EACH_BYTE(1)) | (slashes - EACH_BYTE(1))) & ~word & EACH_BYTE(0x80);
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
    return (uint8_t)int_of(text, LANGUAGE_OTHER);
}

static void json_set_member(struct remoting_frame *out, struct bytes key, struct bytes value)
{
    if (bytes_equal(key, BYTES_LITERAL("code")))
        out->code = int_of(value, -1);
    else if (bytes_equal(key, BYTES_LITERAL("opaque")))
        out->opaque = int_of(value, 0);
    else if (bytes_equal(key, BYTES_LITERAL("flag")))
        out->flags = (uint32_t)int_of(value, 0);
    else if (bytes_equal(key, BYTES_LITERAL("version")))
        out->version = int_of(value, 0);
    else if (bytes_equal(key, BYTES_LITERAL("language")))
        out->language = language_of(value);
    else if (bytes_equal(key, BYTES_LITERAL("remark")))
        out->remark = value;
}

static MUST_USE enum status json_decode(
    struct json_cursor in, struct field_list *fields, struct remoting_frame *out)
{
    struct bytes key, value;
    enum status status;

    for (bool is_first = true; (status = json_member(&in, is_first, &key)) == STATUS_OK;
        is_first = false) {
        if (bytes_equal(key, BYTES_LITERAL("extFields")) && json_peek(&in) == '{') {
            TRY(json_fields(&in, fields));
            continue;
        }
        TRY(json_value(&in, &value));
        json_set_member(out, key, value);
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

/* ---- signatures ------------------------------------------------------------------------------ */

/* Java adds the fields of a zone after it has signed. */
static inline bool is_signed(struct bytes key)
{
    return !bytes_equal(key, BYTES_LITERAL("Signature")) &&
           !bytes_equal(key, BYTES_LITERAL("__ZONE_NAME")) &&
           !bytes_equal(key, BYTES_LITERAL("__ZONE_MODE"));
}

enum status remoting_frame_signed(const struct remoting_frame *frame, enum remoting_signing signing,
    struct arena *arena, struct bytes *out)
{
    static const char *const special_keys[REMOTING_SIGNING_COUNT] = { NULL, "_UNIQUE_KEY_QUERY",
        "SecurityToken", "topic" };
    const int32_t route_query = 105;
    const char *special = special_keys[signing];
    size_t size_bytes = 1;

    if ((special != NULL && remoting_frame_field(frame, special).size_bytes == 0) ||
        (signing == REMOTING_SIGNS_MARKED_TOPIC && frame->code != route_query))
        return STATUS_NOT_FOUND;
    for (uint32_t i = 0; i < frame->field_count; i++)
        size_bytes += frame->fields[i].value.size_bytes;
    void *base = arena_space(arena, size_bytes);
    if (base == NULL)
        return STATUS_OVERLOAD;
    struct writer values = writer_make(base, size_bytes);
    for (uint32_t i = 0; i < frame->field_count; i++) {
        const struct remoting_field *field = &frame->fields[i];
        bool is_special = special != NULL && bytes_equal_text(field->key, special);

        if (is_special && signing == REMOTING_SIGNS_MARKED_TOPIC)
            writer_u8(&values, 1);
        else if (is_special || !is_signed(field->key))
            continue;
        writer_bytes(&values, field->value);
    }
    *out = writer_slice(&values);
    return STATUS_OK;
}

/* ---- encoding -------------------------------------------------------------------------------- */

static struct bytes number_format(int64_t value, char space[REMOTING_NUMBER_BYTES])
{
    uint64_t magnitude = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    size_t at = REMOTING_NUMBER_BYTES;

    do
        space[--at] = (char)('0' + magnitude % 10);
    while ((magnitude /= 10) != 0);
    if (value < 0)
        space[--at] = '-';
    return bytes_make(space + at, REMOTING_NUMBER_BYTES - at);
}

void remoting_out_put(struct remoting_out *out, const char *key, struct bytes value)
{
    ASSERT(out->field_count < REMOTING_OUT_FIELDS_MAX);
    out->fields[out->field_count++] = (struct remoting_field){ bytes_from_text(key), value };
}

void remoting_out_put_number(struct remoting_out *out, const char *key, int64_t value)
{
    ASSERT(out->field_count < REMOTING_OUT_FIELDS_MAX);
    remoting_out_put(out, key, number_format(value, out->numbers[out->field_count]));
}

size_t remoting_frame_head_bytes(const struct remoting_out *frame)
{
    size_t size_bytes = HEAD_BYTES + ESCAPE_BYTES * frame->remark.size_bytes;

    for (uint32_t i = 0; i < frame->field_count; i++)
        size_bytes +=
            6 + frame->fields[i].key.size_bytes + ESCAPE_BYTES * frame->fields[i].value.size_bytes;
    return size_bytes;
}

static inline void json_put_number(struct writer *out, struct bytes before, int64_t value)
{
    char space[REMOTING_NUMBER_BYTES];

    writer_bytes(out, before);
    writer_bytes(out, number_format(value, space));
}

static bool is_plain(uint8_t c)
{
    return c >= ' ' && c < 0x80 && c != '"' && c != '\\';
}

/* Returns how many bytes at the start of the text need no escape and are ASCII. */
static inline size_t plain_prefix_bytes(struct bytes text)
{
    uint64_t word;
    size_t at = 0;

    for (; at + sizeof(word) <= text.size_bytes; at += sizeof(word)) {
        memcpy(&word, text.base + at, sizeof(word));
        if ((json_special_bits(word) | (((word - EACH_BYTE(' ')) | word) & EACH_BYTE(0x80))) != 0)
            break;
    }
    while (at < text.size_bytes && is_plain(text.base[at]))
        at++;
    return at;
}

static void json_put_text(struct writer *out, struct bytes text)
{
    static const char digits[] = "0123456789abcdef";

    writer_u8(out, '"');
    while (text.size_bytes > 0) {
        uint8_t first = text.base[0];
        size_t taken_bytes = first >= 0x80 ? text_utf8_size(text) : 0;

        taken_bytes += plain_prefix_bytes(bytes_after(text, taken_bytes));
        if (taken_bytes > 0) {
            writer_copy(out, text.base, taken_bytes);
        } else if (first >= 0x80) {
            writer_u8(out, '?');
        } else if (first >= ' ') {
            writer_u8(out, '\\');
            writer_u8(out, first);
        } else {
            writer_bytes(out, BYTES_LITERAL("\\u00"));
            writer_u8(out, (uint8_t)digits[first >> 4]);
            writer_u8(out, (uint8_t)digits[first & 15]);
        }
        text = bytes_after(text, (size_t)u64_max(taken_bytes, 1));
    }
    writer_u8(out, '"');
}

/* Writes "key":"value" and a comma. Nearly every value needs no escape, and is copied whole. */
static void json_put_field(struct writer *out, struct remoting_field field)
{
    size_t key_bytes = field.key.size_bytes, value_bytes = field.value.size_bytes;

    if (value_bytes == 0 || plain_prefix_bytes(field.value) < value_bytes) {
        writer_u8(out, '"');
        writer_bytes(out, field.key);
        writer_bytes(out, BYTES_LITERAL("\":"));
        json_put_text(out, field.value);
        writer_u8(out, ',');
        return;
    }
    uint8_t *at = (uint8_t *)writer_reserve(out, key_bytes + value_bytes + 6);
    if (at == NULL)
        return;
    at[0] = '"';
    memcpy(at + 1, field.key.base, key_bytes);
    at += 1 + key_bytes;
    at[0] = at[2] = at[3 + value_bytes] = '"';
    at[1] = ':';
    at[4 + value_bytes] = ',';
    memcpy(at + 3, field.value.base, value_bytes);
}

/* C++ and Go clients need every member, and need each field as a text. */
static void json_encode(
    struct writer *out, const struct remoting_out *frame, int32_t opaque, uint32_t flags)
{
    json_put_number(out, BYTES_LITERAL("{\"code\":"), frame->code);
    json_put_number(out,
        BYTES_LITERAL(
            ",\"language\":\"JAVA\",\"version\":" TEXT_OF(REMOTING_VERSION) ",\"opaque\":"),
        opaque);
    json_put_number(out, BYTES_LITERAL(",\"flag\":"), flags);
    writer_bytes(out, BYTES_LITERAL(",\"remark\":"));
    json_put_text(out, frame->remark);
    writer_bytes(out, BYTES_LITERAL(",\"extFields\":{"));
    for (uint32_t i = 0; i < frame->field_count; i++)
        json_put_field(out, frame->fields[i]);
    if (frame->field_count > 0 && !out->failed)
        out->used_bytes--; /* the last comma */
    writer_bytes(out, BYTES_LITERAL("}}"));
}

static void binary_encode(
    struct writer *out, const struct remoting_out *frame, int32_t opaque, uint32_t flags)
{
    size_t fields_bytes = 0;

    writer_u16_be(out, (uint16_t)frame->code);
    writer_u8(out, 0); /* JAVA */
    writer_u16_be(out, REMOTING_VERSION);
    writer_u32_be(out, (uint32_t)opaque);
    writer_u32_be(out, flags);
    writer_u32_be(out, (uint32_t)frame->remark.size_bytes);
    writer_bytes(out, frame->remark);
    for (uint32_t i = 0; i < frame->field_count; i++)
        fields_bytes += 6 + frame->fields[i].key.size_bytes + frame->fields[i].value.size_bytes;
    writer_u32_be(out, (uint32_t)fields_bytes);
    for (uint32_t i = 0; i < frame->field_count; i++) {
        writer_u16_be(out, (uint16_t)frame->fields[i].key.size_bytes);
        writer_bytes(out, frame->fields[i].key);
        writer_u32_be(out, (uint32_t)frame->fields[i].value.size_bytes);
        writer_bytes(out, frame->fields[i].value);
    }
}

void remoting_frame_encode_head(struct writer *out, const struct remoting_out *frame,
    int32_t opaque, uint32_t flags, bool is_binary)
{
    void *first = writer_reserve(out, REMOTING_PREFIX_BYTES);
    size_t header_at = out->used_bytes;

    if (is_binary)
        binary_encode(out, frame, opaque, flags);
    else
        json_encode(out, frame, opaque, flags);
    if (out->failed)
        return;
    size_t header_bytes = out->used_bytes - header_at;
    struct writer prefix = writer_make(first, REMOTING_PREFIX_BYTES);
    writer_u32_be(&prefix, (uint32_t)(4 + header_bytes + frame->body.size_bytes));
    writer_u32_be(&prefix, (is_binary ? FORM_BINARY : FORM_JSON) << 24 | (uint32_t)header_bytes);
}
