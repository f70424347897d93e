/* See bucket_piece.h. A cluster that still runs replaces small tails by larger ones. Any choice of
 * tails gives the same file, so a reader that misses one looks for them again. */
#include "tools/backup/bucket_piece.h"

#include <stdlib.h>

#include "base/assert.h"
#include "tools/backup/core/walk.h"

#define TRIES_MAX 4u

static struct mem *mem_of(const struct bucket_piece *piece)
{
    return piece->reader->admin->mem;
}

static void key_of(
    const struct bucket_piece *piece, bool is_folder, uint64_t number, char out[COLD_KEY_BYTES])
{
    const struct catalog_piece *row = piece->piece;
    struct cold_key key = { upload_name_of_tails(
                                row->shard, row->epoch, (uint32_t)row->seq, row->base),
        COLD_TAIL, number };

    if (piece->upload.id != 0) {
        key.name.end = row->base + piece->upload.length;
        key.name.version = piece->upload.version;
        key.name.id = piece->upload.id;
        key.kind = COLD_DATA;
    }
    key.kind = is_folder ? COLD_FOLDER : key.kind;
    cold_layout_key(piece->cluster, key, out);
}

void bucket_piece_folder(const struct bucket_piece *piece, char out[COLD_KEY_BYTES])
{
    key_of(piece, true, 0, out);
}

static void add_extent(struct bucket_piece *piece, struct bucket_extent extent)
{
    if ((piece->count & (piece->count - 1)) == 0)
        piece->extents = (struct bucket_extent *)mem_realloc(
            mem_of(piece), piece->extents, (2 * (size_t)piece->count + 1) * sizeof(extent));
    piece->extents[piece->count++] = extent;
}

static void on_object(void *context, const struct s3_object *object)
{
    struct bucket_piece *piece = (struct bucket_piece *)context;
    struct cold_key key;

    if (cold_layout_parse_key(piece->cluster, object->key, &key) &&
        key.kind == (piece->upload.id != 0 ? COLD_DATA : COLD_TAIL) && object->size_bytes > 0 &&
        object->size_bytes <= 2 * COLD_OBJECT_BYTES_MAX)
        add_extent(piece, (struct bucket_extent){ key.number, 0, (uint32_t)object->size_bytes });
}

static uint64_t size_of(const struct bucket_piece *piece)
{
    uint64_t size_bytes = 0;

    for (uint32_t i = 0; i < piece->count; i++)
        size_bytes += piece->extents[i].size_bytes;
    return size_bytes;
}

/* Reads an object, and cuts its extent down to the intact blocks from `*next` on. */
static int scan(struct bucket_piece *piece, struct bucket_extent *extent, uint64_t *next)
{
    struct walk walk = { .segment = catalog_segment(piece->piece), .base = piece->piece->base };
    size_t size_bytes = extent->size_bytes, used_bytes;
    uint8_t *object = (uint8_t *)mem_realloc(mem_of(piece), NULL, size_bytes);
    struct block_header header;
    char key[COLD_KEY_BYTES];

    ASSERT(extent->position == 0); /* An extent is cut only once. */
    key_of(piece, false, extent->number, key);
    int code = bucket_reader_get(piece->reader, key, 0, object, &size_bytes);
    extent->size_bytes = 0;
    for (struct bytes rest = bytes_make(object, code == ADMIN_DONE ? size_bytes : 0);
        walk_step(&walk, rest, &header, &used_bytes) == STATUS_OK &&
        header.index < piece->piece->end;
        rest = bytes_after(rest, used_bytes)) {
        if (header.index < *next) {
            extent->position += (uint32_t)used_bytes;
            continue;
        }
        extent->size_bytes += (uint32_t)used_bytes;
        piece->piece->checkpoint = header.checkpoint;
        *next = header.index + 1;
    }
    mem_free(mem_of(piece), object);
    return code;
}

/* By their first blocks, and the longest first. */
static int tail_compare(const void *a, const void *b)
{
    uint64_t x = ((const struct bucket_extent *)a)->number ^ UINT32_MAX;
    uint64_t y = ((const struct bucket_extent *)b)->number ^ UINT32_MAX;

    return (x > y) - (x < y);
}

