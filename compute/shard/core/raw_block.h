/* Core. Blocks in memory, and the cache of them. A block is there while it is filled, until it is
 * durable, and as long as readers want it: counted references. A directory names the messages in
 * it, so that a receive finds one without decoding its neighbours. Bytes move while a block is
 * open: who keeps a message keeps the block and an index, and looks at bytes when it is closed. */
#pragma once

#include "net/proto/record.h"

struct raw_message {
    uint64_t topic;
    uint64_t offset;
    uint32_t queue;
    uint32_t at; /* of its record in the raw bytes */
};

struct raw_block {
    uint64_t position; /* in the log */
    uint32_t record_count;
    uint32_t raw_bytes;
    uint8_t *raw;
    uint64_t first_time_ms; /* lowest and highest time of its records; 0: none */
    uint64_t last_time_ms;
    struct raw_message *messages; /* in log order */
    uint32_t message_count;
    uint32_t paced_count; /* of shard_pace.c: messages of it in answers that wait */
    bool is_cut;          /* the next block belongs to the same group (core_cut.h) */
    bool has_removal;     /* it deletes messages, so no dictionary may keep their bytes */

    /* private */
    struct mem *mem;
    uint32_t refs;
    uint32_t capacity_bytes, expected_bytes;
    uint32_t message_capacity;
    uint32_t last_at; /* of the record that was added last */
    bool is_cached, is_cold;
    bool holds_raw;                /* in its own allocation; see raw_block_prepare() */
    struct raw_block *prev, *next; /* of the cache */
    struct raw_block *next_closed; /* of shard_core: closed, not yet taken by the log */
};

/* `expected_bytes`: about what it will hold, so that it need not grow on the way; 0: unknown. */
struct raw_block *raw_block_create(struct mem *mem, uint64_t position, uint32_t expected_bytes);
/* From `raw` (owned from now on, also on failure), a block's decompressed bytes. CORRUPT, VERSION.
 */
MUST_USE enum status raw_block_load(struct mem *mem, uint64_t position, uint8_t *raw,
    uint32_t raw_bytes, uint32_t record_count, struct raw_block **out);
/* The same in two steps, between which the caller fills `raw`. A failure does not free it. */
struct raw_block *raw_block_prepare(
    struct mem *mem, uint64_t position, uint32_t raw_bytes, uint32_t record_count);
MUST_USE enum status raw_block_index(struct raw_block *block);
struct raw_block *raw_block_ref(struct raw_block *block);
void raw_block_unref(struct raw_block *block);

/* One more record, of at most `size_bytes`; its time counts for the block. Returns its bytes. */
struct bytes raw_block_add(struct raw_block *block, const struct record *record, size_t size_bytes);
/* The same for an ACK, which becomes a part of the last record if record_join_ack() allows it.
 * Returns by how many bytes the block has grown. */
size_t raw_block_add_ack(struct raw_block *block, const struct record *ack);
/* No record follows: gives spare memory back. */
void raw_block_seal(struct raw_block *block);

/* Index of the first message of the queue whose offset is >= `offset`, from `from` on; -1: none. */
int64_t raw_block_find(const struct raw_block *block, uint32_t from, struct topic_id topic,
    uint32_t queue, uint64_t offset);
struct bytes raw_block_body(const struct raw_block *block, uint32_t message);
/* Its head is about to be read. Nothing happens if the block has no such message. */
void raw_block_prefetch(const struct raw_block *block, uint32_t message);
/* The same for those of the block's first messages that belong to the queue. */
void raw_block_prefetch_queue(const struct raw_block *block, struct topic_id topic, uint32_t queue);
uint64_t raw_block_memory_bytes(const struct raw_block *block);

/* Recent blocks by log position, bounded by bytes. Blocks that the owner appended and blocks that
 * were loaded for a late reader have budgets of their own: a consumer that starts three days back
 * does not push the tail out. A block that somebody else holds too stays. First in, first out. */
struct raw_cache {
    uint64_t hot_bytes, cold_bytes;
    uint32_t count;

    /* private */
    struct mem *mem;
    uint64_t hot_bytes_max, cold_bytes_max;
    uint64_t favoured_bytes;      /* the budgets are exchanged until so much more is appended */
    struct raw_block *hot, *cold; /* oldest first */
    struct raw_block **slots;     /* open addressing by position */
    uint32_t slot_count;
};

void raw_cache_init(struct raw_cache *cache, struct mem *mem, uint64_t bytes_max);
/* From now on; what is above it goes. */
void raw_cache_limit(struct raw_cache *cache, uint64_t bytes_max);
/* For a while loaded blocks get the larger budget, and appended ones the smaller. */
void raw_cache_favour_cold(struct raw_cache *cache);
uint64_t raw_cache_cold_bytes_max(const struct raw_cache *cache);
void raw_cache_deinit(struct raw_cache *cache);
/* NULL: not there. Borrowed: raw_block_ref() to keep it. */
struct raw_block *raw_cache_find(const struct raw_cache *cache, uint64_t position);
/* That block is about to be searched. This does not wait for any of its memory. */
void raw_cache_prefetch(const struct raw_cache *cache, uint64_t position);
/* A sealed block; the cache takes a reference of its own. Nothing happens if the position is there.
 */
void raw_cache_add(struct raw_cache *cache, struct raw_block *block, bool is_cold);
