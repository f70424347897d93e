/* A block between the owner and its replicas: packed, given its header, kept until every replica
 * has it. Parts on their way borrow its bytes, and one for a slow replica may wait long for its
 * turn: the block's memory goes with the last of them. */
#pragma once

#include "base/env.h"
#include "compute/shard/log/block_pack.h"
#include "compute/shard/core/raw_block.h"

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
    struct bytes frame; /* header and payload; empty until it has its header */
    struct log_block *prev, *next;

    /* private */
    uint32_t lent_count;
    bool is_dropped;
};

/* Its place is known: what the block itself knows is added to `header`, and it has its frame.
 * Returns the chain up to it. */
uint32_t log_block_seal(struct log_block *block, struct block_header *header, uint32_t chain);
/* Of `first` and those behind it in its list, up to one without a frame: as many as fit into
 * `bytes_max`, at least one. */
uint32_t log_block_count(const struct log_block *first, size_t bytes_max, size_t *size_bytes);
/* Their frames, one behind the other: the caller's memory. */
uint8_t *log_block_join(
    const struct log_block *first, uint32_t count, size_t size_bytes, struct mem *mem);
/* Its bytes, until log_block_return(). */
struct bytes log_block_lend(struct log_block *block);
void log_block_return(struct log_block *block, struct mem *mem);
/* A segment ends. The durable ones among those before `end`, which come first, leave the list for
 * one of their own. */
struct log_block *log_block_take_durable(struct log_block **list, const struct log_block *end);
/* Those before `end` are for another segment: the same without a header. */
void log_block_renew(struct log_block **list, const struct log_block *end, struct mem *mem);
/* The log needs it no more: it is in no list. */
void log_block_drop(struct log_block *block, struct mem *mem);
