/* Header blocks: nghttp2's HPACK both ways, and what RFC 9113, section 8 asks of the fields.
 *
 * A connection's blocks are nearly all alike, so most fields go round the library's coder. One that
 * is in a table is looked up there. A literal that neither changes nor needs the dynamic table
 * means the same each time: the first few of a block are remembered with their bytes. */
#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "net/grpc/h2_private.h"

#define TABLE_BYTES      4096
#define FIELD_COST_BYTES 32 /* RFC 9113, 6.5.2 */
#define FIELD_IS_INDEXED 0x80
#define LENGTH_DIGITS    18
#define INDEX_SHORT_MAX  126 /* that fits into a field's first byte */
#define STATIC_FIELDS    61
#define LITERALS_KEPT    8
#define LITERAL_BYTES    400 /* its bytes and its text */
#define HINTS            64

enum field_seen { METHOD = 1, SCHEME = 2, PATH = 4, AUTHORITY = 8, STATUS = 16, REGULAR = 32 };

struct literal {
    struct bytes coded;
    struct h2_header field;
};

struct h2_fields {
    nghttp2_mem mem; /* the library keeps its address */
    nghttp2_hd_inflater *inflater;
    nghttp2_hd_deflater *deflater;
    bool has_bad_field; /* the peer's table may hold one */
    bool is_resized;    /* the next block that is written has to say so */
    struct literal *read[LITERALS_KEPT], *written[LITERALS_KEPT];
    /* Where a field was last: its static index; else its dynamic one less `added_count` then. */
    uint32_t hints[HINTS];
    bool is_dynamic[HINTS];
    uint32_t added_count; /* to the table of what is written */
};

/* ---- memory ---------------------------------------------------------------------------------- */

static void *library_malloc(size_t size_bytes, void *mem)
{
    return mem_try_alloc((struct mem *)mem, size_bytes);
}

static void library_free(void *pointer, void *mem)
{
    mem_free((struct mem *)mem, pointer);
}

static void *library_calloc(size_t count, size_t size_bytes, void *mem)
{
    if (size_bytes != 0 && count > SIZE_MAX / size_bytes)
        return NULL;
    void *pointer = mem_try_alloc((struct mem *)mem, count * size_bytes);
    if (pointer != NULL)
        memset(pointer, 0, count * size_bytes);
    return pointer;
}

static void *library_realloc(void *pointer, size_t size_bytes, void *mem)
{
    return mem_realloc((struct mem *)mem, pointer, size_bytes);
}

struct h2_fields *h2_fields_create(struct mem *mem)
{
    struct h2_fields *fields = (struct h2_fields *)mem_alloc(mem, sizeof(*fields));

    fields->mem =
        (nghttp2_mem){ mem, library_malloc, library_free, library_calloc, library_realloc };
    if (nghttp2_hd_inflate_new2(&fields->inflater, &fields->mem) == 0 &&
        nghttp2_hd_deflate_new2(&fields->deflater, TABLE_BYTES, &fields->mem) == 0)
        return fields;
    h2_fields_destroy(fields);
    return NULL;
}

void h2_fields_destroy(struct h2_fields *fields)
{
    if (fields == NULL)
        return;
    if (fields->inflater != NULL)
        nghttp2_hd_inflate_del(fields->inflater);
    if (fields->deflater != NULL)
        nghttp2_hd_deflate_del(fields->deflater);
    struct mem *mem = (struct mem *)fields->mem.mem_user_data;
    for (unsigned i = 0; i < LITERALS_KEPT; i++) {
        mem_free(mem, fields->read[i]);
        mem_free(mem, fields->written[i]);
    }
    mem_free(mem, fields);
}

/* ---- fields as bytes (RFC 7541, section 6) --------------------------------------------------- */

static bool is_size_update(uint8_t first)
{
    return (first & 0xE0) == 0x20;
}

static bool is_added_to_table(uint8_t first)
{
    return (first & 0xC0) == 0x40;
}

/* A literal that is not added to the table, with a name of its own or of the static table. */
static bool is_plain_literal(struct bytes coded)
{
    return coded.size_bytes > 1 && coded.base[0] < 0x20 &&
           ((coded.base[0] & 0x0F) < 0x0F || coded.base[1] <= STATIC_FIELDS - 0x0F);
}

static struct h2_header header_of(const nghttp2_nv *field)
{
    return (struct h2_header){ { field->name, field->namelen }, { field->value, field->valuelen } };
}

static void literal_keep(
    struct mem *mem, struct literal **place, struct bytes coded, struct h2_header field)
{
    struct bytes parts[3] = { coded, field.name, field.value };
    size_t size_bytes = coded.size_bytes + field.name.size_bytes + field.value.size_bytes;

