/* Describes the objects that hold one sealed segment in the bucket. Both structs are stored and
 * sent as they lie in memory: little endian, and without padding. */
#pragma once

#include "net/proto/limits.h"

#define UPLOAD_INDEX_BYTES_MAX MIB(16)

/* Of two uploads of a segment, the one with the higher version counts. That order also holds when
 * the metadata has forgotten commands, which the order of their log indexes would not. */
struct upload {
    uint64_t id;            /* random; 0: the segment is not in the bucket */
    uint32_t version;       /* rises with each change of `id`; 0: it has never been uploaded */
    uint32_t first, length; /* The objects hold the blocks [first, length). */
    uint32_t listing_sum;   /* over the names, sizes and ETags of the objects */
    uint32_t index_bytes, index_crc; /* The index object has the checksums of all other bytes. */
    uint64_t size_bytes;             /* of the blocks */
    uint64_t first_time_ms, last_time_ms; /* from the headers of the first and the last block */
};
static_assert(sizeof(struct upload) == 56, "it has no padding");

static inline bool upload_is_valid(const struct upload *upload)
{
    return upload->version != 0 && upload->version != UINT32_MAX &&
           upload->first < upload->length && upload->index_bytes != 0 &&
           upload->index_bytes <= UPLOAD_INDEX_BYTES_MAX && upload->size_bytes < UINT64_C(1) << 40;
}

/* The values of a segment's `damaged_object`. 0 means that the object is not known. */
#define UPLOAD_OBJECT_INDEX 1u
#define UPLOAD_OBJECT_DATA  2u /* plus the object's number */
/* One of these is added, unless the object is corrupt. */
#define UPLOAD_OBJECT_MISSING    (1u << 29)
#define UPLOAD_OBJECT_UNREADABLE (2u << 29)
#define UPLOAD_OBJECT_ARCHIVED   (3u << 29) /* It or another object of the upload is. */
#define UPLOAD_OBJECT_CAUSE      (3u << 29) /* the mask */
#define UPLOAD_OBJECT_TEXT_BYTES 48u

/* Returns an adjective, such as "missing". */
const char *upload_object_cause(uint32_t object);
/* Writes a pattern that matches the object's key (storage/cold/core/cold_layout.h). */
void upload_object_text(
    const struct upload *upload, uint32_t object, char out[UPLOAD_OBJECT_TEXT_BYTES]);

/* The keys of an upload's objects contain these values. They suffice to decide whether the objects
 * are still needed, even when the segment's row is gone. */
struct upload_name {
    uint64_t shard, epoch;
    uint64_t end; /* the log position after the segment's last block */
    uint64_t id;
    uint32_t seq, version;
};
static_assert(sizeof(struct upload_name) == 40, "it has no padding");

/* All tails of a segment (point.h) share this name. */
static inline struct upload_name upload_name_of_tails(
    uint64_t shard, uint64_t epoch, uint32_t seq, uint64_t base)
{
    return (struct upload_name){ .shard = shard, .epoch = epoch, .end = base + 1, .seq = seq };
}

static inline bool upload_name_is_tails(const struct upload_name *name)
{
    return name->id == 0 && name->version == 0;
}

/* The payload of UPLOADS_JUDGE is a list of names. The answer's text has one letter for each. */
#define UPLOAD_JUDGED_MAX 80u
#define UPLOAD_KEPT       'k'
#define UPLOAD_OBSOLETE   'o'
#define UPLOAD_EXPIRED    'e' /* obsolete because of a trim; from format 22 on */
