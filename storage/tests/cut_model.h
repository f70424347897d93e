/* What the owners sent and heard: the model a reopened segment store is compared with. */
#pragma once

#include "base/prng.h"
#include "storage/tests/cut_run.h"

#define MODEL_SHARDS   3
#define MODEL_SEGMENTS 64 /* per shard and disk; then the run ends early */
#define MODEL_BLOCKS   4096

struct model_block {
    uint8_t *bytes;
    uint32_t size_bytes;
    uint32_t chain;
};

struct model_segment {
    struct segment_id id;
    uint64_t base;
    uint8_t replica_count;
    struct model_block *blocks; /* as many as were made: each index has one content */
    uint64_t made, acked, lac_acked;
    uint64_t sealed_length, seal_index; /* all ones: open */
    uint64_t trim;                      /* indexes below may be gone */
    bool is_created;                    /* something about it was acknowledged */
    bool is_deleted;
    bool was_cut; /* the segment store said so, and it is not sealed yet */
};

enum model_state { MODEL_FENCE, MODEL_FENCING, MODEL_SERVING };

struct model_shard {
    struct shard_id id;
    enum model_state state;
    uint64_t epoch; /* granted by meta */
    struct owner_id owner;
    uint64_t fence_acked;
    uint64_t trim; /* log position */
    struct model_segment segments[MODEL_SEGMENTS];
    uint32_t segment_count;
    uint64_t next; /* to be sent in the last segment */
    uint32_t outstanding;
};

struct model {
    struct mem mem;
    struct prng prng;
    struct model_shard shards[MODEL_SHARDS];
    uint64_t meta_index;
};

void model_init(struct model *model, uint64_t seed);
void model_reset(struct model *model); /* a new disk */
void model_deinit(struct model *model);
struct model_segment *model_current(struct model_shard *shard);
struct model_segment *model_segment_add(
    struct model *model, struct model_shard *shard, uint64_t base);
/* Block `index`, made when it is asked for the first time. */
struct model_block *model_block(struct model *model, struct model_segment *segment, uint64_t index);
