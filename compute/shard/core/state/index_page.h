/* Core. Index pages: runs of entries that have left a queue's index for the log (ADR 0041).
 *
 * The first entry of a run stays in the index, and links to the block with the page. It is an entry
 * as any other, so a page only shortens a walk: without it each message is found, too. A run of
 * entries that have links is a page of the next level.
 *
 * A block has one PAGES record at most. Its content, in varints unless said otherwise:
 *   pages      topic queue count entries..., as queue_index.h encodes those with links
 *   directory  at:u16 for each page, by (topic, queue, first offset)
 *   count:u16
 *
 * A record without pages is no hint. It makes the index of each queue fine (queue_index.h), and is
 * written from FORMAT_READS on. */
#pragma once

#include "compute/shard/core/state/queue_index.h"
#include "compute/shard/core/raw_block.h"
#include "net/proto/lite.h"

#define INDEX_PAGE_ENTRIES_MAX 16u
#define INDEX_PAGES_MAX        1024u /* in a record */

struct index_page {
    struct topic_id topic;
    uint32_t queue;
    uint32_t count; /* 2 at least */
    struct queue_index_entry entries[INDEX_PAGE_ENTRIES_MAX];
};

/* Whether a record without pages changes this queue's index. Those of lite topics stay short. */
static inline bool index_page_refines(uint32_t queue, const struct queue_index *index)
{
    return queue < LITE_QUEUE_FIRST && index->count > 0 && !index->is_fine;
}

/* Makes the content of one record. */
struct index_page_writer {
    uint32_t count;

    /* private */
    struct writer out;
    size_t aim_bytes;
    uint16_t ats[INDEX_PAGES_MAX];
};

/* `buffer` has RECORD_PAGES_BYTES_MAX. */
void index_page_begin(struct index_page_writer *writer, uint8_t *buffer, size_t aim_bytes);
/* In the order of the directory. False: the record has enough. */
bool index_page_add(struct index_page_writer *writer, struct topic_id topic, uint32_t queue,
    const struct queue_index_entry *entries, uint32_t count);
struct bytes index_page_end(struct index_page_writer *writer);

/* Foreign bytes. */
MUST_USE enum status index_page_count(struct bytes content, uint32_t *out);
/* `number` is below the count. */
MUST_USE enum status index_page_decode(
    struct bytes content, uint32_t number, struct index_page *out);
/* The page that begins with `offset`. False: the block has none, as one that was lost. */
bool index_page_find(const struct raw_block *block, struct topic_id topic, uint32_t queue,
    uint64_t offset, struct index_page *out);
