/* Core. What TideMQ stores under a bucket's prefix. Numbers in keys are hexadecimal and have a
 * fixed width.
 *
 *   owner         the owner marker: "tidemq CLUSTER GENERATION\n"
 *   probe/NODE    exists only while `bucket set` tests a node's access
 *   CLUSTER/SHARD/SEQ-EPOCH-END-VERSION-ID/    one upload (struct upload_name), with these objects:
 *       data-NUMBER      whole blocks, unchanged and in order
 *       index            one struct cold_chunk for each chunk, little endian
 *       condemned-TIME   empty; the upload was found obsolete at this cluster time
 *       tail-FIRSTEND    only in the folder with version and id 0: whole blocks [FIRST, END)
 *   CLUSTER/points/INDEX   the manifest of a restore point (net/proto/point.h)
 *
 * A *chunk* is a run of whole blocks within one object. It is the unit of reading and checking. */
#pragma once

#include "net/proto/bucket.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"
#include "net/proto/upload.h"

#define COLD_KEY_BYTES        200u
#define COLD_MARKER_KEY       "owner"
#define COLD_MARKER_BYTES     64u
#define COLD_OBJECT_CHUNKS    128u
#define COLD_OBJECT_BYTES_MAX (MIB(64) + 2 * (uint64_t)BLOCK_BYTES_MAX)

struct cold_chunk {
    uint32_t first; /* the index of its first block */
    uint32_t object, position, size_bytes;
    uint32_t crc;
};
static_assert(sizeof(struct cold_chunk) == 20, "it is stored as it is");

struct cold_index {
    const struct cold_chunk *chunks; /* borrowed */
    uint32_t count;
};

/* Returns true if these bytes are the upload's index, and describe all its blocks. */
bool cold_layout_is_index(const struct upload *upload, struct bytes bytes);
/* Returns the number of the chunk with that block. Precondition: the upload has the block. */
uint32_t cold_layout_find(struct cold_index index, uint64_t block);
/* Returns true if `bytes` have the intact chunk at `position`. */
bool cold_layout_has_chunk(const struct cold_chunk *chunk, struct bytes bytes, uint64_t position);

/* In the order of their keys. COLD_FOLDER stands for the beginning that an upload's keys share. */
enum cold_kind { COLD_FOLDER, COLD_CONDEMNED, COLD_DATA, COLD_INDEX, COLD_TAIL };

struct cold_key {
    struct upload_name name;
    enum cold_kind kind;
    uint64_t number; /* of a data object, the time of a condemnation, or cold_layout_tail() */
};

static inline uint64_t cold_layout_tail(uint32_t first, uint32_t end)
{
    return (uint64_t)first << 32 | end;
}

void cold_layout_cluster_key(struct uuid cluster, char out[COLD_KEY_BYTES]);
void cold_layout_key(struct uuid cluster, struct cold_key key, char out[COLD_KEY_BYTES]);
/* Returns false unless cold_layout_key() gives exactly this text for some object. */
bool cold_layout_parse_key(struct uuid cluster, const char *text, struct cold_key *out);

/* With the index 0, it writes the beginning that the keys of all manifests share. */
void cold_layout_point_key(struct uuid cluster, uint64_t index, char out[COLD_KEY_BYTES]);
/* Returns the index, or 0 if this is no key of a manifest. */
uint64_t cold_layout_parse_point_key(struct uuid cluster, const char *text);

/* Returns false unless the marker names a cluster. */
bool cold_layout_parse_marker(struct bytes marker, struct uuid *out);
struct bytes cold_layout_marker(
    struct uuid cluster, uint64_t generation, char out[COLD_MARKER_BYTES]);
/* Compares an owner marker with this cluster's. `marker` is NULL if the object is missing. */
void cold_layout_judge_marker(struct uuid cluster, uint64_t generation, const struct bytes *marker,
    struct bucket_outcome *out);