    if (size_bytes > LITERAL_BYTES)
        return;
    *place = (struct literal *)mem_realloc(mem, *place, sizeof(**place) + size_bytes);
    uint8_t *at = (uint8_t *)(*place + 1);
    for (unsigned i = 0; i < ARRAY_COUNT(parts); at += parts[i++].size_bytes) {
        if (parts[i].size_bytes > 0)
            memcpy(at, parts[i].base, parts[i].size_bytes);
        parts[i].base = at;
    }
    **place = (struct literal){ parts[0], { parts[1], parts[2] } };
}

/* ---- reading --------------------------------------------------------------------------------- */

struct block_reader {
    struct h2_block *block;
    enum h2_block_kind kind;
    unsigned seen;
    bool is_connect;
    size_t list_bytes;
    unsigned literal_count; /* plain ones */
};

static unsigned pseudo_field(struct bytes name)
{
    return bytes_equal(name, BYTES_LITERAL(":path"))        ? PATH
           : bytes_equal(name, BYTES_LITERAL(":method"))    ? METHOD
           : bytes_equal(name, BYTES_LITERAL(":scheme"))    ? SCHEME
           : bytes_equal(name, BYTES_LITERAL(":authority")) ? AUTHORITY
           : bytes_equal(name, BYTES_LITERAL(":status"))    ? STATUS
                                                            : 0;
}

static bool digits_read(struct bytes text, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < text.size_bytes; i++) {
        if (text.base[i] < '0' || text.base[i] > '9' || i == LENGTH_DIGITS)
            return false;
        *out = *out * 10 + (uint64_t)(text.base[i] - '0');
    }
    return text.size_bytes > 0;
}

static bool take_pseudo(struct block_reader *reader, struct bytes name, struct bytes value)
{
    static const unsigned allowed[] = { [BLOCK_REQUEST] = METHOD | SCHEME | PATH | AUTHORITY,
        [BLOCK_RESPONSE] = STATUS,
        [BLOCK_TRAILERS] = 0,
        [BLOCK_UNHEARD] = 0 };
    unsigned field = pseudo_field(name) & allowed[reader->kind];
    uint64_t status;

    if (field == 0 || (reader->seen & (field | REGULAR)) != 0 || value.size_bytes == 0)
        return false;
    reader->seen |= field;
    if (field == METHOD)
        reader->is_connect = bytes_equal(value, BYTES_LITERAL("CONNECT"));
    if (field != STATUS)
        return true;
    if (value.size_bytes != 3 || !digits_read(value, &status))
        return false;
    reader->block->is_interim = status < 200;
    return true;
}

static bool take_regular(struct block_reader *reader, struct bytes name, struct bytes value)
{
    reader->seen |= REGULAR;
    if (name.base[0] == 'x') /* most of a client's, and none of those below */
        return true;
    if (bytes_equal(name, BYTES_LITERAL("te")))
        return bytes_equal(value, BYTES_LITERAL("trailers"));
    if (bytes_equal(name, BYTES_LITERAL("content-length")))
        return reader->block->length_bytes == H2_NO_LENGTH &&
               digits_read(value, &reader->block->length_bytes);
    return !bytes_equal(name, BYTES_LITERAL("connection")) &&
           !bytes_equal(name, BYTES_LITERAL("keep-alive")) &&
           !bytes_equal(name, BYTES_LITERAL("proxy-connection")) &&
           !bytes_equal(name, BYTES_LITERAL("transfer-encoding")) &&
           !bytes_equal(name, BYTES_LITERAL("upgrade"));
}

/* RFC 9113 also forbids white space at either end. Older versions of nghttp2 cannot check that. */
static bool is_good_value(struct bytes value)
{
    if (value.size_bytes == 0)
        return true;
    uint8_t first = value.base[0], last = value.base[value.size_bytes - 1];
    return first != ' ' && first != '\t' && last != ' ' && last != '\t' &&
           nghttp2_check_header_value(value.base, value.size_bytes) != 0;
}

/* `is_known`: it comes from a table or was remembered, and was looked at when it was put there. */
static bool has_good_characters(struct h2_fields *fields, struct h2_header field, bool is_known)
{
    if (is_known && !fields->has_bad_field)
        return true;
    if (nghttp2_check_header_name(field.name.base, field.name.size_bytes) != 0 &&
        is_good_value(field.value))
        return true;
    fields->has_bad_field = true;
    return false;
}