static bool is_given_up(const struct catalog_piece *piece, uint64_t first, uint64_t end)
{
    return first >= end || (first >= piece->lost_first && end <= piece->lost_end);
}

static int choose_tails(struct bucket_piece *piece)
{
    uint64_t next = piece->first;
    uint32_t count = 0;

    ASSERT(piece->upload.id == 0);
    if (piece->count > 0)
        qsort(piece->extents, piece->count, sizeof(piece->extents[0]), tail_compare);
    piece->is_whole = true;
    for (uint32_t i = 0; i < piece->count && next < piece->piece->end; i++) {
        struct bucket_extent extent = piece->extents[i];
        uint64_t before = next, first = extent.number >> 32;

        if ((uint32_t)extent.number <= next || first >= piece->piece->end)
            continue;
        ADMIN_TRY(scan(piece, &extent, &next));
        if (extent.size_bytes == 0)
            continue;
        piece->is_whole &= is_given_up(piece->piece, before, first);
        piece->extents[count++] = extent;
    }
    piece->count = count;
    piece->is_whole &= is_given_up(piece->piece, next, piece->piece->end);
    return ADMIN_DONE;
}

static int find_extents(struct bucket_piece *piece)
{
    char folder[COLD_KEY_BYTES];

    bucket_piece_folder(piece, folder);
    piece->is_whole = false;
    for (uint32_t i = 0; !piece->is_whole && i < (piece->upload.id != 0 ? 1 : TRIES_MAX); i++) {
        piece->count = 0;
        ADMIN_TRY(bucket_reader_list(piece->reader, folder, false, on_object, piece));
        if (piece->upload.id == 0)
            ADMIN_TRY(choose_tails(piece));
        else
            piece->is_whole = size_of(piece) == piece->upload.size_bytes;
    }
    return ADMIN_DONE;
}

int bucket_piece_open(struct bucket_piece *piece)
{
    ASSERT(piece->extents == NULL);
    ADMIN_TRY(find_extents(piece));
    /* The last block names the checkpoint. The segment may have grown after the cut. */
    while (piece->upload.id != 0 && piece->is_last && piece->count > 0) {
        struct bucket_extent last = piece->extents[piece->count - 1];
        uint64_t next = 0;

        ADMIN_TRY(scan(piece, &last, &next));
        if (piece->upload.length == piece->piece->end)
            break;
        piece->extents[piece->count - 1] = last;
        if (last.size_bytes > 0)
            break;
        piece->count--;
    }
    piece->piece->bytes = size_of(piece);
    return ADMIN_DONE;
}

/* `*is_whole` becomes false if an object is missing or short. */
static int read_extents(const struct bucket_piece *piece, uint64_t offset, uint8_t *out,
    size_t size_bytes, bool *is_whole)
{
    char key[COLD_KEY_BYTES];

    for (uint32_t i = 0; i < piece->count && size_bytes > 0; i++) {
        const struct bucket_extent *extent = &piece->extents[i];

        if (offset >= extent->size_bytes) {
            offset -= extent->size_bytes;
            continue;
        }
        size_t wanted_bytes = u64_min(size_bytes, extent->size_bytes - offset);
        size_t got_bytes = wanted_bytes;
        key_of(piece, false, extent->number, key);
        ADMIN_TRY(
            bucket_reader_get(piece->reader, key, extent->position + offset, out, &got_bytes));
        memset(out + got_bytes, 0, wanted_bytes - got_bytes);
        *is_whole &= got_bytes == wanted_bytes;
        out += wanted_bytes;
        size_bytes -= wanted_bytes;
        offset = 0;
    }
    memset(out, 0, size_bytes);
    return ADMIN_DONE;
}

int bucket_piece_read(struct bucket_piece *piece, uint64_t offset, uint8_t *out, size_t size_bytes)
{
    for (uint32_t i = 1;; i++) {
        bool is_whole = true;

        ADMIN_TRY(read_extents(piece, offset, out, size_bytes, &is_whole));
        if (is_whole || i == TRIES_MAX)
            return ADMIN_DONE;
        if (piece->upload.id == 0)
            ADMIN_TRY(find_extents(piece));
    }
}

void bucket_piece_close(struct bucket_piece *piece)
{
    mem_free(mem_of(piece), piece->extents);
}
