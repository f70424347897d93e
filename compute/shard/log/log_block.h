/* A block between the owner and its replicas: packed, given its header, kept until every replica
 * has it. Parts on their way borrow its bytes, and one for a slow replica may wait long for its
 * turn: the block's memory goes with the last of them. */
#pragma once

#include "compute/shard/core/raw_block.h"
#include "compute/shard/log/storage_link.h"

struct shard_log;

struct log_block {
    struct raw_block *raw; /* a reference */
    struct block_pack pack;
    struct env_req req;
    struct shard_log *log;
    bool is_packed;
    bool is_durable;
    uint8_t ticket; /* of its append round */
    uint32_t chain_before;
    uint32_t dictionary; /* the id of the one that it was packed with; 0: none */
    struct bytes frame;  /* header and payload; empty until it has its header */
    struct log_block *prev, *next;

    /* private */
    uint32_t lent_count;
    bool is_dropped;
};

/* Its place is known: what the block itself knows is added to `header`, and it has its frame.
 * Returns the chain up to it. */
uint32_t log_block_seal(struct log_block *block, struct block_header *header, uint32_t chain);
/* A segment ends. The durable ones among those before `end`, which come first, leave the list for
 * one of their own. */
struct log_block *log_block_take_durable(struct log_block **list, const struct log_block *end);
/* Those before `end` are for another segment: the same without a header. */
void log_block_renew(struct log_block **list, const struct log_block *end, struct mem *mem);
/* The log needs it no more: it is in no list. */
void log_block_drop(struct log_block *block, struct mem *mem);

/* What one replica is sent in one APPEND. */
struct log_part {
    struct storage_link_part part;
    void *context;
    uint8_t replica;

    /* private */
    struct mem *mem;
    struct log_block *lent; /* its only block */
    uint8_t *joined;        /* or a copy of several */
};

/* Without blocks. `is_first`: the replica may not know the segment yet. */
struct log_part *log_part_create(struct mem *mem, const struct meta_segment *segment,
    uint8_t replica, struct owner_id owner, bool is_first);
/* With `first` and those behind it that have frames: as many as fit, at least one. */
void log_part_fill(struct log_part *part, struct log_block *first, size_t bytes_max);
void log_part_destroy(struct log_part *part);