static void field_keep(struct h2 *h2, struct bytes name, struct bytes value)
{
    if (h2->header_count == h2->header_capacity)
        h2->headers = (struct h2_header *)h2_grow(h2->mem, h2->headers, &h2->header_capacity,
            (size_t)h2->header_count + 1, sizeof(*h2->headers));
    h2->headers[h2->header_count++] =
        (struct h2_header){ { NULL, name.size_bytes }, { NULL, value.size_bytes } };
    uint8_t *at = h2_buffer_add(h2->mem, &h2->header_bytes, name.size_bytes + value.size_bytes);
    memcpy(at, name.base, name.size_bytes);
    memcpy(at + name.size_bytes, value.base, value.size_bytes);
}

static void field_take(
    struct h2 *h2, struct block_reader *reader, const struct h2_header *field, bool is_known)
{
    struct bytes name = field->name, value = field->value;
    struct h2_block *block = reader->block;

    reader->list_bytes += name.size_bytes + value.size_bytes + FIELD_COST_BYTES;
    block->is_too_large =
        reader->list_bytes > H2_HEADER_LIST_BYTES_MAX || reader->kind == BLOCK_UNHEARD;
    if (block->is_too_large && is_known)
        return; /* one byte may stand for 4 KiB: it must cost no more than that byte */
    if (!has_good_characters(h2->fields, *field, is_known) ||
        !(name.base[0] == ':' ? take_pseudo : take_regular)(reader, name, value))
        block->is_malformed = true;
    else if (!block->is_too_large)
        field_keep(h2, name, value);
}

static bool is_complete(const struct block_reader *reader)
{
    unsigned pseudo = reader->seen & ~(unsigned)REGULAR;

    if (reader->kind != BLOCK_REQUEST)
        return reader->kind == BLOCK_TRAILERS || pseudo == STATUS;
    if (reader->is_connect)
        return pseudo == (METHOD | AUTHORITY);
    return (pseudo | AUTHORITY) == (METHOD | SCHEME | PATH | AUTHORITY);
}

/* The next field, if it needs no decoding. The result is its size in the block, or 0. */
static size_t known_read(struct h2 *h2, struct block_reader *reader, struct bytes data)
{
    size_t index = data.base[0] & (FIELD_IS_INDEXED - 1);

    if ((data.base[0] & FIELD_IS_INDEXED) != 0 && index <= INDEX_SHORT_MAX) {
        const nghttp2_nv *field = nghttp2_hd_inflate_get_table_entry(h2->fields->inflater, index);

        if (field == NULL)
            return 0;
        struct h2_header header = header_of(field);
        field_take(h2, reader, &header, true);
        return 1;
    }
    const struct literal *literal =
        reader->literal_count < LITERALS_KEPT ? h2->fields->read[reader->literal_count] : NULL;
    if (literal == NULL || literal->coded.size_bytes > data.size_bytes ||
        literal->coded.base[0] != data.base[0] ||
        !bytes_equal_evenly(literal->coded, bytes_make(data.base, literal->coded.size_bytes)))
        return 0;
    reader->literal_count++;
    field_take(h2, reader, &literal->field, true);
    return literal->coded.size_bytes;
}

/* To its end whatever is wrong with it: the table is the whole connection's. */
bool h2_fields_read(struct h2 *h2, struct bytes data, enum h2_block_kind kind, struct h2_block *out)
{
    struct block_reader reader = { .block = out, .kind = kind };
    nghttp2_hd_inflater *inflater = h2->fields->inflater;

    *out = (struct h2_block){ .index = h2->header_count,
        .position = h2->header_bytes.used_bytes,
        .length_bytes = H2_NO_LENGTH };
    for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
        size_t known_bytes = data.size_bytes == 0 ? 0 : known_read(h2, &reader, data);
        nghttp2_nv field;

        data = bytes_after(data, known_bytes);
        if (known_bytes > 0)
            continue;
        if (data.size_bytes > 0 && is_size_update(data.base[0]) && reader.list_bytes > 0)
            return false; /* the library has not seen the fields before it */
        ssize_t read_bytes =
            nghttp2_hd_inflate_hd2(inflater, &field, &flags, data.base, data.size_bytes, 1);
        if (read_bytes < 0 || flags == 0)
            return false;
        struct bytes coded = bytes_make(data.base, (size_t)read_bytes);
        data = bytes_after(data, coded.size_bytes);
        if ((flags & NGHTTP2_HD_INFLATE_EMIT) == 0)
            continue;
        struct h2_header header = header_of(&field);
        field_take(
            h2, &reader, &header, coded.size_bytes > 0 && (coded.base[0] & FIELD_IS_INDEXED) != 0);
        if (is_plain_literal(coded) && reader.literal_count < LITERALS_KEPT)
            literal_keep(h2->mem, &h2->fields->read[reader.literal_count++], coded, header);
    }
    (void)nghttp2_hd_inflate_end_headers(inflater);
    out->is_malformed |= !out->is_too_large && !is_complete(&reader);
    return true;
}

