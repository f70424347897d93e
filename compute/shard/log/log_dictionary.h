/* The owner's compression dictionary for the small blocks of its open segment (ADR 0003).
 *
 *   WAITING --enough small blocks--> SAMPLING --> TRAINING --it saves a tenth--> READY
 *      ^---- a roll, a removal of messages, many bytes, or too little gain ---------'
 *
 * A dictionary is made of blocks of its own segment, so it keeps no bytes beyond their retention.
 * Some blocks carry it (net/proto/block_payload.h). Others use it only while two carriers are
 * durable and far apart, so no single lost block or page makes another block unreadable. A further
 * carrier follows after each MiB, because a trim must keep the carriers of what remains. */
#pragma once

#include "compute/shard/log/log_block.h"

#define LOG_DICTIONARY_NODE_MAX 512u /* shards with samples or a dictionary; 128 KiB each */

enum log_dictionary_state {
    LOG_DICTIONARY_WAITING,
    LOG_DICTIONARY_SAMPLING,
    LOG_DICTIONARY_TRAINING,
    LOG_DICTIONARY_READY,
};

struct log_dictionary {
    struct storage_link *link; /* in: borrowed */
    uint64_t segment_bytes;    /* in: the sizes below shrink with small segments; 0: none is made */
    void (*on_trained)(struct log_dictionary *dictionary); /* in: `is_working` has ended */
    bool is_working;                                       /* out: a worker has its samples */

    /* private */
    enum log_dictionary_state state;
    int64_t counted_bytes;    /* of small blocks while WAITING, and of all blocks while READY */
    int32_t small_lead_count; /* recent messages in small blocks, less those in other blocks */
    struct log_training *training;
    struct compress_dictionary *current;
    uint8_t *carried; /* the start of a carrier's payload */
    size_t carried_bytes;
    /* Indexes in the segment, oldest first. The last one may not be durable yet. */
    uint64_t carriers[3];
    uint32_t carrier_count, durable_count;
    uint64_t since_bytes, small_since_bytes; /* stored since the last carrier */
};

/* Forgets the dictionary and the samples. Call it also at the end, when no worker is left. */
void log_dictionary_retire(struct log_dictionary *dictionary);
/* A block is pushed. Returns a reference to the dictionary to pack it with, or NULL. */
struct compress_dictionary *log_dictionary_push(
    struct log_dictionary *dictionary, const struct raw_block *raw);
/* A packed block gets its place, `header->index`. This packs it again if it has to become a carrier
 * or must not use its dictionary here, and fills in the header's fields for the dictionary. */
void log_dictionary_place(
    struct log_dictionary *dictionary, struct log_block *block, struct block_header *header);
