/* Presents the objects of one piece of a restore point as the file that a backup would have. That
 * file is a sequence of *extents*: the data objects of an upload, or parts of tails. A function
 * that returns an int returns an enum admin_code. */
#pragma once

#include "net/proto/point.h"
#include "storage/cold/core/cold_layout.h"
#include "tools/backup/bucket_reader.h"

struct bucket_extent {
    uint64_t number; /* in the object's key */
    uint32_t position, size_bytes;
};

struct bucket_piece {
    struct bucket_reader *reader; /* in, borrowed */
    struct uuid cluster;          /* in */
    struct catalog_piece *piece; /* in, borrowed; out: its bytes, and its checkpoint if `is_last` */
    struct upload upload;        /* in */
    uint64_t first;              /* in: the index of the first block that is needed */
    bool is_last;                /* in: of its log */
    bool is_whole;               /* out: no object is missing */

    /* private */
    struct bucket_extent *extents;
    uint32_t count;
};

/* Lists the piece's objects, and reads its tails. */
int bucket_piece_open(struct bucket_piece *piece);
/* Reads a range of the piece. Bytes that are missing from the bucket's objects become zeros. */
int bucket_piece_read(struct bucket_piece *piece, uint64_t offset, uint8_t *out, size_t size_bytes);
/* Writes the beginning that the keys of its objects share. */
void bucket_piece_folder(const struct bucket_piece *piece, char out[COLD_KEY_BYTES]);
void bucket_piece_close(struct bucket_piece *piece);
