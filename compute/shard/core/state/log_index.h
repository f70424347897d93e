/* Core. The index of a shard's log for message ids, keys and places, as far as it is in memory
 * (ADR 0038).
 *
 * The log is cut into runs of blocks. A block with an INDEX record ends one and begins the next.
 * The record has a Bloom filter of all terms of the run that it ends, and the position of the INDEX
 * before it. The fold collects the terms of the open run, and nothing else grows.
 *
 * An INDEX follows each OWNER, so a run has one owner. One follows the BEGIN of each checkpoint, so
 * who starts from there learns all that is kept here: no checkpoint has it. Until a log has had an
 * INDEX no term is collected.
 *
 * A filter is lines of 32 bytes. A term chooses one, and sets a bit in each of its eight words. An
 * empty filter may have any term. */
#pragma once

#include "base/mem.h"
#include "net/proto/search.h"

/* A run ends when it has so many terms, raw bytes or blocks. A setting can lower the first. */
#define LOG_INDEX_RUN_TERMS  16384u
#define LOG_INDEX_RUN_BYTES  (4u << 20)
#define LOG_INDEX_RUN_BLOCKS 1024u
#define LOG_INDEX_TERMS_MAX  (1u << 18) /* a run with more gets an empty filter */
#define LOG_INDEX_RECENT     64u

struct log_index {
    uint64_t last;             /* 1 + position of the last INDEX; 0: none */
    uint64_t last_raw_bytes;   /* of the log before it */
    struct record_owner owner; /* of the open run; epoch 0: not known */
    uint32_t count;            /* of its terms */
    uint64_t from_ms, to_ms;   /* its lowest and highest store time; to_ms 0: it has no message */

    /* private */
    uint32_t *terms;
    uint32_t capacity;
    uint32_t recent[LOG_INDEX_RECENT]; /* terms of places: most of them come again soon */
};

void log_index_deinit(struct log_index *index, struct mem *mem);

uint32_t log_index_text_term(struct bytes text); /* of a message id or a key */
uint32_t log_index_place_term(struct search_place place);

/* For the fold, once there is a `last`: any record, and a message with its keys at hand. */
MUST_USE enum status log_index_add(
    struct log_index *index, struct mem *mem, const struct record *record);
void log_index_add_sent(
    struct log_index *index, struct mem *mem, const struct record_message *message);
/* The fold of an OWNER or an INDEX. */
MUST_USE enum status log_index_fold(struct log_index *index, struct mem *mem,
    const struct record *record, uint64_t position, uint64_t raw_bytes);

/* The open run is long enough, when the log has come so far. */
bool log_index_is_due(
    const struct log_index *index, uint32_t run_terms, uint64_t position, uint64_t raw_bytes);
/* The INDEX that ends the open run. Returns the memory of its filter, to mem_free(). */
MUST_USE void *log_index_record(const struct log_index *index, struct mem *mem, struct record *out);
bool log_index_may_have(struct bytes filter, uint32_t term);
/* The same for the open run, whose terms are in memory. */
bool log_index_open_may_have(const struct log_index *index, uint32_t term);

/* Returns the index of the line that a term chooses. Higher terms never choose lower lines. */
static inline uint32_t log_index_line_of(size_t line_count, uint32_t term)
{
    return (uint32_t)((uint64_t)term * line_count >> 32);
}

/* Returns the position of the first block of the run that an INDEX ends. */
static inline uint64_t log_index_first(const struct record_index *index)
{
    return index->previous == 0 ? 0 : index->previous - 1;
}

/* Returns true if that block has the OWNER record of the run's owner. */
static inline bool log_index_begins_epoch(const struct record_index *index)
{
    return index->owner.epoch != 0 && index->owner.position == log_index_first(index);
}

uint64_t log_index_hash(const struct log_index *index, uint64_t seed);
