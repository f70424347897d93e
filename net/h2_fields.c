/* Header blocks: nghttp2's HPACK both ways, and what RFC 9113, section 8 asks of the fields. */
#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "net/h2_private.h"

#define TABLE_BYTES      4096
#define FIELD_COST_BYTES 32 /* RFC 9113, 6.5.2 */
#define FIELD_IS_INDEXED 0x80
#define LENGTH_DIGITS    18
#define KNOWN_BLOCKS     2 /* an answer's headers and its trailers */
#define KNOWN_FIELDS     2
#define KNOWN_TEXT_BYTES 48

enum field_seen { METHOD = 1, SCHEME = 2, PATH = 4, AUTHORITY = 8, STATUS = 16, REGULAR = 32 };

/* A block of indexes alone leaves the table as it is: until another block changes that, the same
 * fields are the same bytes. */
struct known_block {
    uint8_t count; /* 0: none */
    uint8_t indexes[KNOWN_FIELDS];
    uint8_t sizes[KNOWN_FIELDS][2];
    uint8_t text[KNOWN_TEXT_BYTES];
};

struct h2_fields {
    nghttp2_mem mem; /* the library keeps its address */
    nghttp2_hd_inflater *inflater;
    nghttp2_hd_deflater *deflater;
    bool has_bad_field; /* the peer's table may hold one */
    uint8_t known_next;
    struct known_block known[KNOWN_BLOCKS];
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
    mem_free((struct mem *)fields->mem.mem_user_data, fields);
}

/* ---- reading --------------------------------------------------------------------------------- */

struct block_reader {
    struct h2_block *block;
    enum h2_block_kind kind;
    unsigned seen;
    bool is_connect;
    size_t list_bytes;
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
        [BLOCK_TRAILERS] = 0 };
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

/* The characters of a field that comes from the table were looked at when it was put there. */
static bool has_good_characters(struct h2_fields *fields, const nghttp2_nv *field, bool is_indexed)
{
    if (is_indexed && !fields->has_bad_field)
        return true;
    if (nghttp2_check_header_name(field->name, field->namelen) != 0 &&
        nghttp2_check_header_value_rfc9113(field->value, field->valuelen) != 0)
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
    struct h2 *h2, struct block_reader *reader, const nghttp2_nv *field, bool is_indexed)
{
    struct bytes name = bytes_make(field->name, field->namelen);
    struct bytes value = bytes_make(field->value, field->valuelen);
    struct h2_block *block = reader->block;

