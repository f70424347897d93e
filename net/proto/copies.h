/* What the metadata leader tells an operator of the segments' copies. None of it is stored. Little
 * endian; a reader leaves what it does not know at the end.
 *
 *   META_COPIES   empty. Answer: flags u8 (1 settled, 2 rebalances), blocked u64, count u32, and so
 *                 many times: node 16, bytes of blocks u64, free bytes u64. Then follows the size
 *                 of each node's files u64, which an older leader omits. AGAIN: a new leader has
 *                 not looked at the segments yet */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/meta_rpc.h"

#define COPIES_HEAD_BYTES 13u
#define COPIES_NODE_BYTES 32u

struct copies {
    bool is_settled; /* no copy is being made, and none that could be made is wanted */
    bool rebalances;
    uint64_t blocked_count; /* segments that should move, and no node can take them */
    uint32_t node_count;    /* storage nodes that have told of their space */
    struct bytes nodes;     /* borrowed */
    struct bytes files;     /* borrowed; it may be empty */
};

struct copies_node {
    struct uuid uuid;
    uint64_t used_bytes, free_bytes; /* of blocks, and for new ones */
    uint64_t file_bytes;             /* 0: not known */
};

/* The nodes follow, and then their files. */
void copies_encode_begin(struct writer *out, const struct copies *copies);
void copies_node_encode(struct writer *out, const struct copies_node *node);
MUST_USE enum status copies_decode(struct bytes in, struct copies *out);
/* False: it is not among them. */
MUST_USE bool copies_node_find(
    const struct copies *copies, struct uuid uuid, struct copies_node *out);

/* Returns true if the segment's upload lacks blocks whose loss was not accepted. */
static inline bool copies_upload_is_damaged(const struct meta_segment *segment)
{
    return segment->damaged_end != 0 && (segment->lost_first > segment->damaged_first ||
                                            segment->lost_end < segment->damaged_end);
}

/* Returns true if a new replica can get the segment from the bucket, without another replica. */
static inline bool copies_bucket_has(const struct meta_segment *segment)
{
    return segment->upload.id != 0 && !copies_upload_is_damaged(segment);
}
