/* Meta and storage as a shard sees them, in memory that survives its node: the functions of
 * meta_client.h and rpc_peers.h, answered after a drawn delay, with drawn faults. One shard,
 * up to REPLICAS_MAX storage nodes. For tests of the shard's machinery; the real peers have their
 * own. */
#pragma once

#include "base/prng.h"
#include "net/rpc/meta_client.h"
#include "net/proto/storage_rpc.h"
#include "net/rpc/rpc_peers.h"

#define FAKE_SEGMENTS_MAX 256
#define FAKE_BLOCKS_MAX   8192

struct fake_block {
    uint8_t *frame; /* malloc'ed: it outlives the node */
    size_t size_bytes;
};

/* How a storage node may deceive its owner. */
enum fake_lie {
    FAKE_HONEST,
    FAKE_UNWRITTEN,    /* says OK to appends and keeps nothing */
    FAKE_SHORT,        /* says OK and less than all of it */
    FAKE_BEYOND,       /* says that it has what was never sent */
    FAKE_OTHER,        /* answers about another segment, another shard */
    FAKE_EARLIER,      /* fences, it says, but an earlier epoch */
    FAKE_WRONG_CHAIN,  /* as long as the others, and other bytes */
    FAKE_LONGER,       /* fences with blocks that do not exist */
    FAKE_WRONG_BLOCKS, /* gives good blocks that are not the ones asked for */
    FAKE_LIES,
};

struct fake_replica {
    struct fake_block blocks[FAKE_BLOCKS_MAX];
    uint64_t stored;
    uint32_t chain;
    uint64_t lac;
};

struct fake_segment {
    struct meta_segment row;
    struct fake_replica *replicas[REPLICAS_MAX];
    uint64_t download_ms; /* 1 + the time of its first read from the bucket */
};

struct fake {
    struct prng prng;
    uint8_t replica_count;
    struct meta_shard shard;
    struct fake_segment segments[FAKE_SEGMENTS_MAX];
    uint32_t segment_count;
    uint64_t fence_epoch;
    struct owner_id fence_owner;
    uint64_t meta_index, barrier_index, barrier_count;
    bool is_shared; /* by shards whose segments it does not know: their empty appends succeed */
    bool is_node_down[REPLICAS_MAX];
    bool is_node_removed[REPLICAS_MAX];
    enum fake_lie lies[REPLICAS_MAX];
    uint32_t lie_count; /* told */
    bool is_meta_down;
    bool is_leaderless; /* meta answers that it has no leader */
    bool is_full, is_nearly_full;
    /* Of blocks that are not trimmed: from there on a node is nearly full, and full. 0: never. */
    uint64_t nearly_full_bytes, full_bytes;
    uint32_t full_count; /* appends that ended FULL */
    uint32_t full_node;  /* one alone is nearly full; 0: none, else 1 + replica */
    bool is_cut;         /* storage says it cut a tail at boot */
    uint8_t health;
    uint32_t lose_in_thousand; /* calls that end DISCONNECTED, with or without their effect */
    uint32_t delay_us_max;
    uint64_t crowded_until;  /* a roll is refused until the trim has come so far; 0: never */
    uint32_t meta_delay_ms;  /* more, for a command to meta */
    enum status next_append; /* not OK: what the next APPEND's parts say, once */
    uint32_t append_rpc_count, append_count, announce_count, read_count, roll_count, trim_count;
    uint64_t read_bytes;
    uint32_t overload_count;                 /* so many of the next reads end OVERLOAD */
    uint32_t node_read_counts[REPLICAS_MAX]; /* of STORAGE_READ */
    /* Blocks below `cold_end` are in a bucket. A read of them is UNAVAILABLE after `cold_wait_ms`,
     * until `cold_latency_ms` have passed since the first read of their segment. */
    uint64_t cold_end, cold_latency_ms;
    uint32_t cold_wait_ms, cold_read_count;
};

struct fake *fake_create(uint64_t seed, uint8_t replica_count);
void fake_destroy(struct fake *fake);
struct uuid fake_node(uint8_t replica);
struct meta_client *fake_meta(struct fake *fake, struct env *env);
struct rpc_peers *fake_storage(struct fake *fake, struct env *env);
/* Of the blocks that a node has and that are not trimmed. */
uint64_t fake_used_bytes(const struct fake *fake, uint8_t replica);
/* Its last block is gone. */
void fake_lose_last(struct fake_replica *replica);
/* Somebody else acquires: the epoch moves on and storage is fenced. */
void fake_depose(struct fake *fake);
