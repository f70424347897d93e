/* Operation: reads blocks of the log from a position on, from a replica of the segment that has it:
 * verified, decompressed (in a worker above a size), ready for the fold or the cache. Another
 * replica, later, after a failure; for ever, or a few times.
 *
 *   IDLE --read--> CALLING --answer--> UNPACKING --blocks--> IDLE
 *                   ^   | failure          | none is good
 *                   |   v                  |
 *                  WAITING <---------------'
 *
 * It also WAITS for metadata to confirm the segment's replicas, before it calls a block lost.
 * It WAITS too while a second reader gets a block's dictionary from a carrier. Without both
 * carriers the block is CORRUPT, or lost if a person has given up one of them.
 * A list of positions takes one call for each segment, or one for each block before FORMAT_READS.
 * The reader then goes from UNPACKING to CALLING again. Only the list's first block is retried.
 * An end without blocks (given up, cancelled, no segment) passes SETTLING: done is deferred.
 */
#pragma once

#include "base/env.h"
#include "base/sm.h"
#include "compute/shard/core/segment_map.h"
#include "compute/shard/log/storage_link.h"

#define LOG_READER_RAW_BYTES_MAX (4u << 20) /* one block more may pass it */
#define LOG_READER_LIST_MAX      STORAGE_READ_MANY_MAX

struct log_reader {
    struct env *env;                    /* in, once: borrowed */
    struct storage_link *link;          /* in, once: borrowed */
    const struct segment_map *segments; /* in, once: borrowed */
    uint32_t inline_bytes;              /* in, once: answers above it are unpacked by a worker */
    bool is_indexed;                    /* in, once: as in struct block_unpack */
    uint64_t position;                  /* in */
    uint32_t bytes_max;                 /* in: of blocks in one answer */
    uint64_t raw_bytes_max;             /* in: after decompression; 0: LOG_READER_RAW_BYTES_MAX */
    bool is_one_block;                  /* in: whatever bytes_max says */
    uint32_t attempt_max;               /* in: 0: for ever */
    uint64_t give_up_ms; /* in: no round of attempts begins from this time on; 0: no limit */
    bool is_quiet;       /* in: its failures were told before */
    /* in: The caller can do without the blocks. The reader then asks each replica once, with a
     * short timeout. It logs nothing, and reports UNAVAILABLE in place of CORRUPT or `is_lost`. */
    bool is_hint;
    /* in: The caller confirms the replica sets itself, before it acts on CORRUPT or `is_lost`. */
    bool skips_confirmation;
    void (*done)(struct log_reader *reader); /* in: never inside log_reader_read() */
    void *context;                           /* in */
    /* out: OK with >= 1 block from `position` on, `raw` is the caller's to take; NOT_FOUND: no
     * segment has it; CANCELLED; CORRUPT; UNAVAILABLE: the attempts are used up. */
    enum status status;
    bool is_lost; /* beside OK: the block is empty, it stands for one that nobody has any more */
    uint32_t count;
    uint64_t durable_length; /* beside OK: of the segment, says the replica that answered */
    struct block_unpacked *blocks;

    /* private */
    struct sm sm;
    bool is_cancelled;
    bool is_patient; /* it has waited for a block that a replica of this segment does not have */
    bool has_met_overload; /* in this read */
    uint32_t attempt_count;
    uint32_t corrupt; /* replicas whose copy is bad, as bits */
    uint8_t replica;
    uint64_t ticket; /* of log_sets_confirm() */
    uint32_t look_count;
    uint32_t list_count;  /* 0: the reader reads consecutive blocks */
    uint32_t asked_count; /* blocks of the list in the current call */
    uint64_t list[LOG_READER_LIST_MAX];
    uint64_t stored_bytes, raw_bytes; /* of the blocks so far */
    struct meta_segment segment;
    struct rpc_call call;
    struct env_timer timer;
    struct env_req work;
    struct block_unpack unpack;
    uint8_t *bytes;             /* the answer, while a worker reads it */
    struct block_header first;  /* of the answer's first block */
    struct log_reader *carrier; /* owned: it reads carriers; NULL until one is needed */
    bool reads_carriers;        /* this is such a reader */
    /* A reference from the carrier until the read ends: many readers could evict it sooner. */
    struct compress_dictionary *dictionary;
    uint8_t carrier_turn;
    uint64_t checked_end;     /* as in struct block_unpack */
    uint8_t carriers_missing; /* as bits: the newer and the older one */
    bool is_carrier_given_up;
    /* The last pair of carriers that no replica had. Thousands of blocks can name it. */
    struct {
        uint64_t newer_position, until_ms;
        bool is_given_up;
    } missing;
};

/* The fields marked "once" are set. */
void log_reader_init(struct log_reader *reader);
void log_reader_deinit(struct log_reader *reader); /* idle */
void log_reader_read(struct log_reader *reader);
/* Reads the blocks at `positions`, which are copied, and sets `position` to the first of them.
 * With OK, `blocks` holds a prefix of the list. The prefix ends before a block that cannot be read,
 * or at about `bytes_max`. Any other status, and `is_lost`, is about the first position only.
 * Precondition: there are 1 to LOG_READER_LIST_MAX positions, in strictly ascending order. */
void log_reader_read_list(struct log_reader *reader, const uint64_t *positions, uint32_t count);
/* Returns the log position of `blocks[index]`, after either kind of read. */
uint64_t log_reader_position(const struct log_reader *reader, uint32_t index);
bool log_reader_is_idle(const struct log_reader *reader);
/* done still comes, with CANCELLED, from the loop. */
void log_reader_cancel(struct log_reader *reader);