    reader->list_bytes += name.size_bytes + value.size_bytes + FIELD_COST_BYTES;
    block->is_too_large = reader->list_bytes > H2_HEADER_LIST_BYTES_MAX;
    if (block->is_too_large && is_indexed)
        return; /* one byte may stand for 4 KiB: it must cost no more than that byte */
    if (!has_good_characters(h2->fields, field, is_indexed) ||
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

/* To its end whatever is wrong with it: the table is the whole connection's. */
bool h2_fields_read(struct h2 *h2, struct bytes data, enum h2_block_kind kind, struct h2_block *out)
{
    struct block_reader reader = { .block = out, .kind = kind };
    nghttp2_hd_inflater *inflater = h2->fields->inflater;

    *out = (struct h2_block){ .index = h2->header_count,
        .position = h2->header_bytes.used_bytes,
        .length_bytes = H2_NO_LENGTH };
    for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
        bool is_indexed = data.size_bytes > 0 && (data.base[0] & FIELD_IS_INDEXED) != 0;
        nghttp2_nv field;
        ssize_t read_bytes =
            nghttp2_hd_inflate_hd2(inflater, &field, &flags, data.base, data.size_bytes, 1);

        if (read_bytes < 0 || flags == 0)
            return false;
        data = bytes_make(data.base + read_bytes, data.size_bytes - (size_t)read_bytes);
        if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0)
            field_take(h2, &reader, &field, is_indexed);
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

static bool known_is(
    const struct known_block *known, const struct h2_header *headers, unsigned count)
{
    const uint8_t *text = known->text;

    if (known->count != count)
        return false;
    for (unsigned i = 0; i < count; i++) {
        struct bytes name = bytes_make(text, known->sizes[i][0]);
        struct bytes value = bytes_make(text + name.size_bytes, known->sizes[i][1]);

        if (!bytes_equal(name, headers[i].name) || !bytes_equal(value, headers[i].value))
            return false;
        text = value.base + value.size_bytes;
    }
    return true;
}

static void known_forget(struct h2_fields *fields)
{
    for (unsigned i = 0; i < KNOWN_BLOCKS; i++)
        fields->known[i].count = 0;
}

/* `block` is what the library made of the headers. */
static void known_learn(
    struct h2_fields *fields, const struct h2_header *headers, unsigned count, struct bytes block)
{
    struct known_block known = { .count = (uint8_t)count };
    size_t text_bytes = 0;

    if (block.size_bytes != count) { /* a literal and a change of size have more than one byte */
        known_forget(fields);
        return;
    }
    for (unsigned i = 0; i < count; i++) {
        struct bytes parts[2] = { headers[i].name, headers[i].value };

        if (i == KNOWN_FIELDS ||
            parts[0].size_bytes + parts[1].size_bytes > KNOWN_TEXT_BYTES - text_bytes)
            return;
        known.indexes[i] = block.base[i];
        for (unsigned k = 0; k < 2 && parts[k].size_bytes > 0; k++) {
            memcpy(known.text + text_bytes, parts[k].base, parts[k].size_bytes);
            known.sizes[i][k] = (uint8_t)parts[k].size_bytes;
            text_bytes += parts[k].size_bytes;
        }
    }
    fields->known[fields->known_next++ % KNOWN_BLOCKS] = known;
}

static size_t deflate(struct h2 *h2, const struct h2_header *headers, unsigned count)
{
    nghttp2_hd_deflater *deflater = h2->fields->deflater;
    nghttp2_nv list[H2_HEADERS_SENT_MAX];

    for (unsigned i = 0; i < count; i++)
        list[i] = (nghttp2_nv){ (uint8_t *)(uintptr_t)headers[i].name.base,
            (uint8_t *)(uintptr_t)headers[i].value.base, headers[i].name.size_bytes,
            headers[i].value.size_bytes, NGHTTP2_NV_FLAG_NONE };
    size_t bound_bytes = nghttp2_hd_deflate_bound(deflater, list, count);
    uint8_t *at = h2_buffer_add(h2->mem, &h2->out, bound_bytes);
    ssize_t size_bytes = nghttp2_hd_deflate_hd(deflater, at, bound_bytes, list, count);

    if (size_bytes < 0) { /* no memory, and the table is no longer the peer's */
        h2->is_dead = h2->is_broken = true;
        size_bytes = 0;
    }
    h2->out.used_bytes -= (uint32_t)(bound_bytes - (size_t)size_bytes);
    known_learn(h2->fields, headers, count, bytes_make(at, (size_t)size_bytes));
    return (size_t)size_bytes;
}

size_t h2_fields_write(struct h2 *h2, const struct h2_header *headers, unsigned count)
{
    ASSERT(count > 0 && count <= H2_HEADERS_SENT_MAX);
    for (unsigned i = 0; i < KNOWN_BLOCKS; i++) {
        const struct known_block *known = &h2->fields->known[i];

        if (known_is(known, headers, count)) {
            memcpy(h2_buffer_add(h2->mem, &h2->out, count), known->indexes, count);
            return count;
        }
    }
    return deflate(h2, headers, count);
}

void h2_fields_limit(struct h2 *h2, uint32_t table_bytes)
{
    known_forget(h2->fields);
    if (nghttp2_hd_deflate_change_table_size(h2->fields->deflater, table_bytes) != 0)
        h2->is_dead = h2->is_broken = true;
}