void h2_fields_drop(struct h2 *h2, const struct h2_block *block)
{
    h2->header_bytes.used_bytes = block->position;
    h2->header_count = block->index;
}

/* ---- writing --------------------------------------------------------------------------------- */

static bool header_equal(struct h2_header a, struct h2_header b)
{
    return bytes_equal(a.value, b.value) && bytes_equal(a.name, b.name);
}

/* With one field or none; the result is what it wrote. */
static struct bytes deflate(struct h2 *h2, const struct h2_header *header)
{
    nghttp2_hd_deflater *deflater = h2->fields->deflater;
    size_t count = header != NULL;
    nghttp2_nv field = { 0 };

    if (header != NULL)
        field = (nghttp2_nv){ (uint8_t *)(uintptr_t)header->name.base,
            (uint8_t *)(uintptr_t)header->value.base, header->name.size_bytes,
            header->value.size_bytes, NGHTTP2_NV_FLAG_NONE };
    size_t bound_bytes = nghttp2_hd_deflate_bound(deflater, &field, count);
    uint8_t *at = h2_buffer_add(h2->mem, &h2->out, bound_bytes);
    ssize_t size_bytes = nghttp2_hd_deflate_hd(deflater, at, bound_bytes, &field, count);

    if (size_bytes < 0) { /* no memory, and the table is no longer the peer's */
        h2->is_dead = h2->is_broken = true;
        size_bytes = 0;
    }
    h2->out.used_bytes -= (uint32_t)(bound_bytes - (size_t)size_bytes);
    return bytes_make(at, (size_t)size_bytes);
}

/* False: it is not where the hint says. */
static bool indexed_write(struct h2 *h2, struct h2_header header, unsigned hint)
{
    struct h2_fields *fields = h2->fields;
    uint32_t index = fields->hints[hint] + (fields->is_dynamic[hint] ? fields->added_count : 0);
    const nghttp2_nv *field = index <= INDEX_SHORT_MAX
                                  ? nghttp2_hd_deflate_get_table_entry(fields->deflater, index)
                                  : NULL;

    if (field == NULL || !header_equal(header_of(field), header))
        return false;
    *h2_buffer_add(h2->mem, &h2->out, 1) = (uint8_t)(FIELD_IS_INDEXED | index);
    return true;
}

/* `coded` is what the library made of a field. */
static void hint_note(struct h2_fields *fields, unsigned hint, struct bytes coded)
{
    uint32_t index = coded.size_bytes == 1 ? coded.base[0] & (FIELD_IS_INDEXED - 1) : 0;

    if (coded.size_bytes > 0 && is_added_to_table(coded.base[0])) {
        fields->added_count++;
        index = STATIC_FIELDS + 1;
    }
    fields->is_dynamic[hint] = index > STATIC_FIELDS;
    fields->hints[hint] = index - (fields->is_dynamic[hint] ? fields->added_count : 0);
}

size_t h2_fields_write(struct h2 *h2, const struct h2_header *headers, unsigned count)
{
    struct h2_fields *fields = h2->fields;
    size_t before_bytes = h2->out.used_bytes;
    unsigned literal_count = 0;

    if (fields->is_resized)
        (void)deflate(h2, NULL);
    fields->is_resized = false;
    for (unsigned i = 0; i < count; i++) {
        unsigned hint = (i + 16 * count) % HINTS; /* kinds of blocks differ in their lengths */
        struct literal **kept = &fields->written[literal_count % LITERALS_KEPT];

        if (indexed_write(h2, headers[i], hint))
            continue;
        if (*kept != NULL && header_equal((*kept)->field, headers[i])) {
            memcpy(h2_buffer_add(h2->mem, &h2->out, (*kept)->coded.size_bytes), (*kept)->coded.base,
                (*kept)->coded.size_bytes);
            literal_count++;
            continue;
        }
        struct bytes coded = deflate(h2, &headers[i]);
        hint_note(fields, hint, coded);
        if (is_plain_literal(coded)) {
            literal_keep(h2->mem, kept, coded, headers[i]);
            literal_count++;
        }
    }
    return h2->out.used_bytes - before_bytes;
}

void h2_fields_limit(struct h2 *h2, uint32_t table_bytes)
{
    h2->fields->is_resized = true;
    if (nghttp2_hd_deflate_change_table_size(h2->fields->deflater, table_bytes) != 0)
        h2->is_dead = h2->is_broken = true;
}
